//! A line of the shell: one of all commands, or one that only makes sense here.

use clap::{Parser, Subcommand};

use super::State;
use crate::command::Command;
use crate::failure::Failure;
use crate::output::OutputArgs;
use crate::script::parse_or_help;

/// What comes after a line.
pub(super) enum Next {
    Line,
    End,
}

#[derive(Parser, Debug)]
#[command(name = "zkctl", no_binary_name = true, help_template = TEMPLATE)]
pub(super) struct ShellLine {
    #[command(flatten)]
    output: OutputArgs,

    #[command(subcommand)]
    command: ShellCommand,
}

#[derive(Subcommand, Debug)]
enum ShellCommand {
    /// Go to a node, where relative paths start
    Cd {
        #[arg(default_value = "/")]
        path: String,
    },
    /// Print where you are
    Pwd,
    /// Print the lines that you have typed
    History,
    /// Run a line of the history again
    Redo { number: usize },
    /// Use other servers: host:port,host:port/chroot
    Connect { servers: String },
    /// Log in with more credentials: digest user:password
    #[command(name = "addauth")]
    AddAuth { scheme: String, credentials: Option<String> },
    /// Print the version of zkctl
    Version,
    /// Leave
    #[command(alias = "exit")]
    Quit,
    /// End the session
    #[command(hide = true)]
    Close,
    /// Accepted from users of zkCli.sh: `watch` prints changes
    #[command(name = "printwatches", hide = true)]
    PrintWatches { switch: Option<String> },

    #[command(flatten)]
    Command(Command),
}

const TEMPLATE: &str = "\
Here only:
  cd         go to a node                     pwd        where you are
  history    the lines that you have typed    redo       run one of them again
  connect    use other servers                addauth    log in
  quit       leave (or Ctrl-D)                help       of a command: help ls

And all commands of zkctl:

{subcommands}";

impl ShellLine {
    pub(super) fn run(words: &[String], state: &mut State) -> Result<Next, Failure> {
        let Some(line) = parse_or_help::<Self>(words)? else { return Ok(Next::Line) };
        let context = state.context.for_line(&line.output);
        let print = |text: &str| context.output.record(&text, text);
        let mut next = Next::Line;
        let ended = match line.command {
            ShellCommand::Command(command) => command.run(&context),
            ShellCommand::Cd { path } => state.context.enter(&path),
            ShellCommand::Pwd => print(&context.path("")),
            ShellCommand::History => {
                let mut lines = state.history.iter().enumerate();
                lines.try_for_each(|(number, line)| print(&format!("{number}  {line}")))
            }
            ShellCommand::Redo { number } => return state.redo(number),
            ShellCommand::Connect { servers } => state.connect(&servers),
            ShellCommand::AddAuth { scheme, credentials } => context
                .client()
                .and_then(|client| Ok(client.add_auth(scheme, credentials.unwrap_or_default())?)),
            ShellCommand::Version => print(concat!("zkctl ", env!("CARGO_PKG_VERSION"))),
            ShellCommand::Close => {
                context.close();
                Ok(())
            }
            ShellCommand::PrintWatches { .. } => Ok(()),
            ShellCommand::Quit => {
                next = Next::End;
                Ok(())
            }
        };
        if context.output.is_terminal {
            context.output.end_line()?;
        }
        context.end(ended).map(|()| next)
    }
}

/// Whether a line belongs in the history: not if it has a password, or if it only repeats another.
pub(super) fn is_kept(words: &[String]) -> bool {
    !words.first().is_some_and(|command| command == "addauth" || command == "redo")
}
