//! The constants of the C API. They are exported as variables, which the dynamic linker may copy
//! into a program's own memory.

use std::ffi::c_int;

macro_rules! export_constants {
    ($($name:ident = $value:expr,)*) => {
        $(#[unsafe(no_mangle)] static $name: c_int = $value;)*
    };
}

export_constants! {
    ZOO_PERM_READ = 1,
    ZOO_PERM_WRITE = 2,
    ZOO_PERM_CREATE = 4,
    ZOO_PERM_DELETE = 8,
    ZOO_PERM_ADMIN = 16,
    ZOO_PERM_ALL = 31,
    ZOOKEEPER_WRITE = 1,
    ZOOKEEPER_READ = 2,
    ZOO_PERSISTENT = 0,
    ZOO_EPHEMERAL = 1,
    ZOO_PERSISTENT_SEQUENTIAL = 2,
    ZOO_SEQUENCE = 2,
    ZOO_EPHEMERAL_SEQUENTIAL = 3,
    ZOO_CONTAINER = 4,
    ZOO_PERSISTENT_WITH_TTL = 5,
    ZOO_PERSISTENT_SEQUENTIAL_WITH_TTL = 6,
    ZOO_EXPIRED_SESSION_STATE = -112,
    ZOO_AUTH_FAILED_STATE = -113,
    ZOO_CONNECTING_STATE = 1,
    ZOO_ASSOCIATING_STATE = 2,
    ZOO_CONNECTED_STATE = 3,
    ZOO_READONLY_STATE = 5,
    ZOO_SSL_CONNECTING_STATE = 7,
    ZOO_NOTCONNECTED_STATE = 999,
    ZOO_CREATED_EVENT = 1,
    ZOO_DELETED_EVENT = 2,
    ZOO_CHANGED_EVENT = 3,
    ZOO_CHILD_EVENT = 4,
    ZOO_SESSION_EVENT = -1,
    ZOO_NOTWATCHING_EVENT = -2,
}
