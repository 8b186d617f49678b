//! The ensemble with its connections and their faults. Takes bytes and the time, and returns bytes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Instant;

use super::fault::{Fault, FaultHit, FaultId, Faults, NetworkConditions, RequestPart};
use super::link::{ClientLink, LinkState, LinkStep, ProxyId, Route};
use super::reply::{self, ReplyFault};
use super::trace;
use crate::proto::opcode::OpCode;
use crate::server::{self, ConnectionId, Effect, Role};

/// A connection is closed if its unread output exceeds this size by more than one frame. Only
/// events, and the replies of a member that catches up, can accumulate that much.
const MAX_OUTPUT_BYTES: usize = 64 << 20;

/// Identifies a link. Never reused.
pub(super) type LinkId = usize;

/// An event that the driver must handle before it sends any output.
#[derive(Debug)]
pub(super) enum Notice {
    Committed(Vec<u8>),
    /// Start this action of the test, and call [`Network::action_ended`] after it.
    Action(ProxyId, FaultId),
    Unimplemented(String),
    Rejected(SocketAddr, String),
}

pub(super) struct Network {
    /// After a change to the ensemble, call [`Network::run`].
    pub(super) ensemble: server::Ensemble,
    pub(super) notices: Vec<Notice>,
    links: BTreeMap<LinkId, ClientLink>,
    links_by_connection: BTreeMap<ConnectionId, LinkId>,
    /// The links that may have work to do. `run` and `flush` visit only these links.
    busy_links: BTreeSet<LinkId>,
    proxies: BTreeMap<ProxyId, Faults>,
    last_proxy_id: ProxyId,
    /// The number of history entries already logged, or skipped because logging was off.
    traced_history_len: usize,
}

impl Network {
    pub(super) fn new(ensemble: server::Ensemble) -> Self {
        Self {
            ensemble,
            notices: Vec::new(),
            links: BTreeMap::new(),
            links_by_connection: BTreeMap::new(),
            busy_links: BTreeSet::new(),
            proxies: BTreeMap::new(),
            last_proxy_id: 0,
            traced_history_len: 0,
        }
    }

    // ---- the clients' side ----

    /// Whether the member is stopped, and no fault of the proxy hides that from a new connection.
    pub(super) fn refuses(&self, route: Route) -> bool {
        let faults = route.proxy.and_then(|proxy| self.proxies.get(&proxy));
        let is_silent = faults.is_some_and(|faults| {
            faults.conditions.to_server.is_held || faults.conditions.to_client.is_held
        });
        !is_silent && self.ensemble.member(route.member).is_ok_and(|it| it.role == Role::Stopped)
    }

    /// Adds a connection, and returns whether it was within the limit.
    pub(super) fn accept(&mut self, id: LinkId, route: Route, peer: SocketAddr) -> bool {
        // The ensemble limits its open connections. This limit also covers the links that a proxy
        // holds back, and the closed links that linger.
        let settings = self.ensemble.settings();
        if self.links.len() >= settings.max_connections.saturating_mul(2 * settings.members) {
            self.notices.push(Notice::Rejected(peer, "too many connections".to_owned()));
            return false;
        }
        let faults = route.proxy.and_then(|proxy| self.proxies.get(&proxy));
        let conditions = faults.map(|faults| faults.conditions).unwrap_or_default();
        self.links.insert(id, ClientLink::new(route, peer, conditions));
        self.busy_links.insert(id);
        true
    }

    pub(super) fn wants_input(&self, id: LinkId) -> bool {
        let max_frame_bytes = self.ensemble.settings().max_frame_bytes;
        self.links.get(&id).is_some_and(|link| link.wants_input(max_frame_bytes))
    }

    pub(super) fn push_input(&mut self, id: LinkId, bytes: &[u8], now: Instant) {
        let Some(link) = self.links.get_mut(&id) else { return };
        if !matches!(link.state, LinkState::Closed { .. }) {
            link.input.push(bytes, link.conditions.to_server.delay, now);
            self.busy_links.insert(id);
        }
    }

