//! The handles of a proxy and of its armed faults.

use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use std::{fmt, io};

use crossbeam_channel::{Receiver, bounded};
use parking_lot::Mutex;

use super::driver::{Driver, DriverState, fail_test};
use super::fault::{Direction, Fault, FaultId, Faults, NetworkConditions, Trigger};
use super::link::{ProxyId, Route};
use super::member;
use super::port;
use super::sockets::ANY_LOOPBACK_PORT;
use crate::client::Client;

/// The limit for [`Proxy::delay`].
const MAX_DELAY: Duration = Duration::from_hours(24);
/// How long dropping a proxy waits for its running actions: twice the default timeout of a call.
const ACTION_TIMEOUT: Duration = Duration::from_secs(60);

/// A proxy in front of an ensemble, for injecting network faults.
///
/// It has its own ports, and only the clients that connect through them are affected, so you can
/// cut off one client while the others carry on.
///
/// ```
/// use zookeeper_blocking::{Applied, CreateMode};
/// use zookeeper_blocking::testing::{Fault, Operation, Server, Trigger};
///
/// let server = Server::start()?;
/// let proxy = server.proxy()?;
/// let zk = proxy.client()?;
///
/// proxy.once(Trigger::new(Operation::Create, "/order"), Fault::LoseReply);
/// let error = zk.create("/order", "", CreateMode::Persistent).unwrap_err();
/// assert_eq!(error.applied(), Applied::Unknown);
/// assert!(server.node("/order").is_some());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// [`partition`](Self::partition), [`hold`](Self::hold) and [`delay`](Self::delay) affect current
/// and future connections until you call [`heal`](Self::heal), whereas [`once`](Self::once) and
/// [`before`](Self::before) affect a single request. If several triggers select the same request,
/// the oldest trigger fires, and the others wait for the next request.
///
/// The port of a [stopped](super::Member::stop) member refuses connections, except during a
/// partition or a hold. `/zookeeper/config` names the members' own ports, so a client that follows
/// that node, as Curator does by default, bypasses the proxy after a reconnect.
///
/// # Panics
/// Dropping the proxy closes its ports and connections. It then panics if an armed fault has never
/// happened, because the test has missed the case that it was written for. It also panics if an
/// action has panicked or still runs after 60 s. It does not panic while the thread is panicking.
pub struct Proxy {
    driver: Driver,
    id: ProxyId,
    addresses: Vec<SocketAddr>,
    actions: Mutex<Vec<ActionThread>>,
}

/// The thread of an action, and the channel on which it reports whether the action has panicked.
struct ActionThread(JoinHandle<()>, Receiver<bool>);

impl Proxy {
    pub(super) fn open(driver: Driver, members: usize) -> io::Result<Self> {
        let id = driver.inspect(|state| state.network.add_proxy());
        let mut proxy = Self { driver, id, addresses: Vec::new(), actions: Mutex::default() };
        for member in 1..=members {
            let (listener, address) = port::listen(ANY_LOOPBACK_PORT)?;
            let route = Route { member, proxy: Some(id) };
            proxy.driver.mutate(|state, _| match &mut state.sockets {
                Some(sockets) => sockets.add_listener(listener, route),
                None => Ok(()),
            })?;
            proxy.addresses.push(address);
        }
        Ok(proxy)
    }

    /// Returns the addresses that lead to the members, in their order.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Returns the addresses as `host:port,host:port`.
    pub fn connect_string(&self) -> String {
        member::connect_string(self.addresses.iter().copied())
    }

    /// Connects a client with the default options through this proxy.
    ///
    /// # Errors
    /// See [`Client::connect`].
    pub fn client(&self) -> crate::Result<Client> {
        Client::connect(&self.connect_string())
    }

    /// Partitions the network, so that neither bytes nor the end of a connection arrive, and new
    /// connections get no answer.
    ///
    /// As with TCP, a connection that outlasts the partition loses nothing. If the client closes
    /// the connection earlier, the server never gets the requests that were in transit.
    pub fn partition(&self) {
        self.change_conditions(|conditions| {
            conditions.is_partitioned = true;
            conditions.to_server.is_held = true;
            conditions.to_client.is_held = true;
        });
    }

    /// Holds back everything in one direction. All of it arrives after [`heal`](Self::heal), even
    /// if the sender has closed the connection meanwhile.
    pub fn hold(&self, direction: Direction) {
        self.change_conditions(|conditions| conditions.direction_mut(direction).is_held = true);
    }

    /// Delays everything in one direction, by at most a day. The order stays.
    pub fn delay(&self, direction: Direction, delay: Duration) {
        self.change_conditions(|conditions| {
            conditions.direction_mut(direction).delay = delay.min(MAX_DELAY)
        });
    }

    /// Ends the partition, the holds and the delays, and delivers what has waited. Armed faults
    /// stay armed.
    pub fn heal(&self) {
        self.change_conditions(|conditions| *conditions = NetworkConditions::default());
    }

    /// Closes all connections on both sides, and drops what was held or delayed. Sessions stay
    /// open, and clients can connect again.
    pub fn cut(&self) {
        mutate_if_running(&self.driver, |state, now| state.network.cut(self.id, now));
    }

    /// Arms a fault for the request that `trigger` selects.
    pub fn once(&self, trigger: Trigger, fault: Fault) -> Armed {
        self.driver.inspect(|state| self.arm(state, trigger, Some(fault)))
    }

