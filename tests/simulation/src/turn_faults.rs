//! Takes a client's server away at the moment of its turn, while other members lag.
//!
//! A waiter may learn of its turn from an event, and hear nothing more from its server. Its next
//! server must still have the former holder's writes. Random faults seldom hit that moment.
//!
//! Each client has a [`Monitor`], which runs on the thread that gets a lock. So it also sees the
//! locks that a semaphore, a lease or a partitioner takes inside a call. The monitor reports the
//! turn to a thread of the scenario, because only such a thread may change the ensemble.

use std::sync::mpsc::{Sender, channel};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::testing::{Change, Direction, HistoryEntry, Lag, Member, Role};
use zookeeper_blocking::{Monitor, RecipeChange, RecipeEvent};

use crate::operator::is_within;
use crate::world::{Shared, World, millis};

/// The time in which a client notices that its server has stopped.
const NOTICE_TIME: Duration = millis(20);

/// The longest time for which a member stays stopped, or lags although it has clients.
const MAX_STEP_TIME: Duration = millis(500);

/// A session has got a lock from a holder that wrote something while the session waited.
pub struct HandOver {
    session: i64,
    /// The zxid of the former holder's last write.
    last_write: i64,
}

impl HandOver {
    /// Looks for the hand-over of a lock that has just been acquired.
    fn find(world: World, event: &RecipeEvent<'_>) -> Option<Self> {
        // The claims for an item of `Shards` are no children of its path, but begin with it.
        let is_claim = |path: &str| path.rsplit_once('@').is_some_and(|it| it.0 == event.path);
        let deletes_contender = |it: &Change| matches!(it, Change::Delete { path } if is_within(path, event.path) || is_claim(path));
        let is_release = |entry: &HistoryEntry| entry.changes.iter().any(deletes_contender);
        let is_write = |it: &Change| matches!(it, Change::Create { .. } | Change::SetData { .. });
        let fence = event.fence?;
        let mut wait = world.zk.history().into_iter().rev().take_while(|it| it.zxid > fence);
        let former = wait.find(is_release).filter(|it| it.session != event.session_id)?.session;
        let write = wait.find(|it| it.session == former && it.changes.iter().any(is_write))?;
        Some(Self { session: event.session_id, last_write: write.zxid })
    }
}

/// It is `None` while [`run`] does not run.
pub type HandOverSender = Shared<Option<Sender<HandOver>>>;

pub struct TurnMonitor {
    pub world: World,
    pub hand_overs: HandOverSender,
}

impl Monitor for TurnMonitor {
    fn recipe(&self, event: &RecipeEvent<'_>) {
        let Some(hand_overs) = self.hand_overs.lock().clone() else { return };
        if event.change != RecipeChange::Acquired {
            return;
        }
        if let Some(hand_over) = HandOver::find(self.world, event) {
            let _ = hand_overs.send(hand_over);
            // The holder's next request must wait for the new connection. A later request would
            // follow the guard's own `sync`, which makes the next server catch up.
            thread::sleep(NOTICE_TIME);
            return;
        }
        // Behind a slow holder, rivals queue up even for a lock that lasts only a few requests.
        let process = self.world.current_process().unwrap();
        if self.world.fault("DelayAtTurn", process) {
            process.delay(Direction::ToServer, millis(100), millis(400));
        }
    }
}

/// Causes a fault at each hand-over, until the time `end`.
pub fn run(world: World, hand_overs: HandOverSender, end: Duration) {
    let (sender, receiver) = channel();
    *hand_overs.lock() = Some(sender);
    let mut stopped: Option<&Member> = None;
    while world.now() < end {
        world.atomically(|| lag_idle_followers(world));
        let hand_over = receiver.recv_timeout(MAX_STEP_TIME.min(end.saturating_sub(world.now())));
        world.atomically(|| {
            stopped.take().into_iter().for_each(restart_if_stopped);
            match hand_over {
                Ok(hand_over) => stopped = stop_member(world, &hand_over),
                Err(_) => elect_idle_follower(world),
            }
        });
    }
    *hand_overs.lock() = None;
    // The last step may have come after the healing.
    stopped.into_iter().for_each(restart_if_stopped);
    for member in world.zk.members() {
        let _ = member.catch_up();
    }
}

/// Lets each follower without clients lag. The other followers catch up, because a waiter on a
/// lagging member gets its events only together with a reply.
fn lag_idle_followers(world: World) {
    for member in world.zk.members() {
        let _ =
            if is_idle_follower(member) { member.lag(Lag::UntilNeeded) } else { member.catch_up() };
    }
}

/// Stops the new holder's member, and returns it. A cut of the connection would not do, because the
/// client would return to the same member.
fn stop_member(world: World, hand_over: &HandOver) -> Option<&'static Member> {
    let members = world.zk.members();
    if has_isolated_leader(world) {
        return None;
    }
    let HandOver { session, last_write } = *hand_over;
    let id = world.zk.sessions().iter().find(|it| it.id == session)?.member?;
    let own = members.iter().find(|it| it.id() == id)?;
    let what = format!("member {id} of session {session:#x}; others lack {last_write:#x}");
    if !world.fault("StopAtTurn", what) {
        return None;
    }
    own.stop().unwrap();
    // A member that lacks more than the last write may be behind the client's last reply, and would
    // then refuse even a client that ignores its event.
    for member in members {
        let info = member.info().unwrap();
        let is_behind = info.lagging && info.zxid < last_write;
        world.sometimes("a new holder loses its server while a member lags", is_behind);
        if is_behind {
            let _ = member.advance((last_write - 1 - info.zxid) as usize);
        }
    }
    Some(own)
}

/// Elects a follower without clients, if the leader has clients. They gather there, because the
/// lagging members refuse them. But a stop of the leader would end all lags.
fn elect_idle_follower(world: World) {
    let has_clients = |member: &Member| member.info().unwrap().connections > 0;
    if !world.zk.leader().is_some_and(has_clients) || has_isolated_leader(world) {
        return;
    }
    let Some(idle) = world.zk.members().iter().find(|it| is_idle_follower(it)) else { return };
    if world.fault("ElectIdle", format_args!("member {}", idle.id())) {
        let _ = idle.elect();
    }
}

fn is_idle_follower(member: &Member) -> bool {
    member.info().is_ok_and(|info| info.role == Role::Follower && info.connections == 0)
}

/// `Fault::IsolateMember`: a stop or an election would now give two leaders, which no client can
/// notice.
fn has_isolated_leader(world: World) -> bool {
    let infos = world.zk.members().iter().map(Member::info);
    infos.flatten().any(|info| info.isolated && info.role == Role::Leader)
}

fn restart_if_stopped(member: &Member) {
    if member.info().is_ok_and(|info| info.role == Role::Stopped) {
        member.restart().unwrap();
    }
}
