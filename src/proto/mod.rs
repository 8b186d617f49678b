//! Layer 0: encoding and decoding of the ZooKeeper protocol.
//!
//! Records are written to a `Vec<u8>` and read from a `&[u8]`. This layer uses no socket, clock,
//! thread or log. No input can make it panic, and no length in a message makes it allocate more
//! than the received bytes justify.
//!
//! ```text
//!            +--------+-----------------------------------------+
//! first      | len    | ConnectRequest | ConnectResponse        |      no header
//!            +--------+-----------------------------------------+
//!            +--------+----------+----------+-------------------+
//! request    | len i32| xid  i32 | op   i32 | body              |
//!            +--------+----------+----------+-------------------+
//!            +--------+----------+----------+---------+---------+
//! reply      | len i32| xid  i32 | zxid i64 | err i32 | body    |      body only if err is 0
//!            +--------+----------+----------+---------+---------+
//! ```
//!
//! `len` counts the bytes after it. All integers are big-endian and signed.
//!
//! | xid | the frame is |
//! |--:|---|
//! | -1 | a notification from the server: [`event::WatcherEvent`] |
//! | -2 | a ping or its reply, which consist of a header only |
//! | -4 | an auth packet or its reply, which consists of a header only |
//! | -8 | the set_watches of the C client; the server only returns the number |
//! | 1.. | an ordinary request or its reply |
//!
//! Source: `zookeeper.jute`, `ZooDefs.java`, `ClientCnxn.java` and `BinaryInputArchive.java` of
//! ZooKeeper 3.4 to 3.9.

pub(crate) mod acl;
pub(crate) mod body;
pub(crate) mod buffer;
pub(crate) mod child_names;
pub(crate) mod code;
pub(crate) mod connect;
pub(crate) mod event;
pub(crate) mod frame;
pub(crate) mod header;
pub(crate) mod jute;
pub(crate) mod merged;
pub(crate) mod multi;
pub(crate) mod opcode;
pub(crate) mod reply;
pub(crate) mod request;
pub(crate) mod stat;
#[cfg(test)]
mod tests;
pub(crate) mod watcher_type;
