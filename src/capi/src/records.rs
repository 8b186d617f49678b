//! The records of the protocol as C structs, and the functions that free what they contain.
//!
//! The caller gets only a few of them: strings, data, ACLs, ids, lists of names and `Stat`. This
//! library never fills the other records. Their functions exist so that every program finds the
//! symbols that it was linked with.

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
        // SAFETY: the caller guarantees this.
        unsafe { libc::free(std::mem::replace(self, std::ptr::null_mut()).cast()) };
    }
}

/// Data with its length; -1 for null data.
#[allow(dead_code, reason = "only programs fill it")]
#[repr(C)]
pub(crate) struct Buffer {
    len: i32,
    buff: *mut c_char,
}

impl Deallocate for Buffer {
    unsafe fn free(&mut self) {
        // SAFETY: the caller guarantees this.
        unsafe { self.buff.free() };
    }
}

/// Defines structs with the names and the layout of the header, and their functions.
macro_rules! records {
    ($($name:ident { $($field:ident: $type:ty),* })*) => { $(
        #[allow(dead_code, reason = "some fields only make up the layout")]
        #[allow(non_snake_case, reason = "the names of the header")]
        #[repr(C)]
        pub(crate) struct $name { $(pub(crate) $field: $type),* }

        impl Deallocate for $name {
            unsafe fn free(&mut self) {
                // SAFETY: the caller guarantees this.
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

/// Defines lists. Their functions return 0.
macro_rules! lists {
    ($($name:ident of $item:ty)*) => { $(
        #[allow(non_camel_case_types, reason = "the names of the header")]
        #[repr(C)]
        pub(crate) struct $name {
            pub(crate) count: i32,
            pub(crate) data: *mut $item,
        }

        impl Deallocate for $name {
            unsafe fn free(&mut self) {
                if self.data.is_null() || is_constant(self.data.cast()) {
                    return;
                }
                // SAFETY: the list has `count` items, and is from `malloc`, the caller guarantees
                // this.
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

lists! {
    String_vector of *mut c_char
    ACL_vector of ACL
    Id_vector of Id
    ClientInfo_vector of ClientInfo
    Txn_vector of Txn
}

type Text = *mut c_char;

records! {
    Id { scheme: Text, id: Text }
    ACL { perms: i32, id: Id }
    Stat { czxid: i64, mzxid: i64, ctime: i64, mtime: i64, version: i32, cversion: i32, aversion: i32, ephemeralOwner: i64, dataLength: i32, numChildren: i32, pzxid: i64 }
    StatPersisted { czxid: i64, mzxid: i64, ctime: i64, mtime: i64, version: i32, cversion: i32, aversion: i32, ephemeralOwner: i64, pzxid: i64 }
    ClientInfo { authScheme: Text, user: Text }
    ConnectRequest { protocolVersion: i32, lastZxidSeen: i64, timeOut: i32, sessionId: i64, passwd: Buffer }
    ConnectResponse { protocolVersion: i32, timeOut: i32, sessionId: i64, passwd: Buffer }
    SetWatches { relativeZxid: i64, dataWatches: String_vector, existWatches: String_vector, childWatches: String_vector }
    SetWatches2 { relativeZxid: i64, dataWatches: String_vector, existWatches: String_vector, childWatches: String_vector, persistentWatches: String_vector, persistentRecursiveWatches: String_vector }
    RequestHeader { xid: i32, r#type: i32 }
    MultiHeader { r#type: i32, done: i32, err: i32 }
    AuthPacket { r#type: i32, scheme: Text, auth: Buffer }
    ReplyHeader { xid: i32, zxid: i64, err: i32 }
    GetDataRequest { path: Text, watch: i32 }
    SetDataRequest { path: Text, data: Buffer, version: i32 }
    ReconfigRequest { joiningServers: Text, leavingServers: Text, newMembers: Text, curConfigId: i64 }
    SetDataResponse { stat: Stat }
    GetSASLRequest { token: Buffer }
    SetSASLRequest { token: Buffer }
    SetSASLResponse { token: Buffer }
    CreateRequest { path: Text, data: Buffer, acl: ACL_vector, flags: i32 }
    CreateTTLRequest { path: Text, data: Buffer, acl: ACL_vector, flags: i32, ttl: i64 }
    DeleteRequest { path: Text, version: i32 }
    GetChildrenRequest { path: Text, watch: i32 }
    GetAllChildrenNumberRequest { path: Text }
    GetChildren2Request { path: Text, watch: i32 }
    CheckVersionRequest { path: Text, version: i32 }
    GetMaxChildrenRequest { path: Text }
    GetMaxChildrenResponse { max: i32 }
    SetMaxChildrenRequest { path: Text, max: i32 }
    SyncRequest { path: Text }
    SyncResponse { path: Text }
    GetACLRequest { path: Text }
    SetACLRequest { path: Text, acl: ACL_vector, version: i32 }
    SetACLResponse { stat: Stat }
    AddWatchRequest { path: Text, mode: i32 }
    WatcherEvent { r#type: i32, state: i32, path: Text }
    ErrorResponse { err: i32 }
    CreateResponse { path: Text }
    Create2Response { path: Text, stat: Stat }
    ExistsRequest { path: Text, watch: i32 }
    ExistsResponse { stat: Stat }
    GetDataResponse { data: Buffer, stat: Stat }
    GetChildrenResponse { children: String_vector }
    GetAllChildrenNumberResponse { totalNumber: i32 }
    GetChildren2Response { children: String_vector, stat: Stat }
    GetACLResponse { acl: ACL_vector, stat: Stat }
    CheckWatchesRequest { path: Text, r#type: i32 }
    RemoveWatchesRequest { path: Text, r#type: i32 }
    GetEphemeralsRequest { prefixPath: Text }
    GetEphemeralsResponse { ephemerals: String_vector }
    WhoAmIResponse { clientInfo: ClientInfo_vector }
    LearnerInfo { serverid: i64, protocolVersion: i32, configVersion: i64 }
    QuorumPacket { r#type: i32, zxid: i64, data: Buffer, authinfo: Id_vector }
    QuorumAuthPacket { magic: i64, status: i32, token: Buffer }
    FileHeader { magic: i32, version: i32, dbid: i64 }
    TxnDigest { version: i32, treeDigest: i64 }
    TxnHeader { clientId: i64, cxid: i32, zxid: i64, time: i64, r#type: i32 }
    CreateTxnV0 { path: Text, data: Buffer, acl: ACL_vector, ephemeral: i32 }
    CreateTxn { path: Text, data: Buffer, acl: ACL_vector, ephemeral: i32, parentCVersion: i32 }
    CreateTTLTxn { path: Text, data: Buffer, acl: ACL_vector, parentCVersion: i32, ttl: i64 }
    CreateContainerTxn { path: Text, data: Buffer, acl: ACL_vector, parentCVersion: i32 }
    DeleteTxn { path: Text }
    SetDataTxn { path: Text, data: Buffer, version: i32 }
    CheckVersionTxn { path: Text, version: i32 }
    SetACLTxn { path: Text, acl: ACL_vector, version: i32 }
    SetMaxChildrenTxn { path: Text, max: i32 }
    CreateSessionTxn { timeOut: i32 }
    CloseSessionTxn { paths2Delete: String_vector }
    ErrorTxn { err: i32 }
    Txn { r#type: i32, data: Buffer }
    MultiTxn { txns: Txn_vector }
}

/// A variable that C programs read.
#[repr(transparent)]
struct Global<T>(T);

// SAFETY: nothing here writes to it. A program that writes to it must synchronise its own threads.
unsafe impl<T> Sync for Global<T> {}

const fn id(scheme: &'static CStr, id: &'static CStr) -> Id {
    const fn text(text: &'static CStr) -> *mut c_char {
        text.as_ptr().cast_mut()
    }
    Id { scheme: text(scheme), id: text(id) }
}

const fn single_entry_acl(acl: &'static Global<ACL>) -> Global<ACL_vector> {
    Global(ACL_vector { count: 1, data: (&raw const acl.0).cast_mut() })
}

static OPEN_ENTRY: Global<ACL> = Global(ACL { perms: 31, id: id(c"world", c"anyone") });
static READ_ENTRY: Global<ACL> = Global(ACL { perms: 1, id: id(c"world", c"anyone") });
static CREATOR_ENTRY: Global<ACL> = Global(ACL { perms: 31, id: id(c"auth", c"") });

#[unsafe(no_mangle)]
static ZOO_ANYONE_ID_UNSAFE: Global<Id> = Global(id(c"world", c"anyone"));
#[unsafe(no_mangle)]
static ZOO_AUTH_IDS: Global<Id> = Global(id(c"auth", c""));
#[unsafe(no_mangle)]
static ZOO_OPEN_ACL_UNSAFE: Global<ACL_vector> = single_entry_acl(&OPEN_ENTRY);
#[unsafe(no_mangle)]
static ZOO_READ_ACL_UNSAFE: Global<ACL_vector> = single_entry_acl(&READ_ENTRY);
#[unsafe(no_mangle)]
static ZOO_CREATOR_ALL_ACL: Global<ACL_vector> = single_entry_acl(&CREATOR_ENTRY);

/// Whether an array belongs to one of these constants, which cannot be freed.
fn is_constant(data: *const ACL) -> bool {
    [&OPEN_ENTRY, &READ_ENTRY, &CREATOR_ENTRY].into_iter().any(|acl| std::ptr::eq(&acl.0, data))
}
