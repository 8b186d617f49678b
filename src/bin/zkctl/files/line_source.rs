//! Opens a script or an export, which may be compressed or a pipe. [`crate::text::lines`] decodes it.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::os::fd::{AsFd, OwnedFd};

use flate2::bufread::MultiGzDecoder;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{FileType, fstat};

use crate::failure::Failure;
use crate::text::home::expand;
use crate::text::lines::TextLines;

/// The lines of a file or of stdin with their numbers, without line endings.
pub(crate) struct Lines {
    lines: TextLines<Box<dyn BufRead>>,
    name: String,
    file: Option<OwnedFd>,
}

impl Lines {
    /// Opens a file, or stdin if the name is `-`. Unpacks gzip.
    pub(crate) fn open(name: &str) -> Result<Self, Failure> {
        if matches!(name, "-" | "/dev/stdin") {
            return Self::new(
                Box::new(crate::files::stdin::open()?),
                "stdin",
                io::stdin().as_fd().try_clone_to_owned().ok(),
            );
        }
        let file = File::open(expand(name)).map_err(|error| Failure::io(name, error))?;
        let copy = file.as_fd().try_clone_to_owned().ok();
        Self::new(Box::new(BufReader::with_capacity(BUFFER_SIZE, file)), name, copy)
    }

    fn new(reader: Box<dyn BufRead>, name: &str, file: Option<OwnedFd>) -> Result<Self, Failure> {
        let lines = TextLines::new(decompressed(reader).map_err(|error| failure(name, error))?);
        Ok(Self { lines, name: name.to_owned(), file })
    }

    /// The name for messages: the file name, or `stdin`.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Whether the lines are sure to end: those of a file, or of a pipe that has no writer any more.
    pub(crate) fn will_end(&self) -> bool {
        let Some(file) = &self.file else { return false };
        let mut polled = [PollFd::new(file, PollFlags::IN)];
        fstat(file).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode).is_file())
            || (poll(&mut polled, Some(&Timespec::default())).is_ok()
                && polled.iter().any(|file| file.revents().contains(PollFlags::HUP)))
    }

    /// Whether the next line is known to have arrived whole, so that `next` will not wait.
    pub(crate) fn is_ready(&mut self) -> bool {
        self.lines.is_ready()
    }
}

impl Iterator for Lines {
    type Item = Result<(usize, String), Failure>;

    fn next(&mut self) -> Option<Self::Item> {
        Some(self.lines.next()?.map_err(|error| failure(&self.name, error)))
    }
}

const BUFFER_SIZE: usize = 1 << 16;

fn decompressed(mut reader: Box<dyn BufRead>) -> io::Result<Box<dyn BufRead>> {
    // 0x1f starts a gzip file, and no text begins with it.
    Ok(match reader.fill_buf()? {
        [0x1f, ..] => Box::new(BufReader::with_capacity(BUFFER_SIZE, MultiGzDecoder::new(reader))),
        // Reading again would wait at a terminal.
        [] => Box::new(io::empty()),
        _ => reader,
    })
}

fn failure(name: &str, error: io::Error) -> Failure {
    use io::ErrorKind::{InvalidData, InvalidInput, UnexpectedEof};
    match error.kind() {
        UnexpectedEof => Failure::usage(format!("{name}: the compressed file is cut off")),
        InvalidData | InvalidInput => Failure::usage(format!("{name}: {error}")),
        _ => Failure::io(name, error),
    }
}
