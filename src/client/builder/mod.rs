//! The options of a client, and how it is started.

mod hosts;
mod security;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::{RecvTimeoutError, Sender, bounded};

use crate::client::call::submit::{DEFAULT_MAX_REQUEST, check_len};
use crate::client::cancellation::Tokens;
use crate::client::handle::ClientCore;
use crate::client::log_record;
use crate::client::op::CreateMode;
use crate::client::request_options::RequestOptions;
use crate::client::retry_policy::RetryPolicy;
use crate::client::scope::WhenFull;
use crate::client::session::SessionCredentials;
use crate::client::{Client, Scope};
use crate::error::{At, Error, Result, describe_failed_hosts, describe_refused_scheme};
use crate::io::call_order::CallOrder;
use crate::io::handoff::event::StateCallback;
use crate::io::io_thread::{FirstConnectionFailure, Setup};
use crate::io::monitor::Monitor;
use crate::io::monitor::dispatch::Monitors;
use crate::io::startup;
use crate::io::threads::detached;
use crate::io::when_disconnected::WhenDisconnected;
use crate::proto::request::AuthRequest;
use crate::random;
use crate::secret::Secret;
#[cfg(any(feature = "sasl", feature = "gssapi"))]
use crate::security::sasl::Sasl;
#[cfg(feature = "tls-no-provider")]
use crate::security::tls::settings::Tls;
use crate::session::Options;
use crate::session::hosts::{ConnectString, HostList};
use crate::session::state::SessionState;

/// What the client does when its session expires. By default it opens a new one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
#[doc(alias("EXPIRED_SESSION"))]
pub enum ExpiryPolicy {
    /// Reports the expiry and opens a new session.
    #[default]
    Renew,
    /// Reports the expiry and closes the client. Later calls fail with [`Error::Closed`].
    ///
    /// A client that is cut off does not learn of the expiry until it reaches a server. To stop in
    /// time, use [`Session::wait_lost`](crate::Session::wait_lost).
    Close,
}

/// Configures and starts a [`Client`].
///
/// Get a builder from [`Client::builder`], set the options you need, and finish with `connect`.
/// Every option has a default, and `Client::connect` is a shortcut that keeps them all.
///
/// ```no_run
/// use std::time::Duration;
/// use zookeeper_blocking::Client;
///
/// let zk = Client::builder("zk1:2181,zk2:2181,zk3:2181/app")
///     .call_timeout(Duration::from_secs(10))
///     .connect()?; // or `start`, which does not wait for a server
/// # Ok::<(), zookeeper_blocking::Error>(())
/// ```
///
/// | to | use |
/// |---|---|
/// | keep locks through longer outages, or free them sooner after a crash | [`session_timeout`](Self::session_timeout) |
/// | limit how long it waits | [`connect_timeout`](Self::connect_timeout), [`call_timeout`](Self::call_timeout), [`close_timeout`](Self::close_timeout) |
/// | authenticate and encrypt | [`auth`](Self::auth), `sasl`, `tls`, `java_config` |
/// | choose among the servers | [`shuffle`](Self::shuffle), [`prefer_first_hosts`](Self::prefer_first_hosts), [`read_only`](Self::read_only) |
/// | decide what happens in an outage | [`when_disconnected`](Self::when_disconnected), [`retry`](Self::retry), [`expiry_policy`](Self::expiry_policy) |
/// | observe the client | [`name`](Self::name), [`on_state`](Self::on_state), [`monitor`](Self::monitor) |
/// | limit memory and load | [`max_in_flight`](Self::max_in_flight), [`max_unsent_bytes`](Self::max_unsent_bytes), [`when_full`](Self::when_full), [`max_request`](Self::max_request), [`max_reply`](Self::max_reply), [`reread_budget`](Self::reread_budget), [`stack_size`](Self::stack_size) |
/// | change which requests it sends | [`merge_reads`](Self::merge_reads), [`sync_heartbeats`](Self::sync_heartbeats), [`forbid_writes`](Self::forbid_writes) |
/// | continue another client's session | [`attach`](Self::attach) |
/// | finish, with or without waiting for a server | [`connect`](Self::connect), [`start`](Self::start) |
///
/// # The hosts
/// Host names are resolved again for each connection. If a lookup fails, the client falls back on
/// the name's last known addresses, but only to resume its session and only for one session
/// timeout, because they may belong to another ensemble by now. A new session needs a name that
/// resolves.
///
/// All hosts must belong to one ensemble. The client logs a warning if it finds proof that they do
/// not: a standalone server that is listed with another server, or two leaders of one epoch. It
/// looks for that 10 s after connecting, and only if it has a reason, such as a server that looks
/// standalone or a session that expired too early.
///
/// Servers that have lost their data reject a client that has seen later transactions. If all hosts
/// are behind in this way, the session expires after the session timeout. While a host is down,
/// that takes twice as long and the leader must be among the hosts, since a follower that is behind
/// may merely be lagging.
#[must_use = "a builder does nothing until `connect` or `start`"]
pub struct ClientBuilder {
    pub(super) connect_string: String,
    name: Option<String>,
    stack_size: Option<usize>,
    /// `None` for the default.
    session_timeout: Option<Duration>,
    pub(super) connect_timeout: Duration,
    call_timeout: Option<Duration>,
    close_timeout: Option<Duration>,
    read_only: bool,
    forbid_writes: bool,
    shuffle: bool,
    failback_interval: Option<Duration>,
    expiry_policy: ExpiryPolicy,
    when_disconnected: WhenDisconnected,
    pub(crate) call_order: CallOrder,
    when_full: WhenFull,
    max_in_flight: usize,
    max_unsent_bytes: usize,
    max_reply: usize,
    max_request: usize,
    /// The servers' `jute.maxbuffer`, if `max_request` does not tell it.
    pub(crate) server_max_buffer: Option<usize>,
    merge_reads: bool,
    reread_budget: u64,
    sync_heartbeats: bool,
    auths: Vec<(String, Secret)>,
    #[cfg(feature = "tls-no-provider")]
    tls: Option<Tls>,
    #[cfg(any(feature = "sasl", feature = "gssapi"))]
    sasl: Option<Sasl>,
    session_to_attach: Option<SessionCredentials>,
    listeners: Vec<StateCallback>,
    monitors: Monitors,
    retry: RetryPolicy,
}

