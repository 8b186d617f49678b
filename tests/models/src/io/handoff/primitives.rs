//! Loom's primitives, under the names that the library's `io::handoff::primitives` exports.

use std::ops::{Deref, DerefMut};

pub(crate) use loom::sync::{Arc, atomic};

pub(crate) use self::clock::Instant;

pub(crate) mod thread {
    use std::sync::{Arc, Mutex};
    use std::time::Duration;

    /// Loom's `unpark` wrongly ends a wait for a lock too. So it is called only for a parked
    /// thread; any other thread just gets a token. Loom does not switch threads while this std
    /// mutex is held.
    #[derive(Clone, Debug)]
    pub(crate) struct Thread(loom::thread::Thread, Arc<Mutex<Parking>>);

    #[derive(Debug, Default)]
    struct Parking {
        has_token: bool,
        is_parked: bool,
    }

    loom::thread_local! {
        static CURRENT: Thread = Thread(loom::thread::current(), Arc::default());
    }

    pub(crate) fn current() -> Thread {
        CURRENT.with(Thread::clone)
    }

    impl Thread {
        pub(crate) fn id(&self) -> loom::thread::ThreadId {
            self.0.id()
        }

        pub(crate) fn unpark(&self) {
            self.1.lock().unwrap().has_token = true;
            if std::mem::take(&mut self.1.lock().unwrap().is_parked) {
                self.0.unpark();
            }
        }
    }

    /// Returns after an unpark, or when the clock has passed `limit`. The limit counts from the
    /// time that this thread last read, because the clock stands still after a tick.
    pub(crate) fn park_timeout(limit: Duration) {
        let until = super::clock::Instant::last_read() + limit;
        let Thread(thread, parking) = current();
        super::clock::unpark_at_ticks(&thread);
        let is_early = super::clock::Instant::now() < until && !super::clock::is_running();
        if is_early && !parking.lock().unwrap().has_token {
            parking.lock().unwrap().is_parked = true;
            loom::thread::park();
        }
        *parking.lock().unwrap() = Parking::default();
        super::clock::forget(&thread);
    }
}

/// A clock that stands still until a model lets time pass.
pub(crate) mod clock {
    use std::cell::Cell;
    use std::ops::Add;
    use std::sync::Mutex;
    use std::time::Duration;

    use loom::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
    use loom::thread::Thread;

    /// A point in time, in milliseconds.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    pub(crate) struct Instant(usize);

    impl Instant {
        pub(crate) fn now() -> Self {
            // A read-modify-write always sees the latest value, as all threads of a machine see one
            // clock.
            let now = Self(NOW.fetch_add(0, Ordering::AcqRel));
            LAST_READ.with(|last| last.set(now));
            now
        }

        /// Returns the time that this thread has read last.
        pub(crate) fn last_read() -> Self {
            LAST_READ.with(Cell::get)
        }

        pub(crate) fn saturating_duration_since(self, earlier: Self) -> Duration {
            Duration::from_millis(self.0.saturating_sub(earlier.0) as u64)
        }
    }

    impl Add<Duration> for Instant {
        type Output = Self;

        fn add(self, more: Duration) -> Self {
            Self(self.0 + more.as_millis() as usize)
        }
    }

    loom::thread_local! {
        static LAST_READ: Cell<Instant> = Cell::new(Instant(0));
    }

    loom::lazy_static! {
        static ref NOW: AtomicUsize = AtomicUsize::new(0);
        static ref RUNNING: AtomicBool = AtomicBool::new(false);
    }

    /// The threads that wait for time to pass. A std mutex is enough: loom runs one thread at a
    /// time and never switches while this mutex is held.
    static SLEEPERS: Mutex<Vec<Thread>> = Mutex::new(Vec::new());

    pub(crate) fn unpark_at_ticks(thread: &Thread) {
        SLEEPERS.lock().unwrap().push(thread.clone());
    }

    /// Removes a thread from the sleepers. A thread must be listed only while it is parked, because
    /// loom's `unpark` wrongly ends a wait for a lock too.
    pub(crate) fn forget(thread: &Thread) {
        SLEEPERS.lock().unwrap().retain(|other| other.id() != thread.id());
    }

    /// Advances the clock beyond every timeout that the models use.
    pub(crate) fn tick() {
        NOW.fetch_add(1_000, Ordering::AcqRel);
        let sleepers = std::mem::take(&mut *SLEEPERS.lock().unwrap());
        sleepers.iter().for_each(Thread::unpark);
    }

    /// Lets the clock run from now on: every wait with a timeout returns at once.
    pub(crate) fn run() {
        RUNNING.fetch_or(true, Ordering::AcqRel);
        tick();
    }

    pub(crate) fn is_running() -> bool {
        RUNNING.fetch_or(false, Ordering::AcqRel)
    }

