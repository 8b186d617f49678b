//! Lets the helper process act for a zkctl that is stopped, as by Ctrl-Z.
//!
//! zkctl keeps announcing the time until its session's deadline, plus a margin. The helper acts if
//! that time passes without another announcement, so it never acts while zkctl runs.
//!
//! With a session timeout of 8 s, counted from the last heartbeat that a server has answered:
//!
//! | after | what happens |
//! |---|---|
//! | 6 s | the session's deadline: a running zkctl kills or pauses the command |
//! | 7 s | the helper does so; the margin of 1 s covers one heartbeat that was not announced |
//! | 8 s | the servers may expire the session |
//!
//! A reconnect can move the deadline by more than the margin. If zkctl is stopped before it has
//! announced that, the helper acts at the earlier time.

use std::os::fd::OwnedFd;
use std::time::{Duration, Instant};
use std::{io, thread};

use crossbeam_channel::{RecvTimeoutError, Sender, unbounded};
use zookeeper_blocking::Session;

use super::job::POLL_INTERVAL;
use super::messages::{Action, Deadline, Message, Reader, Writer};

/// A session, and what must happen to a command at its deadline.
#[derive(Clone)]
pub(super) struct DeadlineRule {
    session: Session,
    action: Action,
    is_ending: bool,
}

impl DeadlineRule {
    pub(super) fn new(session: &Session, action: Action) -> Self {
        Self { session: session.clone(), action, is_ending: false }
    }

    fn time_left(&self) -> Option<Duration> {
        self.session.deadline()?.checked_duration_since(Instant::now())
    }

    fn margin(&self) -> Duration {
        self.session.session_timeout() / 8
    }

    fn announce(&self, helper: &Writer<Message>) {
        let time_left = self.time_left();
        helper.send(&Message::Deadline(Deadline {
            timeout: time_left.unwrap_or_default() + self.margin(),
            action: self.action,
            is_held: time_left.is_some(),
            is_ending: self.is_ending,
        }));
    }
}

/// zkctl's side: announces the deadline until it is dropped. It has a thread of its own, because a
/// slow `ps` or stderr can block the main thread, and a stopped helper can block this one.
pub(super) struct Announcer {
    rule: DeadlineRule,
    updates: Sender<DeadlineRule>,
}

impl Announcer {
    /// Call this before the command starts, so that it never runs without a deadline.
    pub(super) fn start(mut rule: DeadlineRule, helper: Writer<Message>) -> io::Result<Self> {
        rule.announce(&helper);
        let (updates, updated) = unbounded();
        let announcer = Self { rule: rule.clone(), updates };
        thread::Builder::new().name("deadline".into()).spawn(move || {
            loop {
                match updated.recv_timeout(POLL_INTERVAL.max(rule.margin() / 4)) {
                    Ok(update) => rule = update,
                    Err(RecvTimeoutError::Timeout) => {}
                    Err(RecvTimeoutError::Disconnected) => return,
                }
                rule.announce(&helper);
            }
        })?;
        Ok(announcer)
    }

    /// Whether the session's deadline has passed, so that the command must not be resumed.
    pub(super) fn is_overdue(&self) -> bool {
        self.rule.time_left().is_none()
    }

    /// Continues with a new handle of a session that has survived its deadline.
    pub(super) fn renew(&mut self, session: &Session) {
        self.rule.session = session.clone();
        let _ = self.updates.send(self.rule.clone());
    }

    /// Announces that zkctl has begun to end the command.
    pub(super) fn set_ending(&mut self) {
        self.rule.is_ending = true;
        let _ = self.updates.send(self.rule.clone());
    }
}

/// The helper's side: yields zkctl's messages and missed deadlines, until zkctl has ended.
pub(super) struct Events {
    reader: Reader<Message>,
    due: Option<(Instant, Deadline)>,
}

pub(super) enum Event {
    Received(Message),
    Missed(Deadline),
}

impl Events {
    pub(super) fn new(input: OwnedFd) -> Self {
        Self { reader: Reader::new(input), due: None }
    }
}

impl Iterator for Events {
    type Item = Event;

    fn next(&mut self) -> Option<Event> {
        let missed = self.due.take_if(|(time, _)| self.reader.is_silent_until(*time));
        if let Some((_, deadline)) = missed {
            return Some(Event::Missed(deadline));
        }
        let message = self.reader.receive()?;
        if let Message::Deadline(deadline) = message {
            self.due = Instant::now().checked_add(deadline.timeout).map(|time| (time, deadline));
        }
        Some(Event::Received(message))
    }
}
