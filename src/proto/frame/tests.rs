//! Frames of all sizes, split into reads in all ways.

use proptest::prelude::*;

use super::*;

#[derive(Debug, PartialEq)]
enum OwnedPiece {
    Frame(Vec<u8>),
    Oversize(Vec<u8>, usize),
}

fn stream(frames: &[Vec<u8>]) -> Vec<u8> {
    let mut out = Vec::new();
    for frame in frames {
        let start = begin_frame(&mut out);
        out.extend_from_slice(frame);
        end_frame(&mut out, start);
    }
    out
}

fn expected(frames: &[Vec<u8>], max_frame: usize) -> Vec<OwnedPiece> {
    let seen = |frame: &Vec<u8>| {
        if frame.len() > max_frame {
            OwnedPiece::Oversize(frame[..frame.len().min(16)].to_vec(), frame.len())
        } else {
            OwnedPiece::Frame(frame.clone())
        }
    };
    frames.iter().map(seen).collect()
}

fn drain(buffer: &mut FrameBuffer, seen: &mut Vec<OwnedPiece>) {
    while let Some(piece) = buffer.next().unwrap() {
        seen.push(match piece {
            Piece::Frame(bytes) => OwnedPiece::Frame(bytes.to_vec()),
            Piece::Oversize { head, len } => OwnedPiece::Oversize(head.to_vec(), len),
        });
    }
}

/// Passes up to `max_len` bytes to the buffer, as a read from a socket does.
fn read(buffer: &mut FrameBuffer, bytes: &mut &[u8], max_len: usize) {
    let least = if buffer.has_outgrown_initial { MIN_SPACE } else { INITIAL_CAPACITY };
    let space = buffer.space();
    assert!(space.len() >= least);
    let (now, later) = bytes.split_at(bytes.len().min(max_len).min(space.len()));
    space[..now.len()].copy_from_slice(now);
    *bytes = later;
    buffer.filled(now.len());
}

fn feed(buffer: &mut FrameBuffer, mut bytes: &[u8], chunk: usize) -> Vec<OwnedPiece> {
    let mut seen = Vec::new();
    while !bytes.is_empty() {
        read(buffer, &mut bytes, chunk);
        drain(buffer, &mut seen);
    }
    seen
}

#[test]
fn frame_in_single_bytes_comes_out_whole() {
    let mut buffer = FrameBuffer::new(100);
    let frames = [b"hello".to_vec(), vec![], b"world".to_vec()];
    let seen = feed(&mut buffer, &stream(&frames), 1);
    assert_eq!(seen, expected(&frames, 100));
    assert!(buffer.is_empty());
}

#[test]
fn stream_is_between_frames_only_when_nothing_is_left() {
    let mut buffer = FrameBuffer::new(4);
    assert!(buffer.is_empty());
    let bytes = stream(&[vec![7; 3], vec![7; 40]]);
    let mut between = Vec::new();
    for (at, byte) in bytes.iter().enumerate() {
        feed(&mut buffer, &[*byte], 1);
        if buffer.is_empty() {
            between.push(at + 1);
        }
    }
    assert_eq!(between, [4 + 3, 4 + 3 + 4 + 40]);
}

#[test]
fn oversize_frame_is_reported_once_and_its_neighbours_come_out() {
    let frames = [vec![1; 10], vec![2; 300_000], vec![3; 10]];
    for chunk in [1, 7, 5_000, usize::MAX] {
        let mut buffer = FrameBuffer::new(100);
        let seen = feed(&mut buffer, &stream(&frames), chunk);
        assert_eq!(seen, expected(&frames, 100));
        assert!(buffer.is_empty());
        assert!(buffer.buf.capacity() <= NORMAL_CAPACITY + PAGE_SIZE, "{chunk}");
    }
}

#[test]
fn oversize_frame_is_reported_as_soon_as_its_header_is_there() {
    let mut buffer = FrameBuffer::new(100);
    let bytes = stream(&[(0..200).collect()]);
    assert_eq!(feed(&mut buffer, &bytes[..19], 19), []);
    let head = (0..16).collect();
    assert_eq!(feed(&mut buffer, &bytes[19..20], 1), [OwnedPiece::Oversize(head, 200)]);
    assert!(!buffer.is_empty(), "184 bytes are still to come");
    assert_eq!(feed(&mut buffer, &bytes[20..], 184), []);
    assert!(buffer.is_empty());
}