    /// Records the end of the client's input. If `is_broken` is false, the client may still read.
    pub(super) fn end_input(&mut self, id: LinkId, is_broken: bool, now: Instant) {
        let Some(link) = self.links.get_mut(&id) else { return };
        self.busy_links.insert(id);
        link.input.close(link.conditions.to_server.delay, now);
        if is_broken || link.conditions.is_partitioned {
            link.is_broken = true;
            link.output.discard();
        }
        // The client is gone, so it cannot retransmit the bytes that the partition has dropped.
        if link.conditions.is_partitioned {
            link.input.discard();
            if link.state == LinkState::New {
                self.close(id, now);
            }
        }
    }

    /// Offers the output of each link to `send`, with a flag that is true if the output consists of
    /// frames. `send` returns how many bytes it took, or `None` if the connection is broken.
    /// Returns the links that have ended.
    pub(super) fn flush(
        &mut self,
        now: Instant,
        mut send: impl FnMut(LinkId, &[u8], bool) -> Option<usize>,
    ) -> Vec<LinkId> {
        let mut finished = Vec::new();
        for id in std::mem::take(&mut self.busy_links) {
            let Some(link) = self.links.get_mut(&id) else { continue };
            if !link.sendable_bytes().is_empty() {
                match send(id, link.sendable_bytes(), link.has_handshake) {
                    Some(len) => link.output.take(len),
                    None => self.end_input(id, true, now),
                }
            }
            match self.links.get(&id) {
                Some(link) if link.is_finished(now) => {
                    self.links.remove(&id);
                    finished.push(id);
                }
                Some(link) if !link.is_idle() => _ = self.busy_links.insert(id),
                _ => {}
            }
        }
        finished
    }

    // ---- faults ----

    pub(super) fn add_proxy(&mut self) -> ProxyId {
        self.last_proxy_id += 1;
        self.proxies.insert(self.last_proxy_id, Faults::default());
        self.last_proxy_id
    }

    pub(super) fn faults(&mut self, proxy: ProxyId) -> Option<&mut Faults> {
        self.proxies.get_mut(&proxy)
    }

    /// Changes the network conditions of a proxy, for its present and future connections.
    pub(super) fn change_conditions(
        &mut self,
        proxy: ProxyId,
        now: Instant,
        how: impl Fn(&mut NetworkConditions),
    ) {
        let Some(faults) = self.proxies.get_mut(&proxy) else { return };
        how(&mut faults.conditions);
        for link in self.links.values_mut().filter(|link| link.route.proxy == Some(proxy)) {
            link.conditions = faults.conditions;
            if link.conditions.to_server.delay.is_zero() {
                link.input.deliver_all();
            }
            if link.conditions.to_client.delay.is_zero() {
                link.output.deliver_all();
            }
            if let LinkState::Closed { since } = &mut link.state {
                *since = now;
            }
        }
    }

