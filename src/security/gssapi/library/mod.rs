//! The system's Kerberos library, loaded when it is first needed.
//!
//! Programs without Kerberos do not need the library, and building this crate needs no C headers.
//! Only a few of its functions are used. Their types come from `gssapi/gssapi.h`,
//! `gssapi/gssapi_ext.h` and `krb5/krb5.h` of MIT Kerberos.
//!
//! This is the only module of the crate with `unsafe` code.
#![allow(unsafe_code)]

mod exit;
mod status;

use std::ffi::{CString, c_char, c_int, c_void};
use std::ptr::{null, null_mut};
use std::sync::OnceLock;

use libloading::Library;

use self::exit::call;
pub(super) use self::exit::guard_exit;
use self::status::{CONTINUE, ERROR_BITS, Status};
use crate::secret::Secret;

/// The functions of the library.
pub(super) struct Api {
    import_name: ImportName,
    canonicalize_name: CanonicalizeName,
    acquire_cred_from: AcquireCredFrom,
    inquire_cred: InquireCred,
    init_sec_context: InitSecContext,
    wrap: Wrap,
    unwrap: Unwrap,
    display_status: DisplayStatus,
    release_buffer: ReleaseBuffer,
    release_name: ReleaseHandle,
    release_cred: ReleaseHandle,
    delete_sec_context: DeleteSecContext,
    init_context: InitContext,
    free_context: FreeContext,
    resolve_cache: ResolveCache,
    destroy_cache: DestroyCache,
    /// Keeps the library loaded, so that the function pointers stay valid.
    _library: Library,
}

type GssHandle = *mut c_void;
type ImportName =
    unsafe extern "C" fn(*mut Status, *mut GssBuffer, *const Oid, *mut GssHandle) -> Status;
type CanonicalizeName =
    unsafe extern "C" fn(*mut Status, GssHandle, *const Oid, *mut GssHandle) -> Status;
type AcquireCredFrom = unsafe extern "C" fn(
    *mut Status,
    GssHandle,
    u32,
    *const OidSet,
    c_int,
    *const KeyValueSet,
    *mut GssHandle,
    *mut c_void,
    *mut u32,
) -> Status;
type InquireCred = unsafe extern "C" fn(
    *mut Status,
    GssHandle,
    *mut GssHandle,
    *mut u32,
    *mut c_int,
    *mut c_void,
) -> Status;
type InitSecContext = unsafe extern "C" fn(
    *mut Status,
    GssHandle,
    *mut GssHandle,
    GssHandle,
    *const Oid,
    u32,
    u32,
    *const c_void,
    *mut GssBuffer,
    *mut *const Oid,
    *mut GssBuffer,
    *mut u32,
    *mut u32,
) -> Status;
type Wrap = unsafe extern "C" fn(
    *mut Status,
    GssHandle,
    c_int,
    u32,
    *mut GssBuffer,
    *mut c_int,
    *mut GssBuffer,
) -> Status;
type Unwrap = unsafe extern "C" fn(
    *mut Status,
    GssHandle,
    *mut GssBuffer,
    *mut GssBuffer,
    *mut c_int,
    *mut u32,
) -> Status;
type DisplayStatus =
    unsafe extern "C" fn(*mut Status, u32, c_int, *const Oid, *mut u32, *mut GssBuffer) -> Status;
type ReleaseBuffer = unsafe extern "C" fn(*mut Status, *mut GssBuffer) -> Status;
type ReleaseHandle = unsafe extern "C" fn(*mut Status, *mut GssHandle) -> Status;
type DeleteSecContext = unsafe extern "C" fn(*mut Status, *mut GssHandle, *mut GssBuffer) -> Status;
type InitContext = unsafe extern "C" fn(*mut GssHandle) -> Status;
type FreeContext = unsafe extern "C" fn(GssHandle);
type ResolveCache = unsafe extern "C" fn(GssHandle, *const c_char, *mut GssHandle) -> Status;
type DestroyCache = unsafe extern "C" fn(GssHandle, GssHandle) -> Status;

/// `gss_buffer_desc`.
#[repr(C)]
struct GssBuffer {
    length: usize,
    value: *mut c_void,
}

