//! The interactive shell: reads lines, completes them, and runs them in one session.

mod editor;
mod line;

use std::io::{self, IsTerminal};
use std::thread;

use signal_hook::consts::SIGINT;

use crate::context::Context;
use crate::failure::Failure;
use crate::script::{Script, words};
use editor::Editor;
use line::{Next, ShellLine};
use zookeeper_blocking::{Code, Error};

/// Runs commands until the end of the input, or until `quit`.
pub(crate) fn run(context: &Context) -> Result<(), Failure> {
    let mut state = State { context: context.again(None), history: Vec::new() };
    if !(io::stdin().is_terminal() && io::stdout().is_terminal()) {
        return run_script(&mut state, context);
    }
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

/// Runs the lines of stdin. After a failure the next line runs; the exit code is that of the first
/// failure.
fn run_script(state: &mut State, context: &Context) -> Result<(), Failure> {
    for line in Script::open("-")? {
        let (number, words) = line?;
        match state.run(&words) {
            Ok(Next::End) => break,
            Ok(Next::Line) => {}
            Err(failure) => context.report(&failure.at_line(number))?,
        }
        state.renew()?;
    }
    state.context.close();
    Ok(())
}

struct State {
    /// The client and the directory.
    context: Context,
    history: Vec<String>,
}

impl State {
    fn run_line(&mut self, line: &str) -> Result<Next, Failure> {
        let words = words(line)?;
        if words.is_empty() {
            return Ok(Next::Line);
        }
        if line::is_kept(&words) {
            self.history.push(line.to_owned());
        }
        self.end_on_interrupt()?;
        self.run(&words)
    }

    fn run(&mut self, words: &[String]) -> Result<Next, Failure> {
        // The client may have ended at the prompt, for example in a completion.
        self.renew()?;
        let ended = ShellLine::run(words, self);
        // This client is about to end, and the next line may be the login.
        let is_login = |error: &Error| error.code() == Some(Code::SessionClosedRequireSaslAuth);
        if matches!(&ended, Err(Failure::Client(error)) if is_login(error)) {
            self.context.close();
        }
        ended
    }

    /// Runs a line of the history again.
    fn redo(&mut self, number: usize) -> Result<Next, Failure> {
        let line = self.history.get(number).cloned();
        let line = line.ok_or_else(|| Failure::usage(format!("there is no line {number}")))?;
        self.run(&words(&line)?)
    }

    /// Uses other servers, if they answer.
    fn connect(&mut self, servers: &str) -> Result<(), Failure> {
        let other = self.context.again(Some(servers));
        other.client()?;
        self.context.close();
        self.context = other;
        Ok(())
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

    /// Continues with a new session after an interrupt, or when the old one has ended.
    fn renew(&mut self) -> Result<(), Failure> {
        if self.context.is_closed() {
            self.context = self.context.again(None);
            self.context
                .note("there is a new session; the ephemeral nodes of the old one are gone")?;
        }
        Ok(())
    }
}
