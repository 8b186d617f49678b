//! `Picker`: which instance of a service to ask.

use std::borrow::Borrow;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::recipes::discovery::failures::Failures;
use crate::recipes::discovery::{ServiceCache, ServiceInstance};

/// Picks an instance of a service, among those that are enabled and not down, without asking a
/// server. This is Curator's `ServiceProvider`, with its `DownInstancePolicy`.
///
/// A picker cannot know whether an instance responds. If one does not, report it with
/// [`note_error`](Self::note_error), and the picker skips it for a while. Other pickers are not
/// affected, and the instance stays registered.
///
/// ```
/// # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
/// use std::net::TcpStream;
/// use zookeeper_blocking::{Client, recipes::{Discovery, discovery::Picker}};
///
/// let zk = Client::connect(connect_string)?;
/// let picker = Picker::round_robin(Discovery::new(&zk, "/services")?.open_cache("mail")?);
/// while let Some(mail) = picker.pick() {
///     match TcpStream::connect((&*mail.address, mail.port.unwrap_or(25))) {
///         Ok(_stream) => break,
///         Err(_) => picker.note_error(&mail),
///     }
/// }
/// # Ok::<(), zookeeper_blocking::Error>(())
/// ```
#[doc(alias("ServiceProvider"))]
pub struct Picker {
    cache: ServiceCache,
    strategy: Strategy,
    failures: Mutex<Failures>,
}

enum Strategy {
    Random,
    RoundRobin(AtomicUsize),
    /// The id of the instance that was picked last.
    Sticky(Mutex<Option<String>>),
}

impl Picker {
    /// Picks a random instance each time.
    pub fn random(cache: impl Borrow<ServiceCache>) -> Self {
        Self::of(cache.borrow().clone(), Strategy::Random)
    }

    /// Picks one instance after the other, in the order of their ids.
    pub fn round_robin(cache: impl Borrow<ServiceCache>) -> Self {
        // Programs that start together must not all begin with the same one.
        let first = AtomicUsize::new(fastrand::usize(..));
        Self::of(cache.borrow().clone(), Strategy::RoundRobin(first))
    }

    /// Picks a random instance, and the same one again while it is registered and not down.
    pub fn sticky(cache: impl Borrow<ServiceCache>) -> Self {
        Self::of(cache.borrow().clone(), Strategy::Sticky(Mutex::default()))
    }

    fn of(cache: ServiceCache, strategy: Strategy) -> Self {
        Self { cache, strategy, failures: Mutex::default() }
    }

    /// Sets how many errors within `window` make an instance count as down: it is skipped until
    /// `window` has passed since the first of them. Defaults to 2 in 30 s, as in Curator.
    #[doc(alias("DownInstancePolicy"))]
    pub fn down_after(mut self, errors: u32, window: Duration) -> Self {
        self.failures = Mutex::new(Failures::new(errors, window));
        self
    }

    /// Reports that this instance did not respond, or not correctly. An instance that is registered
    /// again with other data counts as a new one.
    pub fn note_error(&self, instance: &ServiceInstance) {
        self.failures.lock().note(instance, Instant::now());
    }

    /// Returns an instance that is enabled and not down, or `None` if there is none. It looks at
    /// each instance once.
    pub fn pick(&self) -> Option<Arc<ServiceInstance>> {
        self.pick_where(|_| true)
    }

    /// Like [`pick`](Self::pick), but only among the instances for which `fit` returns true.
    ///
    /// All filters share the turn of a round-robin picker and the choice of a sticky one. Use one
    /// picker for each filter.
    pub fn pick_where(
        &self,
        fit: impl Fn(&ServiceInstance) -> bool,
    ) -> Option<Arc<ServiceInstance>> {
        let all = self.cache.shared_instances();
        let mut instances: Vec<_> = all.iter().collect();
        {
            let (failures, now) = (self.failures.lock(), Instant::now());
            instances.retain(|instance| instance.enabled && failures.is_up(instance, now));
        }
        instances.retain(|instance| fit(instance));
        let random = || fastrand::choice(&instances).copied().cloned();
        match &self.strategy {
            Strategy::Random => random(),
            Strategy::RoundRobin(next) => {
                let turn = next.fetch_add(1, Ordering::Relaxed).checked_rem(instances.len())?;
                instances.get(turn).copied().cloned()
            }
            Strategy::Sticky(stuck) => {
                let mut stuck = stuck.lock();
                let same = instances.iter().find(|it| Some(&it.id) == stuck.as_ref());
                let picked = same.copied().cloned().or_else(random)?;
                *stuck = Some(picked.id.clone());
                Some(picked)
            }
        }
    }
}

impl fmt::Debug for Picker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let strategy = match self.strategy {
            Strategy::Random => "random",
            Strategy::RoundRobin(_) => "round robin",
            Strategy::Sticky(_) => "sticky",
        };
        f.debug_struct("Picker").field("strategy", &strategy).finish_non_exhaustive()
    }
}