/// `gss_OID_desc`.
#[repr(C)]
#[cfg_attr(all(target_os = "macos", target_arch = "x86_64"), repr(packed(2)))]
struct Oid {
    length: u32,
    elements: *const c_void,
}

/// `gss_OID_set_desc`.
#[repr(C)]
struct OidSet {
    count: usize,
    elements: *const Oid,
}

/// `gss_key_value_element_desc`.
#[repr(C)]
struct KeyValue {
    key: *const c_char,
    value: *const c_char,
}

/// `gss_key_value_set_desc`.
#[repr(C)]
struct KeyValueSet {
    count: u32,
    elements: *const KeyValue,
}

/// An error of the library: its minor status, and its message.
#[derive(Debug)]
pub(super) struct GssError {
    pub(super) minor: u32,
    pub(super) text: String,
}

/// The kind of a name.
#[derive(Clone, Copy, Debug)]
pub(super) enum NameKind {
    /// `service@host`.
    Service,
    /// `name@REALM` or `service/host@REALM`.
    Principal,
}

/// A Kerberos name, credentials, or a context. Each is released when it is dropped.
struct OwnedHandle {
    api: &'static Api,
    handle: GssHandle,
    release: fn(&Api, *mut GssHandle),
}

// SAFETY: the library allows any thread to use an object, as long as only one does at a time. That
// holds because this type is not `Sync`.
unsafe impl Send for OwnedHandle {}

impl Drop for OwnedHandle {
    fn drop(&mut self) {
        (self.release)(self.api, &mut self.handle);
    }
}

/// A name of a client or a server.
pub(super) struct Name(OwnedHandle);

/// A ticket, or a key with which the library can fetch a ticket.
pub(super) struct Credentials(OwnedHandle);

/// One exchange with a server.
pub(super) struct Context {
    context: OwnedHandle,
    credentials: Credentials,
    server: Name,
    pub(super) is_complete: bool,
}

/// Returns the system's own message, which names the missing file or function.
fn cause(error: &libloading::Error) -> String {
    std::error::Error::source(error).map_or_else(|| error.to_string(), ToString::to_string)
}

