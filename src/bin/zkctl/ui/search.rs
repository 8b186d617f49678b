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
    /// Tags the results, so that the results of an earlier search are ignored.
    pub(super) number: u32,
    pub(super) text: String,
    pub(super) found: Vec<String>,
    pub(super) selected: usize,
    /// Whether more results may arrive.
    pub(super) is_running: bool,
    is_cancelled: Arc<AtomicBool>,
}

impl Search {
    /// Searches the subtree at `root` in the background.
    pub(super) fn start(
        client: &Client,
        root: &str,
        number: u32,
        text: &str,
        events: Sender<Event>,
    ) -> Result<Self, Failure> {
        let is_cancelled = Arc::new(AtomicBool::new(false));
        let needle = text.to_lowercase();
        let cancel_flag = Arc::clone(&is_cancelled);
        let paths = client.walk(root).paths();
        let find = move || {
            // Skip the nodes that may not be read, and continue.
            let paths = paths.take_while(|_| !cancel_flag.load(Ordering::Relaxed)).flatten();
            for path in paths.filter(|path| path.to_lowercase().contains(&needle)).take(MAX_RESULTS)
            {
                let found = Event::Found { search: number, path };
                if events.send(found).is_err() {
                    return;
                }
            }
            let _ = events.send(Event::SearchEnded { search: number });
        };
        let spawned = thread::Builder::new().name("search".into()).spawn(find);
        spawned.map_err(|error| Failure::io("threads", error))?;
        let text = text.to_owned();
        Ok(Self { number, text, found: Vec::new(), selected: 0, is_running: true, is_cancelled })
    }

    /// Whether the search has stopped at its limit, so that more nodes may match.
    pub(super) fn is_at_limit(&self) -> bool {
        self.found.len() >= MAX_RESULTS
    }
}

impl Drop for Search {
    fn drop(&mut self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
    }
}

/// More results than a user would read.
const MAX_RESULTS: usize = 10_000;
