//! A TLS session over a non-blocking socket.
//!
//! The session decrypts and encrypts in the buffers of this module. rustls' `ClientConnection`
//! first copies each record to the start of a buffer of its own. On AMD's Zen 3, the next copy from
//! there is slow, because of the distance between the two addresses. With large replies, that copy
//! would dominate the client's CPU time.

use std::fmt;
use std::io::{self, ErrorKind, Read, Write};

use mio::net::TcpStream;
use rustls::SupportedCipherSuite;
use rustls::client::UnbufferedClientConnection;
use rustls::unbuffered::{ConnectionState, EncryptError};

/// The session and its socket.
pub(crate) struct Stream {
    socket: TcpStream,
    session: UnbufferedClientConnection,
    /// Bytes from the socket that the session has not processed yet.
    incoming: ByteQueue,
    /// Decrypted bytes that did not fit into the caller's buffer.
    decrypted: ByteQueue,
    /// Records that the socket has not accepted yet.
    outgoing: ByteQueue,
    /// The number of records that were encrypted.
    encrypted_record_count: u64,
    /// Whether the socket may have more bytes: the last read filled its buffer, or there was no
    /// read yet.
    socket_may_have_more: bool,
    /// Whether the server has sent `close_notify`.
    is_peer_closed: bool,
    /// Why the session cannot be used any more.
    failure: Option<rustls::Error>,
}

/// The result of [`Stream::process`].
#[derive(Clone, Copy, PartialEq, Eq)]
enum ProcessOutcome {
    /// A record with data was decrypted. This many of its bytes are in the caller's buffer, and the
    /// rest is in `decrypted`.
    Data(usize),
    /// The session needs more bytes from the socket.
    NeedsInput,
}

impl Stream {
    pub(crate) fn new(socket: TcpStream, session: UnbufferedClientConnection) -> Self {
        Self {
            socket,
            session,
            incoming: ByteQueue::default(),
            decrypted: ByteQueue::default(),
            outgoing: ByteQueue::default(),
            encrypted_record_count: 0,
            socket_may_have_more: true,
            is_peer_closed: false,
            failure: None,
        }
    }

    pub(crate) fn socket(&self) -> &TcpStream {
        &self.socket
    }

    /// Continues the handshake as far as possible. Returns whether it is complete.
    pub(crate) fn handshake(&mut self) -> io::Result<bool> {
        loop {
            self.process(&mut [])?;
            self.flush()?;
            if !self.session.is_handshaking() {
                return Ok(!self.has_unflushed());
            }
            match self.receive() {
                Ok(true) => {}
                Ok(false) => return Err(ErrorKind::UnexpectedEof.into()),
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(false),
                Err(error) => return Err(error),
            }
        }
    }

