//! Merged reads, compared with single ones.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::proto::reply;
use crate::proto::stat::Stat;
use crate::proto::{merged, multi};

impl Bench {
    /// Returns a machine that serves, and merges reads.
    fn merging() -> Self {
        Self::merging_with(options())
    }

    /// The xids of the requests after the handshake start at 1.
    fn merging_with(options: Options) -> Self {
        let mut bench = Self::with(Options { first_xid: i32::MAX, ..options });
        bench.machine.merge_reads(true);
        bench.serve();
        bench.reply(i32::MAX, 1, 0, multi::EMPTY).unwrap();
        bench.said();
        bench
    }

    /// Makes the first read. Its reply arrives after `ms` milliseconds.
    fn read_first(&mut self, ms: u64) {
        self.get(100);
        self.wrote();
        self.pass(ms);
        self.reply(1, 1, 0, &[]).unwrap();
    }
}

/// The body of the reply to merged reads of nodes without data. An error replaces the data.
fn results(codes: &[i32]) -> Vec<u8> {
    let mut body = Vec::new();
    for code in codes {
        let mut w = Writer::new(&mut body);
        w.i32(if *code == 0 { OpCode::GetData.raw() } else { -1 });
        w.bool(false);
        w.i32(*code);
        if *code == 0 {
            w.buffer(Some(b""));
            Stat::default().encode(&mut w);
        } else {
            w.i32(*code);
        }
    }
    body.extend_from_slice(multi::EMPTY);
    body
}

#[test]
fn neighbours_are_merged_and_each_gets_its_own_answer() {
    let mut bench = Bench::merging();
    for token in [1, 2, 3] {
        bench.get(token);
    }
    bench.request(OpCode::SetData, 4, None);
    bench.get(5);
    bench.arm(OpCode::GetData, WatchKind::Data, "/a", 6);
    bench.get(7);
    bench.get(8);
    let wrote = bench.wrote();
    let frames: Vec<_> = wrote.iter().map(|frame| (frame.xid, frame.op)).collect();
    // A write and a read that sets a watch keep their places.
    assert_eq!(frames, [(1, 22), (4, 5), (5, 4), (6, 4), (7, 22)]);
    bench.reply(1, 9, 0, &results(&[0, -101, 0])).unwrap();
    assert_eq!(bench.said(), [Said::Answered(1, 0), Said::Answered(2, -101), Said::Answered(3, 0)]);
    for (xid, token) in [(4, 4), (5, 5), (6, 6)] {
        bench.reply(xid, 9, 0, &[]).unwrap();
        assert_eq!(bench.said(), [Said::Answered(token, 0)]);
    }
    // Refused as a whole, as by a server that is overloaded.
    bench.reply(7, 9, -127, &[]).unwrap();
    assert_eq!(bench.said(), [Said::Answered(7, -127), Said::Answered(8, -127)]);
    assert_eq!(bench.machine.last_zxid(), 9);
}

#[test]
fn reads_wait_for_others_only_while_many_requests_are_in_flight() {
    let mut bench = Bench::merging();
    bench.read_first(1);
    for token in 0..8 {
        bench.get(token);
        assert_eq!(bench.wrote().len(), 1, "{token}");
    }
    for token in 8..13 {
        bench.get(token);
        assert_eq!(bench.wrote().len(), 0, "{token}");
    }
    bench.pass(1);
    bench.reply(2, 1, 0, &[]).unwrap();
    let merged = bench.wrote();
    assert_eq!((merged.len(), merged[0].op, merged[0].xid), (1, 22, 10));
    // A write does not wait, nor do the reads before it.
    bench.get(20);
    assert_eq!(bench.wrote().len(), 0);
    bench.request(OpCode::SetData, 21, None);
    assert_eq!(bench.wrote_ops(), [4, 5]);
    // So many that no more may join.
    for token in 22..=60 {
        bench.get(token);
    }
    assert_eq!(bench.wrote_ops(), [22; 4], "the first ones");
}

#[test]
fn server_on_the_same_machine_gets_one_request_at_a_time() {
    let mut bench = Bench::merging();
    bench.read_first(0);
    bench.get(0);
    assert_eq!(bench.wrote_ops(), [4]);
    bench.get(1);
    bench.get(2);
    assert!(bench.wrote().is_empty());
    bench.reply(2, 1, 0, &[]).unwrap();
    assert_eq!(bench.wrote_ops(), [22]);
}

