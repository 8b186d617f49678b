//! The handle of the running simulation.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::testing::{Builder, Ensemble, Role};

use crate::kernel;
use crate::kernel::clock::{NEVER, TRUE_RATE, nanos};
use crate::kernel::scheduler::Wait;
use crate::mutex::locked;
use crate::process::Process;
use crate::{ending, temp_dir, threads};

/// The result of a condition: a `bool`, or a `Result` whose error says what is wrong.
pub trait Verdict {
    /// Returns what is wrong, or `None` if the condition is true.
    fn complaint(self) -> Option<String>;
}

impl Verdict for bool {
    fn complaint(self) -> Option<String> {
        if self { None } else { Some("the condition is false".to_owned()) }
    }
}

impl<E: Display> Verdict for Result<(), E> {
    fn complaint(self) -> Option<String> {
        self.err().map(|error| error.to_string())
    }
}

type Invariant = Arc<dyn Fn() + Send + Sync>;

static INVARIANTS: Mutex<Vec<Invariant>> = Mutex::new(Vec::new());
static ENSEMBLES: Mutex<Vec<&'static Ensemble>> = Mutex::new(Vec::new());

pub(crate) fn ensembles() -> Vec<&'static Ensemble> {
    locked(&ENSEMBLES).clone()
}

pub(crate) fn check_invariants() {
    let invariants = locked(&INVARIANTS).clone();
    threads::atomically(None, || invariants.iter().for_each(|check| check()));
}

/// A handle to the running simulation, which any of its threads may use.
///
/// A scenario uses it to start an ensemble and processes, make random choices, inject faults and
/// check conditions. The run ends when the scenario returns, even if other threads are still
/// running. Faults never affect the scenario's own thread or the threads it spawns, and their clock
/// is always correct.
///
/// Even without faults, a message can take up to 20 ms, and a thread may lose the CPU for up to
/// 5 ms at each call. The seed chooses how often that happens.
#[derive(Clone, Copy, Debug)]
pub struct Sim(pub(crate) ());

