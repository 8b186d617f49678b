//! Credentials, `sync`, and the configuration of the ensemble.

use std::ffi::c_int;
use std::sync::Arc;

use zookeeper_blocking::op;

use super::log;
use super::read::DataOut;
use crate::arguments::{InPtr, OutPtr, StrPtr, UserContext};
use crate::boundary::guard;
use crate::completions::{Completion, DataFn, Result, StringFn, VoidFn};
use crate::handle::Handle;
use crate::handle_table::RawHandle;
use crate::records::Stat;
use crate::watch_guard::{WatchGuard, WatcherChoice};
use crate::watchers::{DATA, WatcherFn};

/// Adds credentials. The handle keeps them, even if `done` gets the error that no server was
/// reached.
#[unsafe(no_mangle)]
extern "C" fn zoo_add_auth(
    zh: RawHandle,
    scheme: StrPtr<'_>,
    credential: InPtr<'_, u8>,
    len: c_int,
    done: Option<VoidFn>,
    data: UserContext,
) -> c_int {
    guard(|| {
        let handle = zh.open()?;
        let scheme = scheme.required()?;
        let credential = credential.data(len)?.unwrap_or_default().to_vec();
        let done = Completion::new(done, data);
        let finish = {
            let handle = handle.clone();
            move |result: zookeeper_blocking::Result<()>| {
                done.run(result.map_err(|error| handle.code(&error)));
            }
        };
        let client = handle.usable()?;
        client.keep_auth_with(scheme, credential, finish).map_err(|error| handle.code(&error))
    })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_async(
    zh: RawHandle,
    path: StrPtr<'_>,
    done: Option<StringFn>,
    data: UserContext,
) -> c_int {
    guard(|| {
        let handle = zh.open()?;
        let path = path.required()?;
        log(&handle, "zoo_async", path);
        let done = Completion::new(done, data);
        handle.submit(op::Sync::new(path), move |path| done.run(path))
    })
}

// The ensemble's configuration. Its path ignores the chroot.

const CONFIG_PATH: &str = "/zookeeper/config";

fn config(zh: RawHandle, watch: WatcherChoice) -> Result<(Arc<Handle>, op::GetConfig)> {
    let handle = zh.open()?;
    log(&handle, "zoo_awgetconfig", CONFIG_PATH);
    let mut read = op::GetConfig::new();
    if let Some(watcher) = watch.watcher(&handle) {
        let watch_guard = WatchGuard::new(handle.clone(), CONFIG_PATH, DATA, watcher);
        read = read.watch_with_states(move |event| watch_guard.on_event(&event));
    }
    Ok((handle, read))
}

fn get(zh: RawHandle, watch: WatcherChoice, to: DataOut) -> c_int {
    guard(|| {
        to.capacity()?;
        let (handle, read) = config(zh, watch)?;
        let (data, stat) = handle.call(read)?;
        to.put(Some(&data), stat)
    })
}

fn get_async(zh: RawHandle, watch: WatcherChoice, done: Completion<DataFn>) -> c_int {
    guard(|| {
        let (handle, read) = config(zh, watch)?;
        handle.submit(read, move |found| done.run(found.map(|(data, stat)| (Some(data), stat))))
    })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_getconfig(
    zh: RawHandle,
    watch: c_int,
    buffer: OutPtr<u8>,
    len: OutPtr<c_int>,
    stat: OutPtr<Stat>,
) -> c_int {
    get(zh, WatcherChoice::Flag(watch), DataOut { buffer, len, stat })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_wgetconfig(
    zh: RawHandle,
    watcher: Option<WatcherFn>,
    context: UserContext,
    buffer: OutPtr<u8>,
    len: OutPtr<c_int>,
    stat: OutPtr<Stat>,
) -> c_int {
    get(zh, WatcherChoice::explicit(watcher, context), DataOut { buffer, len, stat })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_agetconfig(
    zh: RawHandle,
    watch: c_int,
    done: Option<DataFn>,
    data: UserContext,
) -> c_int {
    get_async(zh, WatcherChoice::Flag(watch), Completion::new(done, data))
}

#[unsafe(no_mangle)]
extern "C" fn zoo_awgetconfig(
    zh: RawHandle,
    watcher: Option<WatcherFn>,
    context: UserContext,
    done: Option<DataFn>,
    data: UserContext,
) -> c_int {
    get_async(zh, WatcherChoice::explicit(watcher, context), Completion::new(done, data))
}

fn reconfig(
    joining: StrPtr<'_>,
    leaving: StrPtr<'_>,
    members: StrPtr<'_>,
    from: i64,
) -> op::Reconfig {
    let mut change = op::Reconfig::new().from_version(from);
    if let Some(servers) = joining.get() {
        change = change.joining(servers);
    }
    if let Some(ids) = leaving.get() {
        change = change.leaving(ids);
    }
    if let Some(servers) = members.get() {
        change = change.members(servers);
    }
    change
}

/// Changes the ensemble if its configuration has the version `from`; -1 stands for any.
#[unsafe(no_mangle)]
extern "C" fn zoo_reconfig(
    zh: RawHandle,
    joining: StrPtr<'_>,
    leaving: StrPtr<'_>,
    members: StrPtr<'_>,
    from: i64,
    buffer: OutPtr<u8>,
    len: OutPtr<c_int>,
    stat: OutPtr<Stat>,
) -> c_int {
    guard(|| {
        let to = DataOut { buffer, len, stat };
        to.capacity()?;
        let (data, stat) = zh.open()?.call(reconfig(joining, leaving, members, from))?;
        to.put(Some(&data), stat)
    })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_areconfig(
    zh: RawHandle,
    joining: StrPtr<'_>,
    leaving: StrPtr<'_>,
    members: StrPtr<'_>,
    from: i64,
    done: Option<DataFn>,
    data: UserContext,
) -> c_int {
    guard(|| {
        let done = Completion::new(done, data);
        zh.open()?.submit(reconfig(joining, leaving, members, from), move |found| {
            done.run(found.map(|(data, stat)| (Some(data), stat)));
        })
    })
}