#[test]
fn read_does_not_wait_for_the_write_or_the_sync_before_it() {
    for op in [OpCode::Create2, OpCode::Sync] {
        let mut bench = Bench::merging();
        bench.read_first(0);
        bench.request(op, 0, None);
        bench.get(1);
        assert_eq!(bench.wrote_ops(), [op.raw(), 4]);
        bench.get(2);
        assert!(bench.wrote().is_empty());
    }
}

#[test]
fn no_result_of_a_broken_reply_is_used() {
    let mut bench = Bench::merging();
    (1..=3).for_each(|token| bench.get(token));
    bench.wrote();
    assert_eq!(bench.reply(1, 9, 0, &results(&[0, 0])), Err(Disconnect::NoMultiRead));
    assert_eq!(bench.said(), []);
}

#[test]
fn read_that_repeats_the_last_one_is_not_sent_and_gets_its_answer() {
    const PATHS: [&str; 6] = ["/a", "/a", "/a", "/b", "/b", "/a"];
    let mut bench = Bench::merging();
    bench.read_first(1);
    bench.get_at("/a", 0);
    bench.get_at("/b", 0);
    bench.wrote();
    bench.pass(1);
    bench.reply(2, 1, 0, &results(&[0, 0])).unwrap();
    bench.said();
    let get_all = |bench: &mut Bench| {
        for (token, path) in (1..).zip(PATHS) {
            bench.get_at(path, token);
        }
    };
    get_all(&mut bench);
    let wrote = bench.wrote();
    let sent: Vec<_> = merged::separate(&[&[0; 12], &*wrote[0].body].concat()).collect();
    let paths = ["/a", "/a", "/b", "/a"];
    assert_eq!((wrote.len(), sent.len()), (1, paths.len()));
    for (frame, path) in sent.iter().zip(paths) {
        assert!(frame.ends_with(&[path.as_bytes(), &[0]].concat()), "{path}");
    }
    bench.reply(wrote[0].xid, 1, 0, &results(&[0, -101, -102, 0])).unwrap();
    let codes = [0, -101, -101, -102, -102, 0];
    let answered: Vec<_> = (1..).zip(codes).map(|(n, code)| Said::Answered(n, code)).collect();
    assert_eq!(bench.said(), answered);

    // What was not sent comes back with the frames of its own.
    get_all(&mut bench);
    bench.machine.disconnected(&mut bench.fx);
    let mut unsent = bench.said();
    unsent.retain(|said| matches!(said, Said::Unsent(..)));
    assert_eq!(unsent.len(), PATHS.len());
    for ((said, path), n) in unsent.iter().zip(PATHS).zip(1..) {
        let Said::Unsent(token, frame) = said else { panic!("{said:?}") };
        assert_eq!(*token, n);
        assert!(frame.ends_with(&[path.as_bytes(), &[0]].concat()), "{n}");
    }
}

#[test]
fn merged_reads_in_flight_are_bounded_however_small_their_nodes_were() {
    let mut bench = Bench::merging();
    bench.read_first(1);
    // Returns the most records in one frame, and how many merged records read the common node.
    let mut read_all = |with_common: bool| {
        for token in 0..200 {
            if with_common {
                bench.get_at("/common", token);
            }
            bench.get(token);
        }
        assert!(bench.machine.is_saturated() || !with_common);
        // The last reads wait for others.
        bench.request(OpCode::SetData, 0, None);
        let mut most = 0;
        let mut copies = 0;
        for frame in bench.wrote() {
            if frame.op != OpCode::MultiRead.raw() {
                bench.reply(frame.xid, 1, 0, &[0; 72]).unwrap();
                continue;
            }
            let reads: Vec<_> = merged::separate(&[&[0; 12], &*frame.body].concat()).collect();
            bench.reply(frame.xid, 1, 0, &results(&vec![0; reads.len()])).unwrap();
            most = most.max(reads.len());
            copies += reads.iter().filter(|read| read.ends_with(b"/common\0")).count();
        }
        assert!(!bench.machine.is_saturated());
        (most, copies)
    };
    (0..5).for_each(|_| _ = (read_all(false), read_all(true)));
    assert_eq!([read_all(false), read_all(true)], [(31, 0), (31, 33)]);
}

