//! Turns exports into the first state of the server.
//!
//! They are imported on a private server, so that no client sees a part of them, and no part of
//! them is stored.

use std::iter;

use clap::{Args, Command};
use zookeeper_blocking::digest_id;

use super::settings::Settings;
use crate::command::import::Import;
use crate::context::Context;
use crate::failure::Failure;

#[derive(Args, Debug)]
pub(super) struct ImportArgs {
    /// Start with the nodes of this export, which must be a file and not a directory. Nothing is
    /// imported if an earlier run has used the directory of --data. If several exports have the
    /// same node, the last export wins
    #[arg(long = "import", value_name = "FILE")]
    pub(super) files: Vec<String>,

    /// As for `zkctl import`: advance the sequence counters of each export by at most this many
    /// steps
    #[arg(long = "counter-steps", value_name = "STEPS", requires = "files")]
    counter_increments: Option<u64>,

    /// As for `zkctl import`: take each export literally, and accept an ACL that looks like a
    /// mistake
    #[arg(long, requires = "files")]
    exact: bool,

    /// As for `zkctl import`: start although an export is cut off
    #[arg(long, requires = "files")]
    allow_incomplete: bool,
}

impl ImportArgs {
    /// Returns the `zkctl import` of one file. The server is new, so it overwrites nothing but the
    /// root and the nodes of an earlier file.
    fn command(&self, file: &str) -> Result<Import, Failure> {
        let option = self.counter_increments.map(|max| format!("--counter-steps={max}"));
        let mut words = vec!["--force"];
        words.extend(option.as_deref());
        if self.exact {
            words.push("--exact");
        }
        if self.allow_incomplete {
            words.push("--allow-incomplete");
        }
        words.extend(["--", file]);
        parse(&words)
    }
}

/// Returns a snapshot with the nodes of all files.
pub(super) fn snapshot(
    context: &Context,
    settings: &Settings,
    args: &ImportArgs,
) -> Result<Vec<u8>, Failure> {
    // The ACLs of an export need not allow its import.
    let password: String = iter::repeat_with(fastrand::alphanumeric).take(32).collect();
    let builder = settings.builder()?.super_user(&digest_id("import", &password));
    let server = builder.sweep_interval(None).start();
    let server = server.map_err(|error| super::not_started(error, None))?;

    let mut private = context.again(None);
    // The user's credentials and certificates are for other servers.
    private.connection =
        parse(&["--connect", &server.connect_string(), "--auth-file", "/dev/null"])?;
    private.connection.max_buffer = settings.max_buffer;
    private.add_auth("digest", &format!("import:{password}"))?;
    let imported = args.files.iter().try_for_each(|file| args.command(file)?.run(&private));
    private.close();
    private.end(imported)?;
    Ok(server.snapshot())
}

/// Reads arguments as from the command line, without defaults from the environment.
fn parse<T: Args>(words: &[&str]) -> Result<T, Failure> {
    let definition = T::augment_args(Command::new("serve").no_binary_name(true));
    let matches = definition.mut_args(|arg| arg.env(None)).try_get_matches_from(words);
    let parsed = matches.and_then(|matches| T::from_arg_matches(&matches));
    parsed.map_err(|error| Failure::usage(error.to_string()))
}
