//! The records of the protocol as C structs, and the functions that free what they contain.
//!
//! The caller gets only a few of them: strings, data, ACLs, ids, lists of names and `Stat`. This
//! library never fills the other records. The `deallocate_` functions of those records exist so
//! that every program finds the symbols that it was linked with.

use std::ffi::{CStr, c_char, c_int};

/// A record or a field that may own memory from `malloc`.
pub(crate) trait Deallocate {
    /// Frees the value's memory and clears its pointers, so that a second call does nothing.
    ///
    /// # Safety
    /// Its pointers are null or from `malloc`.
    unsafe fn free(&mut self);
}

impl Deallocate for i32 {
    unsafe fn free(&mut self) {}
}

impl Deallocate for i64 {
    unsafe fn free(&mut self) {}
}

impl Deallocate for *mut c_char {
    unsafe fn free(&mut self) {
        // SAFETY: the caller guarantees that each pointer is null or from `malloc`.
        unsafe { libc::free(std::mem::replace(self, std::ptr::null_mut()).cast()) };
    }
}

/// A byte buffer. `len` is -1 for null data.
#[allow(dead_code, reason = "only programs fill it")]
#[repr(C)]
pub(crate) struct Buffer {
    len: i32,
    buff: *mut c_char,
}

impl Deallocate for Buffer {
    unsafe fn free(&mut self) {
        // SAFETY: the caller guarantees that each pointer is null or from `malloc`.
        unsafe { self.buff.free() };
    }
}

/// Defines structs as the C header declares them, each with its `deallocate_` function.
macro_rules! define_records {
    ($($name:ident { $($field:ident: $type:ty),* })*) => { $(
        #[allow(dead_code, reason = "some fields only make up the layout")]
        #[allow(non_snake_case, reason = "the names of the header")]
        #[repr(C)]
        pub(crate) struct $name { $(pub(crate) $field: $type),* }

        impl Deallocate for $name {
            unsafe fn free(&mut self) {
                // SAFETY: the caller guarantees that each pointer is null or from `malloc`.
                unsafe { $(self.$field.free();)* }
            }
        }

        export_deallocator!(concat!("deallocate_", stringify!($name)), $name);
    )* };
}

/// Defines the function that frees the content of a value.
macro_rules! export_deallocator {
    ($function:expr, $type:ty) => {
        const _: () = {
            #[unsafe(export_name = $function)]
            unsafe extern "C" fn deallocate(value: *mut $type) {
                // SAFETY: the caller passes a record of this library, or null.
                unsafe { value.as_mut().into_iter().for_each(|value| value.free()) };
            }
        };
    };
}

/// Defines vector structs with their `allocate_` and `deallocate_` functions, which always return
/// 0.
macro_rules! define_vectors {
    ($($name:ident of $item:ty)*) => { $(
        #[allow(non_camel_case_types, reason = "the names of the header")]
        #[repr(C)]
        pub(crate) struct $name {
            pub(crate) count: i32,
            pub(crate) data: *mut $item,
        }

        impl Deallocate for $name {
            unsafe fn free(&mut self) {
                if self.data.is_null() || is_predefined_acl(self.data.cast()) {
                    return;
                }
                // SAFETY: the caller guarantees that the list is from `malloc` and has `count`
                // items.
                unsafe {
                    for index in 0..usize::try_from(self.count).unwrap_or(0) {
                        (*self.data.add(index)).free();
                    }
                    libc::free(self.data.cast());
                }
                self.data = std::ptr::null_mut();
            }
        }

        const _: () = {
            #[unsafe(export_name = concat!("deallocate_", stringify!($name)))]
            unsafe extern "C" fn deallocate(list: *mut $name) -> c_int {
                // SAFETY: the caller passes a list of this library, or null.
                unsafe { list.as_mut().into_iter().for_each(|list| list.free()) };
                0
            }

            /// Allocates `count` empty items for the list.
            #[unsafe(export_name = concat!("allocate_", stringify!($name)))]
            unsafe extern "C" fn allocate(list: *mut $name, count: i32) -> c_int {
                // SAFETY: the caller passes a pointer to a list, or null.
                if let Some(list) = unsafe { list.as_mut() } {
                    *list = $name { count: 0, data: std::ptr::null_mut() };
                    if let Some(len) = usize::try_from(count).ok().filter(|len| *len > 0) {
                        // SAFETY: the function may be called with any size.
                        list.data = unsafe { libc::calloc(len, size_of::<$item>()).cast() };
                        list.count = if list.data.is_null() { 0 } else { count };
                    }
                }
                0
            }
        };
    )* };
}

