//! Caches, globs, watches, configurations, shared counts and service discovery.
//!
//! Writers change a tiny tree. Readers open recipes on it, use them for a while, and drop them.
//! Everything that a recipe shows is compared with the servers' log, in `past.rs`.

mod discovery;
mod nodes;
mod past;
mod trees;
mod writers;

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::thread;
use std::time::Duration;

use zookeeper_blocking::Client;
use zookeeper_blocking::testing::Release;
use zookeeper_sim::{Fault, Scenario, Sim};

use crate::operator::Action;
use crate::world::{Shared, World, millis, secs};
use nodes::{children_watch, configuration, data_watch, plain_watch, shared_count};
use past::{Aspect, Past, View};
use trees::{cache, glob};
use writers::SMALL_REPLY;

pub const ALL: &[Scenario<'static>] = &[
    ("cache", &|sim| follow(sim, &[cache])),
    ("glob", &|sim| follow(sim, &[glob])),
    ("watch", &|sim| follow(sim, &[data_watch, children_watch, configuration, shared_count])),
    ("shared-watches", &|sim| {
        follow(sim, &[cache, glob, data_watch, children_watch, configuration, plain_watch]);
    }),
    ("discovery", &discovery::scenario),
];

const CHAOS: Duration = secs(50);

/// Enough to finish a wait (40 s), to give up a session whose data is lost and to begin another
/// (two timeouts of 30 s), and for the longest pause of a recipe (30 s), twice over.
const RECOVERY: Duration = secs(300);

/// A recipe in use.
trait Follower {
    /// Takes what the recipe has to show within `timeout`. Returns `None` if it has ended.
    fn step(&mut self, reader: &Reader, timeout: Duration) -> Option<()>;

    fn view(&self) -> &View;
}

type Open = fn(&Reader) -> Option<Box<dyn Follower>>;

/// For each thread that is not done yet: what it waits for.
type Unfinished = Shared<BTreeMap<(usize, u64), String>>;

/// A process that reads. Its threads share the client.
struct Reader {
    world: World,
    past: Past,
    client: Client,
    is_read_only: bool,
    /// The probability that a recipe is dropped after a step.
    restlessness: f64,
}

impl Reader {
    fn new(past: Past) -> Self {
        let world = past.world;
        let is_read_only = world.read_only && world.chance(0.5);
        let max_reply = world.choose(&[SMALL_REPLY, 1 << 20, 1 << 20]);
        println!("read-only {is_read_only}, replies of up to {max_reply} bytes");
        let client = world.client_with(|it| it.read_only(is_read_only).max_reply(max_reply));
        Self { world, past, client, is_read_only, restlessness: world.choose(&[0.0, 0.03, 0.2]) }
    }

    fn view(
        &self,
        recipe: &str,
        path: &str,
        aspect: Aspect,
        paths: impl IntoIterator<Item = &'static str>,
    ) -> View {
        View::new(self.past, format!("{recipe} of {path}"), aspect, self.is_read_only, paths)
    }

    /// Uses one recipe after the other, until one has passed the checks after the healing.
    fn run(&self, recipes: &[Open], is_quiet: impl Fn() -> bool, complain: impl Fn(String)) {
        let world = self.world;
        loop {
            if let Some(mut follower) = world.choose(recipes)(self)
                && self.follow(&mut *follower, &is_quiet, &complain).is_some()
            {
                return;
            }
            world.nap(secs(20));
        }
    }

    fn follow(
        &self,
        follower: &mut dyn Follower,
        is_quiet: impl Fn() -> bool,
        complain: impl Fn(String),
    ) -> Option<()> {
        let world = self.world;
        while !is_quiet() {
            follower.step(self, world.duration(millis(1)..=secs(40)))?;
            if !world.is_healed() && world.chance(self.restlessness) {
                return None;
            }
            world.nap(world.choose(&[secs(0), secs(1), secs(10)]));
        }
        while let Err(why) = follower.view().has_reached(self.past.now()) {
            complain(why);
            follower.step(self, secs(2))?;
            thread::sleep(millis(200));
        }
        self.check_next_write(follower)
    }