    /// Call this before each run of a model.
    pub(crate) fn reset() {
        SLEEPERS.lock().unwrap().clear();
    }
}

/// A mutex with the interface of `parking_lot`.
#[derive(Debug, Default)]
pub(crate) struct Mutex<T>(loom::sync::Mutex<T>);

pub(crate) struct MutexGuard<'a, T> {
    mutex: &'a Mutex<T>,
    /// `None` while the holder waits on a condition variable.
    held: Option<loom::sync::MutexGuard<'a, T>>,
}

impl<T> Mutex<T> {
    pub(crate) fn new(value: T) -> Self {
        Self(loom::sync::Mutex::new(value))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, T> {
        MutexGuard { mutex: self, held: Some(self.0.lock().unwrap()) }
    }

    pub(crate) fn try_lock(&self) -> Option<MutexGuard<'_, T>> {
        let held = self.0.try_lock().ok()?;
        Some(MutexGuard { mutex: self, held: Some(held) })
    }

    pub(crate) fn get_mut(&mut self) -> &mut T {
        self.0.get_mut().unwrap()
    }
}

impl<T> Deref for MutexGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.held.as_ref().expect("the lock is held, except during a wait")
    }
}

impl<T> DerefMut for MutexGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        self.held.as_mut().expect("the lock is held, except during a wait")
    }
}

/// A condition variable with the interface of `parking_lot`. [`standard::Condvar`] wraps it.
#[derive(Debug, Default)]
pub(crate) struct Condvar {
    /// See [`clock::SLEEPERS`] for why a std mutex is enough.
    waiting: std::sync::Mutex<Vec<std::sync::Arc<Waiter>>>,
}

#[derive(Debug)]
struct Waiter {
    thread: loom::thread::Thread,
    is_notified: std::sync::atomic::AtomicBool,
}

impl Condvar {
    pub(crate) fn new() -> Self {
        Self::default()
    }

    pub(crate) fn wait<T>(&self, guard: &mut MutexGuard<'_, T>) {
        self.sleep(guard, None);
    }

    pub(crate) fn wait_until<T>(&self, guard: &mut MutexGuard<'_, T>, until: Instant) {
        self.sleep(guard, Some(until));
    }

    pub(crate) fn notify_all(&self) {
        let waiters = std::mem::take(&mut *self.waiting.lock().unwrap());
        for waiter in waiters {
            waiter.is_notified.store(true, std::sync::atomic::Ordering::Relaxed);
            waiter.thread.unpark();
        }
    }

    fn sleep<T>(&self, guard: &mut MutexGuard<'_, T>, until: Option<Instant>) {
        let thread = loom::thread::current();
        if until.is_some() {
            clock::unpark_at_ticks(&thread);
        }
        let waiter = std::sync::Arc::new(Waiter { thread, is_notified: false.into() });
        self.waiting.lock().unwrap().push(waiter.clone());
        guard.held = None;
        while !waiter.is_notified.load(std::sync::atomic::Ordering::Relaxed) {
            if until.is_some_and(|until| Instant::now() >= until || clock::is_running()) {
                break;
            }
            loom::thread::park();
        }
        clock::forget(&waiter.thread);
        self.waiting.lock().unwrap().retain(|other| !std::sync::Arc::ptr_eq(other, &waiter));
        guard.held = Some(guard.mutex.0.lock().unwrap());
    }
}

/// The same primitives with the interface of the standard library.
pub(crate) mod standard {
    use std::sync::LockResult;
    use std::time::Duration;

    pub(crate) use super::MutexGuard;
    use super::{Instant, clock};

    #[derive(Debug, Default)]
    pub(crate) struct Mutex<T>(super::Mutex<T>);

    impl<T> Mutex<T> {
        pub(crate) fn lock(&self) -> LockResult<MutexGuard<'_, T>> {
            Ok(self.0.lock())
        }
    }

    #[derive(Debug, Default)]
    pub(crate) struct Condvar(super::Condvar);

    impl Condvar {
        pub(crate) fn wait<'a, T>(
            &self,
            mut guard: MutexGuard<'a, T>,
        ) -> LockResult<MutexGuard<'a, T>> {
            self.0.sleep(&mut guard, None);
            Ok(guard)
        }

        /// Returns the guard, and whether the wait timed out.
        pub(crate) fn wait_timeout<'a, T>(
            &self,
            mut guard: MutexGuard<'a, T>,
            limit: Duration,
        ) -> LockResult<(MutexGuard<'a, T>, bool)> {
            let until = clock::Instant::now() + limit;
            self.0.sleep(&mut guard, Some(until));
            Ok((guard, Instant::now() >= until || clock::is_running()))
        }

        pub(crate) fn notify_all(&self) {
            self.0.notify_all();
        }
    }
}