impl Client {
    /// Connects to the ensemble with default options. `connect_string` has the form
    /// `host:port,host:port/chroot`.
    ///
    /// # Errors
    /// See [`ClientBuilder::connect`].
    ///
    /// # Blocking
    /// Up to 15 s.
    #[doc(alias("zookeeper_init", "newClient"))]
    pub fn connect(connect_string: &str) -> Result<Self> {
        Self::builder(connect_string).connect()
    }

    /// Returns a builder with all options. `connect_string` has the form `host[:port],…[/chroot]`.
    ///
    /// * The port defaults to 2181. Spaces around hosts, empty entries and a leading `zk://` are
    ///   ignored; `zks://` stands for TLS.
    /// * IPv6 addresses are written in brackets. Without brackets, an address needs a port that
    ///   cannot be its last group: `0:0:0:0:0:0:0:1:2181`.
    /// * The chroot follows the last host. It is rejected if its end looks like a typo: a comma,
    ///   further hosts, an unbalanced quote, a comment, `?key=value` or `;key=value`. If the node
    ///   has such a name, append `/.`: the chroot of `zk1/a;b=c/.` is `/a;b=c`.
    ///
    /// All hosts must belong to one ensemble; see [the hosts](ClientBuilder#the-hosts).
    pub fn builder(connect_string: &str) -> ClientBuilder {
        ClientBuilder::new(connect_string)
    }
}

impl ClientBuilder {
    pub(crate) fn new(connect_string: &str) -> Self {
        Self {
            connect_string: connect_string.to_owned(),
            name: None,
            stack_size: None,
            session_timeout: None,
            connect_timeout: Duration::from_secs(15),
            call_timeout: Some(Duration::from_secs(30)),
            close_timeout: None,
            read_only: false,
            forbid_writes: false,
            shuffle: true,
            failback_interval: None,
            expiry_policy: ExpiryPolicy::Renew,
            when_disconnected: WhenDisconnected::Wait,
            call_order: CallOrder::Independent,
            when_full: WhenFull::Wait,
            max_in_flight: 65_536,
            max_unsent_bytes: 64 * 1024 * 1024,
            max_reply: 64 * 1024 * 1024,
            max_request: DEFAULT_MAX_REQUEST,
            server_max_buffer: None,
            merge_reads: true,
            reread_budget: 10_000,
            sync_heartbeats: true,
            auths: Vec::new(),
            #[cfg(feature = "tls-no-provider")]
            tls: None,
            #[cfg(any(feature = "sasl", feature = "gssapi"))]
            sasl: None,
            session_to_attach: None,
            listeners: Vec::new(),
            monitors: Vec::new(),
            retry: RetryPolicy::none(),
        }
    }

