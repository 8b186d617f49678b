//! Creating nodes.

use std::ffi::c_int;
use std::time::Duration;

use zookeeper_blocking::{CreateMode, op};

use super::log;
use crate::arguments::{Context, In, Out, Text};
use crate::boundary::guard;
use crate::codes::ZBADARGUMENTS;
use crate::completions::{Completion, Result, StringFn, StringStatFn};
use crate::records::{ACL_vector, Stat};
use crate::results;
use crate::tickets::Zh;

/// The arguments that describe a new node.
#[derive(Clone, Copy)]
pub(super) struct New<'a> {
    pub(super) path: Text<'a>,
    pub(super) value: In<'a, u8>,
    pub(super) len: c_int,
    pub(super) acl: In<'a, ACL_vector>,
    pub(super) mode: c_int,
    pub(super) ttl_ms: i64,
    pub(super) with_stat: bool,
}

/// The value of `ttl` in functions without that argument.
pub(super) const NO_TTL: i64 = -1;

const WITH_TTL: c_int = 5;
const SEQUENTIAL_WITH_TTL: c_int = 6;

impl<'a> New<'a> {
    pub(super) fn operation(self) -> Result<op::Create<'a>> {
        let has_ttl = matches!(self.mode, WITH_TTL | SEQUENTIAL_WITH_TTL);
        let ttl = match u64::try_from(self.ttl_ms) {
            Ok(ms) if has_ttl => Some(Duration::from_millis(ms)),
            Err(_) if !has_ttl => None,
            _ => return Err(ZBADARGUMENTS),
        };
        let mode = match self.mode {
            0 | WITH_TTL => CreateMode::Persistent,
            1 => CreateMode::Ephemeral,
            2 | SEQUENTIAL_WITH_TTL => CreateMode::PersistentSequential,
            3 => CreateMode::EphemeralSequential,
            4 => CreateMode::Container,
            _ => return Err(ZBADARGUMENTS),
        };
        let new = op::Create::new(self.path.required()?).mode(mode).acl(results::acl(self.acl));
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

    fn function(self) -> &'static str {
        if self.with_stat { "zoo_acreate2_ttl" } else { "zoo_acreate_ttl" }
    }

    /// Creates the node. Its path goes to a buffer of `room` bytes; if it does not fit, it is cut.
    fn call(self, zh: Zh, buffer: Out<u8>, room: c_int, stat: Out<Stat>) -> c_int {
        guard(|| {
            let (handle, new) = (zh.open()?, self.operation()?);
            log(&handle, self.function(), self.path.required()?);
            let created = handle.call(new)?;
            buffer.put_text(&created.path, room);
            if let Some(of) = created.stat {
                stat.put(of.into());
            }
            Ok(())
        })
    }

    fn submit(self, zh: Zh, done: impl FnOnce(Result<op::Created>) + Send + 'static) -> c_int {
        guard(|| {
            let (handle, new) = (zh.open()?, self.operation()?);
            log(&handle, self.function(), self.path.required()?);
            handle.submit(new, done)
        })
    }
}

#[unsafe(no_mangle)]
extern "C" fn zoo_create(
    zh: Zh,
    path: Text<'_>,
    value: In<'_, u8>,
    len: c_int,
    acl: In<'_, ACL_vector>,
    mode: c_int,
    buffer: Out<u8>,
    room: c_int,
) -> c_int {
    zoo_create_ttl(zh, path, value, len, acl, mode, NO_TTL, buffer, room)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_create_ttl(
    zh: Zh,
    path: Text<'_>,
    value: In<'_, u8>,
    len: c_int,
    acl: In<'_, ACL_vector>,
    mode: c_int,
    ttl_ms: i64,
    buffer: Out<u8>,
    room: c_int,
) -> c_int {
    let new = New { path, value, len, acl, mode, ttl_ms, with_stat: false };
    new.call(zh, buffer, room, Out::NONE)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_create2(
    zh: Zh,
    path: Text<'_>,
    value: In<'_, u8>,
    len: c_int,
    acl: In<'_, ACL_vector>,
    mode: c_int,
    buffer: Out<u8>,
    room: c_int,
    stat: Out<Stat>,
) -> c_int {
    zoo_create2_ttl(zh, path, value, len, acl, mode, NO_TTL, buffer, room, stat)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_create2_ttl(
    zh: Zh,
    path: Text<'_>,
    value: In<'_, u8>,
    len: c_int,
    acl: In<'_, ACL_vector>,
    mode: c_int,
    ttl_ms: i64,
    buffer: Out<u8>,
    room: c_int,
    stat: Out<Stat>,
) -> c_int {
    let new = New { path, value, len, acl, mode, ttl_ms, with_stat: true };
    new.call(zh, buffer, room, stat)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_acreate(
    zh: Zh,
    path: Text<'_>,
    value: In<'_, u8>,
    len: c_int,
    acl: In<'_, ACL_vector>,
    mode: c_int,
    done: Option<StringFn>,
    data: Context,
) -> c_int {
    zoo_acreate_ttl(zh, path, value, len, acl, mode, NO_TTL, done, data)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_acreate_ttl(
    zh: Zh,
    path: Text<'_>,
    value: In<'_, u8>,
    len: c_int,
    acl: In<'_, ACL_vector>,
    mode: c_int,
    ttl_ms: i64,
    done: Option<StringFn>,
    data: Context,
) -> c_int {
    let done = Completion::new(done, data);
    let new = New { path, value, len, acl, mode, ttl_ms, with_stat: false };
    new.submit(zh, move |created| done.run(created.map(|created| created.path)))
}

#[unsafe(no_mangle)]
extern "C" fn zoo_acreate2(
    zh: Zh,
    path: Text<'_>,
    value: In<'_, u8>,
    len: c_int,
    acl: In<'_, ACL_vector>,
    mode: c_int,
    done: Option<StringStatFn>,
    data: Context,
) -> c_int {
    zoo_acreate2_ttl(zh, path, value, len, acl, mode, NO_TTL, done, data)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_acreate2_ttl(
    zh: Zh,
    path: Text<'_>,
    value: In<'_, u8>,
    len: c_int,
    acl: In<'_, ACL_vector>,
    mode: c_int,
    ttl_ms: i64,
    done: Option<StringStatFn>,
    data: Context,
) -> c_int {
    let done = Completion::new(done, data);
    let new = New { path, value, len, acl, mode, ttl_ms, with_stat: true };
    new.submit(zh, move |created| done.run(created.map(|created| (created.path, created.stat))))
}
