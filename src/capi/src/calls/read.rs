//! Reading nodes, with or without a watch. The functions with a `w` in their names take a watcher
//! of their own; the others take a flag, which stands for the session watcher.

use std::ffi::c_int;
use std::sync::Arc;

use zookeeper_blocking::WatchedEvent;
use zookeeper_blocking::op::{self, Operation};

use super::log;
use crate::arguments::{Context, Out, Text};
use crate::armed::{Armed, Watch};
use crate::boundary::guard;
use crate::codes::{ZBADARGUMENTS, ZNONODE};
use crate::completions::{AclFn, Completion, DataFn, Result, StatFn, StringsFn, StringsStatFn};
use crate::handle::Handle;
use crate::records::{ACL_vector, Stat, String_vector};
use crate::tickets::Zh;
use crate::watchers::{CHILDREN, DATA, Registration, WatcherFn};

/// A read that may set a watch.
trait Read<'a>: Operation + Sized {
    /// What the watch is on.
    const KIND: c_int;
    /// The asynchronous function.
    const FUNCTION: &'static str;

    fn of(path: &'a str) -> Self;

    fn watch(self, on_event: impl FnMut(WatchedEvent) + Send + 'static) -> Self;
}

macro_rules! reads {
    ($($operation:ident $kind:ident $function:literal)*) => { $(
        impl<'a> Read<'a> for op::$operation<'a> {
            const KIND: c_int = $kind;
            const FUNCTION: &'static str = $function;

            fn of(path: &'a str) -> Self {
                Self::new(path)
            }

            fn watch(self, on_event: impl FnMut(WatchedEvent) + Send + 'static) -> Self {
                self.watch_with_states(on_event)
            }
        }
    )* };
}

reads! {
    Exists DATA "zoo_awexists"
    GetDataOrNull DATA "zoo_awget"
    GetChildren CHILDREN "zoo_awget_children_"
    GetChildrenWithStat CHILDREN "zoo_awget_children2_"
}

/// The handle of a call, its operation, and the watcher that it sets.
type Prepared<R> = (Arc<Handle>, R, Option<Arc<Registration>>);

fn read<'a, R: Read<'a>>(zh: Zh, path: Text<'a>, watch: Watch) -> Result<Prepared<R>> {
    let (handle, path) = (zh.open()?, path.required()?);
    log(&handle, R::FUNCTION, path);
    let Some(watcher) = watch.watcher(&handle) else { return Ok((handle, R::of(path), None)) };
    let armed = Armed::new(handle.clone(), path, R::KIND, watcher);
    let registration = armed.registration();
    Ok((handle, R::of(path).watch(move |event| armed.on_event(&event)), Some(registration)))
}

/// Reads, and waits for the reply.
fn call<'a, R: Read<'a>>(zh: Zh, path: Text<'a>, watch: Watch) -> Result<R::Reply> {
    let (handle, read, registration) = read::<R>(zh, path, watch)?;
    let reply = handle.call(read);
    if let (Err(_), Some(registration)) = (&reply, registration) {
        // The event thread, which takes it out of the table, may be busy.
        registration.unset();
    }
    reply
}

// Whether a node exists.

