//! Keeps any number of items, such as the lines of a pipe, so that they can be read again.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::fs::FileExt;
use std::rc::Rc;

use byteorder::{LittleEndian, ReadBytesExt};

use crate::failure::Failure;

/// The first items are in a temporary file without a name, if there are many. Only this process can
/// read it, and it is gone however the process ends. The rest is in memory.
#[derive(Default)]
pub(super) struct Spool {
    file: Option<File>,
    rest: Vec<u8>,
    bytes: u64,
}

impl Spool {
    pub(super) fn push(&mut self, item: impl AsRef<[u8]>) -> Result<(), Failure> {
        let item = item.as_ref();
        self.bytes += item.len() as u64 + 4;
        let (Ok(len), ..=MAX_BYTES) = (u32::try_from(item.len()), self.bytes) else {
            return Err(Failure::usage("a pipe may have at most 16 GiB; save it as a file"));
        };
        self.rest.extend_from_slice(&len.to_le_bytes());
        self.rest.extend_from_slice(item);
        if self.rest.len() >= MAX_IN_MEMORY {
            self.spill().map_err(failure)?;
        }
        Ok(())
    }

    fn spill(&mut self) -> io::Result<()> {
        let mut file = self.file.take().map_or_else(tempfile::tempfile, Ok)?;
        file.write_all(&self.rest)?;
        self.rest.clear();
        self.file = Some(file);
        Ok(())
    }

    /// Returns the items from the start.
    pub(super) fn items(self: Rc<Self>) -> Items {
        let capacity = self.bytes.min(1 << 16) as usize + 1;
        Items(BufReader::with_capacity(capacity, Reader { spool: self, at: 0 }))
    }

    /// Returns items that are text, with their numbers.
    pub(super) fn lines(self: Rc<Self>) -> impl Iterator<Item = Result<(usize, String), Failure>> {
        let mut items = self.items();
        (1..).map_while(move |number| {
            items.has_more().then(|| items.text().map(|line| (number, line)))
        })
    }
}

pub(super) struct Items(BufReader<Reader>);

impl Items {
    /// Also returns true after an error, which the next read then reports.
    pub(super) fn has_more(&mut self) -> bool {
        !self.0.fill_buf().is_ok_and(<[u8]>::is_empty)
    }

    pub(super) fn bytes(&mut self) -> Result<Vec<u8>, Failure> {
        let mut item = vec![0; self.0.read_u32::<LittleEndian>().map_err(failure)? as usize];
        self.0.read_exact(&mut item).map_err(failure)?;
        Ok(item)
    }

    pub(super) fn text(&mut self) -> Result<String, Failure> {
        String::from_utf8(self.bytes()?).map_err(|error| failure(io::Error::other(error)))
    }

    /// Reads an item that has `N` bytes.
    pub(super) fn array<const N: usize>(&mut self) -> Result<[u8; N], Failure> {
        let mut item = [0; N];
        self.0
            .read_u32::<LittleEndian>()
            .and_then(|_| self.0.read_exact(&mut item))
            .map_err(failure)?;
        Ok(item)
    }
}

fn failure(error: io::Error) -> Failure {
    let directory = std::env::temp_dir();
    Failure::io(format_args!("a temporary file in {} ($TMPDIR)", directory.display()), error)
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

const MAX_IN_MEMORY: usize = 2 << 20;
const MAX_BYTES: u64 = 16 << 30;
