//! One request for each TCP connection: a line of text, answered by `ok TEXT` or `error TEXT`.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

/// How long a node waits for another node, or for a client's request.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(2);
const MAX_LINE_BYTES: u64 = 16 << 20;

pub(crate) type Reply = Result<String, String>;

/// Answers each connection on a thread of its own, forever.
pub(crate) fn serve(listener: &TcpListener, answer: impl Fn(&str) -> Reply + Sync) {
    let converse = |mut stream: TcpStream| {
        let line = match answer(&read_line(&stream, TIMEOUT)?) {
            Ok(text) => format!("ok {text}\n"),
            Err(text) => format!("error {text}\n"),
        };
        stream.write_all(line.as_bytes())
    };
    thread::scope(|threads| {
        for stream in listener.incoming().flatten() {
            // An error only means that the client has given up.
            threads.spawn(|| converse(stream).ok());
        }
    });
}

/// Sends a request. After an error, it may or may not have taken effect.
pub(crate) fn ask(address: &str, request: &str, timeout: Duration) -> Reply {
    let exchange = || {
        let address: SocketAddr = address.parse().map_err(io::Error::other)?;
        let mut stream = TcpStream::connect_timeout(&address, timeout)?;
        stream.set_write_timeout(Some(timeout))?;
        stream.write_all(format!("{request}\n").as_bytes())?;
        read_line(&stream, timeout)
    };
    let line = exchange().map_err(|error| format!("{address}: {error}"))?;
    match line.split_once(' ') {
        Some(("ok", text)) => Ok(text.into()),
        Some(("error", text)) => Err(text.into()),
        _ => Err(format!("{address}: not a reply")),
    }
}

/// Fails unless the line is complete, so that a lost connection cannot shorten a message.
fn read_line(stream: &TcpStream, timeout: Duration) -> io::Result<String> {
    stream.set_read_timeout(Some(timeout))?;
    let mut line = String::new();
    BufReader::new(stream.take(MAX_LINE_BYTES)).read_line(&mut line)?;
    let line = line.strip_suffix('\n').ok_or(io::ErrorKind::UnexpectedEof)?;
    Ok(line.trim_end_matches('\r').into())
}
