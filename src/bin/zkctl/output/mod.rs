//! What a command prints: text, JSON or a template, one record after the other.

mod hex;
mod node;
pub(crate) mod outage;
mod pretty;
mod table;
mod template;
pub(crate) mod tostop;

use std::cell::{Cell, RefCell};
use std::fmt::Display;
use std::io::{self, BufWriter, IsTerminal, Stdout, Write};

use clap::{Args, ValueEnum};
use serde::Serialize;
use signal_hook::consts::SIGPIPE;

pub(crate) use hex::{hex_dump, hex_dump_within};
pub(crate) use node::{Data, Hex, Node, counted, format_stat, parse_id, shortened, time};
pub(crate) use pretty::pretty;
pub(crate) use table::{Row, Table, or_dash};
use template::Template;

use crate::failure::Failure;
use crate::text::escape;
use crate::text::help::GLOBAL;

#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = GLOBAL)]
pub(crate) struct OutputArgs {
    /// Print one JSON value per line, usually an object
    ///
    /// `version` still prints text.
    #[arg(long, global = true)]
    json: bool,

    /// Print each record by this template, such as '{path}\t{version}' for find or stat
    ///
    /// A template can name the fields that the command prints with --json.
    #[arg(long, global = true, value_name = "TEMPLATE", conflicts_with = "json")]
    format: Option<Template>,

    /// End each record with a NUL character instead of a newline, for xargs -0
    #[arg(short = '0', long, global = true)]
    null: bool,

    /// When to use colours. By default, zkctl uses them on a terminal, unless NO_COLOR is set
    #[arg(
        long,
        global = true,
        value_name = "WHEN",
        default_value = "auto",
        hide_default_value = true
    )]
    color: Color,

    /// Show no progress bar. By default, zkctl shows one if stderr is a terminal
    #[arg(long, global = true)]
    no_progress: bool,
}

#[derive(ValueEnum, Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Color {
    #[default]
    Auto,
    Always,
    Never,
}

/// The colours by their ANSI codes. The terminal's theme decides how they look.
#[derive(Clone, Copy, Debug)]
pub(crate) enum AnsiColor {
    Red = 31,
    Green = 32,
    Yellow = 33,
    Blue = 34,
    Magenta = 35,
    Grey = 90,
}

/// Buffers what is printed until [`Output::flush`]. A terminal gets control characters as text.
pub(crate) struct Output {
    format: Format,
    /// The last character of each record.
    terminator: u8,
    /// Whether stdout is a terminal.
    pub(crate) is_terminal: bool,
    pub(crate) has_colors: bool,
    pub(crate) has_progress: Cell<bool>,
    writer: RefCell<BufWriter<Stdout>>,
    is_mid_line: Cell<bool>,
    /// Whether a write fails if the reader of stdout has left.
    fails_without_reader: Cell<bool>,
    has_reader_left: Cell<bool>,
}

#[derive(Clone)]
enum Format {
    Text,
    Json,
    Template(Template),
}

impl Output {
    pub(crate) fn new(args: &OutputArgs) -> Self {
        let format = match &args.format {
            Some(template) => Format::Template(template.clone()),
            None if args.json => Format::Json,
            None => Format::Text,
        };
        Self {
            format,
            terminator: if args.null { 0 } else { b'\n' },
            is_terminal: io::stdout().is_terminal(),
            has_colors: match args.color {
                Color::Always => true,
                Color::Never => false,
                Color::Auto => io::stdout().is_terminal() && std::env::var_os("NO_COLOR").is_none(),
            },
            has_progress: Cell::new(!args.no_progress && io::stderr().is_terminal()),
            writer: RefCell::new(BufWriter::with_capacity(64 << 10, io::stdout())),
            is_mid_line: Cell::new(false),
            fails_without_reader: Cell::new(true),
            has_reader_left: Cell::new(false),
        }
    }

