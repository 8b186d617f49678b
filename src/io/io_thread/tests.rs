//! Drives an IO thread one iteration at a time: without a socket, without waiting, and with a clock
//! that the test controls. Callers and callbacks get the same results as from a running client.

use crossbeam_channel::{never, unbounded};

use super::*;
use crate::io::handoff::event::Event;
use crate::io::handoff::in_flight_limit::InFlightLimit;
use crate::io::handoff::slot::{Slot, WaitPolicy};
use crate::io::handoff::watch_events::watch_events;
use crate::io::session_lease::Loss;
use crate::proto::buffer::Buffer;
use crate::proto::connect::ConnectResponse;
use crate::proto::event::EventKind;
use crate::proto::frame::{self, Piece};
use crate::proto::header::{XID_AUTH, XID_NOTIFICATION};
use crate::proto::jute::Writer;
use crate::proto::opcode::OpCode;
use crate::security::Security;
use crate::session::features::ServerFeature;
use crate::session::watches::{WatchId, WatchKind};
use crate::session::{Arming, Change, Failure, Outcome, Request};
use crossbeam_channel::Receiver;

mod credentials;
mod ending;
mod publishing;
mod shared_watches;
mod socket;
mod strict_order;

struct Fixture {
    io: IoThread,
    shared: Arc<Shared>,
    events: Receiver<Event>,
    now: Instant,
}

const TIMEOUT: Duration = Duration::from_secs(8);
const CALLBACK: Sink = Sink::Callback { wants_states: false };
const UNSENT: Failure = Failure::ConnectionLoss { sent: false };

fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

impl Fixture {
    /// Returns the command that closes the client.
    fn close(&self) -> Command {
        Command::Close { deadline: self.now + TIMEOUT, writes_until: self.now }
    }

    fn new() -> Self {
        Self::with(|_| ())
    }

    fn with(change: impl FnOnce(&mut Setup)) -> Self {
        let options = Options {
            timeout: TIMEOUT,
            read_only: true,
            first_xid: 1,
            may_need_sasl: false,
            max_reply: 1 << 20,
            max_request: 1 << 20,
            max_log_record: 2 << 20,
        };
        let mut setup = Setup {
            label: Arc::default(),
            stack_size: None,
            options,
            hosts: HostList::new(Vec::new(), false, fastrand::Rng::with_seed(1)),
            has_default_timeout: false,
            connect_timeout: Duration::MAX,
            renews_session: true,
            merge_reads: false,
            sync_heartbeats: true,
            when_disconnected: WhenDisconnected::Wait,
            call_order: CallOrder::Independent,
            max_in_flight: 100,
            max_unsent_bytes: 1 << 30,
            auths: Vec::new(),
            security: Security::default(),
            session_to_attach: None,
            first_result: None,
            listeners: Vec::new(),
            monitors: Vec::new(),
            failback_interval: None,
        };
        change(&mut setup);
        let poll = Poll::new().unwrap();
        let (requests, queue) = unbounded();
        let (received, events) = unbounded();
        let limit = InFlightLimit::new(setup.max_in_flight, setup.max_unsent_bytes);
        let shared = Arc::new(Shared::new(
            requests,
            received,
            std::sync::Weak::new(),
            limit,
            setup.security.clone(),
            never(),
            never(),
        ));
        let io = IoThread::new(setup, poll, queue, shared.clone());
        Self { io, shared, events, now: Instant::now() }
    }

    /// A client whose session 7 is established.
    fn connected() -> Self {
        let mut fixture = Self::new();
        fixture.connect(7, false);
        fixture
    }

    fn iterate(&mut self) {
        self.io.take_commands(self.now);
        self.io.tick(self.now);
        self.io.apply_effects(self.now);
    }

    fn pass(&mut self, time: Duration) {
        self.now += time;
        self.iterate();
    }

    /// A server grants session `id`, or refuses it if that is 0.
    fn connect(&mut self, id: i64, read_only: bool) {
        self.io.send_pending_auths();
        self.io.machine.connected(self.now, TIMEOUT);
        let timeout_ms = if id == 0 { 0 } else { TIMEOUT.as_millis() as i32 };
        let password = vec![9; 16];
        let read_only = Some(read_only);
        let answer = ConnectResponse { timeout_ms, session_id: id, password, read_only };
        let mut bytes = Vec::new();
        answer.encode(&mut bytes);
        self.piece(&bytes);
    }

