//! Credentials, `sync`, and the configuration of the ensemble.

use std::ffi::c_int;
use std::sync::Arc;

use zookeeper_blocking::op;

use super::log;
use super::read::DataOut;
use crate::arguments::{Context, In, Out, Text};
use crate::armed::{Armed, Watch};
use crate::boundary::guard;
use crate::completions::{Completion, DataFn, Result, StringFn, VoidFn};
use crate::handle::Handle;
use crate::records::Stat;
use crate::tickets::Zh;
use crate::watchers::{DATA, WatcherFn};

/// Adds credentials. The handle keeps them, even if `done` gets the error that no server was
/// reached.
#[unsafe(no_mangle)]
extern "C" fn zoo_add_auth(
    zh: Zh,
    scheme: Text<'_>,
    credential: In<'_, u8>,
    len: c_int,
    done: Option<VoidFn>,
    data: Context,
) -> c_int {
    guard(|| {
        let (handle, scheme) = (zh.open()?, scheme.required()?);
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
extern "C" fn zoo_async(zh: Zh, path: Text<'_>, done: Option<StringFn>, data: Context) -> c_int {
    guard(|| {
        let (handle, path) = (zh.open()?, path.required()?);
        log(&handle, "zoo_async", path);
        let done = Completion::new(done, data);
        handle.submit(op::Sync::new(path), move |path| done.run(path))
    })
}

// The configuration. Its node is outside every chroot.

const CONFIG: &str = "/zookeeper/config";

fn config(zh: Zh, watch: Watch) -> Result<(Arc<Handle>, op::GetConfig)> {
    let handle = zh.open()?;
    log(&handle, "zoo_awgetconfig", CONFIG);
    let mut read = op::GetConfig::new();
    if let Some(watcher) = watch.watcher(&handle) {
        let armed = Armed::new(handle.clone(), CONFIG, DATA, watcher);
        read = read.watch_with_states(move |event| armed.on_event(&event));
    }
    Ok((handle, read))
}

fn get(zh: Zh, watch: Watch, to: DataOut) -> c_int {
    guard(|| {
        to.room()?;
        let (handle, read) = config(zh, watch)?;
        let (data, stat) = handle.call(read)?;
        to.put(Some(&data), stat)
    })
}

fn get_async(zh: Zh, watch: Watch, done: Completion<DataFn>) -> c_int {
    guard(|| {
        let (handle, read) = config(zh, watch)?;
        handle.submit(read, move |found| done.run(found.map(|(data, stat)| (Some(data), stat))))
    })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_getconfig(
    zh: Zh,
    watch: c_int,
    buffer: Out<u8>,
    len: Out<c_int>,
    stat: Out<Stat>,
) -> c_int {
    get(zh, Watch::Flag(watch), DataOut { buffer, len, stat })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_wgetconfig(
    zh: Zh,
    watcher: Option<WatcherFn>,
    context: Context,
    buffer: Out<u8>,
    len: Out<c_int>,
    stat: Out<Stat>,
) -> c_int {
    get(zh, Watch::by(watcher, context), DataOut { buffer, len, stat })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_agetconfig(zh: Zh, watch: c_int, done: Option<DataFn>, data: Context) -> c_int {
    get_async(zh, Watch::Flag(watch), Completion::new(done, data))
}

#[unsafe(no_mangle)]
extern "C" fn zoo_awgetconfig(
    zh: Zh,
    watcher: Option<WatcherFn>,
    context: Context,
    done: Option<DataFn>,
    data: Context,
) -> c_int {
    get_async(zh, Watch::by(watcher, context), Completion::new(done, data))
}

fn reconfig(joining: Text<'_>, leaving: Text<'_>, members: Text<'_>, from: i64) -> op::Reconfig {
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
    zh: Zh,
    joining: Text<'_>,
    leaving: Text<'_>,
    members: Text<'_>,
    from: i64,
    buffer: Out<u8>,
    len: Out<c_int>,
    stat: Out<Stat>,
) -> c_int {
    guard(|| {
        let to = DataOut { buffer, len, stat };
        to.room()?;
        let (data, stat) = zh.open()?.call(reconfig(joining, leaving, members, from))?;
        to.put(Some(&data), stat)
    })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_areconfig(
    zh: Zh,
    joining: Text<'_>,
    leaving: Text<'_>,
    members: Text<'_>,
    from: i64,
    done: Option<DataFn>,
    data: Context,
) -> c_int {
    guard(|| {
        let done = Completion::new(done, data);
        zh.open()?.submit(reconfig(joining, leaving, members, from), move |found| {
            done.run(found.map(|(data, stat)| (Some(data), stat)));
        })
    })
}
