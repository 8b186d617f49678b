//! Checks progress while the load lasts. The servers are healthy, and the clients differ in their
//! distance, their timeouts and their chroots. Some have local sessions, and move to a server that
//! they prefer.
//!
//! | question | file |
//! |---|---|
//! | does each of many callers get its turn, at a bounded cost? | [`contest`] |
//! | what do those callers call? | [`work`] |
//! | does a backlog drain, and is `None` true? | [`crowd`] |
//! | does a good item get past failing items? | [`failing_items`] |
//! | does a process grow with the work that passes? | [`growth`] |

mod contest;
mod crowd;
mod failing_items;
mod growth;
mod work;

use std::thread;
use std::time::Duration;

use zookeeper_blocking::testing::{Direction, Ensemble, Release};
use zookeeper_blocking::{Client, Error};
use zookeeper_sim::{Scenario, Sim};

use crate::world::{millis, secs};

/// These seeds take long, so all kinds of load share one scenario's part of the seeds.
pub const ALL: &[Scenario<'static>] = &[("load", &|sim| {
    let cluster = Cluster::start(sim);
    match sim.random(0..=5) {
        0 => failing_items::run(cluster),
        1 => growth::run(cluster),
        2 if sim.chance(0.2) => crowd::burst(cluster),
        2 => crowd::try_until_none(cluster),
        _ => contest::run(cluster),
    }
})];

/// The node below which all work happens.
const ROOT: &str = "/app";

/// An ensemble without faults.
#[derive(Clone, Copy)]
struct Cluster {
    sim: Sim,
    zk: &'static Ensemble,
    release: Release,
    /// A client of the scenario itself, with [`ROOT`] as its chroot.
    admin: &'static Client,
}

impl Cluster {
    fn start(sim: Sim) -> Self {
        let release = sim.choose(&[Release::V3_9, Release::V3_9, Release::V3_8_0, Release::V3_4]);
        let members = sim.choose(&[1, 3]);
        let has_local_sessions = release != Release::V3_4 && sim.chance(0.3);
        println!("{members} members of {release:?}, local sessions: {has_local_sessions}");
        let builder = Ensemble::builder().members(members).release(release).keep_history(false);
        let zk = sim.ensemble(builder.upgrading_sessions(has_local_sessions));
        if members > 1 && sim.chance(0.5) {
            println!("the first member starts late");
            zk.members()[0].stop().unwrap();
            thread::spawn(move || {
                thread::sleep(secs(2));
                zk.members()[0].restart().unwrap();
            });
        }
        let client = zk.client().unwrap();
        client.ensure_path(ROOT).unwrap();
        Self { sim, zk, release, admin: Box::leak(Box::new(client.with_chroot(ROOT).unwrap())) }
    }

    /// Connects the calling process, whose messages then take `delay` longer in each direction.
    /// Returns the client, and the path of [`ROOT`] for that client.
    fn connect(self, delay: Duration) -> (Client, &'static str) {
        let process = self.sim.current_process().unwrap();
        process.delay(Direction::ToServer, delay, Duration::MAX);
        process.delay(Direction::ToClient, delay, Duration::MAX);
        let has_chroot = self.sim.chance(0.3);
        let chroot = if has_chroot { ROOT } else { "" };
        let mut builder = Client::builder(&format!("{}{chroot}", self.zk.connect_string()));
        if self.sim.chance(0.5) {
            builder = builder.prefer_first_hosts(secs(1));
        }
        (builder.connect().unwrap(), if has_chroot { "" } else { ROOT })
    }

    /// Fails the seed if the client has lost a session.
    fn check_session(self, client: &Client) {
        let expiries = client.stats().expiries;
        ensure!(self.sim, "a session ends only by a fault", expiries == 0, "{expiries} expiries");
    }

    /// Whether the servers may have caused this error. Release 3.4 closes the connection at the
    /// first request that it does not know.
    fn may_have_caused(self, error: &Error) -> bool {
        self.release == Release::V3_4 && matches!(error, Error::ConnectionLoss { .. })
    }
}

/// Returns an upper bound for a round trip of a process with this `delay`. The simulator adds up to
/// 20 ms to each message.
fn round_trip(delay: Duration) -> Duration {
    2 * (delay + millis(20))
}
