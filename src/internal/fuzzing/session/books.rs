//! Records what the machine must deliver: an outcome for each request, and an end for each watch.

use std::collections::{BTreeMap, HashMap};

use crate::proto::event::EventKind;
use crate::session::batch::{Answers, Ended};
use crate::session::state::SessionState;
use crate::session::watches::WatchId;
use crate::session::{Change, Effect, Failure, Outcome, Request};

/// The number of a request, in the order of sending.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Token(u32);

/// One request of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Member {
    token: Token,
    at: u32,
}

impl Member {
    /// Returns a path that no other request has.
    pub(super) fn path(self) -> String {
        format!("{MEMBER}{}/{}", self.token.0, self.at)
    }

    pub(super) fn of_path(path: &str) -> Option<Self> {
        let (token, at) = path.strip_prefix(MEMBER)?.split_once('/')?;
        Some(Self { token: Token(token.parse().ok()?), at: at.parse().ok()? })
    }
}

const MEMBER: &str = "/batch/";

/// What a server replied to one request of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Said {
    Reply { code: i32, zxid: i64, body: Vec<u8> },
    TooLarge,
}

/// Whether a reply has arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Came {
    Perhaps,
    Surely,
    /// Out of order. If its turn does not come, it is lost with the connection.
    Early,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Owed {
    Answer,
    /// A batch with this number of requests.
    Answers(u32),
    /// Credentials, which survive connections and sessions.
    Acknowledgement,
}

/// Carries out effects like the IO thread, and records what is still outstanding.
#[derive(Debug, Default)]
pub(super) struct Books {
    pub(super) effects: Vec<Effect<Token, WatchId>>,
    owed: BTreeMap<Token, Owed>,
    /// The replies of the current server to requests in batches.
    said: BTreeMap<Member, (Said, Came)>,
    /// Whether that server sent messages that were not recorded.
    pub(super) forged: bool,
    /// The watches that may still have events, and whether the reply that set them has arrived.
    watches: HashMap<WatchId, bool>,
    tokens: u32,
    ids: u64,
    published: Option<SessionState>,
    announced: Option<SessionState>,
}

impl Books {
    pub(super) fn new_request(&mut self) -> Token {
        self.owe(Owed::Answer)
    }

    /// Returns a batch of `count` requests.
    pub(super) fn new_batch(&mut self, count: u32) -> (Token, Vec<Member>) {
        let token = self.owe(Owed::Answers(count));
        (token, (0..count).map(|at| Member { token, at }).collect())
    }

    /// Records the only reply of a server to this request.
    pub(super) fn say(&mut self, member: Member, said: Said, in_turn: bool) {
        let came = if in_turn { Came::Perhaps } else { Came::Early };
        assert_eq!(self.said.insert(member, (said, came)), None, "{member:?}");
    }

    /// Records that all replies so far have arrived.
    pub(super) fn all_came(&mut self) {
        for (_, came) in self.said.values_mut().filter(|(_, came)| *came == Came::Perhaps) {
            *came = Came::Surely;
        }
    }

    /// Forgets the replies of the previous server.
    pub(super) fn new_server(&mut self) {
        self.said.clear();
        self.forged = false;
    }

    pub(super) fn new_auth(&mut self) -> Token {
        self.owe(Owed::Acknowledgement)
    }

    fn owe(&mut self, what: Owed) -> Token {
        self.tokens += 1;
        self.owed.insert(Token(self.tokens), what);
        Token(self.tokens)
    }

    pub(super) fn new_watch(&mut self) -> WatchId {
        self.ids += 1;
        self.watches.insert(WatchId(self.ids), false);
        WatchId(self.ids)
    }

    /// Returns the number of outstanding outcomes, to estimate the memory that they take.
    pub(super) fn len(&self) -> usize {
        let each = |owed: &Owed| if let Owed::Answers(count) = owed { *count as usize } else { 1 };
        self.owed.values().map(each).sum::<usize>() + self.watches.len()
    }

    pub(super) fn armed(&self) -> usize {
        self.watches.values().filter(|armed| **armed).count()
    }

    /// Returns the state that all threads read.
    pub(super) fn state(&self) -> SessionState {
        self.published.unwrap_or(SessionState::Connecting)
    }

    /// Whether the effects that have not been carried out include a reply, or a batch is being
    /// answered.
    pub(super) fn has_reply(&self) -> bool {
        let in_batch = self.owed.values().any(|owed| matches!(owed, Owed::Answers(_)));
        in_batch
            || self.effects.iter().any(|effect| match effect {
                Effect::Done { token, outcome, .. } => {
                    let is_reply = match outcome {
                        Outcome::Reply(_) | Outcome::Failed(Failure::TooLarge { .. }) => true,
                        Outcome::Failed(_) | Outcome::Batch(_) => false,
                    };
                    is_reply && self.owed.get(token) == Some(&Owed::Answer)
                }
                _ => false,
            })
    }

