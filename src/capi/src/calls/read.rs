//! Reading nodes, with or without a watch. The functions with a `w` in their names take a watcher
//! of their own; the others take a flag, which stands for the session watcher.

use std::ffi::c_int;
use std::sync::Arc;

use zookeeper_blocking::WatchedEvent;
use zookeeper_blocking::op::{self, Operation};

use super::log;
use crate::arguments::{OutPtr, StrPtr, UserContext};
use crate::boundary::guard;
use crate::codes::{ZBADARGUMENTS, ZNONODE};
use crate::completions::{AclFn, Completion, DataFn, Result, StatFn, StringsFn, StringsStatFn};
use crate::handle::Handle;
use crate::handle_table::RawHandle;
use crate::records::{ACL_vector, Stat, String_vector};
use crate::watch_guard::{WatchGuard, WatcherChoice};
use crate::watchers::{CHILDREN, DATA, WatcherEntry, WatcherFn};

/// A read that may set a watch.
trait WatchableRead<'a>: Operation + Sized {
    /// The kind of watch: `DATA` or `CHILDREN`.
    const KIND: c_int;
    /// The name under which Apache's library logs this read.
    const LOG_NAME: &'static str;

    fn from_path(path: &'a str) -> Self;

    fn watch(self, on_event: impl FnMut(WatchedEvent) + Send + 'static) -> Self;
}

macro_rules! reads {
    ($($operation:ident $kind:ident $function:literal)*) => { $(
        impl<'a> WatchableRead<'a> for op::$operation<'a> {
            const KIND: c_int = $kind;
            const LOG_NAME: &'static str = $function;

            fn from_path(path: &'a str) -> Self {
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
type PreparedRead<R> = (Arc<Handle>, R, Option<Arc<WatcherEntry>>);

fn read<'a, R: WatchableRead<'a>>(
    zh: RawHandle,
    path: StrPtr<'a>,
    watch: WatcherChoice,
) -> Result<PreparedRead<R>> {
    let handle = zh.open()?;
    let path = path.required()?;
    log(&handle, R::LOG_NAME, path);
    let Some(watcher) = watch.watcher(&handle) else {
        return Ok((handle, R::from_path(path), None));
    };
    let watch_guard = WatchGuard::new(handle.clone(), path, R::KIND, watcher);
    let registration = watch_guard.registration();
    Ok((
        handle,
        R::from_path(path).watch(move |event| watch_guard.on_event(&event)),
        Some(registration),
    ))
}

/// Reads, and waits for the reply.
fn call<'a, R: WatchableRead<'a>>(
    zh: RawHandle,
    path: StrPtr<'a>,
    watch: WatcherChoice,
) -> Result<R::Reply> {
    let (handle, read, registration) = read::<R>(zh, path, watch)?;
    let reply = handle.call(read);
    let Some(registration) = registration else { return reply };
    if reply.is_err() {
        // Disable the watcher now, because the event thread, which unregisters it, may be busy.
        registration.unset();
    }
    reply
}

// Whether a node exists.

fn exists(zh: RawHandle, path: StrPtr<'_>, watch: WatcherChoice, stat: OutPtr<Stat>) -> c_int {
    guard(|| {
        stat.put(call::<op::Exists<'_>>(zh, path, watch)?.ok_or(ZNONODE)?.into());
        Ok(())
    })
}

fn exists_async(
    zh: RawHandle,
    path: StrPtr<'_>,
    watch: WatcherChoice,
    done: Completion<StatFn>,
) -> c_int {
    guard(|| {
        let (handle, read, _) = read::<op::Exists<'_>>(zh, path, watch)?;
        handle.submit(read, move |found| done.run(found.and_then(|stat| stat.ok_or(ZNONODE))))
    })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_exists(
    zh: RawHandle,
    path: StrPtr<'_>,
    watch: c_int,
    stat: OutPtr<Stat>,
) -> c_int {
    exists(zh, path, WatcherChoice::Flag(watch), stat)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_wexists(
    zh: RawHandle,
    path: StrPtr<'_>,
    watcher: Option<WatcherFn>,
    context: UserContext,
    stat: OutPtr<Stat>,
) -> c_int {
    exists(zh, path, WatcherChoice::explicit(watcher, context), stat)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_aexists(
    zh: RawHandle,
    path: StrPtr<'_>,
    watch: c_int,
    done: Option<StatFn>,
    data: UserContext,
) -> c_int {
    exists_async(zh, path, WatcherChoice::Flag(watch), Completion::new(done, data))
}

#[unsafe(no_mangle)]
extern "C" fn zoo_awexists(
    zh: RawHandle,
    path: StrPtr<'_>,
    watcher: Option<WatcherFn>,
    context: UserContext,
    done: Option<StatFn>,
    data: UserContext,
) -> c_int {
    exists_async(zh, path, WatcherChoice::explicit(watcher, context), Completion::new(done, data))
}

// The data of a node.

/// The output parameters for a node's data. On entry, `len` is the size of the buffer. On return,
/// it is the number of bytes written, or -1 for null data. Longer data is truncated.
#[derive(Clone, Copy)]
pub(super) struct DataOut {
    pub(super) buffer: OutPtr<u8>,
    pub(super) len: OutPtr<c_int>,
    pub(super) stat: OutPtr<Stat>,
}

impl DataOut {
    /// Returns the size of the buffer.
    pub(super) fn capacity(self) -> Result<c_int> {
        self.len.get().ok_or(ZBADARGUMENTS)
    }

    pub(super) fn put(self, data: Option<&[u8]>, stat: zookeeper_blocking::Stat) -> Result {
        let capacity = self.capacity()?;
        self.len.put(data.map_or(-1, |data| self.buffer.put_bytes(data, capacity)));
        self.stat.put(stat.into());
        Ok(())
    }
}

fn get(zh: RawHandle, path: StrPtr<'_>, watch: WatcherChoice, to: DataOut) -> c_int {
    guard(|| {
        to.capacity()?;
        let (data, stat) = call::<op::GetDataOrNull<'_>>(zh, path, watch)?;
        to.put(data.as_deref(), stat)
    })
}

fn get_async(
    zh: RawHandle,
    path: StrPtr<'_>,
    watch: WatcherChoice,
    done: Completion<DataFn>,
) -> c_int {
    guard(|| {
        let (handle, read, _) = read::<op::GetDataOrNull<'_>>(zh, path, watch)?;
        handle.submit(read, move |found| done.run(found))
    })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_get(
    zh: RawHandle,
    path: StrPtr<'_>,
    watch: c_int,
    buffer: OutPtr<u8>,
    len: OutPtr<c_int>,
    stat: OutPtr<Stat>,
) -> c_int {
    get(zh, path, WatcherChoice::Flag(watch), DataOut { buffer, len, stat })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_wget(
    zh: RawHandle,
    path: StrPtr<'_>,
    watcher: Option<WatcherFn>,
    context: UserContext,
    buffer: OutPtr<u8>,
    len: OutPtr<c_int>,
    stat: OutPtr<Stat>,
) -> c_int {
    get(zh, path, WatcherChoice::explicit(watcher, context), DataOut { buffer, len, stat })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_aget(
    zh: RawHandle,
    path: StrPtr<'_>,
    watch: c_int,
    done: Option<DataFn>,
    data: UserContext,
) -> c_int {
    get_async(zh, path, WatcherChoice::Flag(watch), Completion::new(done, data))
}

#[unsafe(no_mangle)]
extern "C" fn zoo_awget(
    zh: RawHandle,
    path: StrPtr<'_>,
    watcher: Option<WatcherFn>,
    context: UserContext,
    done: Option<DataFn>,
    data: UserContext,
) -> c_int {
    get_async(zh, path, WatcherChoice::explicit(watcher, context), Completion::new(done, data))
}

// The children of a node.

fn children(
    zh: RawHandle,
    path: StrPtr<'_>,
    watch: WatcherChoice,
    names: OutPtr<String_vector>,
) -> c_int {
    guard(|| {
        let found = call::<op::GetChildren<'_>>(zh, path, watch)?;
        names.put_new(|| (&found).into());
        Ok(())
    })
}

fn children_async(
    zh: RawHandle,
    path: StrPtr<'_>,
    watch: WatcherChoice,
    done: Completion<StringsFn>,
) -> c_int {
    guard(|| {
        let (handle, read, _) = read::<op::GetChildren<'_>>(zh, path, watch)?;
        handle.submit(read, move |found| done.run(found))
    })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_get_children(
    zh: RawHandle,
    path: StrPtr<'_>,
    watch: c_int,
    names: OutPtr<String_vector>,
) -> c_int {
    children(zh, path, WatcherChoice::Flag(watch), names)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_wget_children(
    zh: RawHandle,
    path: StrPtr<'_>,
    watcher: Option<WatcherFn>,
    context: UserContext,
    names: OutPtr<String_vector>,
) -> c_int {
    children(zh, path, WatcherChoice::explicit(watcher, context), names)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_aget_children(
    zh: RawHandle,
    path: StrPtr<'_>,
    watch: c_int,
    done: Option<StringsFn>,
    data: UserContext,
) -> c_int {
    children_async(zh, path, WatcherChoice::Flag(watch), Completion::new(done, data))
}

#[unsafe(no_mangle)]
extern "C" fn zoo_awget_children(
    zh: RawHandle,
    path: StrPtr<'_>,
    watcher: Option<WatcherFn>,
    context: UserContext,
    done: Option<StringsFn>,
    data: UserContext,
) -> c_int {
    children_async(zh, path, WatcherChoice::explicit(watcher, context), Completion::new(done, data))
}

// The children of a node, and its `Stat`.

fn children2(
    zh: RawHandle,
    path: StrPtr<'_>,
    watch: WatcherChoice,
    names: OutPtr<String_vector>,
    stat: OutPtr<Stat>,
) -> c_int {
    guard(|| {
        let (found, node_stat) = call::<op::GetChildrenWithStat<'_>>(zh, path, watch)?;
        names.put_new(|| (&found).into());
        stat.put(node_stat.into());
        Ok(())
    })
}

fn children2_async(
    zh: RawHandle,
    path: StrPtr<'_>,
    watch: WatcherChoice,
    done: Completion<StringsStatFn>,
) -> c_int {
    guard(|| {
        let (handle, read, _) = read::<op::GetChildrenWithStat<'_>>(zh, path, watch)?;
        handle.submit(read, move |found| done.run(found))
    })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_get_children2(
    zh: RawHandle,
    path: StrPtr<'_>,
    watch: c_int,
    names: OutPtr<String_vector>,
    stat: OutPtr<Stat>,
) -> c_int {
    children2(zh, path, WatcherChoice::Flag(watch), names, stat)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_wget_children2(
    zh: RawHandle,
    path: StrPtr<'_>,
    watcher: Option<WatcherFn>,
    context: UserContext,
    names: OutPtr<String_vector>,
    stat: OutPtr<Stat>,
) -> c_int {
    children2(zh, path, WatcherChoice::explicit(watcher, context), names, stat)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_aget_children2(
    zh: RawHandle,
    path: StrPtr<'_>,
    watch: c_int,
    done: Option<StringsStatFn>,
    data: UserContext,
) -> c_int {
    children2_async(zh, path, WatcherChoice::Flag(watch), Completion::new(done, data))
}

#[unsafe(no_mangle)]
extern "C" fn zoo_awget_children2(
    zh: RawHandle,
    path: StrPtr<'_>,
    watcher: Option<WatcherFn>,
    context: UserContext,
    done: Option<StringsStatFn>,
    data: UserContext,
) -> c_int {
    children2_async(
        zh,
        path,
        WatcherChoice::explicit(watcher, context),
        Completion::new(done, data),
    )
}

// The ACL of a node. It cannot be watched.

#[unsafe(no_mangle)]
extern "C" fn zoo_get_acl(
    zh: RawHandle,
    path: StrPtr<'_>,
    acl: OutPtr<ACL_vector>,
    stat: OutPtr<Stat>,
) -> c_int {
    guard(|| {
        let handle = zh.open()?;
        let path = path.required()?;
        log(&handle, "zoo_aget_acl", path);
        let (found, node_stat) = handle.call(op::GetAcl::new(path))?;
        acl.put_new(|| found.as_slice().into());
        stat.put(node_stat.into());
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_aget_acl(
    zh: RawHandle,
    path: StrPtr<'_>,
    done: Option<AclFn>,
    data: UserContext,
) -> c_int {
    guard(|| {
        let handle = zh.open()?;
        let path = path.required()?;
        log(&handle, "zoo_aget_acl", path);
        let done = Completion::new(done, data);
        handle.submit(op::GetAcl::new(path), move |found| done.run(found))
    })
}
