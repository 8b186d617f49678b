//! Data that is written: an argument, a file, stdin, or base64.

use std::fs::{self, File};
use std::io::{self, IsTerminal, Read};
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt;
use std::process::Stdio;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use zookeeper_blocking::Version;

use crate::connection::existence::is_private;
use crate::context::Context;
use crate::failure::Failure;
use crate::text::home;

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

    /// Take the data as it is typed, even @NAME and -. Put -- before data that looks like an option
    ///
    /// Without this flag, @NAME reads a file and - reads stdin, and zkctl stores those bytes
    /// unchanged. It reads up to 64 MiB, or as much as --max-buffer if that is larger. A request
    /// may have only 1 MiB by default.
    ///
    /// Without this flag, zkctl also refuses data that looks like an option, such as --no-write or
    /// -t30s. `create` also refuses data that is an ACL. To store such data, put -- before it.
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
                    crate::files::stdin::open()
                        .map_err(|_| Failure::usage(taken).ending_script())?,
                    limit,
                )?
            }
            Some(name) if !self.literal => {
                let file = File::open(home::expand(name));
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

    /// Reads the new data of the node at `path`. Also returns the version for the write, which is
    /// `version` if there is one.
    ///
    /// Refuses to erase data for an empty pipe, which is all that a failed command leaves.
    pub(crate) fn read_new_data(
        &self,
        context: &Context,
        argument: &str,
        path: &str,
        version: Option<i32>,
    ) -> Result<(Vec<u8>, Version), Failure> {
        let data = self.read(context, argument)?;
        let mut version = version.map_or(Version::Any, Version::from);
        if !data.is_empty() || !self.is_pipe(argument) {
            return Ok((data, version));
        }
        let refusal = || empty_pipe(path, "write '' as the data to erase the node's data");
        match context.client()?.exists(path) {
            Ok(Some(stat)) if stat.data_length > 0 => return Err(refusal()),
            // Another client may store data before this write.
            Ok(Some(stat)) if version == Version::Any => version = Version::from(stat.version),
            Ok(_) => {}
            Err(error) if is_private(&error) => return Err(refusal()),
            Err(error) => return Err(error.into()),
        }
        context.note(format_args!("{path}: the pipe is empty, and so is the new data"))?;
        Ok((data, version))
    }

    /// Reads an item for the queue at `path`. Refuses an empty pipe.
    pub(crate) fn read_item(
        &self,
        context: &Context,
        argument: &str,
        path: &str,
    ) -> Result<Vec<u8>, Failure> {
        let data = self.read(context, argument)?;
        if data.is_empty() && self.is_pipe(argument) {
            return Err(empty_pipe(path, "write '' to put an empty item"));
        }
        Ok(data)
    }

    /// Whether an argument means the output of another program, as `-` and `@<(...)` can. ksh and
    /// Node.js use sockets as pipes.
    fn is_pipe(&self, argument: &str) -> bool {
        let metadata = match argument.strip_prefix('@') {
            _ if self.is_stdin(argument) => {
                io::stdin().as_fd().try_clone_to_owned().and_then(|it| File::from(it).metadata())
            }
            Some(name) if !self.literal => fs::metadata(home::expand(name)),
            _ => return false,
        };
        metadata.is_ok_and(|it| it.file_type().is_fifo() || it.file_type().is_socket())
    }

    pub(crate) fn is_stdin(&self, argument: &str) -> bool {
        !self.literal && matches!(argument, "-" | "@-" | "@/dev/stdin")
    }
}

fn empty_pipe(path: &str, advice: &str) -> Failure {
    Failure::usage(format!(
        "{path}: the pipe is empty, as after a command that has failed; {advice}"
    ))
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
    if io::stdin().is_terminal() || crate::files::stdin::open().is_ok() {
        Stdio::inherit()
    } else {
        Stdio::null()
    }
}
