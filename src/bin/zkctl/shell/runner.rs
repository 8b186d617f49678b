//! Runs the lines of a script.
//!
//! If a script goes on after a failure, a line that is one request need not wait for the reply to
//! the line before: a server performs the requests of a session in order. Each stays a request of
//! its own, and results and failures are printed in the order of the lines. All replies are
//! collected before any other kind of line, and before waiting for input.

use std::collections::VecDeque;

use zookeeper_blocking::Error;

use super::State;
use super::line::{Next, ShellLine};
use crate::context::Context;
use crate::failure::Failure;
use crate::request::{Request, Submit};
use crate::script::{self, Refusal};
use crate::text_file::Lines;
use crate::zkcli;

/// The rules of a script.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Ends at the first failure.
    Batch,
    /// Goes on after a failure. The exit code is that of the first.
    KeepGoing,
    /// The same, and with a new session if the old one has ended. Data ends its line.
    Shell,
    /// Has the syntax of zkCli.sh, and goes on after a failure unless no server answers. The next
    /// line makes up for a refusal by the server.
    ZkCli,
}

/// The most bytes in flight, so that the last request still has most of its timeout.
const MAX_IN_FLIGHT: usize = 1 << 20;
/// What a request counts at least: 128 are in flight.
const MIN_SIZE: usize = MAX_IN_FLIGHT / 128;
/// Requests overlap only after this many in a row were answered.
const MIN_STREAK: usize = 32;

/// Runs a file, or stdin if its name is `-`.
pub(crate) fn run_script(context: &Context, file: &str, kind: Kind) -> Result<(), Failure> {
    let mut runner = Runner {
        state: State::new(context.for_script()?, kind),
        in_flight: VecDeque::new(),
        size: 0,
        streak: 0,
        overlaps: None,
        first_code: None,
        last_code: None,
    };
    runner.run(Lines::open(file)?)?;
    runner.first_code.or(runner.last_code).map_or(Ok(()), |code| Err(Failure::Reported(code)))
}

struct Runner {
    state: State,
    /// With the numbers and the contexts of their lines.
    in_flight: VecDeque<(usize, Context, Request)>,
    /// The sum of their sizes.
    size: usize,
    /// How many requests in a row the server has answered.
    streak: usize,
    /// Whether requests may overlap, once that was decided for this streak.
    overlaps: Option<bool>,
    /// The exit code of the first failure that counts for the whole script.
    first_code: Option<u8>,
    /// The exit code of the last line, if it has failed.
    last_code: Option<u8>,
}

impl Runner {
    fn run(&mut self, mut lines: Lines) -> Result<(), Failure> {
        loop {
            if !lines.is_ready() {
                self.finish_all()?;
            }
            let Some(line) = lines.next() else { return self.finish_all() };
            let (number, text) = line.or_else(|failure| self.finish_all().and(Err(failure)))?;
            if let Next::End = self.run_line(number, &text)? {
                return Ok(());
            }
        }
    }

    fn run_line(&mut self, number: usize, text: &str) -> Result<Next, Failure> {
        let words = match self.words(number, text)? {
            Ok(words) if words.is_empty() => return Ok(Next::Line),
            Ok(words) => words,
            Err(failure) => return self.fail(number, failure).map(|()| Next::Line),
        };
        let line = self.state.parser.parse(words);
        if let Some((line, request)) = line.as_ref().ok().and_then(ShellLine::as_request) {
            return self.submit(number, line, request).map(|()| Next::Line);
        }
        self.finish_all()?;
        // This line may set a quota, or choose other servers.
        (self.streak, self.overlaps) = (0, None);
        match self.state.run_parsed(line) {
            Ok(Next::End) => Ok(Next::End),
            ended => self.record(number, ended.map(drop)).map(|()| Next::Line),
        }
    }