    /// A frame of the server arrives, as `IoThread::receive` handles it.
    fn piece(&mut self, bytes: &[u8]) {
        self.io.has_unpublished_progress = true;
        match self.io.machine.on_piece(Piece::Frame(bytes), self.now, &mut self.io.effects) {
            Ok(()) => self.io.store_deliveries(self.now),
            Err(drop) => {
                self.io.on_disconnect(drop, self.now);
                self.io.machine.disconnected(&mut self.io.effects);
            }
        }
        self.io.apply_effects(self.now);
    }

    fn reply(&mut self, xid: i32, err: i32, body: &[u8]) {
        let mut bytes = Vec::new();
        let mut writer = Writer::new(&mut bytes);
        writer.i32(xid);
        writer.i64(5);
        writer.i32(err);
        bytes.extend_from_slice(body);
        self.piece(&bytes);
    }

    fn lose(&mut self) {
        self.io.machine.disconnected(&mut self.io.effects);
        self.io.apply_effects(self.now);
    }

    /// The operations that were written since the last call.
    fn wrote(&mut self) -> Vec<i32> {
        let bytes = self.io.machine.output().to_vec();
        if !bytes.is_empty() {
            self.io.machine.wrote(bytes.len());
        }
        let mut ops = Vec::new();
        let mut rest = &bytes[..];
        while let Some((len, after)) = rest.split_first_chunk() {
            let (frame, after) = after.split_at(i32::from_be_bytes(*len) as usize);
            ops.push(i32::from_be_bytes(frame[4..8].try_into().unwrap()));
            rest = after;
        }
        ops
    }

    fn submit_of(&self, token: Completion, len: usize, change: Option<Change<Sink>>) -> Submit {
        let mut frame = Buffer::default();
        frame::append_request(&mut frame, OpCode::GetData, |out| {
            out.extend_from_slice(&vec![0; len])
        });
        assert!(self.shared.in_flight_limit.try_acquire(1, frame.len()), "there is a permit");
        let op = OpCode::GetData;
        let change = change.map(Box::new);
        let request = Request { frame, count: 1, op, change, token };
        Submit { request, epoch: self.io.machine.epoch(), pipeline: None }
    }

    /// Queues a request of `len` bytes as a caller does.
    fn submit(&self, len: usize) -> Slot {
        let slot = Slot::new();
        let submit = self.submit_of(Completion::slot(&slot), len, None);
        self.shared.command(Command::Submit(submit)).unwrap();
        slot
    }

    /// Queues a request as a recipe does.
    fn always_waiting(&self) -> Slot {
        let slot = Slot::new();
        let submit = self.submit_of(Completion::slot(&slot), 5, None);
        self.shared.command(Command::Submit(waiting_always(submit))).unwrap();
        slot
    }

    /// Queues a request that sets the watch `id` with a callback.
    fn watch(&self, id: u64) -> Slot {
        self.watch_by(id, CALLBACK)
    }

    fn watch_by(&self, id: u64, sink: Sink) -> Slot {
        let slot = Slot::new();
        let path = "/a".into();
        let kind = WatchKind::Data;
        let arming = Arming { path, kind, id: WatchId(id), sink };
        let submit = self.submit_of(Completion::slot(&slot), 5, Some(Change::Arm(arming)));
        self.shared.command(Command::Submit(submit)).unwrap();
        slot
    }

    fn add_auth(&self) -> Slot {
        self.auth(false)
    }

    fn auth(&self, is_kept: bool) -> Slot {
        assert!(self.shared.in_flight_limit.try_acquire(1, 0), "there is a permit");
        let slot = Slot::new();
        let scheme = "digest".into();
        let credential = b"a:b".to_vec().into();
        let token = Completion::slot(&slot);
        self.shared.command(Command::AddAuth { scheme, credential, is_kept, token }).unwrap();
        slot
    }

    fn give_up(&self, slot: &Slot) {
        assert!(!slot.abandon().unwrap(), "it was not sent");
        self.shared.command(Command::Abandoned).unwrap();
    }

    /// The watches whose callbacks were dropped without an event.
    fn forgotten(&self) -> Vec<u64> {
        let forgotten = |event| if let Event::Forget(id) = event { Some(id.0) } else { None };
        self.events.try_iter().filter_map(forgotten).collect()
    }
}

fn failure(slot: &Slot) -> Option<Failure> {
    match slot.try_take()? {
        Outcome::Failed(failure) => Some(failure),
        other => panic!("{other:?}"),
    }
}

