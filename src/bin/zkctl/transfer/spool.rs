//! Keeps any number of lines, such as the lines of a pipe, so that they can be read again.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::rc::Rc;

use crate::failure::Failure;

/// The first lines are in a temporary file without a name, if there are many. The rest is in
/// memory.
#[derive(Default)]
pub(super) struct Spool {
    file: Option<File>,
    rest: Vec<u8>,
    bytes: u64,
}

impl Spool {
    pub(super) fn push(&mut self, line: &str) -> Result<(), Failure> {
        self.rest.extend_from_slice(line.as_bytes());
        self.rest.push(b'\n');
        self.bytes += line.len() as u64 + 1;
        if self.bytes > MAX_BYTES {
            return Err(Failure::usage("a pipe may have at most 16 GiB; save it as a file"));
        }
        if self.rest.len() >= MAX_IN_MEMORY {
            self.spill().map_err(failure)?;
        }
        Ok(())
    }

    fn spill(&mut self) -> io::Result<()> {
        let mut file = self.file.take().map_or_else(unnamed, Ok)?;
        file.write_all(&self.rest)?;
        self.rest.clear();
        self.file = Some(file);
        Ok(())
    }

    /// Returns the lines from the start, with their numbers.
    pub(super) fn lines(self: Rc<Self>) -> impl Iterator<Item = Result<(usize, String), Failure>> {
        let capacity = self.bytes.min(1 << 16) as usize + 1;
        let lines = BufReader::with_capacity(capacity, Reader { spool: self, at: 0 }).lines();
        lines.zip(1..).map(|(line, number)| Ok((number, line.map_err(failure)?)))
    }
}

/// Only this process can read the file, and it is gone however the process ends.
fn unnamed() -> io::Result<File> {
    let path = std::env::temp_dir().join(format!("zkctl-{:016x}", fastrand::u64(..)));
    let file = File::options().read(true).write(true).create_new(true).mode(0o600).open(&path)?;
    fs::remove_file(path)?;
    Ok(file)
}

fn failure(error: io::Error) -> Failure {
    let directory = std::env::temp_dir();
    Failure::io(format_args!("a copy of the pipe in {} ($TMPDIR)", directory.display()), error)
}

struct Reader {
    spool: Rc<Spool>,
    at: u64,
}

impl Read for Reader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Spool { file, rest, bytes } = &*self.spool;
        let len = match (self.at.checked_sub(bytes - rest.len() as u64), file) {
            (None, Some(file)) => file.read_at(buffer, self.at)?,
            (at, _) => rest.get(at.unwrap_or(0) as usize..).unwrap_or_default().read(buffer)?,
        };
        self.at += len as u64;
        Ok(len)
    }
}

const MAX_IN_MEMORY: usize = 4 << 20;
const MAX_BYTES: u64 = 16 << 30;
