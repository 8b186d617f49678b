//! Makes calls with random options, and records what their results claim.

use std::fmt::Debug;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicI64, Ordering::SeqCst};

use zookeeper_blocking::testing::Proxy;
use zookeeper_blocking::{
    Applied, Client, Error, ExpiryPolicy, Result, RetryPolicy, Session, WhenFull,
};

use super::log::Log;
use crate::world::{Shared, World, millis, secs};

type Claim = Box<dyn FnOnce(&Log) + Send>;
type Goal = Box<dyn Fn() -> Result<(), String> + Send>;

#[derive(Default)]
pub struct Book {
    last_number: i64,
    pub claims: Vec<Claim>,
    /// What the background must achieve, with the name of its check.
    pub goals: Vec<(&'static str, Goal)>,
}

/// A client, which several threads may use.
pub struct Caller {
    pub world: World,
    pub zk: Client,
    /// Whether it ends with its first session.
    pub closes: bool,
    book: Shared<Book>,
    read_only: bool,
    /// Some clients keep their first bound handle.
    kept: Option<OnceLock<Session>>,
    /// The largest zxid of the replies so far.
    seen: AtomicI64,
}

/// The circumstances of a call that has returned.
#[derive(Clone, Debug)]
pub struct Call {
    pub name: String,
    /// The session that its handle was bound to. 0 stands for one of a read-only server.
    pub session: Option<i64>,
    /// Whether its retry policy may apply a write twice.
    repeats: bool,
    /// The zxid that its client had seen at its start.
    seen: i64,
    /// The zxid that a `sync` at its start would have reached.
    synced: i64,
    /// The last zxid at its end.
    end: i64,
}

/// What a call has found at a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    Nothing,
    Node,
    Data(i64),
}

impl Call {
    /// For calls that no retry policy applies to.
    pub fn never_repeated(self) -> Self {
        Self { repeats: false, ..self }
    }
}

impl Caller {
    pub fn new(world: World, book: Shared<Book>, proxy: Option<&Proxy>) -> Self {
        let (closes, read_only) = (world.chance(0.15), world.read_only && world.chance(0.8));
        let policy = if closes { ExpiryPolicy::Close } else { ExpiryPolicy::Renew };
        // With the small one, a few operations of `write_many` fill a request.
        let max_request = world.choose(&[200, 1 << 19]);
        let is_narrow = world.chance(0.2);
        println!("{policy:?}, read-only {read_only}, {max_request} bytes, narrow {is_narrow}");
        let zk = world.client_with(|options| {
            let options =
                options.expiry_policy(policy).read_only(read_only).max_request(max_request);
            if is_narrow { options.max_in_flight(2).when_full(WhenFull::Fail) } else { options }
        });
        if let Some(proxy) = proxy {
            // It fails if the client has ended already.
            let _ = zk.set_hosts(&proxy.connect_string());
        }
        let kept = world.chance(0.15).then(OnceLock::new);
        Self { world, zk, closes, book, read_only, kept, seen: AtomicI64::new(0) }
    }

    pub fn has_ended(&self) -> bool {
        self.zk.state().is_terminal()
    }

    /// Returns the number for a write.
    pub fn number(&self) -> i64 {
        let mut book = self.book.lock();
        book.last_number += 1;
        book.last_number
    }

    /// Runs `act`, which may take one call timeout.
    pub fn call<T: Debug>(&self, name: String, act: impl FnOnce(&Client) -> T) -> (T, Call) {
        self.calls(name, 1, act)
    }