    /// Sets a name that distinguishes the client from the others of its program. Defaults to no
    /// name.
    ///
    /// Log lines begin with it, as in `client NAME, session 0x1000a: connected`, and
    /// [metrics](crate::Stats::prometheus) have it as a label. The client's threads are named
    /// `zk-io NAME`, `zk-event NAME` and so on, of which Linux shows the first 15 bytes.
    pub fn name(mut self, name: &str) -> Self {
        // A thread's name cannot contain a NUL.
        self.name = Some(name.replace('\0', ""));
        self
    }

    /// Sets the stack size, in bytes, of the [threads](crate::guide::embedding#threads) on which
    /// the client calls callbacks, monitors and the logger. The minimum is 1 MiB. Defaults to the
    /// stack size of [`std::thread`]. This option also applies to
    /// [`zk-recipes`](crate::recipes#the-shared-thread), but not to the recipes' other threads,
    /// such as the thread of a [`Latch`](crate::recipes::Latch).
    pub fn stack_size(mut self, bytes: usize) -> Self {
        self.stack_size = Some(bytes.max(detached::MIN_STACK_SIZE));
        self
    }

    /// Sets the session timeout to request. Defaults to 20 s, which lets guards survive a frozen
    /// ZooKeeper leader.
    ///
    /// If the servers receive nothing from the client for this long, they expire its session, which
    /// deletes its ephemeral nodes and releases its locks. The client gives up on an unresponsive
    /// server after two thirds of the timeout, or
    /// [sooner](crate::guide::sessions#choosing-the-timeout) if that can save a guard. The server
    /// limits the timeout to between 2 and 20 of its ticks; [`Client::session_timeout`] returns the
    /// result.
    #[doc(alias("sessionTimeoutMs", "timeout"))]
    pub fn session_timeout(mut self, timeout: Duration) -> Self {
        self.session_timeout = Some(timeout);
        self
    }

    /// Sets how long [`connect`](Self::connect) may take. Defaults to 15 s. It does not affect
    /// [`start`](Self::start), which does not wait.
    pub fn connect_timeout(mut self, timeout: Duration) -> Self {
        self.connect_timeout = timeout;
        self
    }

    /// Sets the call timeout: how long each call may take, from its start. Defaults to 30 s; `None`
    /// means no limit. Calls that work through a subtree of any size, such as `delete_recursive`
    /// and `walk`, apply it to each request or part instead.
    ///
    /// [`Client::with_timeout`] returns a handle with another call timeout.
    pub fn call_timeout(mut self, timeout: impl Into<Option<Duration>>) -> Self {
        self.call_timeout = timeout.into();
        self
    }

    /// Sets how long [`Client::close`] may take, including the requests that are already queued,
    /// such as the cleanup of [dropped handles](crate::guide::operating#stop). It also limits the
    /// drop of a [`Latch`](crate::recipes::Latch) or a
    /// [`Consumer`](crate::recipes::queue::Consumer).
    ///
    /// Defaults to 2 s, or longer while [submitted](Client::submit) writes have no reply. A timeout
    /// that you set limits the wait for those writes too, also in a drop and in [`Client::detach`].
    pub fn close_timeout(mut self, timeout: Duration) -> Self {
        self.close_timeout = Some(timeout);
        self
    }

