//! Deleting nodes, and setting their data and ACL.

use std::ffi::c_int;

use zookeeper_blocking::op;

use super::{log, version};
use crate::arguments::{InPtr, OutPtr, StrPtr, UserContext};
use crate::boundary::guard;
use crate::completions::{Completion, Result, StatFn, VoidFn};
use crate::handle_table::RawHandle;
use crate::records::{ACL_vector, Stat};
use crate::results;

#[unsafe(no_mangle)]
extern "C" fn zoo_delete(zh: RawHandle, path: StrPtr<'_>, expected: c_int) -> c_int {
    guard(|| {
        let handle = zh.open()?;
        let path = path.required()?;
        log(&handle, "zoo_adelete", path);
        handle.call(op::Delete::new(path).version(version(expected)))
    })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_adelete(
    zh: RawHandle,
    path: StrPtr<'_>,
    expected: c_int,
    done: Option<VoidFn>,
    data: UserContext,
) -> c_int {
    guard(|| {
        let handle = zh.open()?;
        let path = path.required()?;
        log(&handle, "zoo_adelete", path);
        let done = Completion::new(done, data);
        handle.submit(op::Delete::new(path).version(version(expected)), move |result| {
            done.run(result)
        })
    })
}

/// Returns the operation of `zoo_set`, also for transactions. The length -1 stands for null data.
pub(super) fn set<'a>(
    path: StrPtr<'a>,
    value: InPtr<'a, u8>,
    len: c_int,
    expected: c_int,
) -> Result<op::SetData<'a>> {
    let path = path.required()?;
    let set = match value.data(len)? {
        Some(data) => op::SetData::new(path, data),
        None => op::SetData::null(path),
    };
    Ok(set.version(version(expected)))
}

#[unsafe(no_mangle)]
extern "C" fn zoo_set(
    zh: RawHandle,
    path: StrPtr<'_>,
    value: InPtr<'_, u8>,
    len: c_int,
    expected: c_int,
) -> c_int {
    zoo_set2(zh, path, value, len, expected, OutPtr::NONE)
}

#[unsafe(no_mangle)]
extern "C" fn zoo_set2(
    zh: RawHandle,
    path: StrPtr<'_>,
    value: InPtr<'_, u8>,
    len: c_int,
    expected: c_int,
    stat: OutPtr<Stat>,
) -> c_int {
    guard(|| {
        let handle = zh.open()?;
        let set = set(path, value, len, expected)?;
        log(&handle, "zoo_aset", path.required()?);
        stat.put(handle.call(set)?.into());
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_aset(
    zh: RawHandle,
    path: StrPtr<'_>,
    value: InPtr<'_, u8>,
    len: c_int,
    expected: c_int,
    done: Option<StatFn>,
    data: UserContext,
) -> c_int {
    guard(|| {
        let handle = zh.open()?;
        let set = set(path, value, len, expected)?;
        log(&handle, "zoo_aset", path.required()?);
        let done = Completion::new(done, data);
        handle.submit(set, move |stat| done.run(stat))
    })
}

fn set_acl<'a>(path: &'a str, expected: c_int, acl: InPtr<'_, ACL_vector>) -> op::SetAcl<'a> {
    op::SetAcl::new(path, results::acl(acl)).version(version(expected))
}

#[unsafe(no_mangle)]
extern "C" fn zoo_set_acl(
    zh: RawHandle,
    path: StrPtr<'_>,
    expected: c_int,
    acl: InPtr<'_, ACL_vector>,
) -> c_int {
    guard(|| {
        let handle = zh.open()?;
        let path = path.required()?;
        log(&handle, "zoo_aset_acl", path);
        handle.call(set_acl(path, expected, acl)).map(drop)
    })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_aset_acl(
    zh: RawHandle,
    path: StrPtr<'_>,
    expected: c_int,
    acl: InPtr<'_, ACL_vector>,
    done: Option<VoidFn>,
    data: UserContext,
) -> c_int {
    guard(|| {
        let handle = zh.open()?;
        let path = path.required()?;
        log(&handle, "zoo_aset_acl", path);
        let done = Completion::new(done, data);
        handle.submit(set_acl(path, expected, acl), move |stat| done.run(stat))
    })
}
