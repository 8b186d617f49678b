//! The handle of a simulated process, and its faults.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fmt, thread};

use zookeeper_blocking::testing::Direction;

use crate::kernel::clock::{TRUE_RATE, nanos};
use crate::kernel::tcp::FlowFaults;
use crate::kernel::{self, Kernel, ProcessId};
use crate::mutex::locked;
use crate::sys::HeapAccount;
use crate::threads;

type MainFunction = Arc<dyn Fn() + Send + Sync>;

static MAIN_FUNCTIONS: Mutex<BTreeMap<ProcessId, MainFunction>> = Mutex::new(BTreeMap::new());

/// A simulated process on its own machine, which you can pause, kill or cut off from the network.
///
/// A method that injects a fault for some duration returns immediately, and the fault ends when
/// that time is up or you call [`Sim::heal`](crate::Sim::heal). With `Duration::MAX`, it lasts
/// until `Sim::heal`. Durations are measured on the simulation's true clock rather than the
/// process's own.
///
/// The `Display` form is the process's name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Process(ProcessId);

impl Process {
    pub(crate) fn add(name: &str, is_under_test: bool) -> Self {
        kernel::with(|kernel| {
            let pid = kernel.next_pid();
            kernel.processes.push(kernel::ProcessState::new(name, is_under_test, pid));
            Self(kernel.processes.len() - 1)
        })
    }

    pub(crate) fn start(name: &str, main: MainFunction) -> Self {
        let process = Self::add(name, true);
        locked(&MAIN_FUNCTIONS).insert(process.0, main);
        process.spawn_main();
        process
    }

    pub(crate) fn if_under_test(kernel: &Kernel, id: ProcessId) -> Option<Self> {
        if kernel.processes[id].is_under_test { Some(Self(id)) } else { None }
    }

    pub(crate) fn all() -> Vec<Self> {
        locked(&MAIN_FUNCTIONS).keys().copied().map(Self).collect()
    }

    fn spawn_main(self) {
        let Some(main) = locked(&MAIN_FUNCTIONS).get(&self.0).cloned() else { return };
        kernel::with(|kernel| {
            let pid = kernel.next_pid();
            let it = &mut kernel.processes[self.0];
            it.pid = pid;
            it.is_killed = false;
            it.has_exited = false;
            it.has_ended = false;
            it.start_count += 1;
            it.heap = HeapAccount::open();
            it.resume(kernel.now);
        });
        self.inspect(|| {
            thread::spawn(move || {
                kernel::with(|kernel| kernel.current_thread().name = Some(String::new()));
                main();
                self.with_state(|it| it.has_ended = true);
            })
        });
    }

    fn with_state<T>(self, change: impl FnOnce(&mut kernel::ProcessState) -> T) -> T {
        kernel::with(|kernel| change(&mut kernel.processes[self.0]))
    }

    /// Causes a fault, and records it as an event.
    fn inject_fault(self, what: fmt::Arguments<'_>, cause: impl FnOnce(&mut Kernel)) {
        let event = format!("{self} {what}");
        kernel::with(|kernel| {
            kernel.record_event(&event);
            cause(kernel);
        });
    }

    /// Returns how often the process was started. The threads and sockets of an earlier start are
    /// dead.
    pub fn starts(self) -> u32 {
        self.with_state(|it| it.start_count)
    }

    /// Whether the process was killed or [has exited](Self::has_exited), and was not started again.
    pub fn is_killed(self) -> bool {
        self.with_state(|it| it.is_killed)
    }

    /// Whether one of its threads has called [`std::process::exit`] since its last start.
    ///
    /// That call ends the process as [`kill`](Self::kill) does, whatever the exit code. So
    /// [`Sim::heal`](crate::Sim::heal) starts it again.
    pub fn has_exited(self) -> bool {
        self.with_state(|it| it.has_exited)
    }

    /// Whether its function has returned since its last start.
    pub fn has_ended(self) -> bool {
        self.with_state(|it| it.has_ended)
    }

