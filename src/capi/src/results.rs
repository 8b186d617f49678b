//! Converts results to C structs. Memory that the caller has to free comes from `malloc`.

use std::ffi::c_char;
use std::ops::{Deref, DerefMut};

use zookeeper_blocking::{Acl, ChildNames, Permissions};

use crate::arguments::{InPtr, StrPtr};
use crate::records::{self, ACL, ACL_vector, Deallocate, Id, String_vector};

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

/// Returns a copy of the text, or null if there is no memory left. The copy ends at the first null
/// character.
fn malloc_string(text: &str) -> *mut c_char {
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

/// Moves the items to a new C array, and returns its length and address. If the allocation fails,
/// returns 0 and null.
fn malloc_array<T>(items: impl ExactSizeIterator<Item = T>) -> (i32, *mut T) {
    let count = items.len();
    // Allocate even for an empty list, because some programs treat null as an error.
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
        string_vector(names.iter())
    }
}

pub(crate) fn string_vector(all: impl ExactSizeIterator<Item = impl AsRef<str>>) -> String_vector {
    let (count, data) = malloc_array(all.map(|text| malloc_string(text.as_ref())));
    String_vector { count, data }
}

impl From<&[Acl]> for ACL_vector {
    fn from(acl: &[Acl]) -> Self {
        let (count, data) = malloc_array(acl.iter().map(|entry| {
            let id = Id { scheme: malloc_string(&entry.scheme), id: malloc_string(&entry.id) };
            ACL { perms: entry.permissions.bits(), id }
        }));
        Self { count, data }
    }
}

/// Converts an ACL argument from C.
///
/// The client would refuse an empty or non-UTF-8 ACL at once. Such an ACL is replaced by an ACL
/// that the servers refuse, so that the caller gets the error in its completion, in the order of
/// its calls.
pub(crate) fn acl_from_c(argument: InPtr<'_, ACL_vector>) -> Vec<Acl> {
    let text = |text: *mut c_char| StrPtr::new(text).get();
    let convert = |entry: &ACL| {
        let permissions = Permissions::from_bits(entry.perms);
        let scheme = text(entry.id.scheme)?;
        // The servers ignore the id of an `auth` entry.
        let id = if scheme == "auth" { "" } else { text(entry.id.id)? };
        Some(Acl::new(permissions, scheme, id))
    };
    argument
        .get()
        .and_then(|list| InPtr::new(list.data.cast_const()).array(list.count).ok())
        .and_then(|list| list.iter().map(convert).collect::<Option<Vec<_>>>())
        .filter(|list| !list.is_empty())
        .unwrap_or_else(|| vec![Acl::new(Permissions::ALL, "", "")])
}

/// A record that is lent to a callback, and freed on drop.
pub(crate) struct OwnedRecord<T: Deallocate>(pub(crate) T);

impl<T: Deallocate> Deref for OwnedRecord<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T: Deallocate> DerefMut for OwnedRecord<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.0
    }
}

impl<T: Deallocate> Drop for OwnedRecord<T> {
    fn drop(&mut self) {
        // SAFETY: the list was made here, from `malloc`. If the callback has freed it with a
        // `deallocate_` function, its pointer is null.
        unsafe { self.0.free() };
    }
}
