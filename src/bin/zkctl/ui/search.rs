//! Finds nodes by a part of their path, in the whole tree.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use crossbeam_channel::Sender;
use zookeeper_blocking::Client;

use super::Event;
use crate::failure::Failure;

/// A search ends when this is dropped.
pub(super) struct Search {
    /// Tags the results, so that those of an earlier search are not mistaken for them.
    pub(super) number: u32,
    pub(super) text: String,
    pub(super) found: Vec<String>,
    pub(super) selected: usize,
    /// Whether there may be more.
    pub(super) is_running: bool,
    is_over: Arc<AtomicBool>,
}

impl Search {
    /// Looks below `root`, in the background.
    pub(super) fn start(
        client: &Client,
        root: &str,
        number: u32,
        text: &str,
        events: Sender<Event>,
    ) -> Result<Self, Failure> {
        let is_over = Arc::new(AtomicBool::new(false));
        let wanted = text.to_lowercase();
        let over = Arc::clone(&is_over);
        let paths = client.walk(root).paths();
        let look = move || {
            // Nodes that may not be read do not hide the others.
            let paths = paths.take_while(|_| !over.load(Ordering::Relaxed)).flatten();
            for path in paths.filter(|path| path.to_lowercase().contains(&wanted)).take(MAX_FOUND) {
                let found = Event::Found { search: number, path };
                if events.send(found).is_err() {
                    return;
                }
            }
            let _ = events.send(Event::SearchEnded { search: number });
        };
        let spawned = thread::Builder::new().name("search".into()).spawn(look);
        spawned.map_err(|error| Failure::io("threads", error))?;
        let text = text.to_owned();
        Ok(Self { number, text, found: Vec::new(), selected: 0, is_running: true, is_over })
    }
}

impl Drop for Search {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
    }
}

/// More results than a user would read.
const MAX_FOUND: usize = 10_000;