    /// Reads like a socket. A read that does not fill `into` means that both the socket and the TLS
    /// buffers are empty.
    pub(crate) fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let mut read = self.decrypted.pop(into);
        // Something may have arrived since the last call. The poll does not report it again.
        self.socket_may_have_more = true;
        let mut empty_reads = 0;
        loop {
            let space = into.get_mut(read..).unwrap_or_default();
            if space.is_empty() {
                return Ok(read);
            }
            match self.process(space) {
                Ok(ProcessOutcome::Data(n)) => {
                    read += n;
                    empty_reads = 0;
                    continue;
                }
                Ok(ProcessOutcome::NeedsInput) => {}
                // Return the data first. The next read reports the error or the end again.
                Err(_) if read > 0 => return Ok(read),
                Err(error) => return Err(error),
            }
            // A record may carry no data, such as a session ticket or a key update. So a short
            // socket read ends this loop only after some data was read.
            if self.is_peer_closed || read > 0 && !self.socket_may_have_more {
                return Ok(read);
            }
            // A server that keeps sending such records must not block the IO thread.
            empty_reads += 1;
            if empty_reads > MAX_EMPTY_READS {
                return if read > 0 { Ok(read) } else { Err(ErrorKind::Interrupted.into()) };
            }
            match self.receive() {
                Ok(true) => {}
                // The stream ended without `close_notify`. Servers up to 3.8 do not send it.
                Ok(false) => return Ok(read),
                Err(_) if read > 0 => return Ok(read),
                Err(error) => return Err(error),
            }
        }
    }

    /// Sends bytes, and adds the number of accepted bytes to `taken`. The server may have received
    /// these bytes even if this returns an error. Some accepted bytes may remain buffered; see
    /// [`has_unflushed`](Self::has_unflushed). Like a socket, this accepts all bytes unless the
    /// socket is full.
    pub(crate) fn write(&mut self, bytes: &[u8], taken: &mut usize) -> io::Result<()> {
        self.flush()?;
        for chunk in bytes.chunks(WRITE_CHUNK_LEN) {
            if self.has_unflushed() {
                break;
            }
            self.encrypt(chunk)?;
            *taken += chunk.len();
            self.flush()?;
        }
        Ok(())
    }

    /// Whether there are bytes that the socket has not accepted.
    pub(crate) fn has_unflushed(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Whether the session's keys are nearly used up, so that a write would soon fail. TLS 1.3
    /// replaces its keys by itself. With TLS 1.2 and most ciphers, the keys last for 16 million
    /// records.
    pub(crate) fn is_at_key_limit(&self) -> bool {
        match self.session.negotiated_cipher_suite() {
            Some(SupportedCipherSuite::Tls12(suite)) => {
                let limit = suite.common.confidentiality_limit;
                self.encrypted_record_count >= limit - limit / 16
            }
            _ => false,
        }
    }

    /// Writes the buffered records until none is left or the socket is full.
    fn flush(&mut self) -> io::Result<()> {
        while self.has_unflushed() {
            match self.socket.write(self.outgoing.queued_bytes()) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(n) => self.outgoing.remove(n),
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Encrypts `bytes`. The next [`flush`](Self::flush) sends them.
    fn encrypt(&mut self, bytes: &[u8]) -> io::Result<()> {
        // rustls encrypts only after it has processed all received records.
        while self.process(&mut [])? != ProcessOutcome::NeedsInput {}
        let status = self.session.process_tls_records(self.incoming.queued_bytes());
        let Ok(ConnectionState::WriteTraffic(mut traffic)) = status.state else {
            return Err(ErrorKind::NotConnected.into());
        };
        let mut room = bytes.len();
        loop {
            match traffic.encrypt(bytes, self.outgoing.space(room)) {
                Ok(n) => {
                    self.outgoing.add(n);
                    self.encrypted_record_count += 1 + (bytes.len() / MAX_RECORD_DATA) as u64;
                    return Ok(());
                }
                Err(EncryptError::InsufficientSize(needed)) => room = needed.required_size,
                Err(error) => return Err(io::Error::other(error)),
            }
        }
    }

    /// Reads from the socket. Returns false at the end of the stream.
    fn receive(&mut self) -> io::Result<bool> {
        let space = self.incoming.space(MIN_READ_SPACE);
        let n = loop {
            match self.socket.read(space) {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                read => break read?,
            }
        };
        self.socket_may_have_more = n == space.len();
        self.incoming.add(n);
        Ok(n > 0)
    }

    /// Processes the received records, up to the next record with data. Copies that data to `into`.
    fn process(&mut self, into: &mut [u8]) -> io::Result<ProcessOutcome> {
        if self.incoming.is_empty() && !self.session.is_handshaking() && self.failure.is_none() {
            return Ok(ProcessOutcome::NeedsInput);
        }
        loop {
            if let Some(error) = &self.failure {
                return Err(io::Error::new(ErrorKind::InvalidData, error.clone()));
            }
            let status = self.session.process_tls_records(self.incoming.queued_bytes());
            let discard = status.discard;
            let mut result = None;
            match status.state {
                Ok(ConnectionState::ReadTraffic(mut traffic)) => {
                    if let Some(Ok(record)) = traffic.next_record() {
                        let n = record.payload.len().min(into.len());
                        let (first, rest) = record.payload.split_at(n);
                        into.get_mut(..n).unwrap_or_default().copy_from_slice(first);
                        self.decrypted.push(rest);
                        result = Some(ProcessOutcome::Data(n));
                    }
                }
                Ok(ConnectionState::EncodeTlsData(mut record)) => {
                    let n = record.encode(self.outgoing.space(MAX_RECORD_LEN));
                    self.outgoing.add(n.map_err(io::Error::other)?);
                }
                Ok(ConnectionState::TransmitTlsData(queued)) => queued.done(),
                Ok(ConnectionState::PeerClosed) => self.is_peer_closed = true,
                Ok(_) => result = Some(ProcessOutcome::NeedsInput),
                Err(error) => self.failure = Some(error),
            }
            self.incoming.remove(discard);
            if self.failure.is_some() {
                self.send_alert();
            }
            if let Some(result) = result {
                return Ok(result);
            }
        }
    }

    /// Tells the server why the session has failed, so that its log has the reason too.
    fn send_alert(&mut self) {
        let status = self.session.process_tls_records(self.incoming.queued_bytes());
        if let Ok(ConnectionState::EncodeTlsData(mut alert)) = status.state {
            let n = alert.encode(self.outgoing.space(MAX_RECORD_LEN));
            self.outgoing.add(n.unwrap_or_default());
            let _ = self.flush();
        }
    }
}

impl fmt::Debug for Stream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stream").field("socket", &self.socket).finish_non_exhaustive()
    }
}

