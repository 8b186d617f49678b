//! Writes to stderr from a background job, which a terminal with `stty tostop` would suspend.

use std::{io, thread};

use rustix::process::getpgrp;
use rustix::termios::{LocalModes, tcgetattr, tcgetpgrp};

use crate::text::escape::Stderr;

/// Prints a line from a thread of its own, because a write can block. Prints nothing if that would
/// stop zkctl.
pub(crate) fn note_in_background(line: String) {
    if !would_output_stop_zkctl() {
        let _ =
            thread::Builder::new().spawn(move || Stderr::print(format_args!("zkctl: {line}\n")));
    }
}

/// After `stty tostop`, a terminal stops a background job that writes to it. A stopped zkctl would
/// lose its session.
pub(crate) fn would_output_stop_zkctl() -> bool {
    tcgetattr(io::stderr()).is_ok_and(|modes| modes.local_modes.contains(LocalModes::TOSTOP))
        && tcgetpgrp(io::stderr()).is_ok_and(|foreground| foreground != getpgrp())
}