    /// Closes all connections of a proxy on both sides, and drops the bytes in transit.
    pub(super) fn cut(&mut self, proxy: ProxyId, now: Instant) {
        let links = self.links.iter().filter(|(_, link)| link.route.proxy == Some(proxy));
        for id in links.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.end_input(id, true, now);
            self.close(id, now);
        }
    }

    /// Resumes the request that has waited for this action.
    pub(super) fn action_ended(&mut self, proxy: ProxyId, action: FaultId) {
        if let Some(faults) = self.proxies.get_mut(&proxy) {
            faults.set_happened(action);
        }
        for link in self.links.values_mut().filter(|link| link.route.proxy == Some(proxy)) {
            link.awaited_actions.retain(|id| *id != action);
        }
    }

    // ---- the ensemble's side ----

    /// Fires the expired timers, and passes all available input to the ensemble.
    pub(super) fn run(&mut self, now: Instant) {
        self.ensemble.tick(now);
        self.perform_effects(now);
        for id in Vec::from_iter(self.busy_links.iter().copied()) {
            if let Some(link) = self.links.get_mut(&id) {
                link.input.deliver_due(now);
                link.output.deliver_due(now);
            }
            while self.run_next_step(id, now).is_some() {
                self.perform_effects(now);
            }
        }
    }

    /// Returns when [`Network::run`] has something to do, which may be `now`.
    pub(super) fn deadline(&self, now: Instant) -> Option<Instant> {
        let links = self.busy_links.iter().filter_map(|id| self.links.get(id));
        let times = links.filter_map(|link| {
            if link.next_step(&self.ensemble).is_some() { Some(now) } else { link.deadline() }
        });
        times.chain(self.ensemble.deadline()).min()
    }

    /// Takes the next step of a link. Returns `None` if the link has nothing to do.
    fn run_next_step(&mut self, id: LinkId, now: Instant) -> Option<()> {
        let link = self.links.get_mut(&id)?;
        match link.next_step(&self.ensemble)? {
            LinkStep::Open => {
                let connection = self.ensemble.accept(link.route.member, link.peer, now);
                link.state = LinkState::Open(connection);
                self.links_by_connection.insert(connection, id);
            }
            LinkStep::Frame(connection, len) => self.pass_frame(id, connection, len, now)?,
            LinkStep::Unframed(connection) => {
                self.ensemble.receive(connection, link.input.arrived_bytes(), now);
                link.input.take(usize::MAX);
            }
            LinkStep::Close => self.close(id, now),
        }
        Some(())
    }

    /// Passes the next frame to the ensemble, unless a fault prevents that.
    fn pass_frame(
        &mut self,
        id: LinkId,
        connection: ConnectionId,
        len: usize,
        now: Instant,
    ) -> Option<()> {
        let link = self.links.get_mut(&id)?;
        let frame = link.input.arrived_bytes().get(..len)?;
        let faults =
            link.route.proxy.and_then(|proxy| Some(proxy).zip(self.proxies.get_mut(&proxy)));
        let mut hits = Vec::new();
        if let Some((proxy, faults)) = faults {
            if link.next_request_hits.is_none() && link.has_handshake && faults.has_armed_faults() {
                let hits = link
                    .next_request_hits
                    .insert(faults.take_hits(&server::opcodes_and_paths(frame)));
                link.awaited_actions
                    .extend(hits.iter().filter(|hit| hit.fault.is_none()).map(|hit| hit.id));
                self.notices
                    .extend(link.awaited_actions.iter().map(|id| Notice::Action(proxy, *id)));
                return Some(());
            }
            hits = link.next_request_hits.take().unwrap_or_default();
            hits.iter().filter(|hit| !loses_reply(hit)).for_each(|hit| faults.set_happened(hit.id));
        }
        if hits.iter().any(|hit| hit.fault == Some(Fault::LoseRequest)) {
            self.close(id, now);
            return Some(());
        }
        if trace::is_enabled() {
            trace::log_request(link.route.member, self.ensemble.session_of(connection), frame);
        }
        match hits.first() {
            Some(&FaultHit { fault: Some(Fault::Refuse(code)), part, .. })
                if !matches!(part, RequestPart::Read { .. }) =>
            {
                self.ensemble.refuse(connection, frame, code, now);
            }
            _ => self.ensemble.receive(connection, frame, now),
        }
        if let Some(fault) = reply_fault(&hits, frame) {
            let ids = hits.iter().filter(|hit| loses_reply(hit)).map(|hit| hit.id).collect();
            link.reply_faults.extend(reply::xid_of_frame(frame).map(|xid| (xid, fault, ids)));
        }
        link.has_handshake = true;
        link.input.take(len);
        Some(())
    }

    fn perform_effects(&mut self, now: Instant) {
        let history = self.ensemble.history();
        if trace::is_enabled() {
            history.iter().skip(self.traced_history_len).for_each(trace::log_transaction);
        }
        self.traced_history_len = history.len();
        while let Some(effect) = self.ensemble.next_effect() {
            match effect {
                Effect::Send(connection, frame) => _ = self.send(connection, frame, now),
                Effect::Close(connection) => {
                    if let Some(&id) = self.links_by_connection.get(&connection) {
                        self.close(id, now);
                    }
                }
                Effect::Committed(record) => self.notices.push(Notice::Committed(record)),
                Effect::Unimplemented(what) => self.notices.push(Notice::Unimplemented(what)),
                Effect::Rejected(connection, why) => {
                    let link =
                        self.links_by_connection.get(&connection).and_then(|id| self.links.get(id));
                    self.notices.extend(link.map(|link| Notice::Rejected(link.peer, why)));
                }
            }
        }
    }

    fn send(&mut self, connection: ConnectionId, frame: Vec<u8>, now: Instant) -> Option<()> {
        let id = *self.links_by_connection.get(&connection)?;
        let link = self.links.get_mut(&id)?;
        // The first frame is the handshake, which has no header.
        if std::mem::replace(&mut link.has_replied, true) && trace::is_enabled() {
            self.ensemble.session_of(connection).and_then(|id| trace::log_reply(id, &frame));
        }
        let fault = link
            .reply_faults
            .iter()
            .position(|(xid, ..)| reply::xid_of_frame(&frame) == Some(*xid));
        let frame = match fault {
            Some(at) => {
                let (_, fault, ids) = link.reply_faults.remove(at);
                if let Some(faults) = link.route.proxy.and_then(|id| self.proxies.get_mut(&id)) {
                    ids.into_iter().for_each(|id| faults.set_happened(id));
                }
                fault.apply(frame)
            }
            None => Some(frame),
        };
        match frame {
            None => self.close(id, now),
            Some(_) if link.is_broken => {}
            Some(_)
                if link.output.len()
                    > MAX_OUTPUT_BYTES + self.ensemble.settings().max_frame_bytes =>
            {
                self.notices.push(Notice::Rejected(link.peer, "it does not read".to_owned()));
                self.end_input(id, true, now);
                self.close(id, now);
            }
            Some(frame) => {
                link.output.push(&frame, link.conditions.to_client.delay, now);
                self.busy_links.insert(id);
            }
        }
        Some(())
    }

    /// Closes a link at the ensemble. The client still gets the output so far.
    fn close(&mut self, id: LinkId, now: Instant) {
        let Some(link) = self.links.get_mut(&id) else { return };
        match link.state {
            LinkState::New => {}
            LinkState::Open(connection) => {
                self.links_by_connection.remove(&connection);
                self.ensemble.disconnected(connection, now);
            }
            LinkState::Closed { .. } => return,
        }
        link.state = LinkState::Closed { since: now };
        link.input.discard();
        link.output.close(link.conditions.to_client.delay, now);
        self.busy_links.insert(id);
    }
}

