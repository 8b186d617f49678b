//! Clients, and the check that a call honours its timeout.

use std::fmt::Debug;
use std::time::{Duration, Instant};

use zookeeper_blocking::{Client, Error, Result};

use crate::support::proxy::Proxy;
use crate::support::server::Chroot;

/// The timeout of calls that wait in vain.
pub(crate) const SHORT: Duration = Duration::from_millis(200);

/// The call timeout of the clients, and the timeout of calls that succeed.
pub(crate) const LONG: Duration = Duration::from_secs(120);

pub(crate) fn connect(chroot: &Chroot) -> Client {
    Client::builder(&chroot.connect_string())
        .connect_timeout(LONG)
        .connect()
        .unwrap()
        .with_timeout(LONG)
}

/// Returns a client whose server has stopped answering.
pub(crate) fn cut_off(chroot: &Chroot) -> (Client, Proxy) {
    let proxy = Proxy::start(chroot.server().address());
    let zk = Client::connect(&format!("{}{}", proxy.connect_string(), chroot.path())).unwrap();
    proxy.black_hole();
    (zk.with_timeout(LONG), proxy)
}

/// Asserts that `call` waits for [`SHORT`] rather than [`LONG`], and ends with the first release's
/// error.
#[track_caller]
pub(crate) fn times_out<T: Debug>(call: impl FnOnce() -> Result<T>) {
    let error = fails_after_short_wait(call);
    assert!(matches!(error, Error::Timeout { .. }), "{error:?}");
}

#[track_caller]
pub(crate) fn fails_after_short_wait<T: Debug>(call: impl FnOnce() -> Result<T>) -> Error {
    let started = Instant::now();
    let error = call().unwrap_err();
    let took = started.elapsed();
    assert!((SHORT..LONG).contains(&took), "{error:?} after {took:?}");
    error
}
