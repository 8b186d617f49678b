//! Runs lines in one session: those that are typed, with completion, and those of scripts.

mod editor;
mod line;
mod runner;
mod watches;

use std::io::{self, IsTerminal};
use std::thread;

use signal_hook::consts::SIGINT;
use zookeeper_blocking::{Code, Error};

pub(crate) use runner::{Kind, run_script};

use crate::context::Context;
use crate::failure::Failure;
use crate::script::{self, Parser, words};
use editor::Editor;
use line::{Next, ShellLine};
use watches::Watches;

/// Runs the commands of stdin until its end, or until `quit`. Without a terminal, they are a script
/// of this kind.
pub(crate) fn run(context: &Context, kind: Kind) -> Result<(), Failure> {
    let context = context.again(None);
    if !(io::stdin().is_terminal() && io::stdout().is_terminal()) {
        let ended = run_script(&context, "-", kind);
        context.close();
        return ended;
    }
    // A script that is typed may be reading it.
    drop(crate::text_file::stdin()?);
    let mut state = State::new(context.for_script()?, Kind::Shell);
    // The user should see a mistyped server name before the first command.
    state.context.client()?;
    let mut editor = Editor::new();
    'input: while let Some(lines) = editor.read(&state.context)? {
        for line in lines.lines() {
            match state.run_line(line) {
                Ok(Next::End) => break 'input,
                Ok(Next::Line) => {}
                Err(failure) => drop(failure.report()),
            }
            state.renew()?;
        }
    }
    state.context.close();
    Ok(())
}

struct State {
    /// The client and the directory.
    context: Context,
    kind: Kind,
    parser: Parser<ShellLine>,
    history: Vec<String>,
    watches: Watches,
}

impl State {
    fn new(context: Context, kind: Kind) -> Self {
        Self {
            context,
            kind,
            parser: Parser::new(),
            history: Vec::new(),
            watches: Watches::default(),
        }
    }

    fn run_line(&mut self, line: &str) -> Result<Next, Failure> {
        let words = words(line)?;
        if words.is_empty() {
            return Ok(Next::Line);
        }
        if line::is_kept(&words) {
            self.history.push(line.to_owned());
        }
        self.end_on_interrupt()?;
        self.run(words)
    }

    fn run(&mut self, words: Vec<String>) -> Result<Next, Failure> {
        let line = self.parser.parse(words);
        self.run_parsed(line)
    }

    fn run_parsed(&mut self, line: Result<ShellLine, clap::Error>) -> Result<Next, Failure> {
        // The client may have ended at the prompt, for example in a completion.
        self.renew()?;
        match line {
            Ok(line) => line.run(self),
            Err(error) if error.use_stderr() => Err(script::failure(&error)),
            Err(help) => {
                help.print().map(|()| Next::Line).map_err(|error| Failure::io("stdout", error))
            }
        }
    }

    /// Ends a line that has run in this context.
    fn end(&self, context: &Context, ended: Result<(), Failure>) -> Result<(), Failure> {
        // This client is about to end, and the next line may be the login.
        let is_login = |error: &Error| error.code() == Some(Code::SessionClosedRequireSaslAuth);
        if matches!(&ended, Err(Failure::Client(error)) if is_login(error)) {
            context.close();
        }
        if self.kind == Kind::Shell {
            context.output.end_line()?;
        }
        context.end(ended)
    }

    /// Runs a line of the history again.
    fn redo(&mut self, number: usize) -> Result<Next, Failure> {
        let line = self.history.get(number).cloned();
        let line = line.ok_or_else(|| Failure::usage(format!("there is no line {number}")))?;
        self.run(words(&line)?)
    }

    /// Uses other servers, or the same in a new session. Only the shell stays with the old ones if
    /// they do not answer: the next lines of a script are not meant for those.
    fn connect(&mut self, servers: Option<&str>) -> Result<(), Failure> {
        let other = self.context.again(servers);
        let connected = other.client().map(drop);
        if connected.is_ok() || self.kind != Kind::Shell {
            self.context.close();
            self.context = other;
        }
        connected
    }

    /// Closes the client on Ctrl-C, so that whatever uses it ends. The thread ends when the signals
    /// are taken over by the next line, or a command that runs another program.
    fn end_on_interrupt(&self) -> Result<(), Failure> {
        let signals = self.context.signals.clone();
        let taken = signals.take();
        let handle = move || {
            for signal in taken {
                if signal != SIGINT || !signals.interrupt() {
                    signals.end(signal);
                }
            }
        };
        let spawned = thread::Builder::new().name("interrupt".into()).spawn(handle);
        spawned.map(drop).map_err(|error| Failure::io("signals", error))
    }

    /// The shell continues with a new session after an interrupt, or when the old one has ended.
    fn renew(&mut self) -> Result<(), Failure> {
        if self.kind == Kind::Shell && self.context.is_closed() {
            self.context = self.context.again(None);
            self.context
                .note("there is a new session; the ephemeral nodes of the old one are gone")?;
        }
        Ok(())
    }
}