fn exists(zh: Zh, path: Text<'_>, watch: Watch, stat: Out<Stat>) -> c_int {
    guard(|| {
        stat.put(call::<op::Exists<'_>>(zh, path, watch)?.ok_or(ZNONODE)?.into());
        Ok(())
    })
}

fn exists_async(zh: Zh, path: Text<'_>, watch: Watch, done: Completion<StatFn>) -> c_int {
    guard(|| {
        let (handle, read, _) = read::<op::Exists<'_>>(zh, path, watch)?;
        handle.submit(read, move |found| done.run(found.and_then(|stat| stat.ok_or(ZNONODE))))
    })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_exists(zh: Zh, path: Text<'_>, watch: c_int, stat: Out<Stat>) -> c_int {
    exists(zh, path, Watch::Flag(watch), stat)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_wexists(
    zh: Zh,
    path: Text<'_>,
    watcher: Option<WatcherFn>,
    context: Context,
    stat: Out<Stat>,
) -> c_int {
    exists(zh, path, Watch::by(watcher, context), stat)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_aexists(
    zh: Zh,
    path: Text<'_>,
    watch: c_int,
    done: Option<StatFn>,
    data: Context,
) -> c_int {
    exists_async(zh, path, Watch::Flag(watch), Completion::new(done, data))
}

#[unsafe(no_mangle)]
extern "C" fn zoo_awexists(
    zh: Zh,
    path: Text<'_>,
    watcher: Option<WatcherFn>,
    context: Context,
    done: Option<StatFn>,
    data: Context,
) -> c_int {
    exists_async(zh, path, Watch::by(watcher, context), Completion::new(done, data))
}

// The data of a node.

/// Where the data of a node goes. `len` is the size of the buffer, and then the number of bytes in
/// it; -1 for null data. Data that does not fit is cut.
#[derive(Clone, Copy)]
pub(super) struct DataOut {
    pub(super) buffer: Out<u8>,
    pub(super) len: Out<c_int>,
    pub(super) stat: Out<Stat>,
}

impl DataOut {
    /// Returns the size of the buffer.
    pub(super) fn room(self) -> Result<c_int> {
        self.len.get().ok_or(ZBADARGUMENTS)
    }

    pub(super) fn put(self, data: Option<&[u8]>, stat: zookeeper_blocking::Stat) -> Result {
        let room = self.room()?;
        self.len.put(data.map_or(-1, |data| self.buffer.put_bytes(data, room)));
        self.stat.put(stat.into());
        Ok(())
    }
}

fn get(zh: Zh, path: Text<'_>, watch: Watch, to: DataOut) -> c_int {
    guard(|| {
        to.room()?;
        let (data, stat) = call::<op::GetDataOrNull<'_>>(zh, path, watch)?;
        to.put(data.as_deref(), stat)
    })
}

fn get_async(zh: Zh, path: Text<'_>, watch: Watch, done: Completion<DataFn>) -> c_int {
    guard(|| {
        let (handle, read, _) = read::<op::GetDataOrNull<'_>>(zh, path, watch)?;
        handle.submit(read, move |found| done.run(found))
    })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_get(
    zh: Zh,
    path: Text<'_>,
    watch: c_int,
    buffer: Out<u8>,
    len: Out<c_int>,
    stat: Out<Stat>,
) -> c_int {
    get(zh, path, Watch::Flag(watch), DataOut { buffer, len, stat })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_wget(
    zh: Zh,
    path: Text<'_>,
    watcher: Option<WatcherFn>,
    context: Context,
    buffer: Out<u8>,
    len: Out<c_int>,
    stat: Out<Stat>,
) -> c_int {
    get(zh, path, Watch::by(watcher, context), DataOut { buffer, len, stat })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_aget(
    zh: Zh,
    path: Text<'_>,
    watch: c_int,
    done: Option<DataFn>,
    data: Context,
) -> c_int {
    get_async(zh, path, Watch::Flag(watch), Completion::new(done, data))
}

#[unsafe(no_mangle)]
extern "C" fn zoo_awget(
    zh: Zh,
    path: Text<'_>,
    watcher: Option<WatcherFn>,
    context: Context,
    done: Option<DataFn>,
    data: Context,
) -> c_int {
    get_async(zh, path, Watch::by(watcher, context), Completion::new(done, data))
}

// The children of a node.

fn children(zh: Zh, path: Text<'_>, watch: Watch, names: Out<String_vector>) -> c_int {
    guard(|| {
        let found = call::<op::GetChildren<'_>>(zh, path, watch)?;
        names.put_new(|| (&found).into());
        Ok(())
    })
}

fn children_async(zh: Zh, path: Text<'_>, watch: Watch, done: Completion<StringsFn>) -> c_int {
    guard(|| {
        let (handle, read, _) = read::<op::GetChildren<'_>>(zh, path, watch)?;
        handle.submit(read, move |found| done.run(found))
    })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_get_children(
    zh: Zh,
    path: Text<'_>,
    watch: c_int,
    names: Out<String_vector>,
) -> c_int {
    children(zh, path, Watch::Flag(watch), names)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_wget_children(
    zh: Zh,
    path: Text<'_>,
    watcher: Option<WatcherFn>,
    context: Context,
    names: Out<String_vector>,
) -> c_int {
    children(zh, path, Watch::by(watcher, context), names)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_aget_children(
    zh: Zh,
    path: Text<'_>,
    watch: c_int,
    done: Option<StringsFn>,
    data: Context,
) -> c_int {
    children_async(zh, path, Watch::Flag(watch), Completion::new(done, data))
}

#[unsafe(no_mangle)]
extern "C" fn zoo_awget_children(
    zh: Zh,
    path: Text<'_>,
    watcher: Option<WatcherFn>,
    context: Context,
    done: Option<StringsFn>,
    data: Context,
) -> c_int {
    children_async(zh, path, Watch::by(watcher, context), Completion::new(done, data))
}

// The children of a node, and its `Stat`.

fn children2(
    zh: Zh,
    path: Text<'_>,
    watch: Watch,
    names: Out<String_vector>,
    stat: Out<Stat>,
) -> c_int {
    guard(|| {
        let (found, of) = call::<op::GetChildrenWithStat<'_>>(zh, path, watch)?;
        names.put_new(|| (&found).into());
        stat.put(of.into());
        Ok(())
    })
}

fn children2_async(zh: Zh, path: Text<'_>, watch: Watch, done: Completion<StringsStatFn>) -> c_int {
    guard(|| {
        let (handle, read, _) = read::<op::GetChildrenWithStat<'_>>(zh, path, watch)?;
        handle.submit(read, move |found| done.run(found))
    })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_get_children2(
    zh: Zh,
    path: Text<'_>,
    watch: c_int,
    names: Out<String_vector>,
    stat: Out<Stat>,
) -> c_int {
    children2(zh, path, Watch::Flag(watch), names, stat)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_wget_children2(
    zh: Zh,
    path: Text<'_>,
    watcher: Option<WatcherFn>,
    context: Context,
    names: Out<String_vector>,
    stat: Out<Stat>,
) -> c_int {
    children2(zh, path, Watch::by(watcher, context), names, stat)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_aget_children2(
    zh: Zh,
    path: Text<'_>,
    watch: c_int,
    done: Option<StringsStatFn>,
    data: Context,
) -> c_int {
    children2_async(zh, path, Watch::Flag(watch), Completion::new(done, data))
}

#[unsafe(no_mangle)]
extern "C" fn zoo_awget_children2(
    zh: Zh,
    path: Text<'_>,
    watcher: Option<WatcherFn>,
    context: Context,
    done: Option<StringsStatFn>,
    data: Context,
) -> c_int {
    children2_async(zh, path, Watch::by(watcher, context), Completion::new(done, data))
}

// The ACL of a node. It cannot be watched.

#[unsafe(no_mangle)]
extern "C" fn zoo_get_acl(zh: Zh, path: Text<'_>, acl: Out<ACL_vector>, stat: Out<Stat>) -> c_int {
    guard(|| {
        let (handle, path) = (zh.open()?, path.required()?);
        log(&handle, "zoo_aget_acl", path);
        let (found, of) = handle.call(op::GetAcl::new(path))?;
        acl.put_new(|| found.as_slice().into());
        stat.put(of.into());
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_aget_acl(zh: Zh, path: Text<'_>, done: Option<AclFn>, data: Context) -> c_int {
    guard(|| {
        let (handle, path) = (zh.open()?, path.required()?);
        log(&handle, "zoo_aget_acl", path);
        let done = Completion::new(done, data);
        handle.submit(op::GetAcl::new(path), move |found| done.run(found))
    })
}
