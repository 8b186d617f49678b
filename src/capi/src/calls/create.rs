//! Creating nodes.

use std::ffi::c_int;
use std::time::Duration;

use zookeeper_blocking::{CreateMode, op};

use super::log_request;
use crate::arguments::{InPtr, OutPtr, StrPtr, UserContext};
use crate::boundary::guard;
use crate::codes::ZBADARGUMENTS;
use crate::completions::{Completion, Result, StringFn, StringStatFn};
use crate::handle_table::RawHandle;
use crate::records::{ACL_vector, Stat};
use crate::results;

/// The arguments that describe a new node.
#[derive(Clone, Copy)]
pub(super) struct CreateCall<'a> {
    pub(super) path: StrPtr<'a>,
    pub(super) value: InPtr<'a, u8>,
    pub(super) len: c_int,
    pub(super) acl: InPtr<'a, ACL_vector>,
    pub(super) mode: c_int,
    pub(super) ttl_ms: i64,
    pub(super) with_stat: bool,
}

/// The `ttl_ms` for the create functions that take no TTL.
pub(super) const NO_TTL: i64 = -1;

const PERSISTENT_WITH_TTL: c_int = 5;
const SEQUENTIAL_WITH_TTL: c_int = 6;

impl<'a> CreateCall<'a> {
    pub(super) fn operation(self) -> Result<op::Create<'a>> {
        let has_ttl = matches!(self.mode, PERSISTENT_WITH_TTL | SEQUENTIAL_WITH_TTL);
        let ttl = match u64::try_from(self.ttl_ms) {
            Ok(ms) if has_ttl => Some(Duration::from_millis(ms)),
            Err(_) if !has_ttl => None,
            _ => return Err(ZBADARGUMENTS),
        };
        let mode = match self.mode {
            0 | PERSISTENT_WITH_TTL => CreateMode::Persistent,
            1 => CreateMode::Ephemeral,
            2 | SEQUENTIAL_WITH_TTL => CreateMode::PersistentSequential,
            3 => CreateMode::EphemeralSequential,
            4 => CreateMode::Container,
            _ => return Err(ZBADARGUMENTS),
        };
        let new =
            op::Create::new(self.path.required()?).mode(mode).acl(results::acl_from_c(self.acl));
        let new = match self.value.data(self.len)? {
            Some(data) => new.data(data),
            None => new.null_data(),
        };
        let new = match ttl {
            Some(ttl) => new.ttl(ttl),
            None => new,
        };
        Ok(if self.with_stat { new.with_stat() } else { new })
    }

    /// Returns the name under which Apache's library logs this call.
    fn log_name(self) -> &'static str {
        if self.with_stat { "zoo_acreate2_ttl" } else { "zoo_acreate_ttl" }
    }

    /// Creates the node. Writes its path to `buffer`, truncated to `capacity` bytes.
    fn call(self, zh: RawHandle, buffer: OutPtr<u8>, capacity: c_int, stat: OutPtr<Stat>) -> c_int {
        guard(|| {
            let handle = zh.resolve()?;
            let new = self.operation()?;
            log_request(&handle, self.log_name(), self.path.required()?);
            let created = handle.call(new)?;
            buffer.put_text(&created.path, capacity);
            if let Some(node_stat) = created.stat {
                stat.put(node_stat.into());
            }
            Ok(())
        })
    }

    fn submit(
        self,
        zh: RawHandle,
        done: impl FnOnce(Result<op::Created>) + Send + 'static,
    ) -> c_int {
        guard(|| {
            let handle = zh.resolve()?;
            let new = self.operation()?;
            log_request(&handle, self.log_name(), self.path.required()?);
            handle.submit(new, done)
        })
    }
}

#[unsafe(no_mangle)]
extern "C" fn zoo_create(
    zh: RawHandle,
    path: StrPtr<'_>,
    value: InPtr<'_, u8>,
    len: c_int,
    acl: InPtr<'_, ACL_vector>,
    mode: c_int,
    buffer: OutPtr<u8>,
    capacity: c_int,
) -> c_int {
    zoo_create_ttl(zh, path, value, len, acl, mode, NO_TTL, buffer, capacity)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_create_ttl(
    zh: RawHandle,
    path: StrPtr<'_>,
    value: InPtr<'_, u8>,
    len: c_int,
    acl: InPtr<'_, ACL_vector>,
    mode: c_int,
    ttl_ms: i64,
    buffer: OutPtr<u8>,
    capacity: c_int,
) -> c_int {
    let new = CreateCall { path, value, len, acl, mode, ttl_ms, with_stat: false };
    new.call(zh, buffer, capacity, OutPtr::NONE)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_create2(
    zh: RawHandle,
    path: StrPtr<'_>,
    value: InPtr<'_, u8>,
    len: c_int,
    acl: InPtr<'_, ACL_vector>,
    mode: c_int,
    buffer: OutPtr<u8>,
    capacity: c_int,
    stat: OutPtr<Stat>,
) -> c_int {
    zoo_create2_ttl(zh, path, value, len, acl, mode, NO_TTL, buffer, capacity, stat)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_create2_ttl(
    zh: RawHandle,
    path: StrPtr<'_>,
    value: InPtr<'_, u8>,
    len: c_int,
    acl: InPtr<'_, ACL_vector>,
    mode: c_int,
    ttl_ms: i64,
    buffer: OutPtr<u8>,
    capacity: c_int,
    stat: OutPtr<Stat>,
) -> c_int {
    let new = CreateCall { path, value, len, acl, mode, ttl_ms, with_stat: true };
    new.call(zh, buffer, capacity, stat)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_acreate(
    zh: RawHandle,
    path: StrPtr<'_>,
    value: InPtr<'_, u8>,
    len: c_int,
    acl: InPtr<'_, ACL_vector>,
    mode: c_int,
    done: Option<StringFn>,
    data: UserContext,
) -> c_int {
    zoo_acreate_ttl(zh, path, value, len, acl, mode, NO_TTL, done, data)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_acreate_ttl(
    zh: RawHandle,
    path: StrPtr<'_>,
    value: InPtr<'_, u8>,
    len: c_int,
    acl: InPtr<'_, ACL_vector>,
    mode: c_int,
    ttl_ms: i64,
    done: Option<StringFn>,
    data: UserContext,
) -> c_int {
    let done = Completion::new(done, data);
    let new = CreateCall { path, value, len, acl, mode, ttl_ms, with_stat: false };
    new.submit(zh, move |created| done.run(created.map(|created| created.path)))
}

#[unsafe(no_mangle)]
extern "C" fn zoo_acreate2(
    zh: RawHandle,
    path: StrPtr<'_>,
    value: InPtr<'_, u8>,
    len: c_int,
    acl: InPtr<'_, ACL_vector>,
    mode: c_int,
    done: Option<StringStatFn>,
    data: UserContext,
) -> c_int {
    zoo_acreate2_ttl(zh, path, value, len, acl, mode, NO_TTL, done, data)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_acreate2_ttl(
    zh: RawHandle,
    path: StrPtr<'_>,
    value: InPtr<'_, u8>,
    len: c_int,
    acl: InPtr<'_, ACL_vector>,
    mode: c_int,
    ttl_ms: i64,
    done: Option<StringStatFn>,
    data: UserContext,
) -> c_int {
    let done = Completion::new(done, data);
    let new = CreateCall { path, value, len, acl, mode, ttl_ms, with_stat: true };
    new.submit(zh, move |created| done.run(created.map(|created| (created.path, created.stat))))
}