#[test]
fn missing_feature_is_known_for_one_session() {
    let fixture = Fixture::new();
    fixture.shared.published.set_missing_features(3, ServerFeature::CreateWithStat as u8);
    assert!(fixture.shared.published.lacks_feature(ServerFeature::CreateWithStat, 3));
    assert!(!fixture.shared.published.lacks_feature(ServerFeature::CreateWithStat, 4));
    assert!(!fixture.shared.published.lacks_feature(ServerFeature::PersistentWatches, 3));
}

#[test]
fn permit_of_a_call_that_was_abandoned_before_it_was_sent_is_released() {
    // The request is alone in the backlog, or among others. It is abandoned before the client
    // connects.
    for others in [0, 5] {
        let mut fixture = Fixture::new();
        let waiting: Vec<_> = (0..others).map(|_| fixture.submit(5)).collect();
        let late = fixture.submit(5);
        fixture.iterate();
        fixture.give_up(&late);
        let late = fixture.add_auth();
        fixture.iterate();
        fixture.give_up(&late);
        fixture.iterate();
        fixture.connect(7, false);
        assert_eq!(fixture.shared.in_flight_limit.in_flight(), others, "only those that wait");
        assert_eq!(fixture.wrote().len(), 1 + others, "the handshake and their requests");
        for (slot, xid) in waiting.iter().zip(1..) {
            fixture.reply(xid, 0, &[]);
            assert!(matches!(slot.try_take(), Some(Outcome::Reply(_))));
        }
        assert_eq!(fixture.shared.in_flight_limit.in_flight(), 0);
    }
}

#[test]
fn permit_of_a_request_is_free_when_its_reply_is_there() {
    let mut fixture = Fixture::new();
    let (sender, inside) = unbounded();
    let shared = fixture.shared.clone();
    let token = Completion::on_io_thread(move |_| {
        let _ = sender.send(shared.in_flight_limit.in_flight());
    });
    let submit = fixture.submit_of(token, 5, None);
    fixture.shared.command(Command::Submit(submit)).unwrap();
    fixture.iterate();
    fixture.connect(7, false);
    fixture.reply(1, 0, &[]);
    assert_eq!(inside.try_recv(), Ok(0));
}

#[test]
fn credentials_that_nobody_waits_for_make_room_for_the_next() {
    let mut fixture = Fixture::with(|setup| setup.max_in_flight = 2);
    for _ in 0..10 {
        let slot = fixture.add_auth();
        fixture.iterate();
        fixture.give_up(&slot);
    }
}

#[test]
fn callback_of_a_watch_is_dropped_if_its_request_is_never_sent() {
    let mut fixture = Fixture::new();
    let slot = fixture.watch(1);
    fixture.iterate();
    fixture.give_up(&slot);
    fixture.iterate();
    assert_eq!(fixture.forgotten(), [1]);

    let mut fixture = Fixture::with(|setup| setup.when_disconnected = WhenDisconnected::Fail);
    let slot = fixture.watch(2);
    fixture.iterate();
    assert_eq!((fixture.forgotten(), failure(&slot)), (vec![2], Some(UNSENT)));
}

#[test]
fn watch_whose_caller_gave_up_is_removed_when_its_answer_comes() {
    let mut fixture = Fixture::connected();
    let slot = fixture.watch(1);
    fixture.iterate();
    fixture.wrote();
    assert!(slot.abandon().unwrap(), "it was sent");
    fixture.reply(1, 0, &[]);
    assert_eq!(fixture.wrote(), [OpCode::RemoveWatches.raw()]);
    assert!(!fixture.forgotten().is_empty());
    assert_eq!(fixture.shared.published.watch_count(), 0);
}

#[test]
fn watch_gets_the_connection_states_and_then_only_its_end() {
    let mut fixture = Fixture::connected();
    let _slot = fixture.watch_by(1, Sink::Callback { wants_states: true });
    fixture.iterate();
    fixture.reply(1, 0, &[]);
    fixture.lose();
    fixture.connect(7, false);
    fixture.lose();
    fixture.connect(0, false);
    let received = fixture.events.try_iter().filter_map(|event| match event {
        Event::Fire { event, last, .. } => Some((event.kind, event.state, last)),
        _ => None,
    });
    let changed = |state| (EventKind::StateChanged, state, false);
    let lost = changed(SessionState::Disconnected);
    let back = changed(SessionState::Connected);
    let end = (EventKind::Ended, SessionState::Expired, true);
    assert_eq!(received.collect::<Vec<_>>(), [lost, back, lost, end]);
}