impl Api {
    /// Returns the library, or why it cannot be loaded.
    pub(super) fn get() -> Result<&'static Self, String> {
        static API: OnceLock<Result<Api, String>> = OnceLock::new();
        API.get_or_init(Self::load).as_ref().map_err(Clone::clone)
    }

    fn load() -> Result<Self, String> {
        if cfg!(all(target_env = "musl", target_feature = "crt-static")) {
            return Err("this program is linked statically, so it cannot use Kerberos".into());
        }
        let mut last = String::new();
        for name in LIBRARIES {
            // SAFETY: the library has no initialization that could conflict with this process.
            match unsafe { Library::new(*name) } {
                Ok(library) => {
                    exit::guard_openssl(&library);
                    // SAFETY: the types above match the library's headers.
                    return unsafe { Self::from(library) }
                        .map_err(|e| format!("{name}: {}", cause(&e)));
                }
                Err(error) => last = cause(&error),
            }
        }
        Err(format!(
            "install the Kerberos library (Debian: libgssapi-krb5-2, Fedora: krb5-libs): {last}"
        ))
    }

    unsafe fn from(library: Library) -> Result<Self, libloading::Error> {
        // SAFETY: see the caller.
        unsafe {
            Ok(Self {
                import_name: *library.get(c"gss_import_name")?,
                canonicalize_name: *library.get(c"gss_canonicalize_name")?,
                acquire_cred_from: *library.get(c"gss_acquire_cred_from")?,
                inquire_cred: *library.get(c"gss_inquire_cred")?,
                init_sec_context: *library.get(c"gss_init_sec_context")?,
                wrap: *library.get(c"gss_wrap")?,
                unwrap: *library.get(c"gss_unwrap")?,
                display_status: *library.get(c"gss_display_status")?,
                release_buffer: *library.get(c"gss_release_buffer")?,
                release_name: *library.get(c"gss_release_name")?,
                release_cred: *library.get(c"gss_release_cred")?,
                delete_sec_context: *library.get(c"gss_delete_sec_context")?,
                // These are in `libkrb5`, which the library depends on.
                init_context: *library.get(c"krb5_init_context")?,
                free_context: *library.get(c"krb5_free_context")?,
                resolve_cache: *library.get(c"krb5_cc_resolve")?,
                destroy_cache: *library.get(c"krb5_cc_destroy")?,
                _library: library,
            })
        }
    }

    pub(super) fn name(&'static self, text: &str, kind: NameKind) -> Result<Name, GssError> {
        let oid = match kind {
            NameKind::Service => oid(HOSTBASED_SERVICE),
            NameKind::Principal => oid(PRINCIPAL_NAME),
        };
        let mut minor = 0;
        let mut handle = null_mut();
        let mut text = borrowed_buffer(text.as_bytes());
        // SAFETY: the library copies the text.
        let major =
            call(|| unsafe { (self.import_name)(&mut minor, &mut text, &oid, &mut handle) });
        let name = Name(OwnedHandle { api: self, handle, release: release_name });
        self.check(major, minor).map(|()| name)
    }

    /// Returns the credentials of `client`, or of the default principal. `store` says where they
    /// are: `ccache` and `client_keytab`.
    ///
    /// This may ask the KDC, and wait for it for a minute.
    pub(super) fn credentials(
        &'static self,
        client: Option<&Name>,
        store: &[(&str, String)],
    ) -> Result<Credentials, GssError> {
        let texts: Option<Vec<(CString, CString)>> = store
            .iter()
            .map(|(key, value)| Some((CString::new(*key).ok()?, CString::new(&**value).ok()?)))
            .collect();
        let texts = texts.ok_or_else(|| GssError {
            minor: 0,
            text: "a file name contains a zero byte".into(),
        })?;
        let elements: Vec<KeyValue> = texts
            .iter()
            .map(|(key, value)| KeyValue { key: key.as_ptr(), value: value.as_ptr() })
            .collect();
        let count = u32::try_from(elements.len()).unwrap_or(0);
        let set = KeyValueSet { count, elements: elements.as_ptr() };
        let store = if elements.is_empty() { null() } else { &raw const set };
        // Without this set, the library asks the KDC once for each mechanism that it has.
        let kerberos = oid(KERBEROS);
        let mechanisms = OidSet { count: 1, elements: &kerberos };
        let client = client.map_or(null_mut(), |name| name.0.handle);
        let mut minor = 0;
        let mut handle = null_mut();
        // SAFETY: all texts live until the end of this function; the library copies them.
        let major = call(|| unsafe {
            (self.acquire_cred_from)(
                &mut minor,
                client,
                0,
                &mechanisms,
                INITIATE,
                store,
                &mut handle,
                null_mut(),
                null_mut(),
            )
        });
        let credentials = Credentials(OwnedHandle { api: self, handle, release: release_cred });
        self.check(major, minor).map(|()| credentials)
    }

    /// Overwrites and frees the tickets in a cache.
    pub(super) fn destroy_cache(&self, name: &str) {
        let Ok(name) = CString::new(name) else { return };
        let mut context = null_mut();
        let mut cache = null_mut();
        // SAFETY: each handle is used only if the library has returned it, and is released once.
        call(|| unsafe {
            if (self.init_context)(&mut context) == 0 {
                if (self.resolve_cache)(context, name.as_ptr(), &mut cache) == 0 {
                    (self.destroy_cache)(context, cache);
                }
                (self.free_context)(context);
            }
            0
        });
    }

    fn check(&self, major: Status, minor: Status) -> Result<(), GssError> {
        if major & ERROR_BITS == 0 {
            return Ok(());
        }
        // Prefer the mechanism's message, which is more specific. The library may map the minor
        // status 0 to another number, whose message is "Success".
        let text = self.status_text(minor, MECHANISM_CODE);
        let text = text.filter(|text| minor != 0 && !matches!(text.as_str(), "" | "Success"));
        let text = text.or_else(|| self.status_text(major, GSS_CODE)).unwrap_or_default();
        Err(GssError { minor, text })
    }

    fn status_text(&self, code: Status, kind: c_int) -> Option<String> {
        let mut minor = 0;
        let mut more = 0;
        let mut text = empty_buffer();
        let mechanism = oid(KERBEROS);
        // SAFETY: the library allocates the text, and `take` releases it.
        let major = call(|| unsafe {
            (self.display_status)(&mut minor, code, kind, &mechanism, &mut more, &mut text)
        });
        let text = self.take(text);
        if major & ERROR_BITS != 0 {
            return None;
        }
        Some(String::from_utf8_lossy(text.expose()).into_owned())
    }

    /// Copies a buffer of the library, and releases it.
    fn take(&self, mut buffer: GssBuffer) -> Secret {
        if buffer.value.is_null() {
            return Secret::default();
        }
        // SAFETY: the library has written `length` bytes there.
        let bytes = unsafe { std::slice::from_raw_parts(buffer.value.cast::<u8>(), buffer.length) };
        let copy = Secret::from(bytes);
        let mut minor = 0;
        // SAFETY: the buffer comes from the library, and nobody uses it any more.
        call(|| unsafe { (self.release_buffer)(&mut minor, &mut buffer) });
        copy
    }
}

