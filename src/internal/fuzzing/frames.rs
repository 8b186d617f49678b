//! Checks that the frame buffer finds the same frames as a simple reference splitter, however the
//! stream is divided into reads.

use super::BASE_ALLOCATION;
use super::script::FuzzInput;
use crate::proto::frame::{FrameBuffer, FrameError, Piece, begin_frame, end_frame};

/// Feeds a stream in arbitrary pieces, and compares the resulting frames.
///
/// The first byte selects the limit for frames. The next seven are the sizes of the reads, repeated
/// as needed. The rest describes the stream; see `stream`.
pub fn frames(data: &[u8], allow: &dyn Fn(usize)) {
    let mut script = FuzzInput(data);
    let max_frame = script.pick(&FRAME_LIMITS);
    let read_sizes = script.bytes(7);
    let stream = build_stream(&mut script);
    // Many tiny reads of a large stream test nothing new.
    let min_read = stream.len() / 2048 + 1;
    let mut reference = ReferenceSplitter { rest: &stream, max_frame, is_truncated: false };
    let mut buffer = FrameBuffer::new(max_frame);
    let mut rest = stream.as_slice();

    allow(BASE_ALLOCATION.max(2 * stream.len() + BASE_ALLOCATION / 2));
    for read_size in read_sizes.iter().chain([&0]).cycle() {
        if rest.is_empty() {
            break;
        }
        let space = buffer.space();
        assert!(space.len() >= BASE_ALLOCATION / 16, "room for {} bytes", space.len());
        let max_read = match usize::from(*read_size) {
            0 => usize::MAX,
            n @ ..128 => n,
            n => (n - 127) * 64,
        };
        let n = max_read.max(min_read).min(space.len()).min(rest.len());
        let (now, later) = rest.split_at(n);
        if let Some(space) = space.get_mut(..n) {
            space.copy_from_slice(now);
        }
        buffer.filled(n);
        rest = later;
        // Complete frames must remain in the buffer until they are taken.
        if read_size % 3 != 2 && compare_frames(&mut buffer, &mut reference).is_err() {
            return;
        }
    }
    if compare_frames(&mut buffer, &mut reference).is_err() {
        return;
    }
    let leftover = reference.next();
    assert!(matches!(leftover, Ok(None)), "{leftover:?} did not come out");
    let clean = reference.rest.is_empty() && !reference.is_truncated;
    assert_eq!(buffer.is_empty(), clean);
}

/// Compares all complete frames. An error ends the stream, and is permanent.
fn compare_frames(
    buffer: &mut FrameBuffer,
    reference: &mut ReferenceSplitter<'_>,
) -> Result<(), FrameError> {
    loop {
        match buffer.next() {
            Ok(Some(piece)) => assert_eq!(Ok(Some(piece)), reference.next()),
            Ok(None) => return Ok(()),
            Err(error) => {
                assert_eq!(reference.next(), Err(error));
                assert_eq!(buffer.next(), Err(error));
                return Err(error);
            }
        }
    }
}

/// Builds the stream that a peer sends: small frames, large frames of filler bytes, and raw input
/// bytes without a valid length field.
fn build_stream(script: &mut FuzzInput<'_>) -> Vec<u8> {
    let mut out = Vec::new();
    while !script.is_over() && out.len() < MAX_STREAM_BYTES {
        let tag = script.byte();
        let start = begin_frame(&mut out);
        match tag {
            ..0x80 => out.extend_from_slice(script.bytes(usize::from(tag))),
            0x80..0xc0 => {
                let len = usize::from(script.byte()) << 8 | usize::from(script.byte());
                out.resize(start + 4 + len * usize::from(tag & 3), tag);
            }
            _ => {
                out.truncate(start);
                out.extend_from_slice(script.bytes(usize::from(tag & 0x3f)));
                continue;
            }
        }
        end_frame(&mut out, start);
    }
    out
}

/// The reference implementation: splits a complete stream into frames.
struct ReferenceSplitter<'a> {
    rest: &'a [u8],
    max_frame: usize,
    /// Whether the last frame is over the limit and incomplete.
    is_truncated: bool,
}

impl<'a> ReferenceSplitter<'a> {
    fn next(&mut self) -> Result<Option<Piece<'a>>, FrameError> {
        let Some((len, body)) = self.rest.split_first_chunk() else {
            return Ok(None);
        };
        let claimed = i32::from_be_bytes(*len);
        let Ok(len) = usize::try_from(claimed) else {
            return Err(FrameError { len: claimed });
        };
        let oversize = len > self.max_frame;
        let shown = if oversize { len.min(16) } else { len };
        let Some(bytes) = body.get(..shown) else {
            return Ok(None);
        };
        self.is_truncated = len > body.len();
        self.rest = body.get(len..).unwrap_or_default();
        Ok(Some(if oversize { Piece::Oversize { head: bytes, len } } else { Piece::Frame(bytes) }))
    }
}

const FRAME_LIMITS: [usize; 8] = [0, 2, 16, 17, 100, 4_096, 1 << 20, usize::MAX];
const MAX_STREAM_BYTES: usize = 256 * 1024;