#[test]
fn watch_count_falls_with_the_handle() {
    let mut fixture = Fixture::connected();
    let slot = fixture.watch(1);
    fixture.iterate();
    fixture.reply(1, 0, &[]);
    assert!(slot.is_done());
    assert_eq!(fixture.shared.published.watch_count(), 1);
    fixture.shared.command(Command::Unwatch { path: "/a".into(), id: WatchId(1) }).unwrap();
    fixture.iterate();
    assert_eq!(fixture.shared.published.watch_count(), 0);
}

#[test]
fn calls_that_do_not_wait_for_a_connection_wait_for_a_full_socket() {
    let mut fixture = Fixture::with(|setup| setup.when_disconnected = WhenDisconnected::Fail);
    fixture.connect(7, false);
    let sent = fixture.submit(MAX_OUTPUT_BYTES);
    let queued = fixture.submit(5);
    let always_waiting = fixture.always_waiting();
    fixture.iterate();
    assert!(!sent.is_done() && !queued.is_done(), "there is a connection");
    fixture.wrote();
    // The requests fail when the connection is lost. A recipe's request waits for the next
    // connection.
    fixture.lose();
    assert_eq!(failure(&sent), Some(Failure::ConnectionLoss { sent: true }));
    assert_eq!(failure(&queued), Some(UNSENT));
    assert!(!always_waiting.is_done());
    fixture.connect(7, false);
    fixture.wrote();
    fixture.reply(1, 0, &[]);
    assert!(always_waiting.is_done());
}

#[test]
fn only_calls_that_wait_for_it_fail_once_each_server_has_failed() {
    for (when, ends) in [(WhenDisconnected::Wait, false), (WhenDisconnected::TryEachServer, true)] {
        for was_connected in [false, true] {
            let mut fixture = Fixture::with(|setup| setup.when_disconnected = when);
            if was_connected {
                fixture.connect(7, false);
            }
            let always_waiting = fixture.always_waiting();
            let waiting = [fixture.submit(5), fixture.add_auth()];
            fixture.iterate();
            if was_connected {
                // No request has left the outgoing buffer.
                fixture.lose();
            }
            fixture.io.on_all_hosts_failed(fixture.now);
            fixture.iterate();
            assert_eq!(waiting.each_ref().map(Slot::is_done), [ends; 2], "{when:?}");
            assert!(!always_waiting.is_done(), "{when:?}");
        }
    }
}

#[test]
fn no_call_overtakes_those_that_wait_for_a_full_socket() {
    let mut fixture = Fixture::connected();
    let _large = fixture.submit(MAX_OUTPUT_BYTES);
    let first = fixture.submit(5);
    fixture.iterate();
    fixture.wrote();
    let second = fixture.submit(5);
    fixture.iterate();
    fixture.io.send_backlog(fixture.now);
    fixture.reply(1, 0, &[]);
    assert!(!first.is_done());
    fixture.reply(2, 0, &[]);
    assert!(first.is_done() && !second.is_done());
}

fn waiting_always(mut submit: Submit) -> Submit {
    submit.request.token.set_wait_policy(WaitPolicy::Always, false);
    submit
}

/// Queues a background request that is to be sent after `delay`.
fn postpone(fixture: &Fixture, delay: Duration) -> Slot {
    let slot = Slot::new();
    let submit = fixture.submit_of(Completion::slot(&slot), 5, None);
    let submit = waiting_always(submit);
    fixture.shared.in_flight_limit.release(1, submit.request.frame.len());
    fixture.shared.command(Command::Postpone(fixture.now + delay, submit)).unwrap();
    slot
}

#[test]
fn postponed_request_is_sent_at_its_time() {
    let mut fixture = Fixture::connected();
    fixture.wrote();
    let _later = postpone(&fixture, ms(500));
    let _sooner = postpone(&fixture, ms(200));
    fixture.iterate();
    assert_eq!(fixture.io.next_deadline(), Some(fixture.now + ms(200)), "the thread wakes for it");
    assert_eq!(fixture.shared.in_flight_limit.in_flight(), 0);
    assert!(fixture.wrote().is_empty());
    fixture.pass(ms(199));
    assert!(fixture.wrote().is_empty());
    for delay in [1, 300] {
        fixture.pass(ms(delay));
        assert_eq!(fixture.wrote(), [OpCode::GetData.raw()]);
    }
    assert_eq!(fixture.shared.in_flight_limit.in_flight(), 2);
}

