//! Converts the arguments of `zookeeper_init_sasl`, which are designed for Cyrus SASL. This library
//! does not use Cyrus. It calls the callbacks itself, and passes the answers to its own SASL code.

mod callbacks;

use std::ffi::{c_char, c_int, c_uint, c_ulong, c_void};
use std::{mem, ptr, slice};

use zookeeper_blocking::{Sasl, Secret};

use crate::arguments::StrPtr;
use crate::codes::ZUNIMPLEMENTED;

/// The `zoo_sasl_params_t` of the header.
#[repr(C)]
pub(crate) struct SaslParams {
    service: *const c_char,
    host: *const c_char,
    mechanisms: *const c_char,
    /// Null, or a list that ends with the id [`CB_LIST_END`].
    callbacks: *const SaslCallback,
}

/// Cyrus's `sasl_callback_t`. `id` determines the type of `function`.
#[derive(Clone, Copy)]
#[repr(C)]
struct SaslCallback {
    id: c_ulong,
    function: *const c_void,
    context: *mut c_void,
}

const CB_LIST_END: c_ulong = 0;
/// The user to act as: a [`NameFn`].
const CB_USER: c_ulong = 0x4001;
/// The user to log in as: a [`NameFn`].
const CB_AUTHNAME: c_ulong = 0x4002;
/// A [`PasswordFn`].
const CB_PASS: c_ulong = 0x4004;
const CB_GETREALM: c_ulong = 0x4008;

const SASL_OK: c_int = 0;

type NameFn = unsafe extern "C" fn(*mut c_void, c_int, *mut *const c_char, *mut c_uint) -> c_int;
type PasswordFn =
    unsafe extern "C" fn(*mut c_void, *mut c_void, c_int, *mut *mut RawSecret) -> c_int;

/// Cyrus's `sasl_secret_t`. The callback that returns a secret still owns its memory.
#[repr(C)]
struct RawSecret<const N: usize = 0> {
    len: c_ulong,
    data: [u8; N],
}

/// Why the SASL parameters cannot be used.
pub(crate) struct SaslError {
    pub(crate) errno: c_int,
    pub(crate) why: String,
}

fn unimplemented_error(why: impl Into<String>) -> SaslError {
    SaslError { errno: ZUNIMPLEMENTED, why: why.into() }
}

fn invalid_argument_error(why: impl Into<String>) -> SaslError {
    SaslError { errno: libc::EINVAL, why: why.into() }
}

impl SaslParams {
    /// Returns the credentials for the first supported mechanism in `mechanisms`.
    pub(crate) fn credentials(&self) -> Result<Sasl, SaslError> {
        let list = StrPtr::new(self.mechanisms)
            .get()
            .ok_or_else(|| invalid_argument_error("no mechlist"))?;
        for name in list.split(|c: char| !c.is_ascii_alphanumeric() && c != '-' && c != '_') {
            if name.eq_ignore_ascii_case("DIGEST-MD5") {
                return self.digest_credentials();
            } else if name.eq_ignore_ascii_case("GSSAPI") {
                return Ok(self.kerberos_credentials());
            }
        }
        Err(unimplemented_error(format!("the mechlist {list:?} has neither DIGEST-MD5 nor GSSAPI")))
    }

    /// Returns DIGEST-MD5 credentials. Ignores the caller's service, host and realm, because the
    /// servers accept only one value for each.
    fn digest_credentials(&self) -> Result<Sasl, SaslError> {
        let missing =
            |id| unimplemented_error(format!("DIGEST-MD5 needs {id} among the callbacks"));
        let user = self.find_callback(CB_AUTHNAME).ok_or_else(|| missing("SASL_CB_AUTHNAME"))?;
        let password = self.find_callback(CB_PASS).ok_or_else(|| missing("SASL_CB_PASS"))?;
        let user = user.fetch_name()?;
        let acts_as = self
            .find_callback(CB_USER)
            .map(SaslCallback::fetch_name)
            .transpose()?
            .unwrap_or_default();
        if !acts_as.is_empty() && acts_as != user {
            return Err(unimplemented_error(format!("{user:?} cannot act as {acts_as:?}")));
        }
        Ok(Sasl::digest(user, password.fetch_password()?))
    }

    fn kerberos_credentials(&self) -> Sasl {
        let mut kerberos = Sasl::kerberos();
        if let Some(service) = StrPtr::new(self.service).get() {
            kerberos = kerberos.service(service);
        }
        if let Some(host) = StrPtr::new(self.host).get() {
            kerberos = kerberos.host(host);
        }
        kerberos.into()
    }

    /// Returns the callback with this id, if it has a function.
    fn find_callback(&self, id: c_ulong) -> Option<SaslCallback> {
        if self.callbacks.is_null() {
            return None;
        }
        // SAFETY: the list is read up to its end.
        let all = (0..).map(|index| unsafe { *self.callbacks.add(index) });
        let found = all.take_while(|entry| entry.id != CB_LIST_END).find(|entry| entry.id == id);
        found.filter(|entry| !entry.function.is_null())
    }
}

impl SaslCallback {
    /// Calls a [`NameFn`]. A null pointer is an empty name.
    fn fetch_name(self) -> Result<String, SaslError> {
        let mut name = ptr::null();
        let mut len = 0;
        // SAFETY: a callback with this `id` has this function type.
        let code = unsafe {
            let call = mem::transmute::<*const c_void, NameFn>(self.function);
            call(self.context, self.id as c_int, &mut name, &mut len)
        };
        if code != SASL_OK {
            return Err(invalid_argument_error(format!(
                "the callback for the user has failed with {code}"
            )));
        }
        let name = match len {
            _ if name.is_null() => Some(""),
            0 => StrPtr::new(name).get(),
            // SAFETY: the callback has returned that many bytes.
            _ => std::str::from_utf8(unsafe { slice::from_raw_parts(name.cast(), len as usize) })
                .ok(),
        };
        name.map(str::to_owned)
            .ok_or_else(|| invalid_argument_error("the user's name is not UTF-8"))
    }

    /// Calls a [`PasswordFn`].
    fn fetch_password(self) -> Result<Secret, SaslError> {
        // Most callbacks refuse a null `sasl_conn_t`. This zeroed buffer is larger than that
        // struct.
        let mut connection = vec![0_u64; 2048];
        let mut secret = ptr::null_mut();
        // SAFETY: a callback with this `id` has this function type.
        let code = unsafe {
            let call = mem::transmute::<*const c_void, PasswordFn>(self.function);
            call(connection.as_mut_ptr().cast(), self.context, self.id as c_int, &mut secret)
        };
        if code != SASL_OK || secret.is_null() {
            let hint = "is the password file readable?";
            return Err(invalid_argument_error(format!(
                "the callback has returned {code} and no password: {hint}"
            )));
        }
        // SAFETY: the length is followed by that many bytes.
        let password = unsafe {
            slice::from_raw_parts((&raw const (*secret).data).cast::<u8>(), (*secret).len as usize)
        };
        Ok(password.to_vec().into())
    }
}