#[test]
fn requests_do_not_wait_for_a_near_server_that_has_become_slow() {
    let mut bench = Bench::merging();
    bench.read_first(1);
    (0..200).for_each(|token| bench.get_at(["/a", "/b"][token as usize % 2], token));
    assert!(bench.machine.is_saturated());
    let first = bench.wrote().remove(0);
    bench.pass(50);
    bench.reply(first.xid, 1, 0, &results(&[0; 8])).unwrap();
    (0..20).for_each(|token| bench.get_at(["/a", "/b"][token as usize % 2], token));
    assert!(!bench.machine.is_saturated());
}

#[test]
fn merged_reads_make_no_request_that_a_server_refuses_as_too_large() {
    for (max_request, least, most) in [(1 << 20, 10_000, 16_384), (8_000, 5_000, 8_000)] {
        let mut bench = Bench::merging_with(Options { max_request, ..options() });
        for token in 0..16 {
            bench.get_at(&format!("/{token:0>2600}"), token);
        }
        let largest = bench.wrote().iter().map(|frame| 8 + frame.body.len()).max();
        assert!((least..=most).contains(&largest.unwrap()), "{largest:?}");
    }
}

#[test]
fn server_that_cannot_answer_merged_reads_is_asked_for_single_ones() {
    for code in [Code::Unimplemented, Code::MarshallingError] {
        let mut bench = Bench::merging();
        for token in 0..3 {
            bench.request(OpCode::SetData, token, None);
        }
        bench.get(3);
        bench.get(4);
        bench.wrote();
        // Also before its turn.
        assert_eq!(bench.reply(4, 1, code.raw(), &[]), Err(Disconnect::NoMultiRead));
    }
}

#[test]
fn faulty_server_that_answers_what_it_has_not_received_does_no_harm() {
    let mut bench = Bench::merging();
    bench.read_first(1);
    for token in 1..=8 {
        bench.get(token);
        bench.wrote();
    }
    bench.get(9);
    assert_eq!(bench.wrote().len(), 0, "it waits for others");
    for xid in 2..=10 {
        bench.reply(xid, 1, 0, &[]).unwrap();
    }
    bench.get(10);
    bench.reply(11, 1, 0, &[]).unwrap();
    bench.get(11);
    assert!(!bench.wrote().is_empty());
}

#[test]
fn merged_reads_that_were_not_sent_come_back_one_by_one() {
    let mut alone = Bench::serving();
    let mut bench = Bench::merging();
    for bench in [&mut alone, &mut bench] {
        bench.get(1);
        bench.wrote();
        bench.get(2);
        bench.batch(3, 3);
        bench.get(4);
        bench.machine.disconnected(&mut bench.fx);
    }
    let single = alone.said();
    let merged = bench.said();
    assert!(matches!(single[2], Said::Unsent(2, _)), "{single:?}");
    // The xids differ, and are overwritten when the requests are sent again.
    let without_xids = |mut said: Vec<Said>| {
        for said in &mut said {
            let Said::Unsent(_, bytes) = said else { continue };
            let mut rest = &mut bytes[..];
            while !rest.is_empty() {
                let len = u32::from_be_bytes(rest[..4].try_into().unwrap()) as usize;
                rest[4..8].fill(0);
                rest = &mut rest[4 + len..];
            }
        }
        said
    };
    assert_eq!(without_xids(merged), without_xids(single));
}

#[test]
fn lost_connection_fails_all_merged_reads_that_were_sent() {
    let mut bench = Bench::merging();
    bench.get(1);
    bench.get(2);
    // The socket took all but the last byte.
    let written = bench.machine.output().len() - 1;
    bench.machine.wrote(written);
    bench.get(3);
    bench.machine.disconnected(&mut bench.fx);
    let unsent = bench.said().into_iter().filter(|said| matches!(said, Said::Unsent(..)));
    assert_eq!(unsent.count(), 3, "the server cannot have read the frame");

    let mut bench = Bench::merging();
    bench.get(1);
    bench.get(2);
    bench.lose();
    let lost = Failure::ConnectionLoss { sent: true };
    let said = bench.said();
    assert!(said.contains(&Said::Failed(1, lost)) && said.contains(&Said::Failed(2, lost)));
}