    /// Sets whether to accept a server that has lost its quorum, where reads may be stale and
    /// writes fail. Defaults to false. While the client is connected to such a server, it keeps
    /// looking for one with a quorum.
    ///
    /// **Such reads can show writes that were never committed, and are later undone.** So do not
    /// use this client for the [exactly-once producer](crate::guide::failure#exactly-once).
    ///
    /// The servers need both `readonlymode.enabled=true` and `localSessionsEnabled=true`. Without
    /// the second option, a server that has lost its quorum accepts no new sessions
    /// ([ZOOKEEPER-3864](https://issues.apache.org/jira/browse/ZOOKEEPER-3864)), and since 3.7 no
    /// existing ones either. `connect` returns an error that says so. Even with both options, the
    /// server keeps rejecting a session that has an ephemeral node. Any other existing client gets
    /// in only after its session timeout.
    ///
    /// **Also set `localSessionsUpgradingEnabled=true`.** Without it, no client can create an
    /// ephemeral node, so every lock fails. Local sessions have risks of their own, so the
    /// [checklist](crate::guide::ensemble_limits#checklist) advises against them.
    pub fn read_only(mut self, allowed: bool) -> Self {
        self.read_only = allowed;
        self
    }

    /// Sets whether each write fails with [`Error::Invalid`] before it is sent, also in
    /// transactions and recipes. Defaults to false. This guards against mistakes; only ACLs guard
    /// against other clients.
    pub fn forbid_writes(mut self, forbid: bool) -> Self {
        self.forbid_writes = forbid;
        self
    }

    /// Sets what the client does when its session expires. Defaults to [`ExpiryPolicy::Renew`].
    pub fn expiry_policy(mut self, policy: ExpiryPolicy) -> Self {
        self.expiry_policy = policy;
        self
    }

    /// Sets what calls do while there is no connection. Defaults to [`WhenDisconnected::Wait`].
    pub fn when_disconnected(mut self, when: WhenDisconnected) -> Self {
        self.when_disconnected = when;
        self
    }

    /// Sets how many requests may be in flight. Defaults to 65,536; the minimum is 1.
    pub fn max_in_flight(mut self, requests: usize) -> Self {
        self.max_in_flight = requests;
        self
    }

    /// Sets how many bytes of requests may wait to be sent, whether for a connection or for the
    /// socket. Defaults to 64 MiB; the minimum is 64 KiB. The request that reaches the limit is
    /// still accepted, whatever its size.
    pub fn max_unsent_bytes(mut self, bytes: usize) -> Self {
        self.max_unsent_bytes = bytes;
        self
    }

    /// Sets what calls do while [`max_in_flight`](Self::max_in_flight) or
    /// [`max_unsent_bytes`](Self::max_unsent_bytes) is reached. Defaults to [`WhenFull::Wait`].
    pub fn when_full(mut self, when: WhenFull) -> Self {
        self.when_full = when;
        self
    }

    /// Sets the largest reply to accept, in bytes. Defaults to 64 MiB. A larger reply is skipped
    /// and its call fails with [`Error::TooLarge`]; the connection is kept. The limit applies to
    /// each of several [merged](Self::merge_reads) reads.
    pub fn max_reply(mut self, bytes: usize) -> Self {
        self.max_reply = bytes;
        self
    }

    /// Sets the largest request to send, in bytes. Defaults to 1,048,575, the default limit of the
    /// servers (`jute.maxbuffer`). A server closes the connection without an error when a request
    /// is larger, so the call fails with [`Error::ConnectionLoss`]. Change both limits together.
    /// A higher limit allows larger nodes, so fewer reads are [merged](Self::merge_reads). It also
    /// allows longer [transactions with `auth` entries](crate::Transaction#limits), and more
    /// [ephemeral nodes](crate::Session#ephemeral-nodes).
    pub fn max_request(mut self, bytes: usize) -> Self {
        self.max_request = bytes;
        self
    }

    /// Sets whether the client merges reads into one request. Defaults to true.
    ///
    /// A read costs a server much less in a merged request than in a request of its own. So merging
    /// raises the throughput of a client with many threads, or with many
    /// [submitted](Client::submit) reads. With false, each read is a request of its own, also in
    /// [`get_many`](Client::get_many), walks and caches.
    ///
    /// [The guide](crate::guide::performance#merged-reads) says which reads are merged, and what
    /// the servers see. Turn merging off if your servers have lowered their `multiRead` limits.
    pub fn merge_reads(mut self, merge: bool) -> Self {
        self.merge_reads = merge;
        self
    }

