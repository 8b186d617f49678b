mod subtree;

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitStatus};
use std::time::Duration;

use clap::Args;
use rustix::process::{Pid, Signal, kill_process};
use serde::Serialize;
use zookeeper_blocking::Error;

use crate::context::Context;
use crate::failure::Failure;
use crate::nodes::input::child_stdin;
use crate::text::path_argument::LenientPath;
use crate::text::pattern::{Pattern, Patterns};
use subtree::read_at_one_moment;

/// Run a command with the data of a subtree as environment variables
///
/// For the path /app, the data of /app/db/host goes into DB_HOST. In a name, each character other
/// than an ASCII letter or digit becomes _. The data is passed unchanged, including a final
/// newline. The data of /app itself is left out, and so are nodes with empty or binary data.
/// Without a command, zkctl prints the variables in a form for a shell's `eval`.
///
/// The values come from one consistent snapshot, even while others write.
///
/// If you may not read one of the nodes, zkctl runs nothing and prints no variable. The same
/// happens if two nodes give one variable different values, or if nodes come and go too fast for a
/// snapshot. Leave such nodes out with --exclude.
#[derive(Args, Debug)]
#[command(after_long_help = reserved_help())]
pub(crate) struct Env {
    /// The node
    path: LenientPath,

    /// Put this text before each name. It is used unchanged, so it must be valid in a variable's
    /// name
    #[arg(short, long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    prefix: String,

    /// Do not convert the names to upper case
    #[arg(short, long)]
    keep_case: bool,

    /// Do not pass zkctl's own environment on to the command
    #[arg(short, long)]
    ignore_environment: bool,

    /// Leave out the nodes that match this pattern, and all below them. A name such as 'admin_*'
    /// matches at any depth. A path such as 'db/password' starts at PATH. Patterns work as in
    /// `zkctl cp`. Repeat the option for each pattern
    #[arg(long, value_name = "PATTERN")]
    exclude: Vec<Pattern>,

    /// Let nodes set these variables, which are left out by default. Separate the names by commas:
    /// PATH,LD_LIBRARY_PATH
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    allow: Vec<String>,

    /// Print `export` before each variable, so that commands get them after `eval`
    #[arg(long, conflicts_with = "command")]
    export: bool,

    /// The command and its arguments
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,
}

/// The variables that choose the program, or make the loader or a shell run other code first.
const RESERVED_NAMES: &str = "\
    PATH HOME LD_PRELOAD LD_LIBRARY_PATH LD_AUDIT GCONV_PATH DYLD_INSERT_LIBRARIES \
    DYLD_LIBRARY_PATH BASH_ENV ZDOTDIR PROMPT_COMMAND PS0 PS1 PS2 PS4";

/// Bash evaluates what is assigned to these variables, and runs the commands in it despite quotes.
const EVALUATED_NAMES: &str = "HISTCMD MAILCHECK OPTIND RANDOM SECONDS SRANDOM";

#[derive(Serialize)]
struct Variable {
    name: String,
    value: String,
    #[serde(skip)]
    path: String,
}