#[test]
fn postponed_request_is_sent_at_once_to_a_server_that_accepts_writes_and_before_the_end() {
    let mut fixture = Fixture::connected();
    let _postponed = postpone(&fixture, ms(500));
    fixture.iterate();
    fixture.lose();
    fixture.connect(7, true);
    assert_eq!(fixture.wrote().len(), 1, "a read-only server would refuse it again");
    fixture.lose();
    fixture.connect(7, false);
    assert_eq!(fixture.wrote()[1..], [OpCode::GetData.raw()]);

    let _postponed = postpone(&fixture, ms(500));
    fixture.iterate();
    fixture.shared.command(fixture.close()).unwrap();
    fixture.iterate();
    assert_eq!(fixture.wrote(), [OpCode::GetData.raw(), OpCode::CloseSession.raw()]);
}

#[test]
fn callback_is_called_at_its_deadline_and_then_the_thread_sleeps() {
    let mut fixture = Fixture::connected();
    let ended = |fixture: &Fixture| {
        let events = fixture.events.try_iter();
        events.filter(|event| matches!(event, Event::Complete { .. })).count()
    };
    let callback = |fixture: &Fixture, after: u64| {
        let deadline = fixture.now + ms(after);
        let events = fixture.shared.events.clone();
        let token = Completion::callback(|_| (), Some(deadline), events);
        let submit = fixture.submit_of(token, 5, None);
        fixture.shared.command(Command::Submit(submit)).unwrap();
    };
    callback(&fixture, 1_000);
    callback(&fixture, 300);
    fixture.iterate();
    assert_eq!(fixture.io.next_deadline(), Some(fixture.now + ms(300)));
    fixture.pass(ms(299));
    assert_eq!(ended(&fixture), 0);
    fixture.pass(ms(1));
    assert_eq!(ended(&fixture), 1);
    assert_eq!(fixture.io.next_deadline(), Some(fixture.now + ms(700)), "not before");
    fixture.pass(ms(700));
    assert_eq!(ended(&fixture), 1);
    assert!(fixture.io.next_deadline() > Some(fixture.now), "nothing more is due");
}

#[test]
fn session_is_certain_when_connected_is_reported_and_only_on_a_server_that_writes() {
    for read_only in [false, true] {
        let (first, result) = crossbeam_channel::bounded(1);
        let mut fixture = Fixture::with(|setup| setup.first_result = Some(first));
        fixture.connect(7, read_only);
        assert_eq!(result.try_recv(), Ok(Ok(())));
        assert_eq!(fixture.shared.published.lease().loss().is_some(), read_only);
        fixture.iterate();
        assert_eq!(fixture.shared.published.lease().loss().is_some(), read_only);
    }
}

#[test]
fn lease_says_why_it_ended() {
    type End = fn(&mut Fixture);
    let silence: End = |fixture| fixture.pass(TIMEOUT - session_margin());
    let expired: End = |fixture| {
        fixture.lose();
        fixture.connect(0, false);
    };
    let closed: End = |fixture| fixture.io.shut_down(SessionState::Closed);
    for (end, loss) in [(silence, Loss::Silence), (expired, Loss::Expired), (closed, Loss::Closed)]
    {
        let mut fixture = Fixture::connected();
        let lease = fixture.shared.published.lease();
        assert_eq!(lease.loss(), None);
        end(&mut fixture);
        assert_eq!(lease.loss(), Some(loss));
        if loss == Loss::Expired {
            assert_eq!(fixture.shared.published.lease_until(), None, "there is no session");
        }
    }
}

fn session_margin() -> Duration {
    crate::session::timing::margin(TIMEOUT)
}

#[test]
fn events_reach_a_handle_and_nothing_else_does() {
    let mut fixture = Fixture::connected();
    let (sender, received) = watch_events();
    let path = "/a".into();
    let kind = WatchKind::Data;
    let arming = Arming { path, kind, id: WatchId(1), sink: Sink::Handle(sender) };
    let slot = Slot::new();
    let submit = fixture.submit_of(Completion::slot(&slot), 5, Some(Change::Arm(arming)));
    fixture.shared.command(Command::Submit(submit)).unwrap();
    fixture.iterate();
    fixture.reply(1, 0, &[]);
    let mut body = Vec::new();
    let mut writer = Writer::new(&mut body);
    writer.i32(3);
    writer.i32(3);
    writer.string("/a");
    fixture.reply(XID_NOTIFICATION, 0, &body);
    assert_eq!(received.try_take().unwrap().kind, EventKind::DataChanged);
    assert!(received.is_over());
}
