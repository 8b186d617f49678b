//! Commands that are one request. A script can send the next before this one is answered.

use zookeeper_blocking::op::Operation;

use crate::context::Context;
use crate::failure::Failure;

type Finish = Box<dyn FnOnce(&Context) -> Result<(), Failure>>;

/// A request that was sent.
#[must_use = "the request may have failed"]
pub(crate) struct Request {
    finish: Finish,
    /// About how many bytes it or its reply has.
    pub(crate) size: usize,
}

impl Request {
    /// The size of a request without data.
    pub(crate) const SMALL: usize = 0;
    /// The size of a read, whose reply may have any size.
    pub(crate) const READ: usize = 64 << 10;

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

/// A command that is one request with some of its options, or with all.
pub(crate) trait Submit {
    /// Sends the request. Only for a command that [is one](crate::command::Command::as_request).
    fn submit(&self, context: &Context) -> Result<Request, Failure>;
}