impl Env {
    pub(super) fn only_prints(&self) -> bool {
        self.command.is_empty()
    }

    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let variables = self.variables(context)?;
        check_collisions(&variables)?;
        let Some((program, args)) = self.command.split_first() else {
            return variables.iter().try_for_each(|variable| self.print(context, variable));
        };
        let mut command = Command::new(program);
        if self.ignore_environment {
            command.env_clear();
        }
        command.args(args).envs(variables.iter().map(|variable| (&variable.name, &variable.value)));
        command.envs(context.connection.child_variables());
        let error = if context.is_line {
            context.output.flush()?;
            match run_with_signals(context, command.stdin(child_stdin())) {
                Ok(status) => return Failure::of_child(status),
                Err(error) => error,
            }
        } else {
            // The command replaces this process, so close the session now. Otherwise it would stay
            // until it expires.
            context.close();
            command.exec()
        };
        let largest = variables.iter().max_by_key(|variable| variable.value.len());
        if let (ErrorKind::ArgumentListTooLong, Some(largest)) = (error.kind(), largest) {
            let path = &largest.path;
            let bytes = largest.value.len();
            context.note(format_args!(
                "the variables are too large for this system; {path} has {bytes} bytes"
            ))?;
        }
        Err(Failure::not_started(program.as_ref(), error))
    }

    fn print(&self, context: &Context, variable: &Variable) -> Result<(), Failure> {
        let Variable { name, value, .. } = variable;
        let quoted =
            shlex::try_quote(value).map_err(|error| Failure::usage(format!("{name}: {error}")))?;
        let export = if self.export { "export " } else { "" };
        context.output.record(variable, format_args!("{export}{name}={quoted}"))
    }

    /// Fails if a node cannot be read, unless it is excluded: a command must not run with a part of
    /// its settings.
    fn variables(&self, context: &Context) -> Result<Vec<Variable>, Failure> {
        let root = context.path(&self.path);
        let patterns = Patterns::new(self.exclude.clone(), &[&root]);
        let mut variables = Vec::new();
        let excluded = patterns.meanings();
        let top = root.clone();
        let is_excluded = move |path: &str| excluded.matches(relative_path(&top, path));
        for (path, node) in read_at_one_moment(context, &root, is_excluded)? {
            let data = match node {
                _ if path == root || patterns.excludes(relative_path(&root, &path)) => continue,
                Ok(data) if data.is_empty() => continue,
                Ok(data) => data,
                Err(error) => return Err(with_advice(error)),
            };
            let name = self.name(relative_path(&root, &path).trim_start_matches('/'));
            match String::from_utf8(data).ok().filter(|value| !value.contains('\0')) {
                None => context.note(format_args!("{path}: left out, because it is binary"))?,
                Some(value) if self.is_reserved(&name, &value) => {
                    context.note(format_args!(
                        "{path}: left out, because {name} can decide which code runs \
                         (--allow {name} sets it)"
                    ))?;
                }
                Some(value) => variables.push(Variable { name, value, path }),
            }
        }
        for pattern in patterns.unmatched() {
            context.note(format_args!("--exclude '{pattern}' matches no node"))?;
        }
        Ok(variables)
    }

    fn is_reserved(&self, name: &str, value: &str) -> bool {
        if self.allow.iter().any(|allowed| allowed == name) {
            return false;
        }
        let is_in = |names: &str| names.split(' ').any(|listed| listed == name);
        let is_number = value.trim_end().bytes().all(|byte| byte.is_ascii_digit());
        is_in(RESERVED_NAMES) || (self.command.is_empty() && is_in(EVALUATED_NAMES) && !is_number)
    }

    /// Converts a path to a variable name that a shell accepts.
    fn name(&self, path: &str) -> String {
        let legal = |ch: char| match ch {
            ch if !ch.is_ascii_alphanumeric() => '_',
            ch if self.keep_case => ch,
            ch => ch.to_ascii_uppercase(),
        };
        let name: String = self.prefix.chars().chain(path.chars().map(legal)).collect();
        if name.starts_with(|ch: char| ch.is_ascii_digit()) { format!("_{name}") } else { name }
    }
}

/// Passes signals on to the command alone, as if it had replaced zkctl. It stays in zkctl's process
/// group, so that it can ask for a password, and gets Ctrl-C from the terminal.
fn run_with_signals(context: &Context, command: &mut Command) -> io::Result<ExitStatus> {
    let signals = context.signals.take();
    let has_terminal = File::open("/dev/tty").is_ok();
    let mut child = command.spawn()?;
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(status);
        }
        match signals.recv_timeout(Duration::from_millis(10)).ok().and_then(Signal::from_named_raw)
        {
            Some(Signal::INT | Signal::QUIT) if has_terminal => {}
            Some(signal) => drop(kill_process(Pid::from_child(&child), signal)),
            None => {}
        }
    }
}

fn reserved_help() -> String {
    format!(
        "The following variables choose the program or inject code into it. zkctl leaves them out \
         with a warning, unless --allow names them:\n{RESERVED_NAMES}\n\n\
         Without a command, zkctl also leaves out the following variables if their value is not a \
         number, because bash would evaluate that value:\n{EVALUATED_NAMES}\n\n\
         All other variables are passed on, although some can load code too, such as \
         JAVA_TOOL_OPTIONS. Use --prefix if you do not trust those who can write the nodes."
    )
}

/// Returns the part of a path that is below the root, such as `/db/host`.
fn relative_path<'a>(root: &str, path: &'a str) -> &'a str {
    path.strip_prefix(root.trim_end_matches('/')).unwrap_or(path)
}

fn with_advice(error: Error) -> Failure {
    let failure = Failure::from(error);
    let why = format!("{}; --exclude leaves the node out", failure.message().unwrap_or_default());
    Failure::Refused { code: failure.exit_code(), why }
}

fn check_collisions(variables: &[Variable]) -> Result<(), Failure> {
    let mut by_name = HashMap::new();
    for variable in variables {
        let first: &Variable = by_name.entry(&variable.name).or_insert(variable);
        if first.value != variable.value {
            return Err(Failure::usage(format!(
                "{} and {} give {} different values",
                first.path, variable.path, variable.name
            )));
        }
    }
    Ok(())
}