    /// Runs `action` just before the server gets the request that `trigger` selects. This puts
    /// another client's step between two steps of the code under test.
    ///
    /// The action runs on a thread of its own, and may use the ensemble and other clients. Until
    /// the action returns, the request's connection passes nothing to the server, not even pings.
    ///
    /// ```
    /// use zookeeper_blocking::{Code, CreateMode, Version};
    /// use zookeeper_blocking::testing::{Operation, Server, Trigger};
    ///
    /// let server = Server::start()?;
    /// let proxy = server.proxy()?;
    /// let (zk, rival) = (proxy.client()?, server.client()?);
    /// zk.create("/stock", "1", CreateMode::Persistent)?;
    ///
    /// proxy.before(Trigger::new(Operation::SetData, "/stock"), move || {
    ///     rival.set_data("/stock", "0", Version::Any).unwrap();
    /// })?;
    /// let (_, stat) = zk.get_data("/stock")?;
    /// let error = zk.set_data("/stock", "0", stat.version).unwrap_err();
    /// assert_eq!(error.code(), Some(Code::BadVersion));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// If the thread cannot be started.
    pub fn before(
        &self,
        trigger: Trigger,
        action: impl FnOnce() + Send + 'static,
    ) -> io::Result<Armed> {
        let (start, started) = bounded(1);
        let (report, reported) = bounded(1);
        let driver = self.driver.clone();
        let proxy = self.id;
        let thread = thread::Builder::new().name("zk-action".to_owned()).spawn(move || {
            let Ok(id) = started.recv() else { return };
            let has_panicked = catch_unwind(AssertUnwindSafe(action)).is_err();
            let _ = report.send(has_panicked);
            mutate_if_running(&driver, |state, _| state.network.action_ended(proxy, id));
        })?;
        self.actions.lock().push(ActionThread(thread, reported));
        Ok(self.driver.inspect(|state| {
            let armed = self.arm(state, trigger, None);
            state.action_starters.insert((self.id, armed.id), start);
            armed
        }))
    }

    fn arm(&self, state: &mut DriverState, trigger: Trigger, fault: Option<Fault>) -> Armed {
        let id = state.network.faults(self.id).map_or(0, |faults| faults.arm(trigger, fault));
        Armed { driver: self.driver.clone(), proxy: self.id, id }
    }

    fn change_conditions(&self, how: impl Fn(&mut NetworkConditions)) {
        mutate_if_running(&self.driver, |state, now| {
            state.network.change_conditions(self.id, now, how)
        });
    }
}

/// Changes the network. Does nothing if the server has ended, because it has no connections then.
fn mutate_if_running(driver: &Driver, change: impl FnOnce(&mut DriverState, Instant)) {
    let _ = driver.mutate(|state, now| {
        change(state, now);
        Ok(())
    });
}

impl Drop for Proxy {
    fn drop(&mut self) {
        let unused = self.driver.inspect(|state| {
            state.sockets.iter_mut().for_each(|sockets| sockets.close_proxy_listeners(self.id));
            state.action_starters.retain(|(proxy, _), _| *proxy != self.id);
            state.network.faults(self.id).map(Faults::disarm_all).unwrap_or_default()
        });
        self.cut();
        let deadline = Instant::now() + ACTION_TIMEOUT;
        let mut failure = None;
        for ActionThread(thread, reported) in self.actions.get_mut().drain(..) {
            // If an action owns the proxy, this drop runs on that action's thread. Do not wait for
            // it.
            if thread.thread().id() == thread::current().id() {
                continue;
            }
            match reported.recv_deadline(deadline) {
                Err(error) if error.is_timeout() => {
                    failure = Some("an action of the proxy has not returned");
                }
                report => {
                    if thread.join().is_err() || report == Ok(true) {
                        failure = Some("an action of the proxy has panicked");
                    }
                }
            }
        }
        if let Some(failure) = failure {
            fail_test(failure);
        } else if !unused.is_empty() {
            fail_test(&format!("armed, and never happened: {}", unused.join("; ")));
        }
    }
}

impl fmt::Debug for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Proxy").field("addresses", &self.addresses).finish_non_exhaustive()
    }
}

/// A fault or action that is waiting for the request that triggers it.
///
/// Use this handle to check whether it has happened, to wait for it or to disarm it. Dropping the
/// handle leaves it armed.
pub struct Armed {
    driver: Driver,
    proxy: ProxyId,
    id: FaultId,
}

impl Armed {
    /// Returns whether the fault has hit its request, or the action has returned.
    pub fn has_happened(&self) -> bool {
        self.driver.inspect(|state| {
            state.network.faults(self.proxy).is_some_and(|faults| faults.has_happened(self.id))
        })
    }

    /// Waits until the fault [has happened](Self::has_happened).
    ///
    /// # Errors
    /// [`io::ErrorKind::TimedOut`] after `timeout`.
    pub fn wait(&self, timeout: Duration) -> io::Result<()> {
        self.driver.wait(timeout, "the fault did not happen", || self.has_happened())
    }

    /// Cancels the fault, so that it neither happens nor fails the test. Returns false if its
    /// request has already arrived.
    pub fn disarm(&self) -> bool {
        self.driver.inspect(|state| {
            state.action_starters.remove(&(self.proxy, self.id));
            state.network.faults(self.proxy).is_some_and(|faults| faults.disarm(self.id))
        })
    }
}

impl fmt::Debug for Armed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Armed").field("has_happened", &self.has_happened()).finish_non_exhaustive()
    }
}
