//! The watches of `addWatch`, which print changes while the next lines run.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde::Serialize;
use zookeeper_blocking::{Code, EventKind, WatchMode, WatchedEvent, WatcherType};

use crate::context::Context;
use crate::failure::Failure;
use crate::output::OutputArgs;

#[derive(Default)]
pub(super) struct Watches {
    is_quiet: Arc<AtomicBool>,
}

#[derive(Serialize)]
struct WatchRecord<'a> {
    event: &'static str,
    path: &'a str,
}

impl Watches {
    pub(super) fn add(
        &self,
        context: &Context,
        path: &str,
        mode: WatchMode,
    ) -> Result<(), Failure> {
        let output = context.output.with(&OutputArgs::default());
        let is_quiet = Arc::clone(&self.is_quiet);
        let print = move |WatchedEvent { kind, path, .. }| {
            let event = match kind {
                EventKind::Created => "created",
                EventKind::DataChanged => "changed",
                EventKind::Deleted => "deleted",
                EventKind::ChildrenChanged => "children",
                _ => return,
            };
            if !is_quiet.load(Ordering::Relaxed) {
                let record = WatchRecord { event, path: &path };
                // The next line that prints reports a broken stdout.
                let printed = output.record(&record, format_args!("{event} {path}"));
                let _ = printed.and_then(|()| output.flush());
            }
        };
        context.has_watches.set(true);
        Ok(context.client()?.add_watch_with(&context.path(path), mode, print)?)
    }

    pub(super) fn remove(context: &Context, path: &str) -> Result<(), Failure> {
        match context.client()?.remove_watches(&context.path(path), WatcherType::Any) {
            // The line may be meant for a watch of `get -w`, which sets none here.
            Err(error) if error.code() == Some(Code::NoWatcher) => Ok(()),
            removed => Ok(removed?),
        }
    }

    /// Any other word than `on` turns the output off, as in zkCli.sh.
    pub(super) fn switch_printing(&self, context: &Context, switch: &str) -> Result<(), Failure> {
        self.is_quiet.store(switch != "on", Ordering::Relaxed);
        if matches!(switch, "on" | "off") {
            return Ok(());
        }
        let switch = switch.escape_debug();
        context.note(format_args!("printwatches {switch} is neither on nor off, so it means off"))
    }
}
