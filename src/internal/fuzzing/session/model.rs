//! Records what the machine must deliver: an outcome for each request, and an end for each watch.

use std::collections::{BTreeMap, HashMap};

use crate::proto::event::EventKind;
use crate::session::batch_replies::{BatchOutcome, BatchReplies};
use crate::session::state::SessionState;
use crate::session::watches::WatchId;
use crate::session::{Change, Effect, Failure, Outcome, Request};

/// The number of a request, in the order of sending.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RequestToken(u32);

/// One request of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct BatchRequest {
    token: RequestToken,
    index: u32,
}

impl BatchRequest {
    /// Returns a path that no other request has.
    pub(super) fn path(self) -> String {
        format!("{BATCH_PATH_PREFIX}{}/{}", self.token.0, self.index)
    }

    pub(super) fn of_path(path: &str) -> Option<Self> {
        let (token, index) = path.strip_prefix(BATCH_PATH_PREFIX)?.split_once('/')?;
        Some(Self { token: RequestToken(token.parse().ok()?), index: index.parse().ok()? })
    }
}

const BATCH_PATH_PREFIX: &str = "/batch/";

/// What a server replied to one request of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum RecordedReply {
    Reply { code: i32, zxid: i64, body: Vec<u8> },
    TooLarge,
}

/// Whether a reply has arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Arrival {
    Possible,
    Certain,
    /// The reply came out of order. It is lost with the connection unless the earlier replies
    /// arrive.
    OutOfOrder,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ExpectedOutcome {
    Answer,
    /// A batch with this number of requests.
    Answers(u32),
    /// The reply to credentials. It may arrive on a later connection, or in a later session.
    Acknowledgement,
}

/// Carries out effects like the IO thread, and records what is still outstanding.
#[derive(Debug, Default)]
pub(super) struct Model {
    pub(super) effects: Vec<Effect<RequestToken, WatchId>>,
    expected: BTreeMap<RequestToken, ExpectedOutcome>,
    /// The replies of the current server to requests in batches.
    responses: BTreeMap<BatchRequest, (RecordedReply, Arrival)>,
    /// Whether the current server sent messages that were not recorded.
    pub(super) has_forged_reply: bool,
    /// The watches that have not ended. The value is true once the server has confirmed the watch.
    watches: HashMap<WatchId, bool>,
    request_count: u32,
    last_watch_id: u64,
    published_state: Option<SessionState>,
    announced_state: Option<SessionState>,
}

impl Model {
    pub(super) fn new_request(&mut self) -> RequestToken {
        self.expect(ExpectedOutcome::Answer)
    }

    /// Returns a batch of `count` requests.
    pub(super) fn new_batch(&mut self, count: u32) -> (RequestToken, Vec<BatchRequest>) {
        let token = self.expect(ExpectedOutcome::Answers(count));
        (token, (0..count).map(|index| BatchRequest { token, index }).collect())
    }

    /// Records the server's reply to this request. A server replies to each request only once.
    pub(super) fn record(&mut self, member: BatchRequest, response: RecordedReply, in_order: bool) {
        let arrival = if in_order { Arrival::Possible } else { Arrival::OutOfOrder };
        assert_eq!(self.responses.insert(member, (response, arrival)), None, "{member:?}");
    }

    /// Records that all replies so far have arrived.
    pub(super) fn mark_all_arrived(&mut self) {
        for (_, arrival) in
            self.responses.values_mut().filter(|(_, arrival)| *arrival == Arrival::Possible)
        {
            *arrival = Arrival::Certain;
        }
    }

    /// Forgets the replies of the previous server.
    pub(super) fn reset_for_new_server(&mut self) {
        self.responses.clear();
        self.has_forged_reply = false;
    }

    pub(super) fn new_auth(&mut self) -> RequestToken {
        self.expect(ExpectedOutcome::Acknowledgement)
    }

    fn expect(&mut self, what: ExpectedOutcome) -> RequestToken {
        self.request_count += 1;
        self.expected.insert(RequestToken(self.request_count), what);
        RequestToken(self.request_count)
    }

