//! A Kerberos library that answers as a test says, and counts the objects that it has handed out.
//!
//! The real library never accepts a server that misbehaves, and does not report leaks.

use std::cell::Cell;

use super::status::FAILURE;
use super::*;

/// What `gss_init_sec_context` reports for the server's token.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Verdict {
    Proved,
    NotProved,
    NeedsMore,
    /// With this code of the mechanism: 0 is none, 1 has a text, 2 has an empty one, 3 stands for
    /// 0, and all others are unknown.
    Fails(u32),
}

thread_local! {
    pub(crate) static VERDICT: Cell<Verdict> = const { Cell::new(Verdict::Proved) };
    /// The number of objects and buffers that have not been released.
    pub(crate) static UNRELEASED: Cell<i32> = const { Cell::new(0) };
}

/// Returns the library. Its tokens are `ticket` and `answer`, and signing changes nothing.
pub(crate) fn api() -> &'static Api {
    static API: OnceLock<Api> = OnceLock::new();
    API.get_or_init(|| Api {
        import_name,
        canonicalize_name,
        acquire_cred_from,
        inquire_cred,
        init_sec_context,
        wrap,
        unwrap,
        display_status,
        release_buffer,
        release_name: release,
        release_cred: release,
        delete_sec_context,
        init_context,
        free_context,
        resolve_cache,
        destroy_cache,
        _library: libloading::os::unix::Library::this().into(),
    })
}

// SAFETY, for all of these: `library.rs` passes valid pointers, as the real library requires too.

unsafe fn hand_out(handle: *mut Handle) -> Status {
    UNRELEASED.set(UNRELEASED.get() + 1);
    unsafe { *handle = std::ptr::dangling_mut() };
    0
}

unsafe fn fill(buffer: *mut Buffer, bytes: &[u8]) -> Status {
    UNRELEASED.set(UNRELEASED.get() + 1);
    unsafe { *buffer = borrowed(Box::leak(bytes.into())) };
    0
}

unsafe extern "C" fn import_name(
    _: *mut Status,
    _: *mut Buffer,
    _: *const Oid,
    name: *mut Handle,
) -> Status {
    unsafe { hand_out(name) }
}

unsafe extern "C" fn canonicalize_name(
    _: *mut Status,
    _: Handle,
    _: *const Oid,
    name: *mut Handle,
) -> Status {
    unsafe { hand_out(name) }
}

unsafe extern "C" fn acquire_cred_from(
    _: *mut Status,
    _: Handle,
    _: u32,
    _: *const OidSet,
    _: c_int,
    _: *const KeyValueSet,
    credentials: *mut Handle,
    _: *mut c_void,
    _: *mut u32,
) -> Status {
    unsafe { hand_out(credentials) }
}

unsafe extern "C" fn inquire_cred(
    _: *mut Status,
    _: Handle,
    name: *mut Handle,
    _: *mut u32,
    _: *mut c_int,
    _: *mut c_void,
) -> Status {
    unsafe { hand_out(name) }
}

unsafe extern "C" fn init_sec_context(
    minor: *mut Status,
    _: Handle,
    context: *mut Handle,
    _: Handle,
    _: *const Oid,
    wanted: u32,
    _: u32,
    _: *const c_void,
    _: *mut Buffer,
    _: *mut *const Oid,
    output: *mut Buffer,
    flags: *mut u32,
    _: *mut u32,
) -> Status {
    unsafe {
        if (*context).is_null() {
            hand_out(context);
            fill(output, b"ticket");
            return CONTINUE;
        }
        fill(output, b"answer");
        match VERDICT.get() {
            Verdict::Proved => *flags = wanted,
            Verdict::NotProved => *flags = wanted & !MUTUAL,
            Verdict::NeedsMore => return CONTINUE,
            Verdict::Fails(code) => {
                *minor = code;
                return FAILURE;
            }
        }
    }
    0
}

unsafe extern "C" fn wrap(
    minor: *mut Status,
    context: Handle,
    _: c_int,
    _: u32,
    input: *mut Buffer,
    private: *mut c_int,
    output: *mut Buffer,
) -> Status {
    unsafe { unwrap(minor, context, input, output, private, null_mut()) }
}

unsafe extern "C" fn unwrap(
    _: *mut Status,
    _: Handle,
    input: *mut Buffer,
    output: *mut Buffer,
    _: *mut c_int,
    _: *mut u32,
) -> Status {
    unsafe { fill(output, std::slice::from_raw_parts((*input).value.cast(), (*input).length)) }
}

unsafe extern "C" fn display_status(
    _: *mut Status,
    code: u32,
    kind: c_int,
    _: *const Oid,
    _: *mut u32,
    text: *mut Buffer,
) -> Status {
    let words = match (kind, code) {
        (GSS_CODE, _) => "general text",
        (_, 0) => "success",
        (_, 1) => "text of the mechanism",
        (_, 2) => "",
        (_, 3) => "Success",
        _ => return FAILURE,
    };
    unsafe { fill(text, words.as_bytes()) }
}

unsafe extern "C" fn release_buffer(_: *mut Status, _: *mut Buffer) -> Status {
    UNRELEASED.set(UNRELEASED.get() - 1);
    0
}

unsafe extern "C" fn release(_: *mut Status, handle: *mut Handle) -> Status {
    UNRELEASED.set(UNRELEASED.get() - i32::from(unsafe { !(*handle).is_null() }));
    0
}

unsafe extern "C" fn delete_sec_context(
    minor: *mut Status,
    context: *mut Handle,
    _: *mut Buffer,
) -> Status {
    unsafe { release(minor, context) }
}

unsafe extern "C" fn init_context(context: *mut Handle) -> Status {
    unsafe { hand_out(context) }
}

unsafe extern "C" fn free_context(mut context: Handle) {
    unsafe { release(null_mut(), &mut context) };
}

/// The cache counts as handed out from the start: destroying it makes the number negative.
unsafe extern "C" fn resolve_cache(_: Handle, _: *const c_char, cache: *mut Handle) -> Status {
    unsafe { *cache = std::ptr::dangling_mut() };
    0
}

unsafe extern "C" fn destroy_cache(_: Handle, mut cache: Handle) -> Status {
    unsafe { release(null_mut(), &mut cache) }
}