    /// The same output, with the options of one line of a script.
    pub(crate) fn with(&self, args: &OutputArgs) -> Self {
        let line_output = Self::new(args);
        Self {
            format: if args.json || args.format.is_some() {
                line_output.format
            } else {
                self.format.clone()
            },
            terminator: if args.null { line_output.terminator } else { self.terminator },
            is_terminal: self.is_terminal,
            has_colors: if args.color == Color::Auto {
                self.has_colors
            } else {
                line_output.has_colors
            },
            has_progress: Cell::new(self.has_progress.get() && line_output.has_progress.get()),
            ..line_output
        }
    }

    /// Discards the output if the reader of stdout leaves, so that the command reaches its verdict.
    pub(crate) fn go_on_without_reader(&self) {
        self.fails_without_reader.set(false);
    }

    /// Whether a write has found that the reader of stdout has left.
    pub(crate) fn has_reader_left(&self) -> bool {
        self.has_reader_left.get()
    }

    /// Prints `record`: as `text`, or its fields if `--json` or `--format` was given.
    pub(crate) fn record(
        &self,
        record: &impl Serialize,
        text: impl Display,
    ) -> Result<(), Failure> {
        self.write(|writer| {
            match &self.format {
                Format::Text => self.escape(writer, text.to_string().as_bytes())?,
                Format::Json => self.escape(writer, &serde_json::to_vec(record)?)?,
                Format::Template(template) => {
                    let field = |line: &mut Vec<u8>, value: &[u8]| self.escape(line, value);
                    writer.write_all(&template.fill(&serde_json::to_value(record)?, field)?)?;
                }
            }
            writer.write_all(&[self.terminator])
        })
    }

    /// Whether `--format` names this field.
    pub(crate) fn wants_field(&self, name: &str) -> bool {
        matches!(&self.format, Format::Template(template) if template.has_field(name))
    }

    /// Colours a part of a text, if colours are enabled.
    pub(crate) fn paint(&self, color: AnsiColor, text: impl Display) -> String {
        if self.has_colors {
            escape::colored(self.is_terminal, color as u8, text)
        } else {
            text.to_string()
        }
    }

    /// Prints a line of JSON, whatever the options are.
    pub(crate) fn json(&self, record: &impl Serialize) -> Result<(), Failure> {
        self.write(|writer| {
            self.escape(writer, &serde_json::to_vec(record)?)?;
            writer.write_all(b"\n")
        })
    }

    /// Whether records are printed as text: not with `--json` or `--format`.
    pub(crate) fn is_text(&self) -> bool {
        matches!(self.format, Format::Text)
    }

    /// Prints these bytes, and nothing after them.
    pub(crate) fn bytes(&self, bytes: &[u8]) -> Result<(), Failure> {
        self.is_mid_line.set(bytes.last().is_some_and(|last| *last != b'\n'));
        self.write(|writer| self.escape(writer, bytes))
    }

    /// Ends the line if data without a newline was printed, before a prompt overwrites it.
    pub(crate) fn end_line(&self) -> Result<(), Failure> {
        if self.is_mid_line.get() { self.bytes(b"\n") } else { Ok(()) }
    }

    /// Writes the buffered output. A command that prints events calls this after each event.
    pub(crate) fn flush(&self) -> Result<(), Failure> {
        self.write(|writer| writer.flush())
    }

    /// Writes output without which the command's work is useless. Fails if the reader has left.
    pub(crate) fn flush_to_reader(&self) -> Result<(), Failure> {
        self.flush()?;
        if self.has_reader_left() { Err(Failure::of_signal(SIGPIPE)) } else { Ok(()) }
    }

    fn escape(&self, to: &mut impl Write, bytes: &[u8]) -> io::Result<()> {
        escape::write(to, self.is_terminal, bytes)
    }

    fn write(
        &self,
        write: impl FnOnce(&mut BufWriter<Stdout>) -> io::Result<()>,
    ) -> Result<(), Failure> {
        if !self.has_reader_left() {
            match write(&mut self.writer.borrow_mut()) {
                Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {
                    self.has_reader_left.set(true);
                }
                written => return written.map_err(|error| Failure::io("stdout", error)),
            }
        }
        if self.fails_without_reader.get() { Err(Failure::BrokenPipe) } else { Ok(()) }
    }
}
