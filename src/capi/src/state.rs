//! The getters and setters of a handle. Nothing here contacts a server.

use std::ffi::{c_char, c_int};
use std::ptr;

use crate::arguments::UserContext;
use crate::boundary::{guard_or, guard_without_cancel};
use crate::codes::{CLOSED, ZINVALIDSTATE};
use crate::handle_table::RawHandle;
use crate::log_lines::LogFn;
use crate::session_id::ClientId;
use crate::watchers::WatcherFn;

#[unsafe(no_mangle)]
extern "C" fn zoo_state(zh: RawHandle) -> c_int {
    guard_or(CLOSED, || zh.find().map_or(CLOSED, |handle| handle.state()))
}

/// Returns an error once the session has ended, and for a handle that is closed.
#[unsafe(no_mangle)]
extern "C" fn is_unrecoverable(zh: RawHandle) -> c_int {
    guard_without_cancel(|| if zh.resolve()?.state() < 0 { Err(ZINVALIDSTATE) } else { Ok(()) })
}

/// Returns the negotiated session timeout, or the requested timeout before the first connection.
#[unsafe(no_mangle)]
extern "C" fn zoo_recv_timeout(zh: RawHandle) -> c_int {
    guard_or(0, || {
        let Some(handle) = zh.find() else { return 0 };
        let granted = handle.client().map_or(0, |client| client.session_timeout().as_millis());
        c_int::try_from(granted).ok().filter(|ms| *ms > 0).unwrap_or(handle.requested_timeout_ms)
    })
}

/// Returns a pointer to the session's id and password. The pointer stays valid for some time after
/// the handle is closed.
#[unsafe(no_mangle)]
extern "C" fn zoo_client_id(zh: RawHandle) -> *const ClientId {
    guard_or(ptr::null(), || {
        let Some(handle) = zh.find() else { return ptr::null() };
        if let Ok(client) = handle.client() {
            handle.session_id.refresh(client);
        }
        handle.session_id.as_ptr()
    })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_get_context(zh: RawHandle) -> UserContext {
    guard_or(UserContext::NONE, || {
        zh.find().map_or(UserContext::NONE, |handle| handle.session_watcher.lock().context)
    })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_set_context(zh: RawHandle, context: UserContext) {
    guard_or((), || {
        if let Some(handle) = zh.find() {
            handle.session_watcher.lock().context = context;
        }
    });
}

/// Replaces the session watcher, and returns the previous watcher. For an open handle the result is
/// never null, because some programs call the previous watcher from the new one.
#[unsafe(no_mangle)]
extern "C" fn zoo_set_watcher(zh: RawHandle, new: Option<WatcherFn>) -> Option<WatcherFn> {
    unsafe extern "C" fn ignore_event(
        _: RawHandle,
        _: c_int,
        _: c_int,
        _: *const c_char,
        _: UserContext,
    ) {
    }
    guard_or(None, || {
        let handle = zh.find()?;
        let mut watcher = handle.session_watcher.lock();
        std::mem::replace(&mut watcher.call, new).or(Some(ignore_event))
    })
}

#[unsafe(no_mangle)]
extern "C" fn zoo_get_log_callback(zh: RawHandle) -> Option<LogFn> {
    guard_or(None, || *zh.find()?.log_callback.lock())
}

#[unsafe(no_mangle)]
extern "C" fn zoo_set_log_callback(zh: RawHandle, callback: Option<LogFn>) {
    guard_or((), || {
        if let Some(handle) = zh.find() {
            *handle.log_callback.lock() = callback;
        }
    });
}

/// Apache's library locks its list of credentials with these functions, and exports them by
/// accident. There is nothing to lock here.
#[unsafe(no_mangle)]
extern "C" fn zoo_lock_auth(_: RawHandle) -> c_int {
    0
}

#[unsafe(no_mangle)]
extern "C" fn zoo_unlock_auth(_: RawHandle) -> c_int {
    0
}

/// Converts a number to network byte order, or back.
#[unsafe(no_mangle)]
extern "C" fn zoo_htonll(number: i64) -> i64 {
    number.to_be()
}