    /// Returns how long the process has been paused in total, in true time. A check of a deadline
    /// has to allow for that time.
    pub fn time_paused(self) -> Duration {
        Duration::from_nanos(kernel::with(|kernel| {
            kernel.processes[self.0].time_paused(kernel.now)
        }))
    }

    /// Returns the bytes that its threads have allocated since its last start, and that nobody has
    /// freed yet. Use it to check that a process does not grow with the work that it has done.
    ///
    /// Memory counts for the process that has allocated or last resized it, whoever holds or frees
    /// it. The simulator's own records, such as events and socket buffers, count for no process.
    /// Only `malloc` and its relatives are counted, so stacks and a `#[global_allocator]` that maps
    /// its own memory are not.
    pub fn heap_bytes(self) -> usize {
        self.with_state(|it| it.heap.bytes())
    }

    /// Runs `act` [atomically](crate::Sim::atomically) with this process's clock and id, even if
    /// the process is paused. Use it to ask a guard of this process whether it is held.
    pub fn inspect<T>(self, act: impl FnOnce() -> T) -> T {
        threads::atomically(Some(self.0), act)
    }

    /// Stops all threads for `duration`, as `SIGSTOP` or a long garbage collection does. The clocks
    /// keep running, and the sockets stay open.
    pub fn pause(self, duration: Duration) {
        self.inject_fault(format_args!("is paused for {duration:?}"), |kernel| {
            kernel.processes[self.0].pause(nanos(duration), kernel.now);
        });
        threads::yield_now();
    }

    /// Stops all threads for `duration`, as a laptop's sleep does. Unlike in a
    /// [`pause`](Self::pause), `Instant` and the timeouts stand still too. The wall clock and
    /// `CLOCK_BOOTTIME` keep running, and the sockets stay open.
    pub fn suspend(self, duration: Duration) {
        self.inject_fault(format_args!("is suspended for {duration:?}"), |kernel| {
            let process = &mut kernel.processes[self.0];
            let time = nanos(duration).max(process.clock.suspension_left(kernel.now));
            process.pause(time, kernel.now);
            kernel.set_suspension(self.0, time);
        });
        threads::yield_now();
    }

    /// Pauses the process in the middle of its work, after it has made `calls` more simulated
    /// calls.
    pub(crate) fn pause_after(self, calls: u32, duration: Duration) {
        self.with_state(|it| it.planned_pause = Some((calls, nanos(duration))));
    }

    /// Ends all threads, as `SIGKILL` does, and closes the sockets. No destructor runs.
    ///
    /// A thread that was preempted or woken may hold a lock that all processes share. So it keeps
    /// running until it next waits or uses a socket, even if the process is paused.
    ///
    /// # Panics
    /// If a thread of this process calls it. That thread can call [`std::process::exit`] instead.
    #[track_caller]
    pub fn kill(self) {
        let is_own = kernel::with(|kernel| kernel.current_thread().process == self.0);
        assert!(!is_own, "a process cannot kill itself");
        threads::stop_process(self.0);
        self.inject_fault(format_args!("is killed"), |kernel| {
            kernel.processes[self.0].is_killed = true;
            kernel.close_all(self.0);
        });
    }

    /// Kills the process unless it is killed already, and runs its function again.
    ///
    /// # Panics
    /// If a thread of this process calls it.
    #[track_caller]
    pub fn restart(self) {
        if !self.is_killed() {
            self.kill();
        }
        self.inject_fault(format_args!("starts again"), |_| {});
        self.spawn_main();
    }

    /// Holds back the process's traffic in both directions. As with TCP, a connection that outlasts
    /// the partition loses nothing. New connections get no answer.
    pub fn partition(self, duration: Duration) {
        self.hold(Direction::ToServer, duration);
        self.hold(Direction::ToClient, duration);
    }

