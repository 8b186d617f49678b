//! What the tests of recipes share: a server with its clients, and the checks of time.

use std::fmt::Debug;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::{Lock, lock::LockGuard};
use zookeeper_blocking::testing::Ensemble;
use zookeeper_blocking::{Client, ClientBuilder, Error, RecipeError, Result};
use zookeeper_sim::Sim;

use crate::support::proxy::Proxy;
use crate::support::wait::eventually;

pub(super) const HOUR: Duration = Duration::from_secs(3_600);

/// The timeout of a call that is to run out. The call reaches each of its requests before that.
pub(super) const LIMIT: Duration = Duration::from_secs(3);

/// Enough for a few round trips. A recipe that gets no event reads again much later.
pub(super) const PROMPTLY: Duration = Duration::from_secs(1);

/// How late a call may return after its deadline.
const OVERRUN: Duration = Duration::from_millis(100);

pub(super) const fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// The timeout of a call that is to succeed.
pub(super) const fn patience() -> Duration {
    Duration::from_secs(60)
}

/// One test's server. It creates the test's clients.
pub(super) struct TestEnv {
    pub(super) zk: &'static Ensemble,
}

impl TestEnv {
    pub(super) fn new(sim: Sim) -> Self {
        let builder = Ensemble::builder().tick(ms(500)).sweep_interval(ms(500));
        Self { zk: sim.ensemble(builder.session_timeouts(ms(1_000)..=HOUR)) }
    }

    pub(super) fn client(&self) -> Client {
        self.zk.client().expect("serves")
    }

    pub(super) fn proxy(&self) -> Proxy {
        Proxy::start(self.zk.members()[0].address())
    }

    pub(super) fn through(&self, proxy: &Proxy) -> ClientBuilder {
        Client::builder(&proxy.connect_string())
    }

    /// A client behind the proxy, and the id of its session, for [`expire`](Self::expire).
    pub(super) fn doomed(&self, proxy: &Proxy) -> (Client, i64) {
        let client = self.through(proxy).connect().expect("serves");
        let session = client.session_id();
        (client, session)
    }

    /// Ends the session of a client behind the proxy, and lets the client reconnect.
    pub(super) fn expire(&self, proxy: &Proxy, session: i64) {
        self.zk.expire(session).expect("the session lives");
        proxy.accept();
    }

    /// The lock at "/lock" of a new client.
    pub(super) fn lock(&self) -> Lock {
        lock(&self.client())
    }

    pub(super) fn lock_through(&self, proxy: &Proxy) -> Lock {
        lock(&self.through(proxy).connect().expect("serves"))
    }

    /// The children of "/lock".
    pub(super) fn nodes(&self) -> Vec<String> {
        children(self, "/lock")
    }

    #[track_caller]
    pub(super) fn await_nodes(&self, count: usize) {
        await_children(self, "/lock", count);
    }
}

pub(super) fn lock(client: &Client) -> Lock {
    Lock::new(client, "/lock").expect("legal")
}

/// Acquires in a thread.
pub(super) fn wait_for(lock: &Lock) -> JoinHandle<LockGuard> {
    let lock = lock.clone();
    thread::spawn(move || lock.acquire_timeout(HOUR).expect("granted"))
}

/// The children, sorted; none if there is no such node.
pub(super) fn children(env: &TestEnv, path: &str) -> Vec<String> {
    env.zk.children(path).unwrap_or_default()
}

/// The contents of the items of the locking queue at `path`, in their order.
pub(super) fn items(env: &TestEnv, path: &str) -> Vec<String> {
    let prefix = format!("{path}/entries/");
    let nodes = env.zk.tree().into_iter().filter(|(path, _)| path.starts_with(&prefix));
    nodes.map(|(_, node)| String::from_utf8_lossy(&node.data.unwrap_or_default()).into()).collect()
}

#[track_caller]
pub(super) fn await_children(env: &TestEnv, path: &str, count: usize) {
    let what = format!("{count} children of {path}");
    eventually(&what, ms(20_000), || children(env, path).len() == count);
}

#[track_caller]
pub(super) fn await_watching(client: &Client, count: usize) {
    eventually(&format!("{count} watches"), ms(20_000), || client.watch_count() >= count);
}

/// Whether the call timed out, waiting for other clients or for the server.
pub(super) fn is_late<T>(result: &Result<T>) -> bool {
    result.as_ref().is_err_and(|error| {
        matches!(error.recipe(), Some(RecipeError::TimedOut { .. }))
            || matches!(error, Error::Timeout { .. })
    })
}

#[track_caller]
pub(super) fn assert_late<T: Debug>(result: Result<T>) {
    assert!(is_late(&result), "{result:?}");
}

/// Runs `call`, and checks that it returns within [`PROMPTLY`].
#[track_caller]
pub(super) fn promptly<T>(what: &str, call: impl FnOnce() -> T) -> T {
    let start = Instant::now();
    let result = call();
    let took = start.elapsed();
    assert!(took < PROMPTLY, "{what} took {took:?}");
    result
}

/// Runs `call` with the timeout [`LIMIT`], and checks that it times out then. Returns its error.
#[track_caller]
pub(super) fn at_its_deadline<T: Debug>(
    what: &str,
    call: impl FnOnce(Duration) -> Result<T>,
) -> Error {
    let start = Instant::now();
    let result = call(LIMIT);
    let took = start.elapsed();
    assert!(is_late(&result), "{what}: {result:?}");
    assert!((LIMIT..LIMIT + OVERRUN).contains(&took), "{what} took {took:?}");
    result.expect_err("it is late")
}