    /// Sets how many bytes per second the client's caches may receive, together and on average, to
    /// look for changes that no event has reported. Defaults to 10,000. With 0 they never look, and
    /// with `u64::MAX` every cache looks every 20 s.
    ///
    /// Servers since 3.8.4 and 3.9.2 send no event for a change that this client may not read at
    /// that moment. So each [`Cache`](crate::recipes::Cache), and each recipe that keeps a tree in
    /// memory, compares all its nodes with the server now and then. A comparison receives about 100
    /// bytes for each node, plus the node's name, plus its data if that is at most 1 KiB.
    ///
    /// A cache that needs less than an equal share of the budget is compared every 20 s, and the
    /// larger caches divide the rest. So one cache of 2,000 nodes of 1 kB is compared every 220 s,
    /// all at once. If no ACL ever hides a cached node from this client, 0 loses nothing. The
    /// comparison after a reconnect does not depend on this option. While nobody writes to the
    /// ensemble, one small read replaces each comparison of more than 4 kB. Each comparison sets
    /// the time of the next, so a cache that shrinks or grows keeps its interval until then.
    ///
    /// The budget does not count the bytes that the client sends, which include each node's whole
    /// path. So it does not limit the requests for many nodes that the client may not read, whose
    /// replies are tiny.
    pub fn reread_budget(mut self, bytes_per_second: u64) -> Self {
        self.reread_budget = bytes_per_second;
        self
    }

    /// Sets whether the heartbeat is a `sync` while the program holds or waits for something: a
    /// lock, a leadership, a membership, a queue's item, or a [`Session`](crate::Session). Defaults
    /// to true. At other times it is a ping.
    ///
    /// Only the leader can answer a `sync`. So if the client's server is cut off from the leader
    /// and still answers pings, the client moves to another server, or its guards report their loss
    /// [in time](crate::recipes#what-no-recipe-can-promise). With false, a lock can have two
    /// holders until the server notices that it is cut off, which takes `syncLimit` ticks.
    ///
    /// A heartbeat is sent every eighth of the session timeout (2.5 s by default), and at least
    /// every 10 s. A `sync` writes nothing to the log, but the client's later requests wait for its
    /// reply. The [guide](crate::guide::performance) has its cost for the leader.
    ///
    /// A server with `zookeeper.throttled_op_wait_time` (off by default) rejects requests that have
    /// waited that long, including a `sync`, but never a ping. The client retries a rejected
    /// heartbeat immediately, and then with a backoff of up to an eighth of the interval. If the
    /// server rejects all of them for 5/8 of the session timeout, guards report
    /// [`Loss::Silence`](crate::Loss::Silence).
    pub fn sync_heartbeats(mut self, sync: bool) -> Self {
        self.sync_heartbeats = sync;
        self
    }

    /// Adds credentials, for example `user:password` for the scheme `digest`. The client sends them
    /// on each new connection, before anything else, and reports itself as connected only after the
    /// server has acknowledged them. Without TLS, they are sent in clear text.
    ///
    /// The servers take a `digest` credential without a colon for a user name, which ACLs show. So
    /// with such a credential, or an empty password, a write of [`Acl::creator_all`](crate::Acl::creator_all) fails with
    /// [`Error::Invalid`].
    ///
    /// If one server rejects them, the client ends as [`SessionState::AuthFailed`]. If the servers
    /// leave them unanswered on three connections in a row, and for a session timeout, the client
    /// gives up its session, so that other clients can take its locks.
    #[doc(alias("auth_data", "authorization"))]
    pub fn auth(mut self, scheme: impl Into<String>, credential: impl Into<Secret>) -> Self {
        self.auths.push((scheme.into(), credential.into()));
        self
    }

    /// Connects by TLS, to all servers. Requires the feature `tls` or `tls-no-provider`. For TLS
    /// with all defaults, you can instead start the connect string with `zks://`.
    #[cfg(feature = "tls-no-provider")]
    #[doc(alias("use_ssl", "zookeeper.client.secure", "zookeeper_init_ssl"))]
    pub fn tls(mut self, tls: Tls) -> Self {
        self.tls = Some(tls);
        self
    }

