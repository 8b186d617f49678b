use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;

use clap::Args;
use serde::Serialize;

use crate::context::Context;
use crate::failure::Failure;
use crate::walk;

/// Run a command with the data of a subtree as environment variables
///
/// The data of /app/db/host is in DB_HOST, for the path /app. Nodes without data are left out.
/// Without a command, the variables are printed as for `eval`.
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

    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,
}

#[derive(Serialize)]
struct Variable {
    name: String,
    value: String,
}

impl Env {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let variables = self.variables(context)?;
        let Some((program, args)) = self.command.split_first() else {
            for variable in variables {
                let quoted = shlex::try_quote(&variable.value)
                    .map_err(|error| Failure::usage(format!("{}: {error}", variable.name)))?;
                context.output.record(&variable, format_args!("{}={quoted}", variable.name))?;
            }
            return Ok(());
        };
        let mut command = Command::new(program);
        if self.ignore_environment {
            command.env_clear();
        }
        command
            .args(args)
            .envs(variables.into_iter().map(|variable| (variable.name, variable.value)));
        let error = if context.is_line {
            context.output.flush()?;
            match command.status() {
                Ok(status) => return Failure::of_child(status),
                Err(error) => error,
            }
        } else {
            // The command replaces this process, whose session would otherwise expire later.
            context.close();
            command.exec()
        };
        eprintln!("zkctl: {program}: {error}");
        Err(Failure::Child(if error.kind() == io::ErrorKind::NotFound { 127 } else { 126 }))
    }

    fn variables(&self, context: &Context) -> Result<Vec<Variable>, Failure> {
        let root = context.path(&self.path);
        let mut variables = Vec::new();
        walk::for_each(context, &root, None, |entry| {
            let name = entry.path.strip_prefix(&root).unwrap_or(&entry.path).trim_matches('/');
            let data = entry.data;
            if name.is_empty() || data.is_empty() {
                return Ok(());
            }
            match String::from_utf8(data) {
                Ok(value) if !value.contains('\0') => {
                    variables.push(Variable { name: self.name(name), value });
                    Ok(())
                }
                _ => context.note(format_args!("{}: left out, because it is binary", entry.path)),
            }
        })?;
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
