//! Random faults. Each seed first chooses the kinds and rates of its faults, so that seeds differ
//! widely: some have many short faults of two kinds, and others a few long faults of ten kinds.

use std::thread;
use std::time::Duration;

use zookeeper_blocking::testing::{Direction, Ensemble, Lag, Member, Role};

use crate::process::Process;
use crate::sim::{Sim, ensembles};

/// A kind of fault that [`Sim::chaos`] can inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Fault {
    /// [`Process::pause`]. The pause may also begin in the middle of the process's work.
    Pause,
    /// [`Process::kill`], and a restart later. It spares a process whose function has returned.
    Kill,
    /// [`Process::partition`].
    Partition,
    /// [`Process::hold`].
    Hold,
    /// [`Process::delay`].
    Delay,
    /// [`Process::stall`].
    Stall,
    /// [`Process::cut`].
    Cut,
    /// [`Process::lose_replies`].
    LoseReplies,
    /// A process loses its connections immediately, and what it has sent arrives much later.
    LateRequest,
    /// [`Process::set_clock_rate`], up to 2 % from the true rate.
    ClockRate,
    /// [`Process::step_wall_clock`], by up to two hours.
    WallClock,
    /// [`Member::lag`] of a follower. In a quarter of the seeds, all followers lag from the start.
    Lag,
    /// [`Member::stop`], and a restart later. A majority may be stopped.
    StopMember,
    /// [`Member::isolate`]. A write that hangs can be applied after its client has given up.
    ///
    /// While an isolated leader still serves, no member is stopped or elected. That would give two
    /// leaders, which no client can notice.
    IsolateMember,
    /// [`Member::elect`].
    Election,
    /// [`Ensemble::sweep`].
    Sweep,
    /// [`Ensemble::expire`], before the session's time is up. Real servers do not do that, and a
    /// guard cannot notice it in time.
    Expire,
    /// [`Process::partition_from_zookeeper`].
    PartitionFromZooKeeper,
}

impl Fault {
    /// All faults but [`Expire`](Self::Expire).
    pub const USUAL: &[Self] = &[
        Self::Pause,
        Self::Kill,
        Self::Partition,
        Self::PartitionFromZooKeeper,
        Self::Hold,
        Self::Delay,
        Self::Stall,
        Self::Cut,
        Self::LoseReplies,
        Self::LateRequest,
        Self::ClockRate,
        Self::WallClock,
        Self::Lag,
        Self::StopMember,
        Self::IsolateMember,
        Self::Election,
        Self::Sweep,
    ];
}

/// Ends a fault that does not end by itself.
type Repair = Box<dyn FnOnce()>;

struct Chaos {
    sim: Sim,
    max_duration: Duration,
    repairs: Vec<(Duration, Repair)>,
}

impl Sim {
    /// Causes random faults for `duration`, and then [heals](Self::heal).
    ///
    /// The seed chooses some of the `faults`, how often they happen, and how long they last: up to
    /// 45 s. Half of the faults begin just after a process has sent a request.
    pub fn chaos(self, duration: Duration, faults: &[Fault]) {
        inject_faults(self, duration, faults);
        self.heal();
    }
}

fn inject_faults(sim: Sim, duration: Duration, allowed: &[Fault]) {
    let end = sim.now().saturating_add(duration);
    let share = sim.choose(&[0.15, 0.4, 1.0]);
    let mut faults = Vec::new();
    for &fault in allowed {
        if sim.chance(share) {
            faults.push(fault);
        }
    }
    if !allowed.is_empty() {
        faults.push(sim.choose(allowed));
    }
    // The longest gap between two faults, and the longest fault, in milliseconds.
    let (max_gap, max_duration) = sim.choose(&[
        (300, 300),
        (1_500, 2_000),
        (3_000, 12_000),
        (8_000, 20_000),
        (20_000, 45_000),
    ]);
    let mut chaos =
        Chaos { sim, max_duration: Duration::from_millis(max_duration), repairs: Vec::new() };
    // A stale read needs a lag at the right moment, and short lags seldom hit that moment.
    if allowed.contains(&Fault::Lag) && sim.chance(0.25) {
        for (zk, member) in all_members() {
            sim.atomically(|| chaos.inject_into_member(Fault::Lag, zk, member, duration, 1));
        }
    }
    loop {
        let next = sim.now() + Duration::from_millis(sim.random(0..=max_gap));
        chaos.repair_until(next.min(end));
        if sim.now() >= end {
            return;
        }
        let follows_message = sim.chance(0.5);
        let messages = sim.random(1..=8) as u32;
        let timeout = Duration::from_millis(max_gap).min(end - sim.now().min(end));
        let sender = if follows_message { sim.wait_for_messages(messages, timeout) } else { None };
        if !faults.is_empty() {
            sim.atomically(|| chaos.inject(sim.choose(&faults), sender));
        }
    }
}

impl Chaos {
    fn repair_until(&mut self, time: Duration) {
        self.repairs.sort_by_key(|(at, _)| *at);
        let due = self.repairs.partition_point(|(at, _)| *at <= time);
        for (at, repair) in self.repairs.drain(..due) {
            thread::sleep(at.saturating_sub(self.sim.now()));
            self.sim.atomically(repair);
        }
        thread::sleep(time.saturating_sub(self.sim.now()));
    }

    fn schedule_repair(&mut self, time: Duration, repair: impl FnOnce() + 'static) {
        self.repairs.push((self.sim.now().saturating_add(time), Box::new(repair)));
    }

