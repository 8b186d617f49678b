use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use zookeeper_blocking::{Stat, op};

use crate::context::Context;
use crate::failure::Failure;
use crate::output::{Node, format_stat, hex_dump};
use crate::request::{Request, Submit};
use crate::script::zkcli::WatchArgs;
use crate::text::path_argument::LenientPath;

/// Write the data of a node to stdout, byte by byte as it is
#[derive(Args, Clone, Debug)]
pub(crate) struct Get {
    /// The node
    path: LenientPath,

    /// End the data with a newline
    #[arg(short, long)]
    newline: bool,

    /// Also print the node's metadata, after the data and a newline
    #[arg(short, long)]
    stat: bool,

    /// Write the data as base64
    #[arg(short, long, conflicts_with = "hex")]
    base64: bool,

    /// Write the data as hexadecimal numbers and text, side by side. On a terminal, binary data is
    /// shown like this by default
    #[arg(short = 'x', long)]
    hex: bool,

    #[command(flatten)]
    watch: WatchArgs,
}

impl Submit for Get {
    fn submit(&self, context: &Context) -> Result<Request, Failure> {
        let get = self.clone();
        let read = op::GetData::new(context.path(&self.path));
        Request::send(context, read, Request::READ_SIZE, move |context, reply| {
            get.print(context, reply)
        })
    }
}

impl Get {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        self.submit(context)?.finish(context)
    }

    fn print(&self, context: &Context, (data, stat): (Vec<u8>, Stat)) -> Result<(), Failure> {
        let path = context.path(&self.path);
        if !context.output.is_text() {
            let node = Node {
                path: &path,
                data: Some(data.as_slice().into()),
                stat: Some((&stat).into()),
            };
            return context.output.record(&node, "");
        }
        let is_dumped = self.hex || (context.output.is_terminal && !is_text(&data));
        if self.base64 {
            context.output.bytes(STANDARD.encode(&data).as_bytes())?;
        } else if is_dumped {
            context.output.bytes(hex_dump(&data).as_bytes())?;
        } else {
            context.output.bytes(&data)?;
        }
        if self.newline || self.stat || self.base64 || is_dumped {
            context.output.bytes(b"\n")?;
        }
        if self.stat {
            context.output.bytes(format_stat(&stat).as_bytes())?;
            context.output.bytes(b"\n")?;
        }
        Ok(())
    }
}

/// Whether a terminal can show the data safely. Other control characters would change its state and
/// hide a part of the data.
fn is_text(data: &[u8]) -> bool {
    let is_shown = |ch: char| !ch.is_control() || matches!(ch, '\t' | '\n' | '\r');
    std::str::from_utf8(data).is_ok_and(|text| text.chars().all(is_shown))
}
