//! The caller's completion callbacks, which get the results of asynchronous calls.
//!
//! They are called on the client's event thread, one at a time. Their arguments are freed when they
//! return. The caller may pass a null completion if it does not want the result.

use std::ffi::{CString, c_char, c_int};
use std::ptr;

use zookeeper_blocking::{Acl, ChildNames, Stat};

use crate::arguments::UserContext;
use crate::codes::ZOK;
use crate::records::{self, ACL_vector, String_vector};
use crate::results::OwnedRecord;

/// The result of a call, or its error code.
pub(crate) type Result<T = ()> = std::result::Result<T, c_int>;

pub(crate) type VoidFn = unsafe extern "C" fn(c_int, UserContext);
pub(crate) type StatFn = unsafe extern "C" fn(c_int, *const records::Stat, UserContext);
pub(crate) type DataFn =
    unsafe extern "C" fn(c_int, *const u8, c_int, *const records::Stat, UserContext);
pub(crate) type StringFn = unsafe extern "C" fn(c_int, *const c_char, UserContext);
pub(crate) type StringStatFn =
    unsafe extern "C" fn(c_int, *const c_char, *const records::Stat, UserContext);
pub(crate) type StringsFn = unsafe extern "C" fn(c_int, *const String_vector, UserContext);
pub(crate) type StringsStatFn =
    unsafe extern "C" fn(c_int, *const String_vector, *const records::Stat, UserContext);
pub(crate) type AclFn =
    unsafe extern "C" fn(c_int, *mut ACL_vector, *mut records::Stat, UserContext);

/// A completion callback, with its context pointer.
#[derive(Clone, Copy)]
pub(crate) struct Completion<F> {
    callback: Option<F>,
    context: UserContext,
}

impl<F> Completion<F> {
    pub(crate) fn new(callback: Option<F>, context: UserContext) -> Self {
        Self { callback, context }
    }
}

// SAFETY, for all calls below: the caller guarantees that the callback has this type and can run on
// the event thread. Each pointer is null, or valid until the callback returns.

impl Completion<VoidFn> {
    pub(crate) fn run<T>(self, result: Result<T>) {
        if let Some(call) = self.callback {
            unsafe { call(result.err().unwrap_or(ZOK), self.context) };
        }
    }
}

impl Completion<StatFn> {
    pub(crate) fn run(self, result: Result<Stat>) {
        let Some(call) = self.callback else { return };
        match result.map(records::Stat::from) {
            Ok(stat) => unsafe { call(ZOK, &stat, self.context) },
            Err(code) => unsafe { call(code, ptr::null(), self.context) },
        }
    }
}

impl Completion<DataFn> {
    pub(crate) fn run(self, result: Result<(Option<Vec<u8>>, Stat)>) {
        let Some(call) = self.callback else { return };
        let (data, stat) = match result {
            Ok((data, stat)) => (data, records::Stat::from(stat)),
            Err(code) => return unsafe { call(code, ptr::null(), 0, ptr::null(), self.context) },
        };
        let Some(mut data) = data else {
            return unsafe { call(ZOK, ptr::null(), -1, &stat, self.context) };
        };
        let len = c_int::try_from(data.len()).unwrap_or(c_int::MAX);
        // Many programs print the data as a string, although the API does not promise a null
        // terminator.
        data.reserve_exact(1);
        data.push(0);
        unsafe { call(ZOK, data.as_ptr(), len, &stat, self.context) };
    }
}

impl Completion<StringFn> {
    pub(crate) fn run(self, result: Result<String>) {
        let Some(call) = self.callback else { return };
        match result.map(to_c_string) {
            Ok(text) => unsafe { call(ZOK, text.as_ptr(), self.context) },
            Err(code) => unsafe { call(code, ptr::null(), self.context) },
        }
    }
}

impl Completion<StringStatFn> {
    pub(crate) fn run(self, result: Result<(String, Option<Stat>)>) {
        let Some(call) = self.callback else { return };
        match result {
            Ok((path, stat)) => {
                let path = to_c_string(path);
                let stat = stat.map(records::Stat::from);
                let stat = stat.as_ref().map_or(ptr::null(), ptr::from_ref);
                unsafe { call(ZOK, path.as_ptr(), stat, self.context) };
            }
            Err(code) => unsafe { call(code, ptr::null(), ptr::null(), self.context) },
        }
    }
}

impl Completion<StringsFn> {
    pub(crate) fn run(self, result: Result<ChildNames>) {
        let Some(call) = self.callback else { return };
        match result {
            Ok(names) => unsafe {
                call(ZOK, &*OwnedRecord(String_vector::from(&names)), self.context)
            },
            Err(code) => unsafe { call(code, ptr::null(), self.context) },
        }
    }
}

impl Completion<StringsStatFn> {
    pub(crate) fn run(self, result: Result<(ChildNames, Stat)>) {
        let Some(call) = self.callback else { return };
        match result {
            Ok((names, stat)) => {
                let names = OwnedRecord(String_vector::from(&names));
                let stat = records::Stat::from(stat);
                unsafe { call(ZOK, &*names, &stat, self.context) };
            }
            Err(code) => unsafe { call(code, ptr::null(), ptr::null(), self.context) },
        }
    }
}

impl Completion<AclFn> {
    pub(crate) fn run(self, result: Result<(Vec<Acl>, Stat)>) {
        let Some(call) = self.callback else { return };
        match result {
            Ok((acl, stat)) => {
                let mut acl = OwnedRecord(ACL_vector::from(&*acl));
                let mut stat = records::Stat::from(stat);
                unsafe { call(ZOK, &mut *acl, &mut stat, self.context) };
            }
            Err(code) => unsafe { call(code, ptr::null_mut(), ptr::null_mut(), self.context) },
        }
    }
}

/// Converts a path to a C string. A path has no null character.
fn to_c_string(text: String) -> CString {
    CString::new(text).unwrap_or_default()
}
