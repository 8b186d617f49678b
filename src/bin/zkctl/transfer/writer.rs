//! Writes the copied nodes while the command reads the next ones.

use std::sync::Arc;
use std::thread::{self, JoinHandle};

use crossbeam_channel::{Receiver, Sender, bounded};
use zookeeper_blocking::{Client, Code, Error, TransactionOp};

use super::counters::{self, Behind};
use super::retry::{MAX_TRIES, NodeAcl, is_lost, set_acls};
use super::widened::Widened;
use crate::failure::Failure;

/// Collects work, and sends it in bulk from a thread of its own.
pub(super) struct Writer {
    pub(super) next: Work,
    /// One more piece of work may wait while one is written.
    work: Option<Sender<Work>>,
    thread: Option<JoinHandle<Result<Outcome, Failure>>>,
}

/// What is done together, in the order of the fields.
#[derive(Default)]
pub(super) struct Work {
    /// The nodes that get a wider ACL below, with the one that they are to have in the end.
    pub(super) widened: Vec<NodeAcl>,
    /// For nodes that exist. They come first, so that new data is never under an old ACL.
    pub(super) acls: Vec<NodeAcl>,
    pub(super) operations: Vec<TransactionOp<'static>>,
    pub(super) counters: Vec<Behind>,
    /// The widened nodes below which nothing more is written.
    pub(super) left: Vec<String>,
    /// The size of the paths and the data.
    pub(super) bytes: usize,
}

/// What only the writer knows of a copy.
#[derive(Default)]
pub(super) struct Outcome {
    pub(super) counters: counters::Outcome,
    /// How many nodes were not deleted, because they have got children meanwhile.
    pub(super) not_empty: usize,
}

impl Writer {
    pub(super) fn start(client: &Client, widened: &Arc<Widened>) -> Result<Self, Failure> {
        let (client, widened) = (client.clone(), Arc::clone(widened));
        let (work, received) = bounded(1);
        let thread = thread::Builder::new()
            .name("writer".into())
            .spawn(move || write_all(&client, &widened, &received))
            .map_err(|error| Failure::io("a thread", error))?;
        Ok(Self { next: Work::default(), work: Some(work), thread: Some(thread) })
    }

    pub(super) fn send_if_enough(&mut self) -> Result<(), Failure> {
        let Work { acls, operations, counters, bytes, .. } = &self.next;
        let is_enough = acls.len() + operations.len() + counters.len() >= MAX_OPERATIONS;
        if is_enough || *bytes >= ENOUGH_BYTES { self.send() } else { Ok(()) }
    }

    fn send(&mut self) -> Result<(), Failure> {
        let work = std::mem::take(&mut self.next);
        match self.work.as_ref().map(|sender| sender.send(work).map_err(drop)) {
            Some(Ok(())) => Ok(()),
            // The thread has ended early: because of an error.
            _ => self.join().map(drop),
        }
    }

    /// Waits until everything is written.
    pub(super) fn finish(&mut self) -> Result<Outcome, Failure> {
        self.send()?;
        self.join()
    }

    fn join(&mut self) -> Result<Outcome, Failure> {
        self.work = None;
        match self.thread.take().map(JoinHandle::join) {
            Some(Ok(ended)) => ended,
            Some(Err(panic)) => std::panic::resume_unwind(panic),
            None => Ok(Outcome::default()),
        }
    }
}

/// How a copy ends after a signal.
pub(super) fn interrupted() -> Failure {
    Failure::Reported(130)
}

/// Ends at the first error, after the operations that were sent with it.
fn write_all(
    client: &Client,
    widened: &Widened,
    received: &Receiver<Work>,
) -> Result<Outcome, Failure> {
    let mut outcome = Outcome::default();
    for work in received {
        let _turn = widened.begin(work.widened).ok_or_else(interrupted)?;
        set_acls(client, work.acls).into_iter().try_for_each(|(_, set)| set)?;
        outcome.not_empty += write(client, widened, work.operations)?;
        let must_stop = || widened.must_stop();
        if !counters::advance(client, work.counters, &mut outcome.counters, must_stop)? {
            return Err(interrupted());
        }
        widened.narrow(client, &work.left, |_, _| {})?;
    }
    Ok(outcome)
}

/// Sends operations again whose answers were lost: each has the same effect if it is performed
/// twice. Returns how many deletions were refused for a child.
fn write(
    client: &Client,
    widened: &Widened,
    mut operations: Vec<TransactionOp<'static>>,
) -> Result<usize, Error> {
    let (mut not_empty, mut failed) = (0, Ok(()));
    for tries in 1.. {
        let results = client.write_many(operations.iter().cloned());
        let mut again = Vec::new();
        for (operation, result) in operations.into_iter().zip(results) {
            let Err(error) = result else { continue };
            match error.code() {
                _ if is_lost(&error) && tries < MAX_TRIES => again.push(operation),
                // Its parent or its child is sent again too.
                Some(Code::NoNode | Code::NotEmpty) if !again.is_empty() => again.push(operation),
                Some(Code::NoNode) if error.at().is_some_and(|at| at.op == "delete") => {}
                Some(Code::NotEmpty) => not_empty += 1,
                // Created by the last try.
                Some(Code::NodeExists) if tries > 1 => {}
                code => {
                    if let (Some(Code::NodeExists), Some(at)) = (code, error.at()) {
                        widened.forget(&at.path);
                    }
                    failed = failed.and(Err(error));
                }
            }
        }
        if again.is_empty() || failed.is_err() {
            break;
        }
        operations = again;
    }
    failed.map(|()| not_empty)
}

/// The most operations that are handed over together.
const MAX_OPERATIONS: usize = 10_000;
/// The operations are sent when they reach this number of bytes.
const ENOUGH_BYTES: usize = 8 << 20;