impl Sim {
    /// Starts an ensemble, which lasts as long as the seed. The simulation overrides the builder's
    /// seed.
    ///
    /// Change the ensemble only from the scenario's threads, because its methods use the caller's
    /// clock.
    ///
    /// # Panics
    /// If the builder has an invalid option.
    pub fn ensemble(self, builder: Builder) -> &'static Ensemble {
        let builder = builder.seed(self.random(0..=u64::MAX));
        let process = Process::add("zookeeper", false);
        match process.inspect(|| builder.start()) {
            Ok(ensemble) => {
                let ensemble = Box::leak(Box::new(ensemble));
                locked(&ENSEMBLES).push(ensemble);
                ensemble
            }
            Err(error) => self.fail("ensemble", error),
        }
    }

    /// Starts a process that runs `main`, and does so again at each restart. The threads that it
    /// spawns and the sockets that it opens belong to it. They keep running if `main` returns.
    /// [`std::process::exit`] [ends them](Process::has_exited).
    ///
    /// Each start has its own [`std::process::id`].
    pub fn process(self, name: &str, main: impl Fn() + Send + Sync + 'static) -> Process {
        Process::start(name, Arc::new(main))
    }

    /// Returns the process of the calling thread, or `None` for a thread of the scenario.
    pub fn current_process(self) -> Option<Process> {
        kernel::with(|kernel| Process::if_under_test(kernel, kernel.acting_process()))
    }

    /// Returns a folder that only this run of the seed uses. It is empty at first, and is removed
    /// after the seed, also after a failure. All processes of the seed get the same folder.
    ///
    /// The files are real, and lie in [`std::env::temp_dir`]. The returned path is the same in each
    /// run, but its canonical form is not. The seed fails if the folder cannot be created, and the
    /// run fails if the folder cannot be removed.
    pub fn temp_dir(self) -> &'static Path {
        temp_dir::get().unwrap_or_else(|why| self.fail("temp_dir", why))
    }

    /// Returns the true time since the start. An `Instant` shows the clock of its process.
    pub fn now(self) -> Duration {
        Duration::from_nanos(kernel::with(|kernel| kernel.now))
    }

    /// Sets the time after which a scenario that has not returned fails. Defaults to one hour.
    pub fn set_time_limit(self, limit: Duration) {
        kernel::with(|kernel| kernel.time_limit = nanos(limit).max(kernel.now));
    }

    // ---- choices ----

    /// Returns a number that the seed chooses.
    ///
    /// # Panics
    /// If the range is empty.
    #[track_caller]
    pub fn random(self, range: RangeInclusive<u64>) -> u64 {
        assert!(!range.is_empty(), "nothing to choose from");
        kernel::with(|kernel| kernel.current_thread().random.u64(range))
    }

    /// Returns true with a probability from 0 to 1.
    pub fn chance(self, probability: f64) -> bool {
        kernel::with(|kernel| kernel.current_thread().random.f64()) < probability
    }

    /// Returns one of the `choices`.
    ///
    /// # Panics
    /// If there are none.
    #[track_caller]
    pub fn choose<T: Clone>(self, choices: &[T]) -> T {
        assert!(!choices.is_empty(), "nothing to choose from");
        choices[self.random(0..=choices.len() as u64 - 1) as usize].clone()
    }

    /// Returns a random duration from `range`. Each order of magnitude is equally likely. So a
    /// range from 1 ms to 1 min yields many short times and a few long times. Times below 1 ms
    /// count as one order.
    ///
    /// # Panics
    /// If the range is empty.
    #[track_caller]
    pub fn duration(self, range: RangeInclusive<Duration>) -> Duration {
        assert!(!range.is_empty(), "nothing to choose from");
        let min = nanos(*range.start());
        let max = nanos(*range.end());
        let bits = |time: u64| u64::from(time.max(1 << 20).ilog2());
        let top = self.random(bits(min)..=bits(max));
        let low = if top == 20 { 0 } else { 1 << top };
        let high = u64::MAX >> (63 - top);
        Duration::from_nanos(self.random(low.max(min)..=high.min(max)))
    }

    // ---- faults ----

    /// Ends all faults of the processes, the network and the ensembles' members. It restarts what
    /// was killed or stopped, or has exited. Clocks get their true rate back, but keep the error
    /// that they have.
    pub fn heal(self) {
        threads::atomically(None, || {
            kernel::with(|kernel| {
                kernel.record_event("all faults end");
                kernel.heal_network();
                for id in 0..kernel.processes.len() {
                    kernel.processes[id].resume(kernel.now);
                    kernel.set_suspension(id, 0);
                    kernel.set_clock_rate(id, TRUE_RATE);
                }
            });
            for member in ensembles().into_iter().flat_map(Ensemble::members) {
                let _ = member.rejoin();
                let _ = member.catch_up();
                if member.info().is_ok_and(|info| info.role == Role::Stopped) {
                    let _ = member.restart();
                }
            }
            Process::all().into_iter().filter(|it| it.is_killed()).for_each(Process::restart);
        });
    }

    /// Registers a fault of your own. Cause the fault only if this method returns true.
    ///
    /// The fault is counted and reported like the faults of [`chaos`](Self::chaos), under its
    /// `kind` and a number. After a failure, shrinking drops the fault if the same check fails
    /// without it.
    #[must_use = "the fault may have been dropped"]
    pub fn fault(self, kind: &str, what: impl Display) -> bool {
        let what = what.to_string();
        kernel::with(|kernel| kernel.offer_fault(kind, &what))
    }

    /// Waits until the processes have sent `count` messages, not counting ZooKeeper's heartbeats.
    /// Returns the sender of the last message, or `None` after `timeout`.
    ///
    /// That message is usually still in transit, so a fault that follows immediately hits it.
    pub fn wait_for_messages(self, count: u32, timeout: Duration) -> Option<Process> {
        let until = kernel::with(|kernel| kernel.deadline_after(timeout));
        let sender = threads::wait(Wait::Messages(count.max(1)), until)?;
        kernel::with(|kernel| Process::if_under_test(kernel, sender))
    }

    // ---- checks ----

    /// Fails the seed if `condition` is ever found false. The condition runs
    /// [atomically](Self::atomically) whenever all threads wait, after each jump of time, and at
    /// the end. While it is blocked on a lock, it is not checked.
    pub fn always<V: Verdict>(
        self,
        check: &str,
        condition: impl Fn() -> V + Send + Sync + 'static,
    ) {
        let check = check.to_owned();
        let invariant: Invariant = Arc::new(move || self.assert(&check, condition()));
        locked(&INVARIANTS).push(invariant.clone());
        // Each invariant has its own thread, so that an invariant that waits for a lock does not
        // block the others.
        let watch = move || {
            kernel::with(|kernel| kernel.current_thread().name = Some("always".into()));
            loop {
                threads::wait(kernel::with(|kernel| kernel.idle_wait()), NEVER);
                self.atomically(&*invariant);
            }
        };
        threads::atomically(Some(kernel::SCENARIO_PROCESS), || thread::spawn(watch));
    }

    /// Waits until `condition` is true, and fails the seed if it is still false after `timeout`.
    /// The condition is called at least four times a second. It may block, and its result then
    /// counts even if the timeout has passed.
    pub fn eventually<V: Verdict>(
        self,
        check: &str,
        timeout: Duration,
        mut condition: impl FnMut() -> V,
    ) {
        let deadline = self.now().saturating_add(timeout);
        let mut backoff = Duration::from_millis(1);
        loop {
            let left = deadline.saturating_sub(self.now());
            let Some(complaint) = condition().complaint() else { return };
            if left.is_zero() {
                ending::fail(check, &format!("{complaint}, after {timeout:?}"), true);
            }
            thread::sleep(backoff.min(left));
            backoff = (2 * backoff).min(Duration::from_millis(250));
        }
    }

    /// Demands that `condition` is true in at least one call of at least one seed. It shows that
    /// the scenario reaches a rare case. If no seed reaches this call, the check does not fail.
    pub fn sometimes(self, check: &str, condition: bool) {
        kernel::with(|kernel| match kernel.outcome.reached.get_mut(check) {
            Some(is_reached) => *is_reached |= condition,
            None => _ = kernel.outcome.reached.insert(check.to_owned(), condition),
        });
    }

    /// Fails the seed unless `condition` is true now. Rust's `assert!` works too; its check is
    /// named after its line.
    pub fn assert(self, check: &str, condition: impl Verdict) {
        if let Some(complaint) = condition.complaint() {
            self.fail(check, complaint);
        }
    }

    /// Fails the seed.
    pub fn fail(self, check: &str, message: impl Display) -> ! {
        ending::fail(check, &message.to_string(), false)
    }

    /// Runs `act` at one instant: no time passes and no other thread runs, unless `act` waits.
    pub fn atomically<T>(self, act: impl FnOnce() -> T) -> T {
        threads::atomically(None, act)
    }
}
