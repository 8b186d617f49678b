//! Data that is written: an argument, a file, stdin, or base64.

use std::fs::File;
use std::io::{self, IsTerminal, Read};
use std::process::Stdio;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::text_file;

/// The default of [`max_data`].
pub(crate) const MAX_DATA: usize = 64 << 20;

/// Returns the maximum number of bytes to read from a file or from stdin. The limit only stops
/// endless input: the client checks each request against its own limit.
pub(crate) fn max_data(context: &Context) -> usize {
    context.connection.buffer_size().unwrap_or(0).max(MAX_DATA)
}

#[derive(Args, Clone, Debug, Default)]
pub(crate) struct DataArgs {
    /// The data is base64
    #[arg(short, long)]
    pub(crate) base64: bool,

    /// Take the data as it is typed, also @NAME and -. Put -- before data that looks like an option
    ///
    /// Without this, zkctl reads the file or stdin byte by byte as it is, and refuses more than
    /// 64 MiB, or than --max-buffer if that is larger. A request may have 1 MiB by default. It also
    /// refuses data that looks like an option, such as --no-write or -t30s, or that is an ACL in
    /// `create`, unless -- stands before it.
    #[arg(long)]
    literal: bool,
}

impl DataArgs {
    /// Reads the data that an argument means: `@file`, `-` for stdin, or the argument itself.
    pub(crate) fn read(&self, context: &Context, argument: &str) -> Result<Vec<u8>, Failure> {
        let limit = max_data(context);
        let data = match argument.strip_prefix('@') {
            _ if self.is_stdin(argument) => {
                let taken = "the data cannot come from stdin, which is being read already; \
                             --literal takes it as it is typed";
                read_all(
                    "stdin",
                    crate::stdin::open().map_err(|_| Failure::usage(taken).ending_script())?,
                    limit,
                )?
            }
            Some(name) if !self.literal => {
                let file = File::open(text_file::expand(name));
                let what = format!("the file {name} (--literal takes @{name} as text)");
                read_all(name, file.map_err(|error| Failure::io(what, error))?, limit)?
            }
            _ => argument.as_bytes().to_vec(),
        };
        if !self.base64 {
            return Ok(data);
        }
        // Base64 from a file or a pipe may have line breaks.
        let text: Vec<u8> = data.into_iter().filter(|byte| !byte.is_ascii_whitespace()).collect();
        STANDARD
            .decode(text)
            .map_err(|error| Failure::usage(format!("the data is not base64: {error}")))
    }

    pub(crate) fn is_stdin(&self, argument: &str) -> bool {
        !self.literal && matches!(argument, "-" | "@-" | "@/dev/stdin")
    }
}

/// Removes one LF or CRLF from the end. Data from `echo` or from a file has one, and a pattern's `$`
/// does not match before it.
pub(crate) fn without_line_end(data: &[u8]) -> &[u8] {
    data.strip_suffix(b"\r\n").or_else(|| data.strip_suffix(b"\n")).unwrap_or(data)
}

fn read_all(name: &str, reader: impl Read, limit: usize) -> Result<Vec<u8>, Failure> {
    let mut data = Vec::new();
    let read = reader.take(limit as u64 + 1).read_to_end(&mut data);
    if read.map_err(|error| Failure::io(name, error))? > limit {
        let limit = limit >> 20;
        return Err(Failure::usage(format!("{name}: the data is larger than {limit} MiB")));
    }
    Ok(data)
}

/// Returns the stdin for a child process: zkctl's stdin, unless it holds the rest of a script.
pub(crate) fn child_stdin() -> Stdio {
    if io::stdin().is_terminal() || crate::stdin::open().is_ok() {
        Stdio::inherit()
    } else {
        Stdio::null()
    }
}
