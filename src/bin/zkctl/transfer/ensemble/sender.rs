//! Sends the requests of a copy from a thread of its own, while the command reads the next nodes.

use std::collections::HashSet;
use std::sync::Arc;
use std::thread::{self, JoinHandle};

use crossbeam_channel::{Receiver, Sender, bounded};
use zookeeper_blocking::{Client, Code, Error, TransactionOp, op};

use super::counters::{self, CounterGap, CounterReport};
use super::servers::Ensemble;
use super::set_acls::{NodeAcl, has_acl, set_acls};
use super::widened::WidenedNodes;
use crate::connection::existence::is_private;
use crate::connection::retry::{MAX_TRIES, is_retryable, repeated};
use crate::failure::Failure;
use crate::transfer::privacy::hides_data;
use crate::transfer::record::{Record, is_below};

pub(super) struct BatchSender {
    /// The batch that is being collected.
    pub(super) batch: WriteBatch,
    /// One more batch may wait while one is written.
    batches: Option<Sender<WriteBatch>>,
    thread: Option<JoinHandle<Result<WriteOutcome, Failure>>>,
}

/// What is done together, in the order of the fields.
#[derive(Default)]
pub(super) struct WriteBatch {
    /// The data of the nodes that get new readers in this batch, so that old data is never under
    /// such an ACL. If that data cannot be written, the node does not get its new ACL.
    pub(super) first: Option<Box<Self>>,
    /// The nodes that get a wider ACL in this batch, each with its final ACL.
    pub(super) widened: Vec<NodeAcl>,
    /// For nodes that exist. They come before `data`, so that new data is never under an old ACL.
    pub(super) acls: Vec<NodeAcl>,
    /// The paths of nodes that exist, with their new data.
    pub(super) data: Vec<(String, Option<Vec<u8>>)>,
    /// Creations and deletions.
    pub(super) operations: Vec<Operation>,
    pub(super) counters: Vec<CounterGap>,
    /// The widened nodes below which nothing more is written.
    pub(super) finished: Vec<String>,
    /// The size of the paths and the data.
    pub(super) bytes: usize,
}

impl WriteBatch {
    pub(super) fn set_data(&mut self, path: String, data: Option<Vec<u8>>) {
        self.bytes += path.len() + data.as_ref().map_or(0, Vec::len);
        self.data.push((path, data));
    }

    pub(super) fn delete(&mut self, path: String) {
        self.bytes += path.len();
        self.operations.push(Operation::Delete(path));
    }
}

/// A write, with the whole path of its node.
pub(super) enum Operation {
    Create(Record),
    SetData(String, Option<Vec<u8>>),
    Delete(String),
}

impl Operation {
    fn to_request(&self) -> TransactionOp<'static> {
        match self {
            Self::Create(new) => new.clone().create("").into(),
            Self::SetData(path, Some(data)) => op::SetData::new(path.clone(), data.clone()).into(),
            Self::SetData(path, None) => op::SetData::null(path.clone()).into(),
            Self::Delete(path) => op::Delete::new(path.clone()).into(),
        }
    }
}

/// What only the sending thread knows of a copy.
#[derive(Default)]
pub(super) struct WriteOutcome {
    pub(super) counters: CounterReport,
    /// How many nodes were not deleted, because they have got children meanwhile.
    pub(super) not_empty: usize,
    /// How many nodes the servers cannot hold, with the nodes below them.
    pub(super) not_created: usize,
    pub(super) not_changed: usize,
    /// The exit code for the first such node. Each of them is reported already.
    pub(super) exit_code: Option<u8>,
}

impl BatchSender {
    pub(super) fn start(ensemble: &Ensemble, widened: &Arc<WidenedNodes>) -> Result<Self, Failure> {
        let writer = BatchWriter {
            client: ensemble.client.clone(),
            forbids_writes: ensemble.connection.forbids_writes(),
            widened: Arc::clone(widened),
            refused: None,
            outcome: WriteOutcome::default(),
        };
        let (batches, received) = bounded(1);
        let thread = thread::Builder::new()
            .name("writer".into())
            .spawn(move || writer.write_all(&received))
            .map_err(|error| Failure::io("a thread", error))?;
        Ok(Self { batch: WriteBatch::default(), batches: Some(batches), thread: Some(thread) })
    }

    pub(super) fn send_if_full(&mut self) -> Result<(), Failure> {
        let WriteBatch { first, acls, data, operations, counters, bytes, .. } = &self.batch;
        let count = acls.len() + data.len() + operations.len() + counters.len();
        let bytes = bytes + first.as_ref().map_or(0, |first| first.bytes);
        if count >= MAX_OPERATIONS || bytes >= MAX_BYTES { self.send() } else { Ok(()) }
    }

    fn send(&mut self) -> Result<(), Failure> {
        let batch = std::mem::take(&mut self.batch);
        match self.batches.as_ref().map(|sender| sender.send(batch).map_err(drop)) {
            Some(Ok(())) => Ok(()),
            // The thread has ended early: because of an error.
            _ => self.join().map(drop),
        }
    }

    /// Waits until everything is written.
    pub(super) fn finish(&mut self) -> Result<WriteOutcome, Failure> {
        self.send()?;
        self.join()
    }

    fn join(&mut self) -> Result<WriteOutcome, Failure> {
        self.batches = None;
        match self.thread.take().map(JoinHandle::join) {
            Some(Ok(ended)) => ended,
            Some(Err(panic)) => std::panic::resume_unwind(panic),
            None => Ok(WriteOutcome::default()),
        }
    }
}

/// How a copy ends after a signal.
pub(super) fn interrupted() -> Failure {
    Failure::Reported(130)
}

