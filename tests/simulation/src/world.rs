//! What every scenario has: an ensemble and options that the seed chooses, and the chaos.

use std::ops::Deref;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::testing::{Builder, Change, Ensemble, Release};
use zookeeper_blocking::{Client, ClientBuilder, WhenDisconnected, WhenFull, digest_id};
use zookeeper_sim::{Fault, Process, Sim};

use crate::operator::{self, Act, Action};
use crate::turn_faults::{self, HandOverSender, TurnMonitor};

const RELEASES: &[Release] =
    &[Release::V3_9, Release::V3_9, Release::V3_9, Release::V3_8_0, Release::V3_4];

pub const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

pub const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// State that all processes and the checks share. Do not wait while you hold its lock.
pub struct Shared<T: 'static>(&'static Mutex<T>);

impl<T> Shared<T> {
    pub fn new(value: T) -> Self {
        Self(Box::leak(Box::new(Mutex::new(value))))
    }

    pub fn lock(self) -> MutexGuard<'static, T> {
        self.0.lock().unwrap()
    }
}

impl<T: Default> Default for Shared<T> {
    fn default() -> Self {
        Self::new(T::default())
    }
}

impl<T> Clone for Shared<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Shared<T> {}

/// It has the methods of [`Sim`] too.
#[derive(Clone, Copy)]
pub struct World {
    pub sim: Sim,
    pub zk: &'static Ensemble,
    pub release: Release,
    /// What the clients ask for, and get.
    pub session_timeout: Duration,
    /// Whether the servers, and some clients, allow the read-only mode.
    pub read_only: bool,
    /// Whether recipes create their parents as containers.
    pub containers: bool,
    /// What the operator has begun to do.
    pub acts: Shared<Vec<Act>>,
    /// It is `None` in a world without [`turn_faults`].
    hand_overs: Option<HandOverSender>,
    is_healed: &'static AtomicBool,
}

impl Deref for World {
    type Target = Sim;

    fn deref(&self) -> &Sim {
        &self.sim
    }
}

impl World {
    pub fn new(sim: Sim) -> Self {
        Self::with(sim, sim.choose(RELEASES), |servers| servers)
    }

    /// Returns a world for recipes whose clients take turns. A third of the seeds get
    /// [`turn_faults`], and an ensemble that is large enough to have followers without clients.
    pub fn for_turns(sim: Sim) -> Self {
        if !sim.chance(1.0 / 3.0) {
            return Self::new(sim);
        }
        let world = Self::start(sim, sim.choose(RELEASES), &[5], |servers| servers);
        Self { hand_overs: Some(Shared::default()), ..world }
    }

    /// Lets `change` override the servers' settings.
    pub fn with(sim: Sim, release: Release, change: impl FnOnce(Builder) -> Builder) -> Self {
        Self::start(sim, release, &[1, 3, 3, 3, 5], change)
    }

    /// Starts an ensemble that has one of the `sizes`.
    fn start(
        sim: Sim,
        release: Release,
        sizes: &[usize],
        change: impl FnOnce(Builder) -> Builder,
    ) -> Self {
        let members = sim.choose(sizes);
        let read_only = sim.chance(0.2);
        let (tick, session_timeout) = sim.choose(&[(1, 4), (2, 4), (2, 10), (2, 10), (2, 30)]);
        let servers = Ensemble::builder()
            .members(members)
            .release(release)
            .tick(secs(tick))
            .read_only(read_only)
            .sweep_interval(sim.choose(&[millis(50), secs(2), secs(60)]))
            .split_replies(sim.chance(0.15))
            .super_user(&digest_id(operator::USER, operator::PASSWORD));
        let containers = release != Release::V3_4 && sim.chance(0.4);
        println!(
            "{members} members of {release:?}, tick {tick} s, sessions {session_timeout} s, \
             read-only {read_only}, containers {containers}"
        );
        Self {
            sim,
            zk: sim.ensemble(change(servers)),
            release,
            session_timeout: secs(session_timeout),
            read_only,
            containers,
            acts: Shared::default(),
            hand_overs: None,
            is_healed: Box::leak(Box::default()),
        }
    }

    /// Starts a client with random options. It may not be connected yet.
    pub fn client(self) -> Client {
        self.client_with(|options| options)
    }

