//! Writes the copied nodes while the command reads the next ones.

use std::thread::{self, JoinHandle};

use crossbeam_channel::{Receiver, Sender, bounded};
use zookeeper_blocking::{Client, Error, TransactionOp, op};

use crate::failure::Failure;

/// Collects operations, and sends them in bulk from a thread of its own.
pub(crate) struct Writer {
    client: Client,
    next: Work,
    /// The number of bytes in `next`.
    bytes: usize,
    /// One more piece of work may wait while one is written.
    work: Option<Sender<Work>>,
    thread: Option<JoinHandle<Result<(), Error>>>,
}

#[derive(Default)]
struct Work {
    operations: Vec<TransactionOp<'static>>,
    /// Transactions cannot change ACLs.
    acls: Vec<op::SetAcl<'static>>,
}

impl Writer {
    pub(crate) fn new(client: &Client) -> Self {
        Self { client: client.clone(), next: Work::default(), bytes: 0, work: None, thread: None }
    }

    pub(crate) fn start(&mut self) -> Result<(), Failure> {
        let client = self.client.clone();
        let (work, received) = bounded(1);
        let thread = thread::Builder::new()
            .name("writer".into())
            .spawn(move || write_all(&client, &received))
            .map_err(|error| Failure::io("a thread", error))?;
        (self.work, self.thread) = (Some(work), Some(thread));
        Ok(())
    }

    /// Performs an operation soon, after those before it on which it depends. `bytes` is its size.
    pub(crate) fn write(
        &mut self,
        operation: impl Into<TransactionOp<'static>>,
        bytes: usize,
    ) -> Result<(), Failure> {
        self.next.operations.push(operation.into());
        self.bytes += bytes;
        self.send_if_enough()
    }

    /// Changes the ACL of a node that exists.
    pub(crate) fn set_acl(&mut self, operation: op::SetAcl<'static>) -> Result<(), Failure> {
        self.next.acls.push(operation);
        self.send_if_enough()
    }

    fn send_if_enough(&mut self) -> Result<(), Failure> {
        let is_enough = self.next.operations.len() + self.next.acls.len() >= MAX_OPERATIONS;
        if is_enough || self.bytes >= ENOUGH_BYTES { self.send() } else { Ok(()) }
    }

    fn send(&mut self) -> Result<(), Failure> {
        self.bytes = 0;
        let work = std::mem::take(&mut self.next);
        match self.work.as_ref().map(|sender| sender.send(work)) {
            Some(Ok(())) => Ok(()),
            // The thread has ended early: because of an error.
            _ => self.join(),
        }
    }

    /// Waits until everything is written.
    pub(crate) fn finish(&mut self) -> Result<(), Failure> {
        self.send()?;
        self.join()
    }

    fn join(&mut self) -> Result<(), Failure> {
        self.work = None;
        match self.thread.take().map(JoinHandle::join) {
            Some(Ok(ended)) => Ok(ended?),
            Some(Err(panic)) => std::panic::resume_unwind(panic),
            None => Ok(()),
        }
    }
}

/// Ends at the first error, after the operations that were sent with it.
fn write_all(client: &Client, received: &Receiver<Work>) -> Result<(), Error> {
    for work in received {
        write(client, work.operations)?;
        client.submit_all(work.acls)?.try_for_each(|set| set.map(drop))?;
    }
    Ok(())
}

/// Sends operations again whose answers were lost: each has the same effect if it is performed
/// twice.
fn write(client: &Client, mut operations: Vec<TransactionOp<'static>>) -> Result<(), Error> {
    for tries in 1.. {
        let results = client.write_many(operations.iter().cloned());
        let mut again = Vec::new();
        for (operation, result) in operations.into_iter().zip(results) {
            match result {
                Err(error) if is_lost(&error) && tries < MAX_TRIES => again.push(operation),
                // Its parent is sent again too.
                Err(error) if error.is_no_node() && !again.is_empty() => again.push(operation),
                // Created by the last try.
                Err(error) if error.is_node_exists() && tries > 1 => {}
                result => drop(result?),
            }
        }
        if again.is_empty() {
            break;
        }
        operations = again;
    }
    Ok(())
}

fn is_lost(error: &Error) -> bool {
    error.is_transient() || matches!(error, Error::SessionExpired { .. })
}

/// Each try waits for a connection, up to the timeout.
const MAX_TRIES: u32 = 5;
/// The most operations that are handed over together.
const MAX_OPERATIONS: usize = 10_000;
/// The operations are sent when they reach this number of bytes.
const ENOUGH_BYTES: usize = 8 << 20;
