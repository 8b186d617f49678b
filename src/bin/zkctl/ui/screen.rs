//! The terminal: the screen that is drawn on, and the keys.

use std::io::{self, Stdout, Write};
use std::thread;

use crossbeam_channel::{Sender, bounded};
use ratatui::backend::TermionBackend;
use ratatui::termion::event::Key;
use ratatui::termion::input::TermRead;
use ratatui::termion::raw::{IntoRawMode, RawTerminal};
use ratatui::termion::screen::{AlternateScreen, IntoAlternateScreen};
use ratatui::{Frame, Terminal};

use super::Event;
use crate::escape::is_control;
use crate::failure::Failure;

type Backend = TermionBackend<AlternateScreen<RawTerminal<Stdout>>>;

/// Restores the terminal when it is dropped.
pub(super) struct Screen {
    terminal: Terminal<Backend>,
    /// Declared after `terminal`, so that it is dropped later: the terminal's drop writes to
    /// stdout.
    _flush: FlushWhenDropped,
}

/// Flushes standard output, so that a text editor starts only when the terminal is restored.
struct FlushWhenDropped;

impl Screen {
    pub(super) fn open() -> Result<Self, Failure> {
        let open = || {
            let screen = io::stdout().into_raw_mode()?.into_alternate_screen()?;
            let mut terminal = Terminal::new(TermionBackend::new(screen))?;
            terminal.clear()?;
            terminal.hide_cursor()?;
            Ok(Self { terminal, _flush: FlushWhenDropped })
        };
        open().map_err(failure)
    }

    /// Draws a frame, and replaces all control characters in it.
    pub(super) fn draw(&mut self, draw: impl FnOnce(&mut Frame<'_>)) -> Result<(), Failure> {
        let drawn = self.terminal.draw(|frame| {
            draw(frame);
            for cell in &mut frame.buffer_mut().content {
                if cell.symbol().contains(is_control) {
                    cell.set_char(char::REPLACEMENT_CHARACTER);
                }
            }
        });
        drawn.map(drop).map_err(failure)
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        // The terminal may have gone.
        let _ = self.terminal.show_cursor();
    }
}

impl Drop for FlushWhenDropped {
    fn drop(&mut self) {
        let _ = io::stdout().flush();
    }
}

/// Reads one key for each request, so that it takes no input away from a text editor.
pub(super) struct KeyReader {
    requests: Sender<()>,
}

impl KeyReader {
    pub(super) fn read(events: Sender<Event>) -> Result<Self, Failure> {
        let (requests, request_receiver) = bounded(1);
        let read = move || {
            for ((), key) in request_receiver.iter().zip(io::stdin().keys()) {
                let key = match key {
                    // A sequence that no known key sends.
                    Err(error) if error.kind() == io::ErrorKind::Other => Key::Null,
                    Err(_) => return,
                    Ok(key) => key,
                };
                if events.send(Event::Key(key)).is_err() {
                    return;
                }
            }
        };
        let spawned = thread::Builder::new().name("keys".into()).spawn(read);
        spawned.map_err(|error| Failure::io("threads", error))?;
        Ok(Self { requests })
    }

    /// Asks for one more key.
    pub(super) fn request_key(&self) {
        // The thread has ended if the terminal is gone, which a signal reports.
        let _ = self.requests.send(());
    }
}

fn failure(error: io::Error) -> Failure {
    Failure::io("terminal", error)
}
