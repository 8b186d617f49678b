//! The writes that the user can make, after a confirmation.

use std::thread;

use crossbeam_channel::Sender;
use zookeeper_blocking::{Client, CreateMode, Stat};

use super::Event;
use super::cut::keep_end;
use crate::connection::existence::check_not_replaced;
use crate::failure::Failure;
use crate::nodes::draft::Draft;
use crate::output::counted;

pub(super) enum PendingWrite {
    Create {
        path: String,
    },
    Delete {
        path: String,
        stat: Stat,
    },
    /// Writes what was edited, if no other client has written meanwhile.
    Write(Draft),
}

impl PendingWrite {
    /// Shortens the path of a recursive delete, so that the warning fits into `width` columns.
    pub(super) fn question(&self, width: usize) -> String {
        match self {
            Self::Create { path } => format!("create {path}?"),
            Self::Delete { path, stat } if stat.num_children > 0 => {
                let children = usize::try_from(stat.num_children).unwrap_or(0);
                let noun = if children == 1 { "child" } else { "children" };
                let long = |path: &str| {
                    format!("delete {path}, its {children} {noun}, and all below them?")
                };
                let short = |path: &str| format!("recursively delete {path}?");
                match width.saturating_sub(long("").len()) {
                    room if room >= MIN_PATH_WIDTH => long(&keep_end(path, room)),
                    _ => short(&keep_end(path, width.saturating_sub(short("").len()))),
                }
            }
            Self::Delete { path, .. } => format!("delete {path}?"),
            Self::Write(draft) => {
                format!("write {} to {}?", counted(draft.data.len(), "byte"), draft.path)
            }
        }
    }

    fn run(self, client: &Client) -> Result<String, Failure> {
        if let Self::Delete { path, stat } = &self {
            check_not_replaced(client, &[(path.clone(), *stat)])?;
        }
        match self {
            Self::Create { path } => {
                client.create(&path, "", CreateMode::Persistent)?;
                Ok(format!("created {path}"))
            }
            Self::Delete { path, stat } if stat.num_children > 0 => {
                let count = client.delete_recursive(&path).map_err(Failure::of_recursive_delete)?;
                Ok(format!("deleted {}", counted(count, "node")))
            }
            Self::Delete { path, stat } => {
                client.delete(&path, stat.version)?;
                Ok(format!("deleted {path}"))
            }
            Self::Write(draft) => {
                let path = draft.path.clone();
                match draft.write(client) {
                    Ok(stat) => Ok(format!("{path} has version {} now", stat.version)),
                    Err((failure, file)) => {
                        let why = failure.message().unwrap_or_default();
                        Err(Failure::usage(format!("{why}; your text is in {}", file.display())))
                    }
                }
            }
        }
    }
}

/// Performs the writes. It is not created with `--read-only` or `--no-writes`, so that nothing can
/// be written.
pub(super) struct Writer {
    client: Client,
    events: Sender<Event>,
}

impl Writer {
    pub(super) fn new(client: Client, events: Sender<Event>) -> Self {
        Self { client, events }
    }

    /// Writes in the background. The result is an event.
    pub(super) fn run(&self, change: PendingWrite) -> Result<(), Failure> {
        let client = self.client.clone();
        let events = self.events.clone();
        let write = move || drop(events.send(Event::Written(change.run(&client))));
        let spawned = thread::Builder::new().name("write".into()).spawn(write);
        spawned.map(drop).map_err(|error| Failure::io("threads", error))
    }
}

/// With fewer columns for the path, the question leaves out the number of children.
const MIN_PATH_WIDTH: usize = 16;
