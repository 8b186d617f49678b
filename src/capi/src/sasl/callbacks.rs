//! Builds lists of SASL callbacks from a user name and a password file.
//!
//! A list and all that it refers to are one allocation, which the caller releases with `free`.

use std::cell::RefCell;
use std::ffi::{CStr, OsStr, c_char, c_int, c_uint, c_ulong, c_void};
use std::fs::File;
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::ptr;

use super::{
    CB_AUTHNAME, CB_GETREALM, CB_LIST_END, CB_PASS, CB_USER, RawSecret, SASL_OK, SaslCallback,
};
use crate::arguments::{InPtr, OutPtr};
use crate::boundary::guard_or;

const SASL_FAIL: c_int = -1;
const SASL_BUFOVER: c_int = -3;
const SASL_BADPARAM: c_int = -7;

/// The maximum length of a password. No more bytes are read from its file.
const MAX_PASSWORD_BYTES: usize = 1023;

/// The `zoo_sasl_password_t` of the header.
#[derive(Clone, Copy)]
#[repr(C)]
struct PasswordSource {
    file: *const c_char,
    context: *mut c_void,
    decrypt: Option<DecryptFn>,
}

/// Decrypts a password file. The arguments are the file's content, its length, the context, the
/// output buffer, its size, and a pointer that receives the password's length.
type DecryptFn =
    unsafe extern "C" fn(*const u8, usize, *mut c_void, *mut u8, usize, *mut usize) -> c_int;

/// The start of a callback list's allocation. The user, realm and file name follow it in memory.
#[repr(C)]
struct CallbackList {
    callbacks: [SaslCallback; 5],
    password: PasswordSource,
}

/// # Safety
/// Each pointer is null, or a NUL-terminated string.
#[unsafe(no_mangle)]
unsafe extern "C" fn zoo_sasl_make_basic_callbacks(
    user: *const c_char,
    realm: *const c_char,
    file: *const c_char,
) -> *mut SaslCallback {
    let password = PasswordSource { file, context: ptr::null_mut(), decrypt: None };
    // SAFETY: the caller guarantees that each string is null or NUL-terminated.
    unsafe { zoo_sasl_make_password_callbacks(user, realm, InPtr::new(&password)) }
}

/// # Safety
/// The user, the realm and the name of the file are null, or NUL-terminated strings.
#[unsafe(no_mangle)]
unsafe extern "C" fn zoo_sasl_make_password_callbacks(
    user: *const c_char,
    realm: *const c_char,
    password: InPtr<'_, PasswordSource>,
) -> *mut SaslCallback {
    let Some(&password) = password.get() else { return ptr::null_mut() };
    let texts = [user, realm, password.file].map(|text| {
        if text.is_null() {
            return None;
        }
        // SAFETY: the caller guarantees that each string is null or NUL-terminated.
        Some(unsafe { CStr::from_ptr(text) }.to_bytes_with_nul())
    });
    let len =
        size_of::<CallbackList>() + texts.iter().flatten().map(|text| text.len()).sum::<usize>();
    // SAFETY: the allocation has room for the list and the strings, and is aligned for any type.
    unsafe {
        let list = libc::malloc(len).cast::<CallbackList>();
        if list.is_null() {
            return ptr::null_mut();
        }
        let mut end = list.add(1).cast::<u8>();
        let [user, realm, file] = texts.map(|text| {
            let Some(text) = text else { return ptr::null_mut() };
            let copy = end;
            copy.copy_from_nonoverlapping(text.as_ptr(), text.len());
            end = end.add(text.len());
            copy.cast::<c_void>()
        });
        let callbacks = [
            (CB_GETREALM, get_realm as *const c_void, realm),
            (CB_USER, get_name as *const c_void, user),
            (CB_AUTHNAME, get_name as *const c_void, user),
            (CB_PASS, get_password as *const c_void, (&raw mut (*list).password).cast()),
            (CB_LIST_END, ptr::null(), ptr::null_mut()),
        ]
        .map(|(id, function, context)| SaslCallback { id, function, context });
        list.write(CallbackList {
            callbacks,
            password: PasswordSource { file: file.cast(), ..password },
        });
        list.cast()
    }
}

