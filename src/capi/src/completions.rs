//! The functions of a program that get the results of asynchronous calls.
//!
//! They are called on the client's event thread, one at a time. What they are given is freed when
//! they return. A program may pass null for a function whose result it does not want.

use std::ffi::{CString, c_char, c_int};
use std::ptr;

use zookeeper_blocking::{Acl, ChildNames, Stat};

use crate::arguments::Context;
use crate::codes::ZOK;
use crate::records::{self, ACL_vector, String_vector};
use crate::results::Temporary;

/// The result of a call, or its error code.
pub(crate) type Result<T = ()> = std::result::Result<T, c_int>;

pub(crate) type VoidFn = unsafe extern "C" fn(c_int, Context);
pub(crate) type StatFn = unsafe extern "C" fn(c_int, *const records::Stat, Context);
pub(crate) type DataFn =
    unsafe extern "C" fn(c_int, *const u8, c_int, *const records::Stat, Context);
pub(crate) type StringFn = unsafe extern "C" fn(c_int, *const c_char, Context);
pub(crate) type StringStatFn =
    unsafe extern "C" fn(c_int, *const c_char, *const records::Stat, Context);
pub(crate) type StringsFn = unsafe extern "C" fn(c_int, *const String_vector, Context);
pub(crate) type StringsStatFn =
    unsafe extern "C" fn(c_int, *const String_vector, *const records::Stat, Context);
pub(crate) type AclFn = unsafe extern "C" fn(c_int, *mut ACL_vector, *mut records::Stat, Context);

/// A function of the program, with the pointer that it gets back.
#[derive(Clone, Copy)]
pub(crate) struct Completion<F> {
    call: Option<F>,
    data: Context,
}

impl<F> Completion<F> {
    pub(crate) fn new(call: Option<F>, data: Context) -> Self {
        Self { call, data }
    }
}

// SAFETY, for all calls below: the program promises a function of this type, which copes with the
// event thread. The pointers are null, or valid until it returns.

impl Completion<VoidFn> {
    pub(crate) fn run<T>(self, result: Result<T>) {
        if let Some(call) = self.call {
            unsafe { call(result.err().unwrap_or(ZOK), self.data) };
        }
    }
}

impl Completion<StatFn> {
    pub(crate) fn run(self, result: Result<Stat>) {
        let Some(call) = self.call else { return };
        match result.map(records::Stat::from) {
            Ok(stat) => unsafe { call(ZOK, &stat, self.data) },
            Err(code) => unsafe { call(code, ptr::null(), self.data) },
        }
    }
}

impl Completion<DataFn> {
    pub(crate) fn run(self, result: Result<(Option<Vec<u8>>, Stat)>) {
        let Some(call) = self.call else { return };
        let (data, stat) = match result {
            Ok((data, stat)) => (data, records::Stat::from(stat)),
            Err(code) => return unsafe { call(code, ptr::null(), 0, ptr::null(), self.data) },
        };
        let Some(mut data) = data else {
            return unsafe { call(ZOK, ptr::null(), -1, &stat, self.data) };
        };
        let len = c_int::try_from(data.len()).unwrap_or(c_int::MAX);
        // Many programs print the data as a string, although the API does not promise a null
        // terminator.
        data.reserve_exact(1);
        data.push(0);
        unsafe { call(ZOK, data.as_ptr(), len, &stat, self.data) };
    }
}

impl Completion<StringFn> {
    pub(crate) fn run(self, result: Result<String>) {
        let Some(call) = self.call else { return };
        match result.map(text) {
            Ok(text) => unsafe { call(ZOK, text.as_ptr(), self.data) },
            Err(code) => unsafe { call(code, ptr::null(), self.data) },
        }
    }
}

impl Completion<StringStatFn> {
    pub(crate) fn run(self, result: Result<(String, Option<Stat>)>) {
        let Some(call) = self.call else { return };
        match result {
            Ok((path, stat)) => {
                let (path, stat) = (text(path), stat.map(records::Stat::from));
                let stat = stat.as_ref().map_or(ptr::null(), ptr::from_ref);
                unsafe { call(ZOK, path.as_ptr(), stat, self.data) };
            }
            Err(code) => unsafe { call(code, ptr::null(), ptr::null(), self.data) },
        }
    }
}

impl Completion<StringsFn> {
    pub(crate) fn run(self, result: Result<ChildNames>) {
        let Some(call) = self.call else { return };
        match result {
            Ok(names) => unsafe { call(ZOK, &*Temporary(String_vector::from(&names)), self.data) },
            Err(code) => unsafe { call(code, ptr::null(), self.data) },
        }
    }
}

impl Completion<StringsStatFn> {
    pub(crate) fn run(self, result: Result<(ChildNames, Stat)>) {
        let Some(call) = self.call else { return };
        match result {
            Ok((names, stat)) => {
                let names = Temporary(String_vector::from(&names));
                let stat = records::Stat::from(stat);
                unsafe { call(ZOK, &*names, &stat, self.data) };
            }
            Err(code) => unsafe { call(code, ptr::null(), ptr::null(), self.data) },
        }
    }
}

impl Completion<AclFn> {
    pub(crate) fn run(self, result: Result<(Vec<Acl>, Stat)>) {
        let Some(call) = self.call else { return };
        match result {
            Ok((acl, stat)) => {
                let mut acl = Temporary(ACL_vector::from(&*acl));
                let mut stat = records::Stat::from(stat);
                unsafe { call(ZOK, &mut *acl, &mut stat, self.data) };
            }
            Err(code) => unsafe { call(code, ptr::null_mut(), ptr::null_mut(), self.data) },
        }
    }
}

/// Returns the text as C programs read it. A path has no null character.
fn text(text: String) -> CString {
    CString::new(text).unwrap_or_default()
}