    pub(super) fn carry_out(&mut self) {
        let mut last_failed = None;
        for effect in std::mem::take(&mut self.effects) {
            match effect {
                Effect::Done { token, outcome, armed, count } => {
                    let owed = self.owed.remove(&token);
                    assert!(owed.is_some(), "{token:?} ends twice: {outcome:?}");
                    let (failed, in_order) = match (&outcome, owed) {
                        (Outcome::Batch(answers), Some(Owed::Answers(sent))) => {
                            assert_eq!(count, sent, "{token:?}");
                            let failed = self.check_answers(token, sent, answers);
                            (failed, !failed)
                        }
                        (Outcome::Batch(_), owed) => {
                            assert!(matches!(owed, Some(Owed::Answers(_))), "{token:?}: {owed:?}");
                            (false, false)
                        }
                        (other, Some(Owed::Answers(sent))) => {
                            assert_eq!(sent, 0, "a batch ends as {other:?}");
                            (false, false)
                        }
                        (Outcome::Failed(failure), owed) => {
                            assert_eq!(count, 1);
                            self.check_failure(*failure);
                            (owed == Some(Owed::Answer), false)
                        }
                        (Outcome::Reply(reply), owed) => {
                            assert_eq!(count, 1);
                            (false, reply.code == 0 && owed == Some(Owed::Answer))
                        }
                    };
                    if failed {
                        assert!(Some(token) > last_failed, "not the oldest first");
                        last_failed = Some(token);
                    }
                    if in_order {
                        let mut earlier = self.owed.range(..token);
                        let passed = |(_, owed): (_, &Owed)| *owed == Owed::Acknowledgement;
                        assert!(earlier.all(passed), "overtaken");
                    }
                    if let Some((_, id)) = armed {
                        assert!(matches!(outcome, Outcome::Reply(_)));
                        assert_eq!(self.watches.insert(id, true), Some(false), "{id:?}");
                    }
                }
                Effect::Unsent(Request { count, change, token, .. }) => {
                    let owed = self.owed.remove(&token);
                    let sent = match owed {
                        Some(Owed::Answers(sent)) => sent,
                        owed => u32::from(owed == Some(Owed::Answer)),
                    };
                    assert_eq!(count, sent, "{token:?}: {owed:?}");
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
                    self.published = Some(next);
                }
                Effect::Announce(state) => {
                    assert_eq!(state, self.state());
                    assert_ne!(self.announced, Some(state), "announced twice");
                    self.announced = Some(state);
                }
            }
        }
        assert_eq!(self.announced, self.published, "published and not announced");
    }

    /// Checks that each request of a batch got the server's reply. Returns whether some have none.
    fn check_answers(&self, token: Token, count: u32, answers: &Answers) -> bool {
        let mut lost = None;
        for (at, ended) in (0..count).zip(answers.each()) {
            let member = Member { token, at };
            let said = self.said.get(&member);
            match ended {
                Ended::Failed(Failure::TooLarge { .. }) => {
                    assert!(self.forged || said.is_some_and(|(said, _)| *said == Said::TooLarge));
                }
                Ended::Failed(failure) => {
                    self.check_failure(failure);
                    assert!(lost.is_none_or(|lost| lost == failure), "{lost:?}, {failure:?}");
                    lost = Some(failure);
                    let came = said.is_some_and(|(_, came)| *came == Came::Surely);
                    assert!(self.forged || !came, "{member:?} had an answer: {said:?}");
                    continue;
                }
                Ended::Reply { code, zxid, body } => {
                    let body = body.as_written();
                    let same = said.is_some_and(|(said, _)| match said {
                        Said::TooLarge => false,
                        Said::Reply { code: c, zxid: z, body: b } => {
                            // The zxid of a refusal is not used.
                            (*c, *z) == (code, zxid)
                                && (**b == *body || code != 0 && body.is_empty())
                        }
                    });
                    assert!(self.forged || same, "{member:?}: {code} {body:?}, said {said:?}");
                }
            }
            assert_eq!(lost, None, "{member:?} was answered behind one that was lost");
        }
        lost.is_some()
    }

    /// Checks that a caller that learns of a loss does not read a connected state afterwards.
    fn check_failure(&self, failure: Failure) {
        let state = self.state();
        match failure {
            Failure::TooLarge { .. } => assert!(state.is_connected()),
            Failure::ConnectionLoss { sent } => assert!(sent && !state.is_connected()),
            Failure::SessionExpired { sent } => assert!(sent && state == SessionState::Expired),
            Failure::AuthFailed { sent } => assert!(sent && state == SessionState::AuthFailed),
            Failure::Closed { sent } => assert!(sent && state == SessionState::Closed),
            Failure::Timeout { .. } => unreachable!("the machine times nothing out"),
        }
    }

    pub(super) fn nothing_is_owed(&self) {
        assert!(self.owed.is_empty(), "never answered: {:?}", self.owed);
        assert!(self.watches.is_empty(), "never ended: {:?}", self.watches);
    }
}