    /// Like [`partition`](Self::partition), but only between the process and the ensembles. The
    /// process loses its locks while its own clients and peers still reach it, which is how a
    /// service gets two primaries.
    ///
    /// It does not affect connections through a [`Proxy`](zookeeper_blocking::testing::Proxy), which
    /// has its own `partition`.
    pub fn partition_from_zookeeper(self, duration: Duration) {
        self.inject_fault(format_args!("is cut off from ZooKeeper for {duration:?}"), |kernel| {
            let until = kernel.deadline_after(duration);
            let link = &mut kernel.processes[self.0].link_faults;
            link.ensembles_held_until = link.ensembles_held_until.max(until);
        });
    }

    /// Holds back what the process sends (`ToServer`) or receives (`ToClient`), including the bytes
    /// in transit. They arrive afterwards, even if the sender has closed the connection.
    pub fn hold(self, direction: Direction, duration: Duration) {
        self.inject_fault(format_args!("has {direction:?} held for {duration:?}"), |kernel| {
            let until = kernel.deadline_after(duration);
            let flow = self.flow_faults_mut(kernel, direction);
            flow.held_until = flow.held_until.max(until);
        });
    }

    /// Adds `delay` to each message in one direction, for `duration`.
    pub fn delay(self, direction: Direction, delay: Duration, duration: Duration) {
        self.inject_fault(
            format_args!("has {direction:?} {delay:?} late for {duration:?}"),
            |kernel| {
                let until = kernel.deadline_after(duration);
                let flow = self.flow_faults_mut(kernel, direction);
                flow.delay = nanos(delay);
                flow.delayed_until = until;
            },
        );
    }

    /// Limits the bandwidth in one direction, until [`Sim::heal`](crate::Sim::heal). All
    /// connections of the process share the bandwidth. 0 ends the limit.
    pub fn limit_bandwidth(self, direction: Direction, bytes_per_second: u64) {
        self.inject_fault(
            format_args!("has {direction:?} limited to {bytes_per_second} bytes a second"),
            |kernel| {
                self.flow_faults_mut(kernel, direction).bytes_per_second =
                    NonZeroU64::new(bytes_per_second);
            },
        );
    }

    fn flow_faults_mut(self, kernel: &mut Kernel, direction: Direction) -> &mut FlowFaults {
        let link = &mut kernel.processes[self.0].link_faults;
        match direction {
            Direction::ToServer => &mut link.outgoing,
            Direction::ToClient => &mut link.incoming,
        }
    }

    /// Holds back all traffic on the process's existing connections. New connections work, so a
    /// request can reach a server after the client has moved on.
    pub fn stall(self, duration: Duration) {
        self.inject_fault(format_args!("has its connections stalled for {duration:?}"), |kernel| {
            kernel.stall(self.0, kernel.deadline_after(duration));
        });
    }

    /// Resets the process's connections. The bytes in transit are lost.
    pub fn cut(self) {
        self.inject_fault(format_args!("loses its connections"), |kernel| kernel.cut(self.0, true));
    }

    /// Resets the process's connections. What it has sent still arrives, but it gets no reply.
    pub fn lose_replies(self) {
        let what = format_args!("loses its connections and the replies");
        self.inject_fault(what, |kernel| kernel.cut(self.0, false));
    }

    /// Makes the process's clocks run `rate` times as fast as the true time, from 0.01 to 100.
    ///
    /// # Panics
    /// If the rate is outside that range.
    #[track_caller]
    pub fn set_clock_rate(self, rate: f64) {
        assert!((0.01..=100.0).contains(&rate), "a clock's rate must be 0.01 to 100, not {rate}");
        self.inject_fault(format_args!("has clocks with the rate {rate}"), |kernel| {
            kernel.set_clock_rate(self.0, (rate * TRUE_RATE as f64).round() as u64);
        });
    }

    /// Sets the process's wall clock forward by `millis`, or back if `millis` is negative.
    /// `Instant` is not affected.
    pub fn step_wall_clock(self, millis: i64) {
        self.inject_fault(format_args!("has its wall clock moved by {millis} ms"), |kernel| {
            let offset = &mut kernel.processes[self.0].clock.wall_offset;
            *offset = offset.saturating_add(millis.saturating_mul(1_000_000));
        });
    }
}

impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.with_state(|it| it.name.clone()))
    }
}

impl fmt::Debug for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
