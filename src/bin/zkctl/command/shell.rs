use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::{shell, zkcli};

/// Type commands, with a history, relative paths, and completion by Tab
///
/// Ctrl-C ends a command that runs, and with it the session; Ctrl-D ends the shell. If stdin is not
/// a terminal, it contains the commands.
#[derive(Args, Debug)]
#[command(after_long_help = zkcli::TABLE)]
pub(crate) struct Shell {}

impl Shell {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        shell::run(context)
    }
}