    pub(super) fn new_watch(&mut self) -> WatchId {
        self.last_watch_id += 1;
        self.watches.insert(WatchId(self.last_watch_id), false);
        WatchId(self.last_watch_id)
    }

    /// Returns the number of outstanding outcomes, to estimate the memory that they take.
    pub(super) fn len(&self) -> usize {
        let each = |expected: &ExpectedOutcome| {
            if let ExpectedOutcome::Answers(count) = expected { *count as usize } else { 1 }
        };
        self.expected.values().map(each).sum::<usize>() + self.watches.len()
    }

    pub(super) fn confirmed_watch_count(&self) -> usize {
        self.watches.values().filter(|armed| **armed).count()
    }

    /// Returns the state that all threads read.
    pub(super) fn state(&self) -> SessionState {
        self.published_state.unwrap_or(SessionState::Connecting)
    }

    /// Whether a reply is among the pending effects, or a batch is still outstanding.
    pub(super) fn has_reply(&self) -> bool {
        let in_batch =
            self.expected.values().any(|expected| matches!(expected, ExpectedOutcome::Answers(_)));
        in_batch
            || self.effects.iter().any(|effect| match effect {
                Effect::Done { token, outcome, .. } => {
                    let is_reply = match outcome {
                        Outcome::Reply(_) | Outcome::Failed(Failure::TooLarge { .. }) => true,
                        Outcome::Failed(_) | Outcome::Batch(_) => false,
                    };
                    is_reply && self.expected.get(token) == Some(&ExpectedOutcome::Answer)
                }
                _ => false,
            })
    }

    pub(super) fn apply_effects(&mut self) {
        let mut last_failed = None;
        for effect in std::mem::take(&mut self.effects) {
            match effect {
                Effect::Done { token, mut outcome, armed, count } => {
                    let expected = self.expected.remove(&token);
                    assert!(expected.is_some(), "{token:?} ends twice: {outcome:?}");
                    let (failed, in_order) = match (&mut outcome, expected) {
                        (Outcome::Batch(answers), Some(ExpectedOutcome::Answers(sent))) => {
                            assert_eq!(count, sent, "{token:?}");
                            let failed = self.check_answers(token, sent, answers);
                            (failed, !failed)
                        }
                        (Outcome::Batch(_), expected) => {
                            assert!(
                                matches!(expected, Some(ExpectedOutcome::Answers(_))),
                                "{token:?}: {expected:?}"
                            );
                            (false, false)
                        }
                        (other, Some(ExpectedOutcome::Answers(sent))) => {
                            assert_eq!(sent, 0, "a batch ends as {other:?}");
                            (false, false)
                        }
                        (Outcome::Failed(failure), expected) => {
                            assert_eq!(count, 1);
                            self.check_failure(*failure);
                            (expected == Some(ExpectedOutcome::Answer), false)
                        }
                        (Outcome::Reply(reply), expected) => {
                            assert_eq!(count, 1);
                            (false, reply.code == 0 && expected == Some(ExpectedOutcome::Answer))
                        }
                    };
                    if failed {
                        assert!(Some(token) > last_failed, "not the oldest first");
                        last_failed = Some(token);
                    }
                    if in_order {
                        let mut earlier = self.expected.range(..token);
                        let passed = |(_, expected): (_, &ExpectedOutcome)| {
                            *expected == ExpectedOutcome::Acknowledgement
                        };
                        assert!(earlier.all(passed), "overtaken");
                    }
                    if let Some((_, id)) = armed {
                        assert!(matches!(outcome, Outcome::Reply(_)));
                        assert_eq!(self.watches.insert(id, true), Some(false), "{id:?}");
                    }
                }
                Effect::Unsent(Request { count, change, token, .. }) => {
                    let expected = self.expected.remove(&token);
                    let sent = match expected {
                        Some(ExpectedOutcome::Answers(sent)) => sent,
                        expected => u32::from(expected == Some(ExpectedOutcome::Answer)),
                    };
                    assert_eq!(count, sent, "{token:?}: {expected:?}");
                    assert!(Some(token) > last_failed, "not the oldest first");
                    last_failed = Some(token);
                    assert!(!self.state().is_connected());
                    if let Some(Change::Arm(arming)) = change.map(|change| *change) {
                        assert_eq!(self.watches.remove(&arming.id), Some(false));
                    }
                }
                Effect::Fire { id, sink, event, last } => {
                    assert_eq!(id, sink);
                    assert_eq!(self.watches.get(&id), Some(&true), "{id:?} hears {event:?}");
                    assert_eq!(event.state, self.state());
                    assert!(last || event.kind != EventKind::Ended);
                    if last {
                        self.watches.remove(&id);
                    }
                }
                Effect::Forget { id, sink } => {
                    assert_eq!(id, sink);
                    assert!(self.watches.remove(&id).is_some(), "{id:?} is forgotten twice");
                }
                Effect::Publish(next) => {
                    assert!(self.state().may_become(next), "{:?} to {next:?}", self.state());
                    self.published_state = Some(next);
                }
                Effect::Announce(state) => {
                    assert_eq!(state, self.state());
                    assert_ne!(self.announced_state, Some(state), "announced twice");
                    self.announced_state = Some(state);
                }
            }
        }
        assert_eq!(self.announced_state, self.published_state, "published and not announced");
    }

