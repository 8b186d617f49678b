//! Removing watchers.
//!
//! A removal affects the watchers of the calls that were made before it.
//!
//! A server knows paths, not watchers. So it removes its watches only for the functions that remove
//! all watchers. For the others, it is asked whether it has them.

use std::ffi::c_int;
use std::sync::Arc;

use zookeeper_blocking::{WatcherType, op};

use crate::arguments::{Context, Text};
use crate::boundary::guard;
use crate::codes::{ZBADARGUMENTS, ZNOWATCHER};
use crate::completions::{Completion, Result, VoidFn};
use crate::handle::Handle;
use crate::tickets::Zh;
use crate::watchers::{CHILDREN, DATA, Registration, Watcher, WatcherFn};

/// What a program wants to have removed.
#[derive(Clone, Copy)]
enum Target {
    /// All watchers, and the watches on the server.
    All,
    /// One watcher. As in Apache's library, one without a function stands for all watchers.
    Watcher(Watcher),
}

/// What a removal needs of the server.
enum Request {
    Nothing,
    Check(WatcherType),
    Remove(WatcherType),
}

/// The watchers to remove.
struct Removal {
    handle: Arc<Handle>,
    path: String,
    registrations: Vec<Arc<Registration>>,
}

impl Removal {
    /// `local` is not 0 if the watchers are to be removed even if no server can be reached.
    fn new(
        zh: Zh,
        path: Text<'_>,
        kind: c_int,
        target: Target,
        local: c_int,
    ) -> Result<(Self, Request)> {
        let (handle, path) = (zh.open()?, path.required()?);
        // Checks the path, for which there may be no request.
        handle.client()?.with_chroot(path).map_err(|_| ZBADARGUMENTS)?;
        if local == 0 {
            handle.usable()?;
        }
        let of = watcher_type(kind).ok_or(ZNOWATCHER)?;
        let watcher = match target {
            Target::Watcher(watcher) if watcher.call.is_some() => Some(watcher),
            _ => None,
        };
        let registrations = handle.watchers.find(path, kind, watcher);
        if watcher.is_some() && registrations.is_empty() {
            return Err(ZNOWATCHER);
        }
        let request = match target {
            _ if local != 0 => Request::Nothing,
            Target::All => Request::Remove(of),
            Target::Watcher(_) => Request::Check(of),
        };
        Ok((Self { handle, path: path.into(), registrations }, request))
    }

    fn finish(self) {
        for registration in &self.registrations {
            registration.unset();
        }
        let Ok(client) = self.handle.usable() else { return };
        for (kind, of) in [(CHILDREN, WatcherType::Children), (DATA, WatcherType::Data)] {
            // The client would keep their watches, and set them on each new connection. After an
            // error it does so until the node changes.
            let discard = || drop(client.remove_watches_local(&self.path, of));
            self.handle.watchers.if_all_unset(&self.path, kind, discard);
        }
    }
}

fn watcher_type(kind: c_int) -> Option<WatcherType> {
    match kind {
        CHILDREN => Some(WatcherType::Children),
        DATA => Some(WatcherType::Data),
        ANY => Some(WatcherType::Any),
        _ => None,
    }
}

const ANY: c_int = CHILDREN | DATA;

fn remove(zh: Zh, path: Text<'_>, kind: c_int, target: Target, local: c_int) -> c_int {
    guard(|| {
        let (removal, request) = Removal::new(zh, path, kind, target, local)?;
        let (handle, path) = (&removal.handle, path.required()?);
        match request {
            Request::Nothing => {}
            Request::Check(of) => is_set(handle.call(op::CheckWatches::new(path, of))?)?,
            Request::Remove(of) => handle.call(op::RemoveWatches::new(path, of))?,
        }
        removal.finish();
        Ok(())
    })
}

fn remove_async(
    zh: Zh,
    path: Text<'_>,
    kind: c_int,
    target: Target,
    local: c_int,
    done: Completion<VoidFn>,
) -> c_int {
    guard(|| {
        let (removal, request) = Removal::new(zh, path, kind, target, local)?;
        let (handle, path) = (removal.handle.clone(), path.required()?);
        let finish = move |removal: Removal, result: Result| {
            done.run(result.map(|()| removal.finish()));
        };
        match request {
            Request::Nothing => {
                removal.finish();
                // Nothing is sent for an empty list. Its result comes on the event thread.
                handle.submit(op::MultiRead::new(), move |_| done.run(Ok(())))
            }
            Request::Check(of) => handle.submit(op::CheckWatches::new(path, of), move |found| {
                finish(removal, found.and_then(is_set));
            }),
            Request::Remove(of) => handle
                .submit(op::RemoveWatches::new(path, of), move |result| finish(removal, result)),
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
    remove(zh, path, kind, Target::Watcher(Watcher { call: watcher, context }), local)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_remove_all_watches(zh: Zh, path: Text<'_>, kind: c_int, local: c_int) -> c_int {
    remove(zh, path, kind, Target::All, local)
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
    remove_async(zh, path, kind, Target::Watcher(Watcher { call: watcher, context }), local, done)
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
    remove_async(zh, path, kind, Target::All, local, Completion::new(done, data))
}
