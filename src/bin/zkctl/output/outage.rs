//! Reports on stderr that a command without a deadline has no connection, and that it is back.
//!
//! The client keeps trying for ever, also if the servers refuse its Kerberos login or its
//! certificate. Without these lines, such a command would look like one that has nothing to do.

use std::thread;
use std::time::{Duration, Instant};

use clap::Args;
use crossbeam_channel::{Receiver, Sender, at, bounded, never, select};
use log::Level;
use zookeeper_blocking::{Client, Health, Phrase};

use super::tostop::would_output_stop_zkctl;
use crate::failure::{Failure, with_option_names};
use crate::text::escape::Stderr;

#[derive(Args, Debug)]
pub(crate) struct OutageArgs {
    /// Do not report outages. By default, a wait without a deadline reports on stderr when it has
    /// had no connection for 10s, and when the connection is back
    #[arg(short, long)]
    quiet: bool,
}

impl OutageArgs {
    /// Starts a reporter, unless the user wants none.
    pub(crate) fn report(&self, client: &Client) -> Result<Option<OutageReporter>, Failure> {
        if self.quiet { Ok(None) } else { OutageReporter::start(client).map(Some) }
    }
}

/// Reports the outages of a client from a thread of its own, until it is dropped.
pub(crate) struct OutageReporter {
    stop: Sender<()>,
    ended: Receiver<()>,
}

impl OutageReporter {
    pub(crate) fn start(client: &Client) -> Result<Self, Failure> {
        let (stop, stopped) = bounded(1);
        let (end, ended) = bounded(1);
        let client = client.clone();
        let report = move || {
            report_outages(&client, &stopped);
            let _ = end.send(());
        };
        let thread = thread::Builder::new().name("outages".into());
        thread.spawn(report).map_err(|error| Failure::io("a thread", error))?;
        Ok(Self { stop, ended })
    }
}

impl Drop for OutageReporter {
    /// Waits for the last line, because a wait often ends as soon as the connection is back.
    fn drop(&mut self) {
        let _ = self.stop.try_send(());
        let _ = self.ended.recv_timeout(LAST_LINE_TIMEOUT);
    }
}

fn report_outages(client: &Client, stopped: &Receiver<()>) {
    let (sender, changed) = bounded(1);
    let _listener = client.add_listener(move |_| _ = sender.try_send(()));
    let mut connection = Connection::Up.update(&client.health());
    loop {
        let due = match connection {
            Connection::Down { since } => at(since + REPORT_DELAY),
            Connection::Up | Connection::Reported { .. } => never(),
        };
        let is_last = select! {
            recv(stopped) -> _ => true,
            recv(changed) -> change => change.is_err(),
            recv(due) -> _ => false,
        };
        connection = connection.update(&client.health());
        if is_last {
            return;
        }
    }
}

/// An outage lasts until the client is connected, even if its session expires meanwhile.
#[derive(Clone, Copy)]
enum Connection {
    Up,
    Down { since: Instant },
    Reported { since: Instant },
}

impl Connection {
    /// Returns the next state, and prints the line that is due.
    fn update(self, health: &Health) -> Self {
        let is_connected = health.state.is_connected();
        match self {
            // The command reports itself why its client has ended.
            _ if !health.is_alive() => Self::Up,
            Self::Reported { since } if is_connected => {
                let seconds = since.elapsed().as_secs();
                print_unless_logged(Level::Info, &format!("connected again after {seconds} s"));
                Self::Up
            }
            _ if is_connected => Self::Up,
            Self::Up => Self::Down { since: health.since },
            Self::Down { since } if since.elapsed() >= REPORT_DELAY => {
                let seconds = since.elapsed().as_secs();
                let line = format!("no connection for {seconds} s: {}", cause(health));
                print_unless_logged(Level::Warn, &line);
                Self::Reported { since }
            }
            Self::Down { .. } | Self::Reported { .. } => self,
        }
    }
}

fn cause(health: &Health) -> String {
    let cause = health.last_failure.as_deref().unwrap_or("no server answers");
    with_option_names(Phrase::NotConnected.replace_in(cause, "").replace('\n', " "))
}

/// Prints a line, unless `--log` shows the library's line of this level for the same event.
fn print_unless_logged(level: Level, line: &str) {
    if !log::log_enabled!(level) && !would_output_stop_zkctl() {
        Stderr::print(format_args!("zkctl: {line}\n"));
    }
}

/// The library logs an outage after the same time.
const REPORT_DELAY: Duration = Duration::from_secs(10);

/// If nobody reads stderr, a command that has just got its lock must still go on.
const LAST_LINE_TIMEOUT: Duration = Duration::from_secs(5);