#[test]
fn limit_below_a_header_shows_what_there_is() {
    let mut buffer = FrameBuffer::new(2);
    let frames = [vec![1; 2], vec![2; 3], vec![3; 16], vec![4; 17]];
    assert_eq!(feed(&mut buffer, &stream(&frames), 5), expected(&frames, 2));
}

#[test]
fn negative_length_is_an_error_that_stays() {
    for len in [-1, i32::MIN] {
        let mut buffer = FrameBuffer::new(100);
        read(&mut buffer, &mut &len.to_be_bytes()[..], 4);
        assert_eq!(buffer.next(), Err(FrameError { len }));
        read(&mut buffer, &mut &stream(&[vec![0; 8]])[..], 12);
        assert_eq!(buffer.next(), Err(FrameError { len }));
        buffer = FrameBuffer::new(buffer.max_frame);
        assert_eq!(buffer.next(), Ok(None));
    }
}

#[test]
fn memory_follows_what_arrived_and_not_what_was_claimed() {
    let mut buffer = FrameBuffer::new(usize::MAX);
    let mut claim = &i32::MAX.to_be_bytes()[..];
    read(&mut buffer, &mut claim, 4);
    let mut arrived = 4;
    while arrived < 3 << 20 {
        let space = buffer.space().len();
        let bound = NORMAL_CAPACITY.max(2 * arrived + 2 * MIN_SPACE) + PAGE_SIZE;
        assert!(buffer.buf.capacity() <= bound, "{arrived} bytes arrived");
        let n = space.min(1_400);
        buffer.filled(n);
        arrived += n;
        assert_eq!(buffer.next(), Ok(None));
    }
}

#[test]
fn buffer_for_a_large_frame_ends_just_past_it() {
    let mut buffer = FrameBuffer::new(usize::MAX);
    feed(&mut buffer, &stream(&[vec![1; 5_000_000]]), usize::MAX);
    assert_eq!(buffer.buf.len(), 5_000_004 + MIN_SPACE + PAGE_SIZE);
}

#[test]
fn buffer_shrinks_once_a_huge_frame_is_gone() {
    let mut buffer = FrameBuffer::new(usize::MAX);
    let huge = vec![1; 5_000_000];
    let mut bytes = stream(&[huge.clone(), b"next".to_vec()]);
    let last = bytes.split_off(bytes.len() - 2);
    assert_eq!(feed(&mut buffer, &bytes, usize::MAX), [OwnedPiece::Frame(huge)]);
    // A part of the next frame followed the very large one and has to be moved.
    let next = feed(&mut buffer, &last, usize::MAX);
    assert_eq!(next, [OwnedPiece::Frame(b"next".to_vec())]);
    assert_eq!(buffer.buf.capacity(), NORMAL_CAPACITY + PAGE_SIZE);
}

#[test]
fn buffer_stays_large_while_large_frames_come() {
    let mut buffer = FrameBuffer::new(usize::MAX);
    let large = stream(&[vec![1; 500_000]]);
    feed(&mut buffer, &large, usize::MAX);
    let len = buffer.buf.len();
    for _ in 0..4 * SHRINK_AFTER_READS {
        feed(&mut buffer, &large, usize::MAX);
        assert_eq!(buffer.buf.len(), len);
    }
    for _ in 0..2 * SHRINK_AFTER_READS {
        feed(&mut buffer, &stream(&[vec![1; 10]]), usize::MAX);
    }
    assert_eq!(buffer.buf.capacity(), NORMAL_CAPACITY + PAGE_SIZE);
}

#[test]
fn large_frames_that_follow_each_other_take_one_read_each() {
    let mut buffer = FrameBuffer::new(usize::MAX);
    let large = stream(&[vec![1; 500_000]]);
    feed(&mut buffer, &large, usize::MAX);
    for _ in 0..4 * SHRINK_AFTER_READS {
        let mut rest = &large[..];
        read(&mut buffer, &mut rest, usize::MAX);
        assert_eq!(rest.len(), 0);
        drain(&mut buffer, &mut Vec::new());
    }
}

