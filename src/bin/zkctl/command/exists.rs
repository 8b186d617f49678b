use clap::Args;

use crate::connection::existence::exists;
use crate::context::Context;
use crate::failure::Failure;
use crate::text::path_argument::LenientPath;

/// Exit with 0 if the node exists, and with 1 if it does not
#[derive(Args, Debug)]
pub(crate) struct Exists {
    /// The node
    path: LenientPath,
}

impl Exists {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let is_there = exists(context.client()?, &context.path(&self.path))?;
        if is_there { Ok(()) } else { Err(Failure::No) }
    }
}