export_deallocator!("deallocate_String", *mut c_char);
export_deallocator!("deallocate_Buffer", Buffer);

define_vectors! {
    String_vector of *mut c_char
    ACL_vector of ACL
    Id_vector of Id
    ClientInfo_vector of ClientInfo
    Txn_vector of Txn
}

type CStringPtr = *mut c_char;

define_records! {
    Id { scheme: CStringPtr, id: CStringPtr }
    ACL { perms: i32, id: Id }
    Stat { czxid: i64, mzxid: i64, ctime: i64, mtime: i64, version: i32, cversion: i32, aversion: i32, ephemeralOwner: i64, dataLength: i32, numChildren: i32, pzxid: i64 }
    StatPersisted { czxid: i64, mzxid: i64, ctime: i64, mtime: i64, version: i32, cversion: i32, aversion: i32, ephemeralOwner: i64, pzxid: i64 }
    ClientInfo { authScheme: CStringPtr, user: CStringPtr }
    ConnectRequest { protocolVersion: i32, lastZxidSeen: i64, timeOut: i32, sessionId: i64, passwd: Buffer }
    ConnectResponse { protocolVersion: i32, timeOut: i32, sessionId: i64, passwd: Buffer }
    SetWatches { relativeZxid: i64, dataWatches: String_vector, existWatches: String_vector, childWatches: String_vector }
    SetWatches2 { relativeZxid: i64, dataWatches: String_vector, existWatches: String_vector, childWatches: String_vector, persistentWatches: String_vector, persistentRecursiveWatches: String_vector }
    RequestHeader { xid: i32, r#type: i32 }
    MultiHeader { r#type: i32, done: i32, err: i32 }
    AuthPacket { r#type: i32, scheme: CStringPtr, auth: Buffer }
    ReplyHeader { xid: i32, zxid: i64, err: i32 }
    GetDataRequest { path: CStringPtr, watch: i32 }
    SetDataRequest { path: CStringPtr, data: Buffer, version: i32 }
    ReconfigRequest { joiningServers: CStringPtr, leavingServers: CStringPtr, newMembers: CStringPtr, curConfigId: i64 }
    SetDataResponse { stat: Stat }
    GetSASLRequest { token: Buffer }
    SetSASLRequest { token: Buffer }
    SetSASLResponse { token: Buffer }
    CreateRequest { path: CStringPtr, data: Buffer, acl: ACL_vector, flags: i32 }
    CreateTTLRequest { path: CStringPtr, data: Buffer, acl: ACL_vector, flags: i32, ttl: i64 }
    DeleteRequest { path: CStringPtr, version: i32 }
    GetChildrenRequest { path: CStringPtr, watch: i32 }
    GetAllChildrenNumberRequest { path: CStringPtr }
    GetChildren2Request { path: CStringPtr, watch: i32 }
    CheckVersionRequest { path: CStringPtr, version: i32 }
    GetMaxChildrenRequest { path: CStringPtr }
    GetMaxChildrenResponse { max: i32 }
    SetMaxChildrenRequest { path: CStringPtr, max: i32 }
    SyncRequest { path: CStringPtr }
    SyncResponse { path: CStringPtr }
    GetACLRequest { path: CStringPtr }
    SetACLRequest { path: CStringPtr, acl: ACL_vector, version: i32 }
    SetACLResponse { stat: Stat }
    AddWatchRequest { path: CStringPtr, mode: i32 }
    WatcherEvent { r#type: i32, state: i32, path: CStringPtr }
    ErrorResponse { err: i32 }
    CreateResponse { path: CStringPtr }
    Create2Response { path: CStringPtr, stat: Stat }
    ExistsRequest { path: CStringPtr, watch: i32 }
    ExistsResponse { stat: Stat }
    GetDataResponse { data: Buffer, stat: Stat }
    GetChildrenResponse { children: String_vector }
    GetAllChildrenNumberResponse { totalNumber: i32 }
    GetChildren2Response { children: String_vector, stat: Stat }
    GetACLResponse { acl: ACL_vector, stat: Stat }
    CheckWatchesRequest { path: CStringPtr, r#type: i32 }
    RemoveWatchesRequest { path: CStringPtr, r#type: i32 }
    GetEphemeralsRequest { prefixPath: CStringPtr }
    GetEphemeralsResponse { ephemerals: String_vector }
    WhoAmIResponse { clientInfo: ClientInfo_vector }
    LearnerInfo { serverid: i64, protocolVersion: i32, configVersion: i64 }
    QuorumPacket { r#type: i32, zxid: i64, data: Buffer, authinfo: Id_vector }
    QuorumAuthPacket { magic: i64, status: i32, token: Buffer }
    FileHeader { magic: i32, version: i32, dbid: i64 }
    TxnDigest { version: i32, treeDigest: i64 }
    TxnHeader { clientId: i64, cxid: i32, zxid: i64, time: i64, r#type: i32 }
    CreateTxnV0 { path: CStringPtr, data: Buffer, acl: ACL_vector, ephemeral: i32 }
    CreateTxn { path: CStringPtr, data: Buffer, acl: ACL_vector, ephemeral: i32, parentCVersion: i32 }
    CreateTTLTxn { path: CStringPtr, data: Buffer, acl: ACL_vector, parentCVersion: i32, ttl: i64 }
    CreateContainerTxn { path: CStringPtr, data: Buffer, acl: ACL_vector, parentCVersion: i32 }
    DeleteTxn { path: CStringPtr }
    SetDataTxn { path: CStringPtr, data: Buffer, version: i32 }
    CheckVersionTxn { path: CStringPtr, version: i32 }
    SetACLTxn { path: CStringPtr, acl: ACL_vector, version: i32 }
    SetMaxChildrenTxn { path: CStringPtr, max: i32 }
    CreateSessionTxn { timeOut: i32 }
    CloseSessionTxn { paths2Delete: String_vector }
    ErrorTxn { err: i32 }
    Txn { r#type: i32, data: Buffer }
    MultiTxn { txns: Txn_vector }
}

/// A variable that C programs read.
#[repr(transparent)]
struct SyncStatic<T>(T);

// SAFETY: nothing here writes to it. A program that writes to it must synchronise its own threads.
unsafe impl<T> Sync for SyncStatic<T> {}

const fn static_id(scheme: &'static CStr, id: &'static CStr) -> Id {
    const fn text(text: &'static CStr) -> *mut c_char {
        text.as_ptr().cast_mut()
    }
    Id { scheme: text(scheme), id: text(id) }
}

const fn single_entry_acl(acl: &'static SyncStatic<ACL>) -> SyncStatic<ACL_vector> {
    SyncStatic(ACL_vector { count: 1, data: (&raw const acl.0).cast_mut() })
}

static OPEN_ENTRY: SyncStatic<ACL> =
    SyncStatic(ACL { perms: 31, id: static_id(c"world", c"anyone") });
static READ_ENTRY: SyncStatic<ACL> =
    SyncStatic(ACL { perms: 1, id: static_id(c"world", c"anyone") });
static CREATOR_ENTRY: SyncStatic<ACL> = SyncStatic(ACL { perms: 31, id: static_id(c"auth", c"") });

#[unsafe(no_mangle)]
static ZOO_ANYONE_ID_UNSAFE: SyncStatic<Id> = SyncStatic(static_id(c"world", c"anyone"));
#[unsafe(no_mangle)]
static ZOO_AUTH_IDS: SyncStatic<Id> = SyncStatic(static_id(c"auth", c""));
#[unsafe(no_mangle)]
static ZOO_OPEN_ACL_UNSAFE: SyncStatic<ACL_vector> = single_entry_acl(&OPEN_ENTRY);
#[unsafe(no_mangle)]
static ZOO_READ_ACL_UNSAFE: SyncStatic<ACL_vector> = single_entry_acl(&READ_ENTRY);
#[unsafe(no_mangle)]
static ZOO_CREATOR_ALL_ACL: SyncStatic<ACL_vector> = single_entry_acl(&CREATOR_ENTRY);

/// Whether `data` points to the entry of a predefined ACL, which must not be freed.
fn is_predefined_acl(data: *const ACL) -> bool {
    [&OPEN_ENTRY, &READ_ENTRY, &CREATOR_ENTRY].into_iter().any(|acl| std::ptr::eq(&acl.0, data))
}
