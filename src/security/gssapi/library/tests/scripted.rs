//! A Kerberos library that answers as a test says, and counts the objects that it has handed out.
//!
//! The real library never accepts a server that misbehaves, and does not report leaks.

use std::cell::Cell;

use super::status::FAILURE;
use super::*;

/// What `gss_init_sec_context` reports for the server's token.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ScriptedResult {
    Proved,
    NotProved,
    NeedsMore,
    /// With this code of the mechanism: 0 is none, 1 has a text, 2 has an empty one, 3 stands for
    /// 0, and all others are unknown.
    Fails(u32),
}

thread_local! {
    pub(crate) static NEXT_RESULT: Cell<ScriptedResult> = const { Cell::new(ScriptedResult::Proved) };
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

// SAFETY, for all of these: `library` passes valid pointers, as the real library requires
// too.

unsafe fn hand_out(handle: *mut GssHandle) -> Status {
    UNRELEASED.set(UNRELEASED.get() + 1);
    unsafe { *handle = std::ptr::dangling_mut() };
    0
}

unsafe fn fill(buffer: *mut GssBuffer, bytes: &[u8]) -> Status {
    UNRELEASED.set(UNRELEASED.get() + 1);
    unsafe { *buffer = borrowed_buffer(Box::leak(bytes.into())) };
    0
}

unsafe extern "C" fn import_name(
    _: *mut Status,
    _: *mut GssBuffer,
    _: *const Oid,
    name: *mut GssHandle,
) -> Status {
    unsafe { hand_out(name) }
}

unsafe extern "C" fn canonicalize_name(
    _: *mut Status,
    _: GssHandle,
    _: *const Oid,
    name: *mut GssHandle,
) -> Status {
    unsafe { hand_out(name) }
}

unsafe extern "C" fn acquire_cred_from(
    _: *mut Status,
    _: GssHandle,
    _: u32,
    _: *const OidSet,
    _: c_int,
    _: *const KeyValueSet,
    credentials: *mut GssHandle,
    _: *mut c_void,
    _: *mut u32,
) -> Status {
    unsafe { hand_out(credentials) }
}

unsafe extern "C" fn inquire_cred(
    _: *mut Status,
    _: GssHandle,
    name: *mut GssHandle,
    _: *mut u32,
    _: *mut c_int,
    _: *mut c_void,
) -> Status {
    unsafe { hand_out(name) }
}

unsafe extern "C" fn init_sec_context(
    minor: *mut Status,
    _: GssHandle,
    context: *mut GssHandle,
    _: GssHandle,
    _: *const Oid,
    wanted: u32,
    _: u32,
    _: *const c_void,
    _: *mut GssBuffer,
    _: *mut *const Oid,
    output: *mut GssBuffer,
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
        match NEXT_RESULT.get() {
            ScriptedResult::Proved => *flags = wanted,
            ScriptedResult::NotProved => *flags = wanted & !MUTUAL,
            ScriptedResult::NeedsMore => return CONTINUE,
            ScriptedResult::Fails(code) => {
                *minor = code;
                return FAILURE;
            }
        }
    }
    0
}

unsafe extern "C" fn wrap(
    minor: *mut Status,
    context: GssHandle,
    _: c_int,
    _: u32,
    input: *mut GssBuffer,
    private: *mut c_int,
    output: *mut GssBuffer,
) -> Status {
    unsafe { unwrap(minor, context, input, output, private, null_mut()) }
}

unsafe extern "C" fn unwrap(
    _: *mut Status,
    _: GssHandle,
    input: *mut GssBuffer,
    output: *mut GssBuffer,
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
    text: *mut GssBuffer,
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

unsafe extern "C" fn release_buffer(_: *mut Status, _: *mut GssBuffer) -> Status {
    UNRELEASED.set(UNRELEASED.get() - 1);
    0
}

unsafe extern "C" fn release(_: *mut Status, handle: *mut GssHandle) -> Status {
    UNRELEASED.set(UNRELEASED.get() - i32::from(unsafe { !(*handle).is_null() }));
    0
}

unsafe extern "C" fn delete_sec_context(
    minor: *mut Status,
    context: *mut GssHandle,
    _: *mut GssBuffer,
) -> Status {
    unsafe { release(minor, context) }
}

unsafe extern "C" fn init_context(context: *mut GssHandle) -> Status {
    unsafe { hand_out(context) }
}

unsafe extern "C" fn free_context(mut context: GssHandle) {
    unsafe { release(null_mut(), &mut context) };
}

/// The cache counts as handed out from the start: destroying it makes the number negative.
unsafe extern "C" fn resolve_cache(
    _: GssHandle,
    _: *const c_char,
    cache: *mut GssHandle,
) -> Status {
    unsafe { *cache = std::ptr::dangling_mut() };
    0
}

unsafe extern "C" fn destroy_cache(_: GssHandle, mut cache: GssHandle) -> Status {
    unsafe { release(null_mut(), &mut cache) }
}