#[test]
fn answers_that_do_not_fit_the_reads_drop_the_connection() {
    for codes in [&[0][..], &[0, 0, 0]] {
        let mut bench = Bench::merging();
        bench.get(1);
        bench.get(2);
        bench.wrote();
        // The next connection does without merging.
        assert_eq!(bench.reply(1, 1, 0, &results(codes)), Err(Disconnect::NoMultiRead));
        bench.lose();
    }
    // The second read has no reply of its own.
    let mut bench = Bench::merging();
    bench.get(1);
    bench.get(2);
    bench.wrote();
    assert!(bench.reply(2, 1, 0, &[]).is_err());
}

#[test]
fn too_large_answer_fails_its_own_read_only() {
    let mut bench = Bench::merging_with(Options { max_reply: 200, ..options() });
    for token in [1, 2, 3] {
        bench.get(token);
    }
    assert!(bench.machine.largest_reply() > 100_000_000, "others are answered with it");
    bench.wrote();
    bench.said();
    let mut body = results(&[0, 0]);
    body.truncate(body.len() - multi::EMPTY.len());
    let mut w = Writer::new(&mut body);
    w.i32(OpCode::GetData.raw());
    w.bool(false);
    w.i32(0);
    w.buffer(Some(&[7; 150]));
    Stat::default().encode(&mut w);
    body.extend_from_slice(multi::EMPTY);
    bench.reply(1, 1, 0, &body).unwrap();
    let too_large = Failure::TooLarge { len: 238, limit: 200 };
    assert_eq!(
        bench.said(),
        [Said::Answered(1, 0), Said::Answered(2, 0), Said::Failed(3, too_large)]
    );
}

#[test]
fn merged_reads_may_have_as_large_results_as_single_ones() {
    let max_reply = 100_000_000;
    let mut bench = Bench::merging_with(Options { max_reply, ..options() });
    for token in [1, 2, 3] {
        bench.get(token);
    }
    bench.wrote();
    assert!(bench.machine.largest_reply() >= 3 * max_reply);
}

#[test]
fn server_is_asked_with_the_handshake_whether_it_knows_merged_reads() {
    for (err, merges) in [(0, true), (-127, false)] {
        let mut bench = Bench::new();
        bench.machine.merge_reads(true);
        bench.connect();
        let wrote = bench.wrote();
        let reads = merged::separate(&[&[0; 12], &*wrote[1].body].concat()).count();
        assert_eq!((wrote.len(), wrote[1].op, reads), (2, 22, 1));
        bench.grant(7, 6_000, false).unwrap();
        assert!(bench.said().is_empty() && !bench.machine.is_serving());
        bench.reply(1, 1, err, &[]).unwrap();
        assert!(bench.machine.is_serving());
        assert_eq!(bench.machine.merges_reads(), merges);
        bench.get(1);
        bench.get(2);
        assert_eq!(bench.wrote().len(), if merges { 1 } else { 2 });
    }
    let mut bench = Bench::new();
    bench.machine.merge_reads(true);
    bench.connect();
    bench.grant(7, 6_000, false).unwrap();
    assert!(bench.machine.awaits_multi_read());
    assert_eq!(bench.reply(1, 1, Code::Unimplemented.raw(), &[]), Err(Disconnect::NoMultiRead));
    assert!(!bench.machine.is_serving());
}

#[test]
fn question_about_merged_reads_is_open_only_between_the_handshake_and_its_answer() {
    let mut bench = Bench::new();
    bench.machine.merge_reads(true);
    bench.connect();
    assert!(bench.machine.awaits_handshake() && !bench.machine.awaits_multi_read());
    bench.grant(7, 6_000, false).unwrap();
    assert!(!bench.machine.awaits_handshake() && bench.machine.awaits_multi_read());
    bench.reply(1, 1, 0, multi::EMPTY).unwrap();
    assert!(!bench.machine.awaits_multi_read());
}

