//! Progress bars, on a terminal only.

use std::fmt::Write;
use std::time::Duration;

use indicatif::{HumanCount, ProgressBar, ProgressState, ProgressStyle};

use crate::context::Context;
use crate::text::escape::escaped;

/// A progress line on stderr. It is hidden if stderr is not a terminal.
#[derive(Clone)]
pub(crate) struct Progress(ProgressBar);

impl Progress {
    pub(crate) fn new(context: &Context, what: String) -> Self {
        if !context.output.has_progress.get() {
            return Self(ProgressBar::hidden());
        }
        let bar = ProgressBar::new_spinner();
        // An error in the template would fail the test that draws a progress line.
        if let Ok(style) = ProgressStyle::with_template("{spinner} {msg}{nodes}, {elapsed}") {
            bar.set_style(style.with_key("nodes", nodes));
        }
        bar.set_message(escaped(what.as_bytes()));
        bar.enable_steady_tick(Duration::from_millis(200));
        Self(bar)
    }

    /// Hides all further progress lines of a command that prints records, if stdout is a terminal.
    /// That terminal may lead to a file, as with `docker exec -t`, where a progress line would
    /// become a part of the first record.
    pub(crate) fn hide_beside_records(context: &Context) {
        if context.output.is_terminal {
            context.output.has_progress.set(false);
        }
    }

    pub(crate) fn add(&self, nodes: u64) {
        self.0.inc(nodes);
    }

    /// Clears the line, so that later messages stand alone. After a long copy the line stays, to
    /// show the speed.
    pub(crate) fn end(&self) {
        if self.0.position() > 0 && self.0.elapsed() > MIN_TIME_TO_KEEP {
            self.0.abandon();
        } else {
            self.0.finish_and_clear();
        }
    }
}

/// Writes the number of nodes and the rate, if the command counts nodes.
fn nodes(state: &ProgressState, text: &mut dyn Write) {
    if state.pos() > 0 {
        let rate = HumanCount(state.per_sec() as u64);
        // A write error cannot be reported to the bar.
        let nodes = if state.pos() == 1 { "node" } else { "nodes" };
        let _ = write!(text, ": {} {nodes}, {rate} a second", HumanCount(state.pos()));
    }
}

const MIN_TIME_TO_KEEP: Duration = Duration::from_secs(1);