#[test]
fn frame_that_outgrows_the_buffer_begins_a_page() {
    let mut buffer = FrameBuffer::new(usize::MAX);
    let bytes = stream(&[vec![1; 10], vec![2; 2_000_000]]);
    let mut rest = &bytes[..];
    read(&mut buffer, &mut rest, 1_000);
    drain(&mut buffer, &mut Vec::new());
    let mut len = buffer.buf.len();
    while !rest.is_empty() {
        read(&mut buffer, &mut rest, usize::MAX);
        if buffer.buf.len() > len {
            len = buffer.buf.len();
            assert_eq!((buffer.buf.as_ptr() as usize + buffer.start) % PAGE_SIZE, 0, "{len}");
        }
    }
}

#[test]
fn read_that_fills_all_its_space_is_followed_by_a_larger_one() {
    let mut buffer = FrameBuffer::new(usize::MAX);
    let len = buffer.space().len();
    // These are complete frames, so that nothing remains.
    let bytes = stream(&[vec![1; len - 2 * PREFIX_LEN - 10], vec![1; 10]]);
    feed(&mut buffer, &bytes, len);
    assert!(buffer.is_empty());
    assert!(buffer.space().len() >= NORMAL_CAPACITY);
}

#[test]
fn buffer_grows_a_number_of_times_that_follows_the_logarithm() {
    let mut buffer = FrameBuffer::new(usize::MAX);
    let bytes = stream(&[vec![1; 16 << 20]]);
    let mut rest = bytes.as_slice();
    let mut sizes = Vec::new();
    while !rest.is_empty() {
        read(&mut buffer, &mut rest, 1_400);
        sizes.push(buffer.buf.len());
        assert!(rest.is_empty() || buffer.next() == Ok(None));
    }
    sizes.dedup();
    assert!(sizes.len() <= 11, "{sizes:?}");
}

#[test]
fn frames_that_no_one_takes_double_the_buffer_too() {
    let mut buffer = FrameBuffer::new(usize::MAX);
    let bytes = stream(&vec![vec![1; 1_000]; 4_000]);
    let mut rest = bytes.as_slice();
    let mut sizes = Vec::new();
    while !rest.is_empty() {
        read(&mut buffer, &mut rest, 1_400);
        sizes.push(buffer.buf.len());
    }
    sizes.dedup();
    assert!(sizes.len() <= 8, "{sizes:?}");
    let mut seen = Vec::new();
    drain(&mut buffer, &mut seen);
    assert_eq!(seen.len(), 4_000);
}

#[test]
fn small_frames_are_not_moved_while_the_tail_has_room() {
    let mut buffer = FrameBuffer::new(1 << 20);
    let bytes = stream(&vec![vec![5; 60]; 300]);
    let mut starts = Vec::new();
    for chunk in bytes.chunks(50) {
        feed(&mut buffer, chunk, usize::MAX);
        starts.push(buffer.start);
    }
    assert!(bytes.len() < NORMAL_CAPACITY - 2 * MIN_SPACE);
    let back = starts.windows(2).filter(|pair| pair[1] < pair[0]).count();
    let empty = bytes.len() / 1_600 + 1; // Every 32 frames, a chunk ends with a frame.
    assert!(back <= empty, "moved {back} times");
}

#[test]
fn clear_forgets_half_a_frame_and_what_is_to_be_skipped() {
    let mut buffer = FrameBuffer::new(20);
    feed(&mut buffer, &stream(&[vec![1; 10]])[..9], usize::MAX);
    buffer = FrameBuffer::new(buffer.max_frame);
    assert!(buffer.is_empty());
    feed(&mut buffer, &stream(&[vec![1; 100]])[..30], usize::MAX);
    assert!(!buffer.is_empty());
    buffer = FrameBuffer::new(buffer.max_frame);
    assert!(buffer.is_empty());
    let frames = [vec![9; 4]];
    assert_eq!(feed(&mut buffer, &stream(&frames), 3), expected(&frames, 20));
}

#[test]
fn more_than_the_space_cannot_be_filled() {
    let mut buffer = FrameBuffer::new(20);
    buffer.space();
    buffer.filled(usize::MAX);
    assert_eq!(buffer.end, INITIAL_CAPACITY + PAGE_SIZE);
}

#[test]
fn small_answers_never_need_more_than_the_first_buffer() {
    let mut buffer = FrameBuffer::new(1 << 20);
    let frame = vec![8; 200];
    for _ in 0..1_000 {
        feed(&mut buffer, &stream(std::slice::from_ref(&frame)), usize::MAX);
    }
    assert_eq!(buffer.buf.capacity(), INITIAL_CAPACITY + PAGE_SIZE);
    feed(&mut buffer, &stream(&vec![frame; 100]), usize::MAX);
    assert_eq!(buffer.buf.capacity(), NORMAL_CAPACITY + PAGE_SIZE);
}