#[test]
fn read_does_not_join_one_that_a_faulty_server_has_already_answered() {
    let mut bench = Bench::merging();
    bench.get(1);
    bench.reply(1, 1, 0, &[]).unwrap();
    bench.get(2);
    assert_eq!(bench.wrote_ops(), [4, 4]);
}

#[test]
fn reads_still_wait_for_others_after_merged_ones_were_answered() {
    let mut bench = Bench::merging();
    bench.read_first(0);
    (1..=3).for_each(|token| bench.get(token));
    bench.wrote();
    bench.reply(2, 1, 0, &results(&[0; 3])).unwrap();
    bench.get(4);
    assert_eq!(bench.wrote_ops(), [4]);
    bench.get(5);
    assert_eq!(bench.wrote(), []);
}

#[test]
fn repeated_reads_do_not_count_for_the_size_of_the_results() {
    let mut bench = Bench::merging();
    for path in ["/a", "/b", "/c", "/c", "/d"] {
        bench.get_at(path, 0);
    }
    assert_eq!(bench.machine.link.as_mut().unwrap().split_merged(bench.now), 4);
}

#[test]
fn small_node_is_remembered_if_it_is_read_behind_a_write() {
    let mut bench = Bench::merging();
    bench.request(OpCode::SetData, 1, None);
    bench.get_at("/a", 2);
    bench.wrote();
    (1..=2).for_each(|xid| bench.reply(xid, 1, 0, &[]).unwrap());
    (3..=4).for_each(|token| bench.get_at("/a", token));
    assert_eq!(bench.wrote_ops(), [22]);
}

#[test]
fn reads_are_not_merged_after_a_huge_reply_however_many_writes_follow() {
    let mut bench = Bench::merging();
    bench.get(1);
    bench.wrote();
    bench.oversize(1).unwrap();
    for xid in 2..100 {
        bench.request(OpCode::SetData, 2, None);
        bench.wrote();
        bench.reply(xid, 9, 0, &[]).unwrap();
    }
    (3..=4).for_each(|token| bench.get(token));
    assert_eq!(bench.wrote_ops(), [4, 4]);
}

#[test]
fn reply_that_is_too_large_to_read_fails_the_reads_of_its_own_frame_only() {
    let mut bench = Bench::merging();
    for tokens in [1..=1, 2..=3, 4..=5] {
        tokens.for_each(|token| bench.get(token));
        assert_eq!(bench.wrote().len(), 1);
    }
    bench.oversize(1).unwrap();
    bench.oversize(2).unwrap();
    let too_large = Failure::TooLarge { len: 2 << 20, limit: 1 << 20 };
    assert_eq!(bench.said(), [1, 2, 3].map(|token| Said::Failed(token, too_large)));
    bench.reply(4, 9, 0, &results(&[0, -101])).unwrap();
    assert_eq!(bench.said(), [Said::Answered(4, 0), Said::Answered(5, -101)]);
}

#[test]
fn merged_result_may_be_exactly_as_large_as_the_limit() {
    let mut bench = Bench::merging_with(Options { max_reply: 16 + 4 + Stat::LEN, ..options() });
    (1..=2).for_each(|token| bench.get(token));
    bench.wrote();
    bench.reply(1, 1, 0, &results(&[0, 0])).unwrap();
    assert_eq!(bench.said(), [Said::Answered(1, 0), Said::Answered(2, 0)]);
}

/// A server with a few nodes whose data is the number of writes to them.
#[derive(Default)]
struct Model {
    received: Vec<u8>,
    nodes: BTreeMap<String, i32>,
    replies: Vec<Vec<u8>>,
}