    /// Authenticates the client by SASL. Requires the feature `sasl` or `gssapi`.
    ///
    /// The client authenticates on each new connection. If every server rejects it, it ends as
    /// [`SessionState::AuthFailed`]. It keeps trying if some servers reject the credentials and the
    /// rest are down, or if it uses Kerberos and has been connected before. If that lasts for a
    /// session timeout, it abandons its session and reports [`SessionState::Expired`], so that
    /// other clients can take its locks.
    #[cfg(any(feature = "sasl", feature = "gssapi"))]
    #[doc(alias("sasl_options", "zookeeper.sasl.client"))]
    pub fn sasl(mut self, credentials: impl Into<Sasl>) -> Self {
        self.sasl = Some(credentials.into());
        self
    }

    /// Continues an existing session instead of opening a new one. The credentials come from
    /// [`Client::detach`] or [`Client::session_credentials`], possibly of another process. If the
    /// session has expired, [`connect`](Self::connect) fails with [`Error::SessionExpired`].
    ///
    /// **Recipes do not adopt the session's old nodes**, so a lock or a latch waits behind its own
    /// old node for as long as the session lives. Find those nodes with [`Client::get_ephemerals`],
    /// and delete them. To go on leading instead, keep the guard's
    /// [`Sequencer`](crate::recipes::lock::Sequencer), write through its `transaction`, and check
    /// [`Session::is_sure`](crate::Session::is_sure).
    ///
    /// The [session timeout](Self::session_timeout) is at most the timeout that the session was
    /// [created with](SessionCredentials::timeout). **If the credentials do not contain that
    /// original timeout, do not request a longer timeout.** The servers grant the longer timeout,
    /// but return to the original timeout after a restart. They can then give the session's locks
    /// to others while [`Session::is_sure`](crate::Session::is_sure) returns true. For such
    /// credentials, the default is 10 s.
    pub fn attach(mut self, session: SessionCredentials) -> Self {
        self.session_to_attach = Some(session);
        self
    }

    /// Calls `listener` on the event thread with each state of the session, starting with the first
    /// one.
    ///
    /// A slow callback delays the listener; see [`Client::add_listener`].
    #[doc(alias("add_listener", "default_watcher"))]
    pub fn on_state(mut self, listener: impl FnMut(SessionState) + Send + 'static) -> Self {
        self.listeners.push(Box::new(listener));
        self
    }

    /// Adds a [`Monitor`], which gets an event for each request, each state of the session, and
    /// each change of a lock. Several monitors are called in the order in which they were added.
    #[doc(alias("TracerDriver", "observer", "hook"))]
    pub fn monitor(mut self, monitor: impl Monitor) -> Self {
        self.monitors.push(Box::new(monitor));
        self
    }

    /// Retries failed calls according to `policy`. Defaults to [`RetryPolicy::none`]. Calls that
    /// set a watch are not retried, nor are submitted operations, including those of
    /// [`get_many`](Client::get_many) and [`delete_recursive`](Client::delete_recursive).
    #[doc(alias("command_retry", "retryPolicy"))]
    pub fn retry(mut self, policy: RetryPolicy) -> Self {
        self.retry = policy;
        self
    }