#[test]
fn end_of_a_frame_that_was_not_begun_changes_nothing() {
    let mut out = vec![1, 2];
    end_frame(&mut out, 0);
    end_frame(&mut out, 9);
    assert_eq!(out, [1, 2]);
}

fn sizes(max_len: usize) -> impl Strategy<Value = Vec<usize>> {
    prop::collection::vec(0..=max_len, 0..12)
}

/// Creates frames of these sizes, in which nearby bytes always differ.
fn frames(sizes: &[usize]) -> Vec<Vec<u8>> {
    let mut byte = (0..251_u8).cycle();
    let mut frame = |size: &usize| byte.by_ref().take(*size).collect();
    sizes.iter().map(&mut frame).collect()
}

proptest! {
    #[test]
    fn frames_come_out_as_they_went_in_however_the_stream_is_cut(
        sizes in sizes(200),
        max_frame in 0..220_usize,
        chunks in prop::collection::vec(1..90_usize, 1..20),
    ) {
        let frames = frames(&sizes);
        let bytes = stream(&frames);
        let mut rest = bytes.as_slice();
        let mut buffer = FrameBuffer::new(max_frame);
        let mut seen = Vec::new();
        let mut chunks = chunks.into_iter().cycle();
        while !rest.is_empty() {
            read(&mut buffer, &mut rest, chunks.next().unwrap_or(1));
            drain(&mut buffer, &mut seen);
        }
        prop_assert_eq!(seen, expected(&frames, max_frame));
        prop_assert!(buffer.is_empty());
    }

    #[test]
    fn any_bytes_are_frames_or_an_error(bytes: Vec<u8>, max_frame: usize, chunk in 1..9_usize) {
        let mut rest = bytes.as_slice();
        let mut buffer = FrameBuffer::new(max_frame);
        while !rest.is_empty() {
            read(&mut buffer, &mut rest, chunk);
            while let Ok(Some(_)) = buffer.next() {}
        }
        prop_assert!(buffer.buf.capacity() <= NORMAL_CAPACITY + PAGE_SIZE);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn large_frames_come_out_as_they_went_in_and_leave_a_small_buffer(
        sizes in sizes(400_000),
        max_frame in 100_000..400_000_usize,
        chunk in 1_000..200_000_usize,
        drained_each in 1..4_usize,
    ) {
        let frames = frames(&sizes);
        let bytes = stream(&frames);
        let mut rest = bytes.as_slice();
        let mut buffer = FrameBuffer::new(max_frame);
        let mut seen = Vec::new();
        let mut reads = 0;
        while !rest.is_empty() {
            read(&mut buffer, &mut rest, chunk);
            reads += 1;
            if reads % drained_each == 0 {
                drain(&mut buffer, &mut seen);
            }
        }
        drain(&mut buffer, &mut seen);
        prop_assert!(seen == expected(&frames, max_frame));
        prop_assert!(buffer.is_empty());
        for _ in 0..=SHRINK_AFTER_READS {
            buffer.space();
        }
        prop_assert!(buffer.buf.capacity() <= MAX_IDLE_CAPACITY + PAGE_SIZE);
    }
}

#[test]
fn tls_alert_is_distinguished_from_the_start_of_a_frame() {
    for (bytes, is_alert) in [([0x15, 3, 3, 0], true), ([0, 0, 0x15, 3], false)] {
        let mut buffer = FrameBuffer::new(100);
        read(&mut buffer, &mut &bytes[..], usize::MAX);
        assert_eq!(buffer.is_tls_alert(), is_alert);
    }
}

#[test]
fn returned_secret_is_overwritten_and_the_next_frame_is_not() {
    let mut buffer = FrameBuffer::new(100);
    read(&mut buffer, &mut &stream(&[b"secret".into(), b"next".into()])[..], usize::MAX);
    assert_eq!(buffer.next(), Ok(Some(Piece::Frame(b"secret"))));
    buffer.zeroize_returned_frames();
    assert!(!buffer.buf.windows(6).any(|bytes| bytes == b"secret"));
    assert_eq!(buffer.next(), Ok(Some(Piece::Frame(b"next"))));
}