/// Returns how the faults in `hits` change the reply to `request`, or `None` if they do not.
fn reply_fault(hits: &[FaultHit], request: &[u8]) -> Option<ReplyFault> {
    if hits.iter().any(|hit| hit.fault == Some(Fault::LoseReply)) {
        return Some(ReplyFault::Lose);
    }
    let refusals = hits.iter().filter_map(|hit| match hit.fault {
        Some(Fault::Refuse(code)) => Some((hit.part, code)),
        _ => None,
    });
    match refusals.clone().next()? {
        (RequestPart::Whole, _) => None,
        (RequestPart::Write { index, count }, code) => {
            Some(ReplyFault::FailTransaction { index, count, code })
        }
        (RequestPart::Read { .. }, _) => {
            let reads = server::opcodes_and_paths(request).into_iter().skip(1).enumerate();
            let reads = reads.map(|(index, (op, _))| {
                let refusal =
                    refusals.clone().find(|(part, _)| *part == RequestPart::Read { index });
                Some((OpCode::from_raw(op)?, refusal.map(|(_, code)| code)))
            });
            reads.collect::<Option<_>>().map(ReplyFault::FailReads)
        }
    }
}

/// Whether the fault drops the reply. Such a fault counts as happened only when the ensemble
/// replies.
fn loses_reply(hit: &FaultHit) -> bool {
    hit.fault == Some(Fault::LoseReply)
}