    /// Lets `change` override the options.
    pub fn client_with(self, change: impl FnOnce(ClientBuilder) -> ClientBuilder) -> Client {
        use WhenDisconnected::{Fail, TryEachServer, TryNow, Wait};
        let in_flight = self.choose(&[2, 8, 1000, 1000, 1000]);
        let when_full = if self.chance(0.15) { WhenFull::Fail } else { WhenFull::default() };
        let when_disconnected = self.choose(&[Wait, Wait, Wait, Wait, TryEachServer, TryNow, Fail]);
        let call_timeout = self.choose(&[secs(2), secs(30), secs(30)]);
        let (merges, read_only) = (self.chance(0.8), self.read_only && self.chance(0.7));
        println!(
            "a client: {in_flight} in flight, when full {when_full:?}, when disconnected \
             {when_disconnected:?}, calls {call_timeout:?}, merges {merges}, read-only {read_only}"
        );
        let mut options = Client::builder(&self.zk.connect_string())
            .session_timeout(self.session_timeout)
            .call_timeout(call_timeout)
            .max_in_flight(in_flight)
            .when_full(when_full)
            .when_disconnected(when_disconnected)
            .merge_reads(merges)
            .read_only(read_only);
        if let Some(hand_overs) = self.hand_overs {
            options = options.monitor(TurnMonitor { world: self, hand_overs });
        }
        let client = change(options).start().unwrap();
        if self.containers { client.with_container_parents() } else { client }
    }

    /// Starts processes named `a`, `b` and so on. `main` gets the number of its process, from 0.
    pub fn processes(
        self,
        count: u64,
        main: impl Fn(usize) + Send + Sync + 'static,
    ) -> Vec<Process> {
        let main = &*Box::leak(Box::new(main));
        let names = ('a'..='z').take(count as usize).enumerate();
        names.map(|(number, name)| self.process(&name.to_string(), move || main(number))).collect()
    }

    /// Sleeps for a random time. Short times are as likely as long ones.
    pub fn nap(self, most: Duration) {
        thread::sleep(self.duration(Duration::ZERO..=most));
    }

    /// Causes `faults` for `duration`, while the operator does some of the `actions` at or below
    /// `root`. When it returns, all faults have ended, and all ACLs are as they were.
    pub fn chaos(self, duration: Duration, faults: &[Fault], root: &str, actions: &[Action]) {
        let end = self.now() + duration;
        // Other faults prevent many hand-overs, so half of these seeds have only turn faults.
        let is_calm = self.has_turn_faults() && self.chance(0.5);
        let faults = if is_calm { &[] } else { faults };
        let actions = if is_calm { &[] } else { actions };
        thread::scope(|scope| {
            let operator = thread::Builder::new().name("operator".to_owned());
            operator.spawn_scoped(scope, || operator::run(self, root, actions, end)).unwrap();
            if let Some(hand_overs) = self.hand_overs {
                let thread = thread::Builder::new().name("turn-faults".to_owned());
                let run = move || turn_faults::run(self, hand_overs, end);
                thread.spawn_scoped(scope, run).unwrap();
            }
            self.sim.chaos(duration, faults);
        });
        println!("the world is healed");
        self.is_healed.store(true, SeqCst);
    }

    /// Whether [`chaos`](Self::chaos) causes [`turn_faults`] too.
    pub fn has_turn_faults(self) -> bool {
        self.hand_overs.is_some()
    }

    /// Whether [`chaos`](Self::chaos) has returned.
    pub fn is_healed(self) -> bool {
        self.is_healed.load(SeqCst)
    }

    /// Whether the operator has begun this action, on any node.
    pub fn has_begun(self, action: Action) -> bool {
        self.acts.lock().iter().any(|act| act.action == action)
    }

    /// Whether the operator has begun to delete this node, or a tree that may have it.
    pub fn may_be_deleted(self, path: &str) -> bool {
        self.acts.lock().iter().any(|act| match act.action {
            Action::Delete => act.path == path,
            Action::DeleteTree => operator::is_within(path, &act.path),
            _ => false,
        })
    }

    /// `PersistentNode`: whether a late write has replaced the data of this ephemeral node. Its
    /// sender had the node before, which the operator has deleted.
    pub fn has_late_write(self, path: &str) -> bool {
        let writes = |change: &Change| {
            matches!(change, Change::Create { path: it, .. } | Change::SetData { path: it, .. }
                if it == path)
        };
        let mut history = self.zk.history();
        history.retain(|entry| entry.changes.iter().any(writes));
        let (Some(last), Some(node)) = (history.pop(), self.zk.node(path)) else { return false };
        let had_node =
            history.iter().any(|it| it.session == last.session && it.zxid < node.stat.czxid);
        let is_foreign = node.stat.is_ephemeral() && node.stat.ephemeral_owner != last.session;
        had_node && is_foreign && self.may_be_deleted(path)
    }
}