    /// The outer failure ends the script, the inner one is that of the line.
    fn words(
        &mut self,
        number: usize,
        text: &str,
    ) -> Result<Result<Vec<String>, Failure>, Failure> {
        if self.state.kind != Kind::ZkCli {
            return match script::split(text) {
                // The next lines may be the rest of the data, and must not be taken for commands.
                Err(open @ Refusal::OpenQuote) => {
                    self.finish_all().and_then(|()| Err(Failure::from(open).at_line(number)))
                }
                words => Ok(words.map_err(Failure::from)),
            };
        }
        let line = zkcli::Line::read(text);
        if let Ok(zkcli::Line { ignored: count @ 1.., .. }) = line {
            self.finish_all()?;
            let words = crate::output::counted(count, "word");
            let note = format!("line {number}: ignoring {words} at the end, as zkCli.sh does");
            self.state.context.note(note)?;
        }
        Ok(line.map(|line| line.words))
    }

    fn submit(
        &mut self,
        number: usize,
        line: &ShellLine,
        request: &dyn Submit,
    ) -> Result<(), Failure> {
        while !self.in_flight.is_empty() && (self.size >= MAX_IN_FLIGHT || !self.may_overlap()) {
            self.finish_next()?;
        }
        self.state.renew()?;
        let context = self.state.context.for_line(&line.output);
        match request.submit(&context) {
            Ok(request) => {
                self.size += request.size.max(MIN_SIZE);
                self.in_flight.push_back((number, context, request));
                Ok(())
            }
            Err(failure) => self.fail(number, failure),
        }
    }

    fn may_overlap(&mut self) -> bool {
        self.state.kind != Kind::Batch
            && self.streak >= MIN_STREAK
            && *self.overlaps.get_or_insert_with(|| has_no_quotas(&self.state.context))
    }

    fn finish_all(&mut self) -> Result<(), Failure> {
        while !self.in_flight.is_empty() {
            self.finish_next()?;
        }
        Ok(())
    }

    fn finish_next(&mut self) -> Result<(), Failure> {
        let Some((number, context, request)) = self.in_flight.pop_front() else { return Ok(()) };
        self.size -= request.size.max(MIN_SIZE);
        let ended = self.state.end(&context, request.finish(&context));
        let is_answered = ended.as_ref().err().is_none_or(is_refusal);
        self.streak = if is_answered { self.streak + 1 } else { 0 };
        self.record(number, ended)
    }

    /// Records the failure of a line that has sent nothing, after the lines before it.
    fn fail(&mut self, number: usize, failure: Failure) -> Result<(), Failure> {
        self.finish_all()?;
        self.record(number, Err(failure))
    }

    /// Prints the failure of a line, or returns it if it ends the script.
    fn record(&mut self, number: usize, ended: Result<(), Failure>) -> Result<(), Failure> {
        self.last_code = None;
        if let Err(failure) = ended {
            let counts = self.state.kind != Kind::ZkCli || !is_refusal(&failure);
            let is_last = match self.state.kind {
                Kind::Batch => true,
                // Each further line would wait as long.
                Kind::ZkCli => matches!(failure, Failure::Client(Error::Connect { .. })),
                Kind::KeepGoing | Kind::Shell => false,
            };
            let failure = failure.at_line(number);
            if is_last {
                return Err(failure);
            }
            self.last_code = Some(failure.report()).filter(|code| *code != 0);
            self.first_code = self.first_code.or_else(|| self.last_code.filter(|_| counts));
        }
        self.state.renew()
    }
}

/// Whether the server has answered no.
fn is_refusal(failure: &Failure) -> bool {
    matches!(failure, Failure::No | Failure::Client(Error::Refused { .. }))
}

/// A server checks a hard quota against the writes that it has completed, so writes that overlap
/// would exceed it.
fn has_no_quotas(context: &Context) -> bool {
    let quotas = |(client, _): (zookeeper_blocking::Client, _)| {
        client.get_children("/zookeeper/quota").is_ok_and(|names| names.is_empty())
    };
    context.client_without_chroot().is_ok_and(quotas)
}
