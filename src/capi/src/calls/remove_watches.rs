//! Removing watchers.
//!
//! A server knows paths, not watchers. So the watches of a path are removed there with its last
//! watcher; before that, the server is only asked whether it has them.

use std::borrow::Cow;
use std::ffi::c_int;
use std::sync::Arc;

use zookeeper_blocking::{WatcherType, op};

use crate::arguments::{Context, Text};
use crate::boundary::guard;
use crate::codes::{ZBADARGUMENTS, ZNOWATCHER};
use crate::completions::{Completion, Result, VoidFn};
use crate::handle::Handle;
use crate::tickets::Zh;
use crate::watchers::{CHILDREN, DATA, Watcher, WatcherFn};

/// The watchers to remove.
struct Removal<'a> {
    handle: Arc<Handle>,
    path: Cow<'a, str>,
    kind: c_int,
    /// `None` stands for all.
    watcher: Option<Watcher>,
}

impl<'a> Removal<'a> {
    fn new(zh: Zh, path: Text<'a>, kind: c_int, watcher: Option<Watcher>) -> Result<Self> {
        let (handle, path) = (zh.open()?, path.required()?);
        if !handle.watchers.has(path, kind, watcher) {
            return Err(ZNOWATCHER);
        }
        Ok(Self { handle, path: path.into(), kind, watcher })
    }

    /// Whether no other watcher needs the watches on the server.
    fn is_last(&self) -> bool {
        !self.handle.watchers.has_others(&self.path, self.kind, self.watcher)
    }

    fn finish(&self) {
        self.handle.watchers.remove(&self.path, self.kind, self.watcher);
    }
}

fn watcher_type(kind: c_int) -> Result<WatcherType> {
    match kind {
        CHILDREN => Ok(WatcherType::Children),
        DATA => Ok(WatcherType::Data),
        ANY => Ok(WatcherType::Any),
        _ => Err(ZBADARGUMENTS),
    }
}

const ANY: c_int = CHILDREN | DATA;

/// `local` is not 0 if the watchers are to be removed even if no server can be reached.
fn remove(zh: Zh, path: Text<'_>, kind: c_int, watcher: Option<Watcher>, local: c_int) -> c_int {
    guard(|| {
        let of = watcher_type(kind)?;
        let removal = Removal::new(zh, path, kind, watcher)?;
        let path = &*removal.path;
        if local == 0 && removal.is_last() {
            removal.handle.call(op::RemoveWatches::new(path, of))?;
        } else if local == 0 {
            is_set(removal.handle.call(op::CheckWatches::new(path, of))?)?;
        }
        removal.finish();
        Ok(())
    })
}

fn remove_async(
    zh: Zh,
    path: Text<'_>,
    kind: c_int,
    watcher: Option<Watcher>,
    local: c_int,
    done: Completion<VoidFn>,
) -> c_int {
    guard(|| {
        let of = watcher_type(kind)?;
        let removal = Removal::new(zh, path, kind, watcher)?;
        let handle = removal.handle.clone();
        if local != 0 {
            removal.finish();
            // Nothing is sent for an empty list. Its result comes on the event thread.
            return handle.submit(op::MultiRead::new(), move |_| done.run(Ok(())));
        }
        let is_last = removal.is_last();
        let path = removal.path.clone();
        let removal = Removal { path: path.to_string().into(), ..removal };
        let finish = move |result: Result| {
            if result.is_ok() {
                removal.finish();
            }
            done.run(result);
        };
        if is_last {
            handle.submit(op::RemoveWatches::new(path, of), finish)
        } else {
            let finish = move |found: Result<bool>| finish(found.and_then(is_set));
            handle.submit(op::CheckWatches::new(path, of), finish)
        }
    })
}

fn is_set(found: bool) -> Result {
    if found { Ok(()) } else { Err(ZNOWATCHER) }
}

#[unsafe(no_mangle)]
extern "C" fn zoo_remove_watches(
    zh: Zh,
    path: Text<'_>,
    kind: c_int,
    watcher: Option<WatcherFn>,
    context: Context,
    local: c_int,
) -> c_int {
    remove(zh, path, kind, one(watcher, context), local)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_remove_all_watches(zh: Zh, path: Text<'_>, kind: c_int, local: c_int) -> c_int {
    remove(zh, path, kind, None, local)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_aremove_watches(
    zh: Zh,
    path: Text<'_>,
    kind: c_int,
    watcher: Option<WatcherFn>,
    context: Context,
    local: c_int,
    done: Option<VoidFn>,
    data: Context,
) -> c_int {
    let done = Completion::new(done, data);
    remove_async(zh, path, kind, one(watcher, context), local, done)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_aremove_all_watches(
    zh: Zh,
    path: Text<'_>,
    kind: c_int,
    local: c_int,
    done: Option<VoidFn>,
    data: Context,
) -> c_int {
    remove_async(zh, path, kind, None, local, Completion::new(done, data))
}

/// A null function stands for all watchers, as it does in Apache's library.
fn one(call: Option<WatcherFn>, context: Context) -> Option<Watcher> {
    call.is_some().then_some(Watcher { call, context })
}