    /// Connects, and waits until a session is established and the server has acknowledged all
    /// credentials.
    ///
    /// To start a program while ZooKeeper may be down, use [`start`](Self::start), which does not
    /// wait.
    ///
    /// # Errors
    /// * [`Error::Invalid`] if the connect string or an option is invalid.
    /// * [`Error::Connect`] if no server could be reached in time, with the last failure of each
    ///   host.
    /// * [`Error::AuthFailed`] if the server rejected the credentials.
    /// * [`Error::SessionExpired`] if the session to [attach](Self::attach) has expired.
    /// * [`Error::Start`] if the system has no threads or file descriptors left.
    ///
    /// After an error, the client's threads end. Only a lookup of a name or of a Kerberos ticket
    /// cannot be stopped, and runs until its library times out. A session that you wanted to
    /// [attach](Self::attach) remains valid until its timeout.
    ///
    /// # Blocking
    /// Up to the connect timeout.
    pub fn connect(self) -> Result<Client> {
        let limit = self.connect_timeout;
        let is_attached = self.session_to_attach.is_some();
        let schemes: Vec<_> = self.auths.iter().map(|(scheme, _)| scheme.as_str()).collect();
        let refused_scheme = describe_refused_scheme(&schemes);
        let (first_result, connected) = bounded(1);
        let client = self.start_threads("connect", Some(first_result))?;
        let at = || At::new("connect", "");
        let error = match connected.recv_timeout(limit) {
            Ok(Ok(())) => return Ok(client),
            Ok(Err(FirstConnectionFailure::AuthFailed(tried))) if tried.is_empty() => {
                Error::auth_failed(true, at()).with_cause(refused_scheme)
            }
            Ok(Err(FirstConnectionFailure::AuthFailed(tried))) => {
                let why = describe_failed_hosts(&tried).into();
                Error::AuthFailed { why, sent: true, at: at() }
            }
            Ok(Err(FirstConnectionFailure::Unrecoverable(tried))) => {
                Error::Connect { tried: tried.into() }
            }
            Ok(Err(FirstConnectionFailure::SessionExpired)) => {
                Error::SessionExpired { sent: true, at: at() }
            }
            Err(RecvTimeoutError::Timeout) => client.connect_error(),
            Err(RecvTimeoutError::Disconnected) => Error::Closed { sent: false, at: at() },
        };
        // The connect timeout has passed, so do not wait for the client to end.
        client.abandon(is_attached);
        Err(error)
    }

    /// Starts the client and returns immediately, in state [`SessionState::Connecting`]. The client
    /// looks for a server until it finds one; the connect timeout does not apply.
    ///
    /// [`Client::wait_connected`] waits for the first connection; listeners and
    /// [`Client::subscribe`] report it. Until then:
    ///
    /// * Calls and recipes behave as they do after a lost connection: by default, they wait until
    ///   their own deadline. See [`WhenDisconnected`].
    /// * [`Client::session`] fails with [`Error::SessionExpired`], since there is no session yet.
    /// * [`Client::close`] returns immediately, unless it has to wait for submitted writes.
    ///
    /// Errors that `connect` would return are reported as states. Rejected credentials are reported
    /// as [`SessionState::AuthFailed`], which ends the client. If the session to
    /// [attach](Self::attach) has expired, the state is [`SessionState::Expired`], and the
    /// [`ExpiryPolicy`] applies. While no server can be reached, the client logs a warning with the
    /// last failure of each host after 10 s, 20 s, 40 s and so on.
    ///
    /// ```no_run
    /// use std::time::Duration;
    /// use zookeeper_blocking::Client;
    ///
    /// let zk = Client::builder("zk1:2181,zk2:2181,zk3:2181").start()?;
    /// // ... the program starts with its default configuration ...
    /// if let Err(error) = zk.wait_connected(Duration::from_secs(5)) {
    ///     eprintln!("continuing without ZooKeeper for now: {error}");
    /// }
    /// # Ok::<(), zookeeper_blocking::Error>(())
    /// ```
    ///
    /// # Errors
    /// * [`Error::Invalid`] if the connect string or an option is invalid.
    /// * [`Error::Start`] if the system has no threads or file descriptors left.
    #[doc(alias("start_async", "zookeeper_init"))]
    pub fn start(self) -> Result<Client> {
        self.start_threads("start", None)
    }