impl Model {
    /// Answers the requests that have arrived completely.
    fn receive(&mut self, bytes: &[u8]) {
        self.received.extend_from_slice(bytes);
        while let Some((len, _)) = self.received.split_first_chunk() {
            let end = 4 + i32::from_be_bytes(*len) as usize;
            if self.received.len() < end {
                return;
            }
            let frame: Vec<u8> = self.received.drain(..end).collect();
            let Wrote { xid, op, body } = frames(&frame).remove(0);
            let mut reader = Reader::new(&body);
            let mut err = 0;
            let mut results = Vec::new();
            if op == OpCode::MultiRead.raw() {
                while reader.i32().unwrap() != -1 {
                    reader.bytes(5).unwrap();
                    let (code, result) = self.read(&reader.string().unwrap());
                    reader.bool().unwrap();
                    let mut w = Writer::new(&mut results);
                    w.i32(if code == 0 { OpCode::GetData.raw() } else { -1 });
                    w.bool(false);
                    w.i32(code);
                    results.extend_from_slice(&result);
                    if code != 0 {
                        Writer::new(&mut results).i32(code);
                    }
                }
                results.extend_from_slice(multi::EMPTY);
            } else {
                let path = reader.string().unwrap();
                if op == OpCode::SetData.raw() {
                    *self.nodes.entry(path.clone()).or_default() += 1;
                }
                (err, results) = self.read(&path);
            }
            let mut reply = Vec::new();
            let mut w = Writer::new(&mut reply);
            w.i32(xid);
            w.i64(1);
            w.i32(err);
            reply.extend_from_slice(&results);
            self.replies.push(reply);
        }
    }

    fn read(&self, path: &str) -> (i32, Vec<u8>) {
        let mut body = Vec::new();
        let Some(version) = self.nodes.get(path) else { return (-101, body) };
        let mut w = Writer::new(&mut body);
        w.buffer(Some(&version.to_be_bytes()));
        Stat::default().encode(&mut w);
        (0, body)
    }
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Get(u8),
    Set(u8),
    /// Sends up to this many bytes.
    Write(usize),
    /// Delivers this many replies.
    Answer(usize),
}

proptest! {
    /// Each caller gets the answer that it would get if the requests were sent one by one.
    #[test]
    fn any_mix_of_reads_and_writes_is_answered_as_if_sent_one_by_one(
        steps in proptest::collection::vec(prop_oneof![
            8 => (0..3_u8).prop_map(Step::Get),
            2 => (0..3_u8).prop_map(Step::Set),
            2 => (0..400_usize).prop_map(Step::Write),
            1 => (0..9_usize).prop_map(Step::Answer),
        ], 0..300),
    ) {
        let mut bench = Bench::merging();
        let mut server = Model::default();
        let mut expected = Vec::new();
        let mut sets = BTreeMap::<u8, i32>::new();
        let mut given = Vec::new();
        let mut answer = |bench: &mut Bench, server: &mut Model, most: usize| {
            for reply in server.replies.drain(..most.min(server.replies.len())) {
                bench.frame(&reply).unwrap();
            }
            for effect in bench.fx.drain(..) {
                let Effect::Done { token, outcome: Outcome::Reply(reply), .. } = effect else {
                    panic!("{effect:?}");
                };
                let version = reply.body.read(|body| {
                    Ok(reply::data(body).ok().map(|(data, _)| data.unwrap().to_vec()))
                });
                given.push((token, version.unwrap()));
            }
        };
        let all = [Step::Write(usize::MAX), Step::Answer(usize::MAX)];
        // Reads that wait for others are sent once some replies have arrived.
        for step in steps.into_iter().chain(std::iter::repeat_n(all, 3).flatten()) {
            let token = expected.len() as u32;
            match step {
                Step::Get(node) | Step::Set(node) => {
                    let is_set = matches!(step, Step::Set(_));
                    if is_set {
                        *sets.entry(node).or_default() += 1;
                    }
                    expected.push(sets.get(&node).map(|n| n.to_be_bytes().to_vec()));
                    let op = if is_set { OpCode::SetData } else { OpCode::GetData };
                    let mut frame = Vec::new();
                    frame::request(&mut frame, op, |out| {
                        Writer::new(out).string(&format!("/{node}"));
                        out.push(0);
                    });
                    let request = Request { frame: frame.into(), count: 1, op, change: None, token };
                    bench.machine.send(request, bench.now);
                }
                Step::Write(most) => {
                    let bytes = bench.machine.output();
                    let bytes = bytes[..most.min(bytes.len())].to_vec();
                    bench.machine.wrote(bytes.len());
                    server.receive(&bytes);
                }
                Step::Answer(most) => answer(&mut bench, &mut server, most),
            }
        }
        let expected: Vec<_> = (0..).zip(expected).collect();
        prop_assert_eq!(given, expected);
    }
}
