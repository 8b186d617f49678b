//! Reading nodes, with or without a watch. Functions such as `zoo_wget` take their own watcher.
//! Functions such as `zoo_get` take a flag that selects the session watcher.

use std::ffi::c_int;
use std::sync::Arc;

use zookeeper_blocking::WatchedEvent;
use zookeeper_blocking::op::{self, Operation};

use super::log_request;
use crate::arguments::{OutPtr, StrPtr, UserContext};
use crate::boundary::guard;
use crate::codes::{ZBADARGUMENTS, ZNONODE};
use crate::completions::{AclFn, Completion, DataFn, Result, StatFn, StringsFn, StringsStatFn};
use crate::handle::Handle;
use crate::handle_table::RawHandle;
use crate::records::{ACL_vector, Stat, String_vector};
use crate::watch_guard::{RequestedWatcher, WatchGuard};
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

macro_rules! impl_watchable_reads {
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

impl_watchable_reads! {
    Exists DATA "zoo_awexists"
    GetDataOrNull DATA "zoo_awget"
    GetChildren CHILDREN "zoo_awget_children_"
    GetChildrenWithStat CHILDREN "zoo_awget_children2_"
}

/// The handle of a call, its operation, and the watcher that it sets.
type PreparedRead<R> = (Arc<Handle>, R, Option<Arc<WatcherEntry>>);

fn prepare_read<'a, R: WatchableRead<'a>>(
    zh: RawHandle,
    path: StrPtr<'a>,
    watch: RequestedWatcher,
) -> Result<PreparedRead<R>> {
    let handle = zh.resolve()?;
    let path = path.required()?;
    log_request(&handle, R::LOG_NAME, path);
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
fn read_blocking<'a, R: WatchableRead<'a>>(
    zh: RawHandle,
    path: StrPtr<'a>,
    watch: RequestedWatcher,
) -> Result<R::Reply> {
    let (handle, read, registration) = prepare_read::<R>(zh, path, watch)?;
    let reply = handle.call(read);
    let Some(registration) = registration else { return reply };
    if reply.is_err() {
        // Disable the watcher now. The event thread unregisters it too, but may be busy.
        registration.unset();
    }
    reply
}

// Whether a node exists.

fn exists(zh: RawHandle, path: StrPtr<'_>, watch: RequestedWatcher, stat: OutPtr<Stat>) -> c_int {
    guard(|| {
        stat.put(read_blocking::<op::Exists<'_>>(zh, path, watch)?.ok_or(ZNONODE)?.into());
        Ok(())
    })
}

fn exists_async(
    zh: RawHandle,
    path: StrPtr<'_>,
    watch: RequestedWatcher,
    done: Completion<StatFn>,
) -> c_int {
    guard(|| {
        let (handle, read, _) = prepare_read::<op::Exists<'_>>(zh, path, watch)?;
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
    exists(zh, path, RequestedWatcher::Flag(watch), stat)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_wexists(
    zh: RawHandle,
    path: StrPtr<'_>,
    watcher: Option<WatcherFn>,
    context: UserContext,
    stat: OutPtr<Stat>,
) -> c_int {
    exists(zh, path, RequestedWatcher::explicit(watcher, context), stat)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_aexists(
    zh: RawHandle,
    path: StrPtr<'_>,
    watch: c_int,
    done: Option<StatFn>,
    data: UserContext,
) -> c_int {
    exists_async(zh, path, RequestedWatcher::Flag(watch), Completion::new(done, data))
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
    exists_async(
        zh,
        path,
        RequestedWatcher::explicit(watcher, context),
        Completion::new(done, data),
    )
}

// The data of a node.

/// The output parameters for a node's data. On entry, `len` is the size of the buffer. On return,
/// it is the number of bytes written, or -1 for null data. Longer data is truncated.
#[derive(Clone, Copy)]
pub(super) struct DataOutputs {
    pub(super) buffer: OutPtr<u8>,
    pub(super) len: OutPtr<c_int>,
    pub(super) stat: OutPtr<Stat>,
}

impl DataOutputs {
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

fn get_data(zh: RawHandle, path: StrPtr<'_>, watch: RequestedWatcher, to: DataOutputs) -> c_int {
    guard(|| {
        to.capacity()?;
        let (data, stat) = read_blocking::<op::GetDataOrNull<'_>>(zh, path, watch)?;
        to.put(data.as_deref(), stat)
    })
}

fn get_data_async(
    zh: RawHandle,
    path: StrPtr<'_>,
    watch: RequestedWatcher,
    done: Completion<DataFn>,
) -> c_int {
    guard(|| {
        let (handle, read, _) = prepare_read::<op::GetDataOrNull<'_>>(zh, path, watch)?;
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
    get_data(zh, path, RequestedWatcher::Flag(watch), DataOutputs { buffer, len, stat })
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
    get_data(
        zh,
        path,
        RequestedWatcher::explicit(watcher, context),
        DataOutputs { buffer, len, stat },
    )
}

#[unsafe(no_mangle)]
extern "C" fn zoo_aget(
    zh: RawHandle,
    path: StrPtr<'_>,
    watch: c_int,
    done: Option<DataFn>,
    data: UserContext,
) -> c_int {
    get_data_async(zh, path, RequestedWatcher::Flag(watch), Completion::new(done, data))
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
    get_data_async(
        zh,
        path,
        RequestedWatcher::explicit(watcher, context),
        Completion::new(done, data),
    )
}

// The children of a node.

fn get_children(
    zh: RawHandle,
    path: StrPtr<'_>,
    watch: RequestedWatcher,
    names: OutPtr<String_vector>,
) -> c_int {
    guard(|| {
        let found = read_blocking::<op::GetChildren<'_>>(zh, path, watch)?;
        names.put_with(|| (&found).into());
        Ok(())
    })
}

fn get_children_async(
    zh: RawHandle,
    path: StrPtr<'_>,
    watch: RequestedWatcher,
    done: Completion<StringsFn>,
) -> c_int {
    guard(|| {
        let (handle, read, _) = prepare_read::<op::GetChildren<'_>>(zh, path, watch)?;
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
    get_children(zh, path, RequestedWatcher::Flag(watch), names)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_wget_children(
    zh: RawHandle,
    path: StrPtr<'_>,
    watcher: Option<WatcherFn>,
    context: UserContext,
    names: OutPtr<String_vector>,
) -> c_int {
    get_children(zh, path, RequestedWatcher::explicit(watcher, context), names)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_aget_children(
    zh: RawHandle,
    path: StrPtr<'_>,
    watch: c_int,
    done: Option<StringsFn>,
    data: UserContext,
) -> c_int {
    get_children_async(zh, path, RequestedWatcher::Flag(watch), Completion::new(done, data))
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
    get_children_async(
        zh,
        path,
        RequestedWatcher::explicit(watcher, context),
        Completion::new(done, data),
    )
}

// The children of a node, and its `Stat`.

fn get_children_with_stat(
    zh: RawHandle,
    path: StrPtr<'_>,
    watch: RequestedWatcher,
    names: OutPtr<String_vector>,
    stat: OutPtr<Stat>,
) -> c_int {
    guard(|| {
        let (found, node_stat) = read_blocking::<op::GetChildrenWithStat<'_>>(zh, path, watch)?;
        names.put_with(|| (&found).into());
        stat.put(node_stat.into());
        Ok(())
    })
}

fn get_children_with_stat_async(
    zh: RawHandle,
    path: StrPtr<'_>,
    watch: RequestedWatcher,
    done: Completion<StringsStatFn>,
) -> c_int {
    guard(|| {
        let (handle, read, _) = prepare_read::<op::GetChildrenWithStat<'_>>(zh, path, watch)?;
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
    get_children_with_stat(zh, path, RequestedWatcher::Flag(watch), names, stat)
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
    get_children_with_stat(zh, path, RequestedWatcher::explicit(watcher, context), names, stat)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_aget_children2(
    zh: RawHandle,
    path: StrPtr<'_>,
    watch: c_int,
    done: Option<StringsStatFn>,
    data: UserContext,
) -> c_int {
    get_children_with_stat_async(
        zh,
        path,
        RequestedWatcher::Flag(watch),
        Completion::new(done, data),
    )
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
    get_children_with_stat_async(
        zh,
        path,
        RequestedWatcher::explicit(watcher, context),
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
        let handle = zh.resolve()?;
        let path = path.required()?;
        log_request(&handle, "zoo_aget_acl", path);
        let (found, node_stat) = handle.call(op::GetAcl::new(path))?;
        acl.put_with(|| found.as_slice().into());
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
        let handle = zh.resolve()?;
        let path = path.required()?;
        log_request(&handle, "zoo_aget_acl", path);
        let done = Completion::new(done, data);
        handle.submit(op::GetAcl::new(path), move |found| done.run(found))
    })
}