/// The state of the sending thread.
struct BatchWriter {
    client: Client,
    forbids_writes: bool,
    widened: Arc<WidenedNodes>,
    /// The last node that could not be created. The nodes below it follow, and fail too.
    refused: Option<String>,
    outcome: WriteOutcome,
}

impl BatchWriter {
    /// Ends at the first error that is not about one node, after the operations of its batch.
    fn write_all(mut self, batches: &Receiver<WriteBatch>) -> Result<WriteOutcome, Failure> {
        let mut with_old_data = HashSet::new();
        for mut batch in batches {
            if let Some(first) = batch.first.take() {
                with_old_data.extend(self.write_batch(*first)?);
            }
            batch.acls.retain(|(path, _)| !with_old_data.contains(path));
            batch.widened.retain(|(path, _)| !with_old_data.contains(path));
            self.write_batch(batch)?;
        }
        Ok(self.outcome)
    }

    /// Returns the nodes whose new ACL or new data the servers cannot hold.
    fn write_batch(&mut self, batch: WriteBatch) -> Result<HashSet<String>, Failure> {
        let widened = Arc::clone(&self.widened);
        let _writing = widened.begin(batch.widened).ok_or_else(interrupted)?;
        let mut unchanged = self.write_acls(batch.acls)?;
        let data = batch.data.into_iter().filter(|(path, _)| !unchanged.contains(path));
        let mut operations = batch.operations;
        operations.splice(..0, data.map(|(path, data)| Operation::SetData(path, data)));
        unchanged.extend(self.write(operations)?);
        let report = &mut self.outcome.counters;
        if !counters::advance(&self.client, batch.counters, report, || widened.must_stop())? {
            return Err(interrupted());
        }
        widened.narrow(&self.client, &batch.finished, |_, _| {})?;
        Ok(unchanged)
    }

    /// Returns the nodes whose new ACL the servers cannot hold.
    fn write_acls(&mut self, acls: Vec<NodeAcl>) -> Result<HashSet<String>, Error> {
        let mut refused = HashSet::new();
        for ((path, _), result) in set_acls(&self.client, acls) {
            match result {
                Ok(()) => {}
                Err(error) if self.cannot_store(&error) => {
                    self.outcome.not_changed += 1;
                    self.report(error);
                    refused.insert(path);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(refused)
    }

    /// Sends an operation again if its reply was lost: each has the same effect if it is performed
    /// twice. Returns the nodes whose new data the servers cannot hold.
    fn write(&mut self, mut operations: Vec<Operation>) -> Result<Vec<String>, Error> {
        let mut unchanged = Vec::new();
        let mut failed = Ok(());
        for tries in 1.. {
            let results = self.client.write_many(operations.iter().map(Operation::to_request));
            let mut again = Vec::new();
            for (operation, result) in operations.into_iter().zip(results) {
                let Err(error) = result else { continue };
                let (name, path) = error.at().map_or(("", ""), |at| (at.op, &at.path));
                match (error.code(), name) {
                    _ if is_retryable(&error) && tries < MAX_TRIES => again.push(operation),
                    _ if self.refused.as_ref().is_some_and(|above| is_below(path, above)) => {
                        self.outcome.not_created += 1;
                    }
                    // Its parent or its child is sent again too.
                    (Some(Code::NoNode | Code::NotEmpty), _) if !again.is_empty() => {
                        again.push(operation);
                    }
                    (Some(Code::NoNode), "delete") => {}
                    (Some(Code::NotEmpty), _) => self.outcome.not_empty += 1,
                    (Some(Code::NodeExists), _) if tries > 1 && self.has_created(&operation)? => {}
                    (Some(Code::NodeExists), _) => {
                        self.widened.forget(path);
                        failed = failed.and(Err(error));
                    }
                    (_, "set_data") if self.cannot_store(&error) => {
                        self.outcome.not_changed += 1;
                        unchanged.push(path.to_owned());
                        self.report(error);
                    }
                    (_, "create") if self.cannot_store(&error) => {
                        self.outcome.not_created += 1;
                        self.refused = Some(path.to_owned());
                        self.report(error);
                    }
                    _ => failed = failed.and(Err(error)),
                }
            }
            if again.is_empty() || failed.is_err() {
                break;
            }
            operations = again;
        }
        failed.map(|()| unchanged)
    }

    /// Whether a node that a repeated create has found is the one that the first try has made.
    fn has_created(&self, operation: &Operation) -> Result<bool, Error> {
        let Operation::Create(new) = operation else { return Ok(false) };
        match repeated(|| self.client.get_data(&new.path)) {
            Ok((data, stat)) => Ok(data == new.bytes()
                && !stat.is_ephemeral()
                && has_acl(&self.client, &new.path, &new.acl)),
            // Its ACL may forbid the read, and a worker may have taken it.
            Err(error) if is_private(&error) => Ok(hides_data(&new.acl)),
            Err(error) if error.is_no_node() => Ok(true),
            Err(error) => Err(error),
        }
    }

    /// Whether the cause is the node itself: its size, its ACL or its kind. Then the copy goes on.
    fn cannot_store(&self, error: &Error) -> bool {
        match error.code() {
            Some(Code::InvalidAcl | Code::BadArguments | Code::Unimplemented) => true,
            _ => matches!(error, Error::Invalid { .. }) && !self.forbids_writes,
        }
    }

    /// The command's context belongs to another thread.
    fn report(&mut self, error: Error) {
        let exit_code = Failure::from(error).report();
        self.outcome.exit_code.get_or_insert(exit_code);
    }
}

/// A batch is sent when it has this many operations, or this many bytes.
const MAX_OPERATIONS: usize = 10_000;
const MAX_BYTES: usize = 8 << 20;
