use clap::Args;
use clap_complete::Shell;

use crate::args;
use crate::completion::SHELLS;
use crate::context::Context;
use crate::failure::Failure;
use crate::text::help::topics;

/// Print a script for your shell that completes commands, options, and the paths of live nodes
///
/// For bash, add this line to ~/.bashrc: source <(zkctl completions bash)
///
/// The names of nodes are inserted with the quoting that they need. In PowerShell, only names that
/// need no quoting are completed.
#[derive(Args, Debug)]
pub(crate) struct Completions {
    shell: Shell,

    /// Only complete commands and options. The shell then does not run zkctl
    #[arg(long = "static")]
    is_static: bool,
}

impl Completions {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let mut script = Vec::new();
        if self.is_static {
            let mut definition = topics::with_help_command(args::Args::definition());
            clap_complete::generate(self.shell, &mut definition, NAME, &mut script);
        } else if let Some(shell) = SHELLS.completer(&self.shell.to_string()) {
            shell
                .write_registration("COMPLETE", NAME, NAME, NAME, &mut script)
                .map_err(|error| Failure::io("completions", error))?;
        }
        context.output.bytes(&script)
    }
}

const NAME: &str = "zkctl";
