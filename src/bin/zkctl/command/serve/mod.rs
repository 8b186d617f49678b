//! `zkctl serve`: the library's `testing::Ensemble` as a process.

mod control;
mod data;
mod import;
mod settings;
mod zoo_cfg;

use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{env, thread};

use clap::Args;
use crossbeam_channel::{never, select};
use serde::Serialize;
use zookeeper_blocking::testing::{Ensemble, Member};

use crate::connection::max_buffer;
use crate::context::Context;
use crate::failure::Failure;
use crate::jobs::{CommandArgs, KILL_TIMEOUT, KillPolicy, Processes};
use data::DataDir;
use import::ImportArgs;
use settings::Settings;

/// Run a ZooKeeper server for tests and development
///
/// The server needs no Java, and works with clients in any language. It is not for production: all
/// members run in this one process, and nothing is replicated. It has no TLS, SASL, quotas or
/// reconfig.
///
/// Without a command, zkctl prints the connect string once the server is ready. It runs until a
/// signal ends it.
///
/// With a command, the server listens on a free port by default. The command gets $ZKCTL_CONNECT
/// and $ZKCTL_CONTROL. zkctl passes signals on to the command, and exits with the command's exit
/// code.
///
/// Here, --max-buffer sets the server's jute.maxbuffer, up to 1G. The limit applies to --import
/// too. The command gets it as $ZKCTL_MAX_BUFFER.
#[derive(Args, Debug)]
#[command(after_long_help = format!("{EXAMPLES}\n\n{}\n\n{}", control::HELP, zoo_cfg::HELP))]
pub(crate) struct Serve {
    #[command(flatten)]
    settings: Settings,

    /// Read the settings from this zoo.cfg; options take precedence
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,

    #[command(flatten)]
    import: ImportArgs,

    /// Accept commands such as `expire` and `stop` on this port of 127.0.0.1. The end of --help
    /// lists them. With 0, a free port is chosen
    #[arg(long, value_name = "PORT")]
    control: Option<u16>,

    #[command(flatten)]
    command: CommandArgs,
}

const EXAMPLES: &str = "\
Examples:
  zkctl serve --data ~/.local/state/zk
  zkctl serve --members 3 --import fixture.jsonl -- pytest";

/// The port on which clients expect ZooKeeper.
const DEFAULT_PORT: u16 = 2181;

/// How often to check that the server has not ended.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Serialize)]
struct ServerInfo {
    connect: String,
    control: Option<String>,
    #[serde(skip)]
    max_buffer: Option<usize>,
}