impl Name {
    /// Returns the Kerberos principal of this name. For a service, this may make a DNS lookup,
    /// which each use of the unresolved name would otherwise repeat. A name that is already
    /// resolved is only copied.
    pub(super) fn resolve(&self) -> Result<Self, GssError> {
        let api = self.0.api;
        let mechanism = oid(KERBEROS);
        let mut minor = 0;
        let mut handle = null_mut();
        // SAFETY: the handle belongs to `self`, and the library returns a new one.
        let major = call(|| unsafe {
            (api.canonicalize_name)(&mut minor, self.0.handle, &mechanism, &mut handle)
        });
        let name = Self(OwnedHandle { api, handle, release: release_name });
        api.check(major, minor).map(|()| name)
    }
}

impl std::fmt::Debug for Name {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Name").finish_non_exhaustive()
    }
}

impl Credentials {
    /// Returns the principal that these credentials belong to.
    pub(super) fn owner(&self) -> Result<Name, GssError> {
        let api = self.0.api;
        let mut minor = 0;
        let mut handle = null_mut();
        // SAFETY: the handle belongs to `self`. The results that are not wanted may be null.
        let major = call(|| unsafe {
            (api.inquire_cred)(
                &mut minor,
                self.0.handle,
                &mut handle,
                null_mut(),
                null_mut(),
                null_mut(),
            )
        });
        let name = Name(OwnedHandle { api, handle, release: release_name });
        api.check(major, minor).map(|()| name)
    }
}

impl Context {
    /// Prepares an exchange with `server`. Nothing is sent yet.
    pub(super) fn new(api: &'static Api, credentials: Credentials, server: Name) -> Self {
        let context = OwnedHandle { api, handle: null_mut(), release: delete_context };
        Self { context, credentials, server, is_complete: false }
    }

    /// Returns the client's next token, given the server's token. The first call may ask the KDC.
    pub(super) fn step(&mut self, from_server: Option<&[u8]>) -> Result<Secret, GssError> {
        let api = self.context.api;
        let mut input = from_server.map_or_else(empty_buffer, borrowed_buffer);
        let mut output = empty_buffer();
        let mut minor = 0;
        let mut flags = 0;
        let mechanism = oid(KERBEROS);
        // SAFETY: all handles belong to `self`, and the input lives long enough.
        let major = call(|| unsafe {
            (api.init_sec_context)(
                &mut minor,
                self.credentials.0.handle,
                &mut self.context.handle,
                self.server.0.handle,
                &mechanism,
                MUTUAL | INTEGRITY,
                0,
                null(),
                &mut input,
                null_mut(),
                &mut output,
                &mut flags,
                null_mut(),
            )
        });
        let output = api.take(output);
        api.check(major, minor)?;
        self.is_complete = major & CONTINUE == 0;
        if self.is_complete && flags & MUTUAL == 0 {
            let text = "the server did not prove who it is".into();
            return Err(GssError { minor: 0, text });
        }
        Ok(output)
    }