    /// Starts the threads. `first_result` receives the outcome of the first connection.
    fn start_threads(
        self,
        op: &'static str,
        first_result: Option<Sender<Result<(), FirstConnectionFailure>>>,
    ) -> Result<Client> {
        let invalid = |why: String| Error::invalid(op, "", why);
        let parsed = ConnectString::parse(&self.connect_string).map_err(invalid)?;
        let timeout = self.session_timeout.unwrap_or(DEFAULT_SESSION_TIMEOUT);
        if timeout.as_millis() == 0 || i32::try_from(timeout.as_millis()).is_err() {
            return Err(invalid("the session timeout must be between 1 ms and 24 days".into()));
        }
        for (scheme, credential) in &self.auths {
            let request = AuthRequest { scheme, credential: credential.expose() };
            check_len(request.len(), self.max_request, op, "")?;
        }
        if self.session_to_attach.as_ref().is_some_and(|session| session.id() == 0) {
            return Err(invalid("0 is not a valid session id".into()));
        }
        let first_timeout = self.session_to_attach.as_ref().and_then(SessionCredentials::timeout);
        if first_timeout.is_some_and(|timeout| timeout.as_millis() == 0) {
            return Err(invalid("the timeout in the session's credentials is below 1 ms".into()));
        }
        let mut options = RequestOptions::new(&parsed.chroot).forbid_writes(self.forbid_writes);
        // A lower `max_request` does not prove that the servers have a lower limit.
        let max_buffer =
            self.server_max_buffer.unwrap_or(self.max_request).max(DEFAULT_MAX_REQUEST);
        options.max_log_record = log_record::max_len(max_buffer);
        self.record_identities(&options.identities);
        let label = self.label();
        let security = self.security(parsed.is_secure, &label).map_err(invalid)?;
        let shuffle = self.shuffle && self.failback_interval.is_none();
        // The session's previous client may have left a write in flight, whose xid is unknown.
        let is_attaching = self.session_to_attach.is_some();
        let first_xid = if is_attaching { random::generator().i32(1 << 20..1 << 30) } else { 1 };
        let has_default_timeout = self.session_timeout.is_none();
        let mut session_to_attach = self.session_to_attach.map(|session| session.0);
        if let (Some(session), true) = (&mut session_to_attach, has_default_timeout) {
            session.timeout.get_or_insert(ASSUMED_SESSION_TIMEOUT);
        }
        let setup = Setup {
            label,
            stack_size: self.stack_size,
            options: Options {
                timeout,
                read_only: self.read_only,
                first_xid,
                may_need_sasl: true,
                max_reply: self.max_reply,
                max_request: self.max_request,
                max_log_record: options.max_log_record,
            },
            hosts: HostList::new(parsed.hosts, shuffle, random::generator()),
            has_default_timeout,
            connect_timeout: self.connect_timeout,
            renews_session: self.expiry_policy == ExpiryPolicy::Renew,
            merge_reads: self.merge_reads,
            sync_heartbeats: self.sync_heartbeats,
            when_disconnected: self.when_disconnected,
            call_order: self.call_order,
            max_in_flight: self.max_in_flight,
            max_unsent_bytes: self.max_unsent_bytes,
            auths: self.auths,
            security,
            session_to_attach,
            first_result,
            listeners: self.listeners,
            monitors: self.monitors,
            failback_interval: self.failback_interval,
        };
        let started = startup::start(setup);
        let (shared, threads) =
            started.map_err(|source| Error::Start { source: Arc::new(source) })?;
        let scope = Scope {
            shared: shared.clone(),
            options,
            timeout: self.call_timeout,
            when_full: self.when_full,
            max_request: self.max_request,
            max_reply: self.max_reply,
            reread_budget: self.reread_budget,
            pinned_epoch: None,
            pipeline: None,
            retry: self.retry,
            parent_mode: CreateMode::Persistent,
            parent_acl: None,
            tokens: Tokens::default(),
        };
        let handle = ClientCore::new(shared, threads, self.close_timeout);
        Ok(Client::new(Arc::new(handle), scope))
    }
}

impl fmt::Debug for ClientBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Leaves out the credentials. An invalid connect string may contain some too.
        let connect_string = match ConnectString::parse(&self.connect_string) {
            Ok(_) => self.connect_string.as_str(),
            Err(_) => "(invalid)",
        };
        f.debug_struct("ClientBuilder")
            .field("connect_string", &connect_string)
            .field("session_timeout", &self.session_timeout.unwrap_or(DEFAULT_SESSION_TIMEOUT))
            .field("connect_timeout", &self.connect_timeout)
            .field("call_timeout", &self.call_timeout)
            .finish_non_exhaustive()
    }
}

/// With Apache's sample configuration, a frozen leading server stalls the ensemble for 11 s. A guard
/// survives 5/8 of the session timeout.
const DEFAULT_SESSION_TIMEOUT: Duration = Duration::from_secs(20);

/// The default for an attached session whose credentials lack its timeout. An attach must not
/// request more than the session was created with, and many clients create theirs with 10 s.
const ASSUMED_SESSION_TIMEOUT: Duration = Duration::from_secs(10);