impl Serve {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        if context.is_line {
            return Err(Failure::usage("serve cannot be a line of a script or of the shell"));
        }
        let command = self.command.words();
        if command.is_some() && env::var_os("ZKCTL_PROFILE").is_some_and(|name| !name.is_empty()) {
            return Err(Failure::usage(
                "unset ZKCTL_PROFILE: a zkctl in the command would use the servers of that profile",
            ));
        }
        note_ignored(context)?;
        let (ensemble, info) = self.start(context, command.is_some())?;
        if let Some(command) = command {
            return run_command(context, &ensemble, info, &command);
        }
        context.output.record(&info, &info.connect)?;
        context.output.flush_to_reader()?;
        loop {
            thread::sleep(CHECK_INTERVAL);
            check_running(&ensemble)?;
        }
    }

    fn start(
        self,
        context: &Context,
        has_command: bool,
    ) -> Result<(Arc<Ensemble>, ServerInfo), Failure> {
        let mut settings = self.settings;
        settings.max_buffer = context.connection.max_buffer;
        if let Some(file) = &self.config {
            zoo_cfg::complete(context, file, &mut settings)?;
        }
        let addresses = settings.addresses(if has_command { 0 } else { DEFAULT_PORT })?;
        let mut builder = settings.builder()?.addresses(addresses);
        let port = if has_command { self.control.or(Some(0)) } else { self.control };
        let control = port.map(control::listen).transpose()?;

        let directory = settings.data.as_deref().map(DataDir::lock).transpose()?;
        let stored = directory.as_ref().map(|directory| directory.read(context)).transpose()?;
        let file = directory.as_ref().map(DataDir::file);
        let has_import = !self.import.files.is_empty();
        if let Some(stored) = stored.flatten() {
            if has_import {
                context.note("nothing is imported, because --data has stored a tree")?;
            }
            builder = builder.recover(stored.snapshot, stored.transactions);
        } else if has_import {
            let snapshot = import::snapshot(context, &settings, &self.import)?;
            builder = builder.recover(snapshot, Vec::new());
        }
        if let Some(mut directory) = directory {
            builder = builder.journal(move |record| directory.write(record));
        }
        let ensemble = builder.start().map_err(|error| not_started(error, file.as_deref()))?;
        let ensemble = Arc::new(ensemble);

        let connect = ensemble.connect_string();
        context.note(format_args!(
            "serving on {connect} for tests and development, not for production"
        ))?;
        let mut addresses = ensemble.members().iter().map(Member::address);
        if let Some(open) = addresses.find(|address| !address.ip().is_loopback()) {
            context.note(format_args!("other machines can reach {open}, without encryption"))?;
        }
        let control = control.map(|listener| control::start(listener, &ensemble)).transpose()?;
        if self.control.is_some()
            && let Some(control) = control
        {
            context.note(format_args!("the control port is {control}"))?;
        }
        let control = control.map(|address| address.to_string());
        Ok((ensemble, ServerInfo { connect, control, max_buffer: settings.max_buffer }))
    }
}

/// Warns about the client options on the command line, which `serve` ignores. Their environment
/// variables get no warning, because they are often set for other commands.
fn note_ignored(context: &Context) -> Result<(), Failure> {
    let typed = context.connection.typed.iter().map(String::as_str);
    let ignored: Vec<_> =
        typed.filter(|option| !matches!(*option, "--max-buffer" | "--no-writes")).collect();
    if ignored.is_empty() {
        return Ok(());
    }
    context.note(format_args!(
        "serve ignores the options of clients: {} (--listen sets its address; it has no TLS)",
        ignored.join(", ")
    ))
}

/// Runs the command, and ends it if the server ends.
fn run_command(
    context: &Context,
    ensemble: &Ensemble,
    info: ServerInfo,
    command: &[OsString],
) -> Result<(), Failure> {
    let mut variables =
        vec![("ZKCTL_CONNECT", info.connect), ("ZKCTL_CONTROL", info.control.unwrap_or_default())];
    variables.extend(info.max_buffer.map(|bytes| (max_buffer::VARIABLE, bytes.to_string())));
    let signals = context.signals.take();
    let mut processes =
        Processes::start(context, command, &variables, None, KillPolicy::default())?;
    loop {
        select! {
            recv(processes.ended) -> _ => break,
            recv(signals) -> signal => processes.forward(signal.unwrap_or_default()),
            default(CHECK_INTERVAL) => {
                check_running(ensemble).inspect_err(|_| {
                    processes.end(Instant::now() + KILL_TIMEOUT, &never());
                })?;
            }
        }
    }
    let status = processes.finish()?;
    check_running(ensemble)?;
    Failure::of_child(status)
}

/// Fails if the server has ended, as it does when it cannot store a change.
fn check_running(ensemble: &Ensemble) -> Result<(), Failure> {
    let mut members = ensemble.members().iter();
    members.try_for_each(|member| member.info().map(drop)).map_err(failed)
}

fn not_started(error: io::Error, data_file: Option<&Path>) -> Failure {
    match (error.kind(), data_file) {
        (ErrorKind::InvalidInput, _) => Failure::usage(error.to_string()),
        (ErrorKind::InvalidData, Some(file)) => Failure::io(file.display(), error),
        _ => failed(error),
    }
}

fn failed(error: io::Error) -> Failure {
    Failure::io("serve", error)
}