    /// Checks that each request of a batch got the server's reply. Returns whether any request was
    /// lost.
    fn check_answers(&self, token: RequestToken, count: u32, answers: &mut BatchReplies) -> bool {
        let mut lost = None;
        for (index, ended) in (0..count).zip(answers.take_each()) {
            let member = BatchRequest { token, index };
            let response = self.responses.get(&member);
            match ended {
                BatchOutcome::Failed(Failure::TooLarge { .. }) => {
                    assert!(
                        self.has_forged_reply
                            || response
                                .is_some_and(|(response, _)| *response == RecordedReply::TooLarge)
                    );
                }
                BatchOutcome::Failed(failure) => {
                    self.check_failure(failure);
                    assert!(lost.is_none_or(|lost| lost == failure), "{lost:?}, {failure:?}");
                    lost = Some(failure);
                    let arrival = response.is_some_and(|(_, arrival)| *arrival == Arrival::Certain);
                    assert!(
                        self.has_forged_reply || !arrival,
                        "{member:?} had an answer: {response:?}"
                    );
                    continue;
                }
                BatchOutcome::Reply { code, zxid, body } => {
                    let body = body.as_received();
                    let same = response.is_some_and(|(response, _)| match response {
                        RecordedReply::TooLarge => false,
                        RecordedReply::Reply { code: c, zxid: z, body: b } => {
                            // The zxid of a refusal is not used.
                            *c == code
                                && *z == zxid
                                && (**b == *body || code != 0 && body.is_empty())
                        }
                    });
                    assert!(
                        self.has_forged_reply || same,
                        "{member:?}: {code} {body:?}, said {response:?}"
                    );
                }
            }
            assert_eq!(lost, None, "{member:?} was answered behind one that was lost");
        }
        lost.is_some()
    }

    /// Checks that the published state matches `failure`. For example, a caller that gets
    /// `ConnectionLoss` must not see a connected state afterwards.
    fn check_failure(&self, failure: Failure) {
        let state = self.state();
        match failure {
            Failure::Refused(_) | Failure::TooManyEphemerals => {
                unreachable!("only the IO thread refuses so")
            }
            Failure::TooLarge { .. } => assert!(state.is_connected()),
            Failure::ConnectionLoss { sent } => assert!(sent && !state.is_connected()),
            Failure::SessionExpired { sent } => assert!(sent && state == SessionState::Expired),
            Failure::AuthFailed { sent } => assert!(sent && state == SessionState::AuthFailed),
            Failure::Closed { sent } => assert!(sent && state == SessionState::Closed),
            Failure::Timeout { .. } => unreachable!("the machine times nothing out"),
        }
    }

    pub(super) fn assert_complete(&self) {
        assert!(self.expected.is_empty(), "never answered: {:?}", self.expected);
        assert!(self.watches.is_empty(), "never ended: {:?}", self.watches);
    }
}