/// A queue of bytes that reuses its memory.
#[derive(Default)]
struct ByteQueue {
    bytes: Vec<u8>,
    start: usize,
    end: usize,
}

impl ByteQueue {
    fn is_empty(&self) -> bool {
        self.start == self.end
    }

    fn queued_bytes(&mut self) -> &mut [u8] {
        self.bytes.get_mut(self.start..self.end).unwrap_or_default()
    }

    /// Returns space for at least `room` bytes. Call [`add`](Self::add) with the number of bytes
    /// written.
    fn space(&mut self, room: usize) -> &mut [u8] {
        if self.is_empty() || self.bytes.len() - self.end < room {
            self.bytes.copy_within(self.start..self.end, 0);
            self.end -= self.start;
            self.start = 0;
        }
        if self.bytes.len() - self.end < room {
            self.bytes.resize(self.end + room, 0);
        }
        self.bytes.get_mut(self.end..).unwrap_or_default()
    }

    fn add(&mut self, n: usize) {
        self.end = self.bytes.len().min(self.end + n);
    }

    fn remove(&mut self, n: usize) {
        self.start = self.end.min(self.start + n);
    }

    fn push(&mut self, bytes: &[u8]) {
        let n = self.space(bytes.len()).write(bytes).unwrap_or_default();
        self.add(n);
    }

    /// Moves bytes to `into`. Returns their number.
    fn pop(&mut self, into: &mut [u8]) -> usize {
        let n = (&*self.queued_bytes()).read(into).unwrap_or_default();
        self.remove(n);
        n
    }
}

/// The minimum space for a read from the socket: a few records, which have up to 16 KiB each.
const MIN_READ_SPACE: usize = 48 * 1024;

/// The maximum number of socket reads in a row that yield no data.
const MAX_EMPTY_READS: usize = 64;

/// The maximum number of data bytes in one record.
const MAX_RECORD_DATA: usize = 16 * 1024;

/// The space for one encrypted record.
const MAX_RECORD_LEN: usize = 18 * 1024;

/// The number of bytes that are encrypted for one write to the socket.
const WRITE_CHUNK_LEN: usize = 64 * 1024;

#[cfg(feature = "tls")]
#[cfg(test)]
pub(crate) mod tests;
