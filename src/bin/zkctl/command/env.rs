mod reserved;

use std::collections::HashMap;
use std::io::ErrorKind;
use std::os::unix::process::CommandExt;
use std::process::Command;

use clap::Args;
use serde::Serialize;

use crate::context::Context;
use crate::failure::Failure;
use crate::input::child_stdin;
use reserved::is_reserved;

/// Run a command with the data of a subtree as environment variables
///
/// The data of /app/db/host is in DB_HOST, for the path /app; all but letters and digits becomes _.
/// The data is taken as it is, also a final newline. The data of /app itself is left out, and so
/// are nodes with empty or binary data. Without a command, the variables are printed as for `eval`.
///
/// Nothing runs and nothing is printed if a node may not be read, or if two nodes give one variable
/// different values.
///
/// Variables that decide which code runs are left out with a warning, unless --allow names them:
/// PATH, HOME, LD_*, DYLD_*, ZKCTL_*, and those of shells and interpreters, such as BASH_ENV,
/// PYTHONPATH and NODE_OPTIONS. No such list is complete: use --prefix for nodes that others write.
#[derive(Args, Debug)]
pub(crate) struct Env {
    /// The node
    path: String,

    /// Put this before each name
    #[arg(short, long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    prefix: String,

    /// Keep lower case letters
    #[arg(short, long)]
    keep_case: bool,

    /// Start with no other variables
    #[arg(short, long)]
    ignore_environment: bool,

    /// Let nodes set these variables too: PATH,LD_LIBRARY_PATH
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    allow: Vec<String>,

    /// Print `export` before each variable, so that commands get them after `eval`
    #[arg(long, conflicts_with = "command")]
    export: bool,

    /// The command and its arguments
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,
}

#[derive(Serialize)]
struct Variable {
    name: String,
    value: String,
    #[serde(skip)]
    path: String,
}

impl Env {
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
        let error = if context.is_line {
            context.output.flush()?;
            match command.stdin(child_stdin()).status() {
                Ok(status) => return Failure::of_child(status),
                Err(error) => error,
            }
        } else {
            // The command replaces this process, whose session would otherwise expire later.
            context.close();
            command.exec()
        };
        let largest = variables.iter().max_by_key(|variable| variable.value.len());
        if let (ErrorKind::ArgumentListTooLong, Some(largest)) = (error.kind(), largest) {
            let (path, bytes) = (&largest.path, largest.value.len());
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

    /// Fails if any node cannot be read: a command must not run with a part of its settings.
    fn variables(&self, context: &Context) -> Result<Vec<Variable>, Failure> {
        let root = context.path(&self.path);
        let mut variables = Vec::new();
        for node in context.client()?.walk(&root) {
            let (path, data, _) = node?;
            let below = path.strip_prefix(&root).unwrap_or(&path).trim_matches('/');
            if below.is_empty() || data.is_empty() {
                continue;
            }
            let name = self.name(below);
            match String::from_utf8(data).ok().filter(|value| !value.contains('\0')) {
                None => context.note(format_args!("{path}: left out, because it is binary"))?,
                Some(value) if is_reserved(&name, &value) && !self.allow.contains(&name) => {
                    context.note(format_args!(
                        "{path}: left out, because {name} can decide which code runs \
                         (--allow {name} sets it)"
                    ))?;
                }
                Some(value) => variables.push(Variable { name, value, path }),
            }
        }
        Ok(variables)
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
