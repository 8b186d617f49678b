//! Results in the form that C programs get them. What they have to free is from `malloc`.

use std::ffi::c_char;
use std::ops::{Deref, DerefMut};

use zookeeper_blocking::{Acl, ChildNames, Permissions};

use crate::arguments::{In, Text};
use crate::records::{self, ACL, ACL_vector, Id, String_vector, Value};

impl From<zookeeper_blocking::Stat> for records::Stat {
    fn from(stat: zookeeper_blocking::Stat) -> Self {
        Self {
            czxid: stat.czxid,
            mzxid: stat.mzxid,
            ctime: stat.ctime_ms,
            mtime: stat.mtime_ms,
            version: stat.version,
            cversion: stat.cversion,
            aversion: stat.aversion,
            ephemeralOwner: stat.ephemeral_owner,
            dataLength: stat.data_length,
            numChildren: stat.num_children,
            pzxid: stat.pzxid,
        }
    }
}

/// Returns a copy of the text, or null if there is no memory left. A text with a null character
/// ends there.
fn copy(text: &str) -> *mut c_char {
    let len = text.bytes().position(|byte| byte == 0).unwrap_or(text.len());
    // SAFETY: the new memory has room for `len` bytes and one more.
    unsafe {
        let copy: *mut u8 = libc::malloc(len + 1).cast();
        if !copy.is_null() {
            copy.copy_from_nonoverlapping(text.as_ptr(), len);
            copy.add(len).write(0);
        }
        copy.cast()
    }
}

/// Returns a list with these items. Without memory, it is empty.
fn list<T>(items: impl ExactSizeIterator<Item = T>) -> (i32, *mut T) {
    let count = items.len();
    // An empty list has an address too: some programs take null for an error.
    // SAFETY: the function may be called with any size.
    let data: *mut T = unsafe { libc::calloc(count.max(1), size_of::<T>()).cast() };
    if data.is_null() {
        return (0, data);
    }
    for (index, item) in items.enumerate().take(count) {
        // SAFETY: there is room for `count` items.
        unsafe { data.add(index).write(item) };
    }
    (i32::try_from(count).unwrap_or(i32::MAX), data)
}

impl From<&ChildNames> for String_vector {
    fn from(names: &ChildNames) -> Self {
        texts(names.iter())
    }
}

pub(crate) fn texts(all: impl ExactSizeIterator<Item = impl AsRef<str>>) -> String_vector {
    let (count, data) = list(all.map(|text| copy(text.as_ref())));
    String_vector { count, data }
}

impl From<&[Acl]> for ACL_vector {
    fn from(acl: &[Acl]) -> Self {
        let (count, data) = list(acl.iter().map(|one| {
            let id = Id { scheme: copy(&one.scheme), id: copy(&one.id) };
            ACL { perms: one.permissions.bits(), id }
        }));
        Self { count, data }
    }
}

/// Returns the ACL of an argument.
///
/// In place of one that is empty or not text, which the client refuses itself, this returns one
/// that the servers refuse. So the program gets the error in the order of its calls, in the
/// completion.
pub(crate) fn acl(of: In<'_, ACL_vector>) -> Vec<Acl> {
    let text = |text: *mut c_char| Text::new(text).get();
    let convert = |one: &ACL| {
        let permissions = Permissions::from_bits(one.perms);
        let scheme = text(one.id.scheme)?;
        // The servers do not look at the id of the scheme `auth`.
        let id = if scheme == "auth" { "" } else { text(one.id.id)? };
        Some(Acl::new(permissions, scheme, id))
    };
    of.get()
        .and_then(|list| In::new(list.data.cast_const()).array(list.count).ok())
        .and_then(|list| list.iter().map(convert).collect::<Option<Vec<_>>>())
        .filter(|list| !list.is_empty())
        .unwrap_or_else(|| vec![Acl::new(Permissions::ALL, "", "")])
}

/// A list that a program gets for the duration of a call.
pub(crate) struct Temporary<T: Value>(pub(crate) T);

impl<T: Value> Deref for Temporary<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T: Value> DerefMut for Temporary<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.0
    }
}

impl<T: Value> Drop for Temporary<T> {
    fn drop(&mut self) {
        // SAFETY: the list was made here, from `malloc`. The program may have freed it already,
        // with a function that has then emptied it.
        unsafe { self.0.free() };
    }
}
