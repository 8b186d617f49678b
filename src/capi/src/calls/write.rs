//! Deleting nodes, and setting their data and ACL.

use std::ffi::c_int;

use zookeeper_blocking::op;

use super::{expected_version, log_request};
use crate::arguments::{InPtr, OutPtr, StrPtr, UserContext};
use crate::boundary::guard;
use crate::completions::{Completion, Result, StatFn, VoidFn};
use crate::handle_table::RawHandle;
use crate::records::{ACL_vector, Stat};
use crate::results;

#[unsafe(no_mangle)]
extern "C" fn zoo_delete(zh: RawHandle, path: StrPtr<'_>, expected: c_int) -> c_int {
    guard(|| {
        let handle = zh.resolve()?;
        let path = path.required()?;
        log_request(&handle, "zoo_adelete", path);
        handle.call(op::Delete::new(path).version(expected_version(expected)))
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
        let handle = zh.resolve()?;
        let path = path.required()?;
        log_request(&handle, "zoo_adelete", path);
        let done = Completion::new(done, data);
        handle.submit(op::Delete::new(path).version(expected_version(expected)), move |result| {
            done.run(result)
        })
    })
}

/// Builds a `SetData` operation, for `zoo_set` or for a transaction. The length -1 stands for null
/// data.
pub(super) fn set_data_operation<'a>(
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
    Ok(set.version(expected_version(expected)))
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
        let handle = zh.resolve()?;
        let set = set_data_operation(path, value, len, expected)?;
        log_request(&handle, "zoo_aset", path.required()?);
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
        let handle = zh.resolve()?;
        let set = set_data_operation(path, value, len, expected)?;
        log_request(&handle, "zoo_aset", path.required()?);
        let done = Completion::new(done, data);
        handle.submit(set, move |stat| done.run(stat))
    })
}

fn set_acl_operation<'a>(
    path: &'a str,
    expected: c_int,
    acl: InPtr<'_, ACL_vector>,
) -> op::SetAcl<'a> {
    op::SetAcl::new(path, results::acl_from_c(acl)).version(expected_version(expected))
}

#[unsafe(no_mangle)]
extern "C" fn zoo_set_acl(
    zh: RawHandle,
    path: StrPtr<'_>,
    expected: c_int,
    acl: InPtr<'_, ACL_vector>,
) -> c_int {
    guard(|| {
        let handle = zh.resolve()?;
        let path = path.required()?;
        log_request(&handle, "zoo_aset_acl", path);
        handle.call(set_acl_operation(path, expected, acl)).map(drop)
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
        let handle = zh.resolve()?;
        let path = path.required()?;
        log_request(&handle, "zoo_aset_acl", path);
        let done = Completion::new(done, data);
        handle.submit(set_acl_operation(path, expected, acl), move |stat| done.run(stat))
    })
}
