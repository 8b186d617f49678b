use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::script::{Line, Script};

/// Run many commands in one session
///
/// Each line is a command with its arguments, without `zkctl`. Quotes and comments are those of a
/// shell. Ephemeral nodes are deleted at the end.
#[derive(Args, Debug)]
pub(crate) struct Batch {
    /// The file with the commands, or - for stdin
    #[arg(default_value = "-")]
    file: String,

    /// Go on after a command has failed
    #[arg(short, long)]
    keep_going: bool,
}

impl Batch {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        for line in Script::open(&self.file)? {
            let (number, words) = line?;
            match Line::run(&words, context) {
                Err(failure) if self.keep_going => context.report(&failure.at_line(number))?,
                ended => ended.map_err(|failure| failure.at_line(number))?,
            }
        }
        Ok(())
    }
}