    /// Causes a fault. Draws the same random numbers even if shrinking has dropped the fault, so
    /// that the later faults do not change.
    fn inject(&mut self, fault: Fault, sender: Option<Process>) {
        let sim = self.sim;
        let short = sim.duration(self.max_duration / 300..=self.max_duration);
        let long = Duration::from_millis(sim.random(0..=self.max_duration.as_millis() as u64));
        let time = Duration::from_millis(sim.choose(&[short, long]).as_millis() as u64);
        let random_bits = sim.random(0..=u64::MAX);
        let target = sim.random(0..=u32::MAX.into()) as usize;
        match fault {
            Fault::Lag
            | Fault::StopMember
            | Fault::IsolateMember
            | Fault::Election
            | Fault::Sweep
            | Fault::Expire => {
                if let Some(&(zk, member)) = pick_modulo(&all_members(), target) {
                    self.inject_into_member(fault, zk, member, time, random_bits);
                }
            }
            _ => {
                if let Some(process) =
                    sender.or_else(|| pick_modulo(&Process::all(), target).copied())
                {
                    self.inject_into_process(fault, process, time, random_bits);
                }
            }
        }
    }

    fn inject_into_process(
        &mut self,
        fault: Fault,
        process: Process,
        time: Duration,
        random_bits: u64,
    ) {
        let is_spared = process.is_killed() || (fault == Fault::Kill && process.has_ended());
        let what = match fault {
            Fault::Cut | Fault::LoseReplies | Fault::ClockRate | Fault::WallClock => String::new(),
            _ => format!(" for {time:?}"),
        };
        if is_spared || !self.sim.fault(&format!("{fault:?}"), format_args!("{process}{what}")) {
            return;
        }
        let is_even = random_bits.is_multiple_of(2);
        let number = random_bits / 2;
        let direction = if is_even { Direction::ToServer } else { Direction::ToClient };
        match fault {
            Fault::Pause if is_even => process.pause(time),
            Fault::Pause => process.pause_after((number % 40) as u32, time),
            Fault::Kill => {
                process.kill();
                self.schedule_repair(time, move || {
                    if process.is_killed() {
                        process.restart();
                    }
                });
            }
            Fault::Partition => process.partition(time),
            Fault::PartitionFromZooKeeper => process.partition_from_zookeeper(time),
            Fault::Hold => process.hold(direction, time),
            Fault::Delay => process.delay(direction, time / (2 + number % 20) as u32, time),
            Fault::Stall => process.stall(time),
            Fault::Cut => process.cut(),
            Fault::LoseReplies => process.lose_replies(),
            Fault::LateRequest => {
                process.stall(time);
                process.lose_replies();
            }
            Fault::ClockRate => process.set_clock_rate((980 + number % 41) as f64 / 1000.0),
            Fault::WallClock => {
                let millis = (7_200_000 >> (number % 20)) as i64;
                process.step_wall_clock(if is_even { millis } else { -millis });
            }
            _ => {}
        }
    }

    fn inject_into_member(
        &mut self,
        fault: Fault,
        zk: &Ensemble,
        member: &'static Member,
        time: Duration,
        random_bits: u64,
    ) {
        let info = member.info();
        let sessions = zk.sessions();
        let Ok(info) = info else { return };
        let session = pick_modulo(&sessions, random_bits as usize).map(|session| session.id);
        let lag = if random_bits.is_multiple_of(4) { Lag::Held } else { Lag::UntilNeeded };
        let id = member.id();
        let is_running = info.role != Role::Stopped;
        let is_isolated_leader =
            |it: &Member| it.info().is_ok_and(|it| it.isolated && it.role == Role::Leader);
        let may_elect = !zk.members().iter().any(is_isolated_leader);
        let what = match (fault, session) {
            (Fault::Lag, _) if info.role == Role::Follower && !info.lagging => {
                format!("member {id} for {time:?}, {lag:?}")
            }
            (Fault::StopMember, _) if is_running && may_elect => {
                format!("member {id} for {time:?}")
            }
            (Fault::IsolateMember, _) if zk.members().len() > 1 && !info.isolated => {
                format!("member {id} ({:?}) for {time:?}", info.role)
            }
            (Fault::Election, _) if is_running && may_elect && !info.isolated => {
                format!("member {id}")
            }
            (Fault::Sweep, _) => "containers and TTL nodes".to_owned(),
            (Fault::Expire, Some(session)) => format!("session {session:#x}"),
            _ => return,
        };
        if !self.sim.fault(&format!("{fault:?}"), what) {
            return;
        }
        // These commands fail without a quorum, and then change nothing.
        let _ = match (fault, session) {
            (Fault::Lag, _) => member.lag(lag),
            (Fault::StopMember, _) => member.stop(),
            (Fault::IsolateMember, _) => member.isolate(),
            (Fault::Election, _) => member.elect(),
            (Fault::Expire, Some(session)) => zk.expire(session),
            _ => zk.sweep().map(drop),
        };
        if !matches!(fault, Fault::Lag | Fault::StopMember | Fault::IsolateMember) {
            return;
        }
        self.schedule_repair(time, move || {
            log::info!("{fault:?} of member {id} ends");
            let _ = match fault {
                Fault::Lag => member.catch_up(),
                Fault::StopMember => member.restart(),
                _ => member.rejoin(),
            };
        });
    }
}

fn all_members() -> Vec<(&'static Ensemble, &'static Member)> {
    let members = |zk: &'static Ensemble| zk.members().iter().map(move |member| (zk, member));
    ensembles().into_iter().flat_map(members).collect()
}

fn pick_modulo<T>(choices: &[T], number: usize) -> Option<&T> {
    choices.get(number.checked_rem(choices.len())?)
}