extern "C" fn get_realm(
    realm: *const c_char,
    _id: c_int,
    _offered: *const *const c_char,
    result: OutPtr<*const c_char>,
) -> c_int {
    result.put(realm);
    SASL_OK
}

extern "C" fn get_name(
    name: *const c_char,
    _id: c_int,
    result: OutPtr<*const c_char>,
    len: OutPtr<c_uint>,
) -> c_int {
    result.put(name);
    // The length 0 means that the name is NUL-terminated.
    len.put(0);
    SASL_OK
}

/// A `sasl_secret_t` with room for a null character after the longest password.
type Password = RawSecret<{ MAX_PASSWORD_BYTES + 1 }>;

/// Returns the password in a thread-local buffer, which is valid until this thread's next call. So
/// several threads can share one callback list.
extern "C" fn get_password(
    _connection: *mut c_void,
    source: InPtr<'_, PasswordSource>,
    _id: c_int,
    result: OutPtr<*mut Password>,
) -> c_int {
    thread_local! {
        static LAST_PASSWORD: RefCell<Option<Box<Password>>> = const { RefCell::new(None) };
    }
    guard_or(SASL_FAIL, || match source.get().ok_or(SASL_BADPARAM).and_then(PasswordSource::read) {
        Ok(password) => {
            result.put(LAST_PASSWORD.with_borrow_mut(|last| &raw mut **last.insert(password)));
            SASL_OK
        }
        Err(code) => code,
    })
}

impl PasswordSource {
    fn read(&self) -> Result<Box<Password>, c_int> {
        let mut password = Box::new(Password { len: 0, data: [0; MAX_PASSWORD_BYTES + 1] });
        let content = if !self.file.is_null() {
            self.read_file()
        } else if self.decrypt.is_none() {
            prompt_for_password()
        } else {
            return Err(SASL_BADPARAM);
        };
        let mut content = content.ok_or(SASL_FAIL)?;
        let mut len = content.len();
        if let Some(decrypt) = self.decrypt {
            content.push(0);
            let to = password.data.as_mut_ptr();
            // SAFETY: the caller guarantees a function of this type, and both lengths are right.
            match unsafe {
                decrypt(content.as_ptr(), len, self.context, to, MAX_PASSWORD_BYTES, &mut len)
            } {
                SASL_OK if len > MAX_PASSWORD_BYTES => return Err(SASL_BUFOVER),
                SASL_OK => {}
                code => return Err(code),
            }
        } else {
            len = content
                .iter()
                .position(|byte| *byte == b'\n')
                .unwrap_or(len)
                .min(MAX_PASSWORD_BYTES);
            password.data[..len].copy_from_slice(&content[..len]);
        }
        // As with Apache's library, the password ends at a null character.
        len = password.data[..len].iter().position(|byte| *byte == 0).unwrap_or(len);
        password.data[len..].fill(0);
        password.len = len as c_ulong;
        Ok(password)
    }

    fn read_file(&self) -> Option<Vec<u8>> {
        // SAFETY: the name is a string in the list's allocation.
        let name = OsStr::from_bytes(unsafe { CStr::from_ptr(self.file) }.to_bytes());
        let mut content = Vec::with_capacity(MAX_PASSWORD_BYTES + 1);
        File::open(name).ok()?.take(MAX_PASSWORD_BYTES as u64).read_to_end(&mut content).ok()?;
        Some(content)
    }
}

/// Asks for the password on the terminal.
fn prompt_for_password() -> Option<Vec<u8>> {
    unsafe extern "C" {
        fn getpass(prompt: *const c_char) -> *mut c_char;
    }
    // SAFETY: the function returns null, or a string in its own buffer.
    unsafe {
        let typed = getpass(c"Password: ".as_ptr());
        if typed.is_null() {
            return None;
        }
        let password = CStr::from_ptr(typed).to_bytes().to_vec();
        typed.write_bytes(0, password.len());
        Some(password)
    }
}
