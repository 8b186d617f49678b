//! Commands that send exactly one request. A script can pipeline such commands.

use zookeeper_blocking::op::Operation;

use crate::context::Context;
use crate::failure::Failure;

type ReplyHandler = Box<dyn FnOnce(&Context) -> Result<(), Failure>>;

/// A request that was sent.
#[must_use = "the request may have failed"]
pub(crate) struct Request {
    finish: ReplyHandler,
    /// The approximate size of the request or of its reply, in bytes.
    pub(crate) size: usize,
}

impl Request {
    /// The size of a request without data.
    pub(crate) const NO_DATA_SIZE: usize = 0;
    /// The assumed size of a read's reply.
    pub(crate) const READ_SIZE: usize = 64 << 10;

    /// Sends an operation. `print` gets its reply in [`finish`](Self::finish).
    pub(crate) fn send<O: Operation>(
        context: &Context,
        operation: O,
        size: usize,
        print: impl FnOnce(&Context, O::Reply) -> Result<(), Failure> + 'static,
    ) -> Result<Self, Failure> {
        let pending = context.client()?.submit(operation)?;
        Ok(Self { finish: Box::new(move |context| print(context, pending.wait()?)), size })
    }

    /// Waits for the reply, and prints the result.
    pub(crate) fn finish(self, context: &Context) -> Result<(), Failure> {
        (self.finish)(context)
    }
}

/// A command that sends exactly one request, at least with certain options.
pub(crate) trait Submit {
    /// Sends the request. Call this only if [`as_request`](crate::command::Command::as_request)
    /// returns the command.
    fn submit(&self, context: &Context) -> Result<Request, Failure>;
}