    /// Verifies a message of the server, and returns its content.
    pub(super) fn unwrap(&mut self, message: &[u8]) -> Result<Secret, GssError> {
        let api = self.context.api;
        let mut minor = 0;
        let mut private = 0;
        let mut quality = 0;
        let mut input = borrowed_buffer(message);
        let mut output = empty_buffer();
        // SAFETY: as in `step`.
        let major = call(|| unsafe {
            (api.unwrap)(
                &mut minor,
                self.context.handle,
                &mut input,
                &mut output,
                &mut private,
                &mut quality,
            )
        });
        let output = api.take(output);
        api.check(major, minor).map(|()| output)
    }

    /// Signs a message to the server.
    pub(super) fn wrap(&mut self, message: &[u8]) -> Result<Secret, GssError> {
        let api = self.context.api;
        let mut minor = 0;
        let mut private = 0;
        let mut input = borrowed_buffer(message);
        let mut output = empty_buffer();
        // SAFETY: as in `step`.
        let major = call(|| unsafe {
            (api.wrap)(&mut minor, self.context.handle, 0, 0, &mut input, &mut private, &mut output)
        });
        let output = api.take(output);
        api.check(major, minor).map(|()| output)
    }
}

fn release_name(api: &Api, name: *mut GssHandle) {
    let mut minor = 0;
    // SAFETY: called once, by `OwnedHandle::drop`. The library accepts a null handle.
    call(|| unsafe { (api.release_name)(&mut minor, name) });
}

fn release_cred(api: &Api, credentials: *mut GssHandle) {
    let mut minor = 0;
    // SAFETY: as above.
    call(|| unsafe { (api.release_cred)(&mut minor, credentials) });
}

fn delete_context(api: &Api, context: *mut GssHandle) {
    let mut minor = 0;
    // SAFETY: as above.
    call(|| unsafe { (api.delete_sec_context)(&mut minor, context, null_mut()) });
}

/// A buffer that the library only reads.
fn borrowed_buffer(bytes: &[u8]) -> GssBuffer {
    GssBuffer { length: bytes.len(), value: bytes.as_ptr().cast_mut().cast() }
}

fn empty_buffer() -> GssBuffer {
    GssBuffer { length: 0, value: null_mut() }
}

fn oid(elements: &'static [u8]) -> Oid {
    Oid { length: u32::try_from(elements.len()).unwrap_or(0), elements: elements.as_ptr().cast() }
}

/// The names of the library, on Linux and the BSDs, and on macOS with Homebrew's `krb5`.
const LIBRARIES: &[&str] = &[
    "libgssapi_krb5.so.2",
    "libgssapi_krb5.so",
    "/opt/homebrew/opt/krb5/lib/libgssapi_krb5.dylib",
    "/usr/local/opt/krb5/lib/libgssapi_krb5.dylib",
];

/// `gss_mech_krb5`, `GSS_C_NT_HOSTBASED_SERVICE` and `GSS_KRB5_NT_PRINCIPAL_NAME`.
const KERBEROS: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02";
const HOSTBASED_SERVICE: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x01\x04";
const PRINCIPAL_NAME: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01";

/// `GSS_C_INITIATE`, `GSS_C_MUTUAL_FLAG` and `GSS_C_INTEG_FLAG`.
const INITIATE: c_int = 1;
const MUTUAL: u32 = 2;
const INTEGRITY: u32 = 32;

/// `GSS_C_GSS_CODE` and `GSS_C_MECH_CODE`.
const GSS_CODE: c_int = 1;
const MECHANISM_CODE: c_int = 2;

#[cfg(unix)]
#[cfg(test)]
#[path = "tests/scripted.rs"]
pub(super) mod scripted;

#[cfg(all(test, target_os = "linux", target_env = "gnu"))]
mod tests {
    use super::*;

    #[test]
    fn error_names_the_missing_file_or_function() {
        // SAFETY: the first library does not exist, and the second is loaded already and has no
        // function of Kerberos.
        let (file, function) = unsafe {
            let libc = Library::new("libc.so.6").unwrap();
            (Library::new("libmissing.so").err(), Api::from(libc).err())
        };
        assert!(cause(&file.unwrap()).contains("libmissing.so"));
        assert!(cause(&function.unwrap()).contains("gss_import_name"));
    }
}