    /// Checks that the recipe still has its watch. If not, it would need 20 s to find a change.
    fn check_next_write(&self, follower: &mut dyn Follower) -> Option<()> {
        let Self { world, past, client, .. } = self;
        let (states, path) = (client.subscribe().unwrap(), world.choose(&follower.view().paths()));
        let Some(moment) = past.after(client, || writers::put(client, path, 4)) else {
            return Some(());
        };
        // The pages of `Configuration` and `Cache`: they try again after a backoff.
        if past.had_node_larger_than(SMALL_REPLY) {
            return Some(());
        }
        // A few round trips of at most 40 ms, unless the connection is lost.
        let end = world.now() + secs(12);
        while let Err(why) = follower.view().has_events_up_to(moment) {
            if states.try_iter().next().is_some() {
                break;
            }
            ensure!(world, "a write is shown at once", world.now() < end, "{why}");
            follower.step(self, millis(300))?;
            thread::sleep(millis(10));
        }
        Some(())
    }
}

/// Causes all faults. Nothing here rests on a session, so the servers may end one early.
fn chaos(world: World, root: &str) {
    let faults = [Fault::USUAL, &[Fault::Expire]].concat();
    world.chaos(CHAOS, &faults, root, &[Action::Acl, Action::Acl, Action::DeleteTree]);
}

fn follow(sim: Sim, recipes: &'static [Open]) {
    let world = World::new(sim);
    let (past, attempts) = (Past::new(world), Shared::default());
    let (writers, threads) = (sim.choose(&[1, 1, 2]), sim.random(1..=3));
    let (is_quiet, unfinished) = (Shared::new(false), Unfinished::default());
    let readers = if threads == 1 { sim.random(1..=2) } else { 1 };
    let processes = world.processes(writers + readers, move |number| {
        if number < writers as usize {
            return writers::write(world, attempts);
        }
        let reader = &*Box::leak(Box::new(Reader::new(past)));
        thread::scope(|scope| {
            for key in (0..threads).map(|thread| (number, thread)) {
                scope.spawn(move || {
                    let complain = |why| _ = unfinished.lock().insert(key, why);
                    complain("no recipe can be opened".to_owned());
                    reader.run(recipes, || *is_quiet.lock(), complain);
                    unfinished.lock().remove(&key);
                });
            }
        });
    });
    let end = sim.now() + CHAOS;
    thread::scope(|scope| {
        if sim.chance(0.35) {
            scope.spawn(|| writers::deploy_and_restore(past, end));
        }
        chaos(world, "/t");
    });
    let (writers, readers) = processes.split_at(writers as usize);
    sim.eventually("the writers end", RECOVERY, || writers.iter().all(|it| it.has_ended()));
    *is_quiet.lock() = true;
    let client = LazyCell::new(|| writers::plain_client(world));
    sim.eventually("each recipe shows the tree", RECOVERY, || {
        // `max_reply`: some readers cannot read these.
        for (path, node) in world.zk.tree() {
            if node.stat.data_length as usize > SMALL_REPLY {
                writers::put(&client, &path, 4);
            }
        }
        let has_ended = readers.iter().all(|it| it.has_ended());
        has_ended.then_some(()).ok_or_else(|| format!("{:?}", unfinished.lock().values()))
    });
    // The readers' clients are still open. Servers before 3.5 cannot remove a watch.
    sim.eventually("no watch is left", RECOVERY, || {
        let watches = world.zk.watches();
        let is_clean = watches.is_empty() || world.release == Release::V3_4;
        is_clean.then_some(()).ok_or_else(|| format!("{watches:?}"))
    });
    writers::check_attempts(past, attempts);
}