    /// Runs `act`, which may take so many call timeouts, with a handle that has random options.
    pub fn calls<T: Debug>(
        &self,
        name: String,
        timeouts: u32,
        act: impl FnOnce(&Client) -> T,
    ) -> (T, Call) {
        let world = self.world;
        let timeout = world.duration(world.choose(&[millis(1), secs(1)])..=secs(40));
        let (retries, repeats) = world.choose(&[(1, false), (1, false), (5, false), (5, true)]);
        let policy = RetryPolicy::default().max_tries(retries).through_expiry(world.chance(0.5));
        let policy = if repeats { policy.idempotent() } else { policy };
        let session = world.chance(0.15).then(|| self.zk.session().ok()).flatten();
        let session = session.map(|new| match &self.kept {
            Some(kept) => world.atomically(|| kept.get_or_init(|| new).clone()),
            None => new,
        });
        let zk = session.as_deref().unwrap_or(&self.zk).with_timeout(timeout).with_retry(policy);
        let name = format!("{name} at {:?}", world.now());

        let process = world.current_process().unwrap();
        let clock = || world.atomically(|| world.now().saturating_sub(process.time_paused()));
        let (seen, committed, start) = (self.seen.load(SeqCst), self.committed(), clock());
        let result = act(&zk);
        let took = clock().saturating_sub(start);
        self.seen.fetch_max(zk.last_zxid(), SeqCst);
        println!("{name}, within {timeout:?}, {retries} tries: {result:?}");

        // A clock may be 2 % slow. A second is for the scheduler, and a recipe may wait a second
        // longer for the reply to a write.
        let is_timely = took <= (timeout * timeouts + secs(2)).mul_f64(1.03);
        ensure!(world, "a call ends by its deadline", is_timely, "{name}: {took:?} of {timeout:?}");

        // `SessionState::ReadOnly`: reads may be stale. `op::Sync`: a leader that was replaced may
        // reply, but not to a client that has seen the next epoch.
        let may_be_stale = self.read_only || seen >> 32 < committed >> 32;
        let synced = if may_be_stale { seen } else { committed };
        let session = session.map(|session| session.id());
        (result, Call { name, session, repeats, seen, synced, end: self.committed() })
    }

    fn committed(&self) -> i64 {
        let zxids = self.world.zk.members().iter().map(|member| member.info().unwrap().zxid);
        self.world.atomically(|| zxids.max().unwrap())
    }

    /// Checks `claim` against the final log.
    pub fn claim(&self, claim: impl FnOnce(&Log) + Send + 'static) {
        self.book.lock().claims.push(Box::new(claim));
    }

    /// Demands that the background deletes the children of `/app` whose names contain `mark`. It
    /// ends when the client is closed.
    pub fn cleans_up(&self, check: &'static str, mark: String) {
        let (world, zk) = (self.world, self.zk.clone());
        let goal = move || {
            let names = world.zk.children("/app").unwrap_or_default();
            let left = names.into_iter().find(|name| name.contains(&mark));
            left.filter(|_| !zk.state().is_terminal()).map_or(Ok(()), Err)
        };
        self.book.lock().goals.push((check, Box::new(goal)));
    }

    /// Claims that the write with this number was applied as often as its `error` says.
    pub fn wrote(&self, call: &Call, number: i64, error: Option<&Error>) {
        let (world, call, error) = (self.world, call.clone(), error.cloned());
        self.claim(move |log| {
            let writes = log.writes(number);
            let story = || format!("{}, write {number}: {error:?}, but {writes:x?}", call.name);
            match error.as_ref().map(Error::applied) {
                None => ensure!(world, "Ok means applied", !writes.is_empty(), "{}", story()),
                Some(Applied::No) => {
                    ensure!(world, "No means never", writes.is_empty(), "{}", story())
                }
                Some(_) => {
                    world.sometimes("an unknown write was applied", !writes.is_empty());
                    world.sometimes("an unknown write was not applied", writes.is_empty());
                }
            }
            // `RetryPolicy::idempotent` allows it.
            let is_once = writes.len() <= 1 || call.repeats;
            ensure!(world, "no write is applied twice", is_once, "{}", story());
            let is_own =
                writes.iter().all(|write| call.session.is_none_or(|id| id == write.session));
            // `Session::id` does not know the id that a session of a read-only server has got.
            let is_own = is_own || call.session == Some(0);
            ensure!(world, "a bound handle writes in its session", is_own, "{}", story());
        });
    }

    /// Claims that the node was so during the call, or since the client's last reply.
    pub fn read(&self, call: &Call, path: &'static str, found: Found) {
        self.found("a client reads no less than it has seen", call, call.seen, path, found);
    }

    /// Claims that the node was so during the call.
    pub fn decided(&self, call: &Call, path: &'static str, found: Found) {
        self.found("a result agrees with earlier calls", call, call.synced, path, found);
    }

    fn found(&self, check: &'static str, call: &Call, from: i64, path: &'static str, found: Found) {
        let (world, name, zxids) = (self.world, call.name.clone(), from..=call.end);
        self.claim(move |log| {
            let states = log.states(path, &zxids);
            let fits = |state: &Option<i64>| match *state {
                None => found == Found::Nothing,
                Some(data) => found == Found::Node || found == Found::Data(data),
            };
            if !states.iter().any(fits) {
                world.fail(check, format!("{name}: {found:?} at {path}; {states:?} in {zxids:x?}"));
            }
        });
    }
}
