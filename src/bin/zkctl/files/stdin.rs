//! Stdin, which has one reader at a time.

use std::io::{self, BufReader, Read};
use std::os::unix::net::UnixStream;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::retry_on_intr;

use crate::failure::Failure;
use crate::signals::Signals;

static IS_TAKEN: AtomicBool = AtomicBool::new(false);
static IS_RESERVED: AtomicBool = AtomicBool::new(false);
/// Set in the shell, where Ctrl-C ends only the line.
static SIGNALS: OnceLock<Signals> = OnceLock::new();

pub(crate) struct Stdin(());

/// Opens stdin for data or for lines. Fails while it has another reader, such as the script of which
/// this command is a line. The further lines of that script were meant as the input.
pub(crate) fn open() -> Result<BufReader<Stdin>, Failure> {
    if IS_RESERVED.load(Ordering::Acquire) {
        let why = "only the last of the lines that arrive together can read stdin";
        return Err(Failure::usage(why).ending_script());
    }
    open_for_answer()
}

/// As [`open`], but also for a line of a paste.
pub(crate) fn open_for_answer() -> Result<BufReader<Stdin>, Failure> {
    if IS_TAKEN.swap(true, Ordering::Acquire) {
        let why = "stdin cannot be read here, since it is being read already";
        return Err(Failure::usage(why).ending_script());
    }
    // With at least this size, the buffer of `io::stdin` stays empty, so that `poll` is right.
    Ok(BufReader::with_capacity(1 << 16, Stdin(())))
}

/// Sets whether further lines of a paste are waiting.
pub(crate) fn reserve(is_reserved: bool) {
    IS_RESERVED.store(is_reserved, Ordering::Release);
}

/// Lets Ctrl-C fail a read from now on. It must not look like the end of the input, or a command would
/// write half of its text.
pub(crate) fn fail_on_interrupt(signals: &Signals) {
    SIGNALS.get_or_init(|| signals.clone());
}

impl Read for Stdin {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut stdin = io::stdin();
        if let Some(signals) = SIGNALS.get() {
            let (interrupt, sender) = UnixStream::pair()?;
            let _cancel = signals.on_interrupt(move || drop(sender));
            let mut files =
                [PollFd::new(&interrupt, PollFlags::IN), PollFd::new(&stdin, PollFlags::IN)];
            retry_on_intr(|| poll(&mut files, None))?;
            if files.first().is_some_and(|interrupt| !interrupt.revents().is_empty()) {
                return Err(io::Error::other("interrupted"));
            }
        }
        stdin.read(buffer)
    }
}

impl Drop for Stdin {
    fn drop(&mut self) {
        IS_TAKEN.store(false, Ordering::Release);
    }
}
