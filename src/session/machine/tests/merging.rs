//! Merged reads, compared with single ones.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::proto::reply;
use crate::proto::stat::Stat;
use crate::proto::{merged, multi};
use crate::session::merge::read_id::ReadId;

impl Fixture {
    /// Returns a machine that serves and merges reads, and knows that the tests' nodes are small.
    fn merging() -> Self {
        Self::merging_with(options())
    }

    fn merging_with(options: Options) -> Self {
        let mut fixture = Self::without_sizes(options);
        let named = ["/a", "/b", "/c", "/d", "/common"].map(String::from);
        fixture.know((0..200).map(|n| format!("/{n}")).chain(named));
        fixture
    }

    /// Lets the machine know, and confirm, that these nodes are small.
    fn know(&mut self, paths: impl Iterator<Item = String>) {
        let sizes = &mut self.machine.link.as_mut().unwrap().known_sizes;
        for path in paths {
            for op in [OpCode::GetData, OpCode::GetChildren].repeat(2) {
                sizes.on_reply(ReadId::new(op, path.as_bytes()), 100, self.now);
            }
        }
    }

    fn is_saturated(&self) -> bool {
        self.machine.must_wait(&reads(OpCode::GetData, 0..1, 0))
    }

    /// The xids of the requests after the handshake start at 1.
    pub(super) fn without_sizes(options: Options) -> Self {
        let mut fixture = Self::with(Options { first_xid: i32::MAX, ..options });
        fixture.machine.merge_reads(true);
        fixture.serve();
        fixture.reply(i32::MAX, 1, 0, multi::END_MARKER).unwrap();
        fixture.observed();
        fixture
    }

    /// Reads a node of its own in a blocking call. Nodes from 200 on are unknown.
    fn get_blocking(&mut self, token: u32) {
        self.machine.send_blocking(reads(OpCode::GetData, token..token + 1, token), self.now);
    }

    /// Returns the xid and the opcode of each frame that was written since the last call.
    fn wrote_headers(&mut self) -> Vec<(i32, i32)> {
        self.wrote().iter().map(|frame| (frame.xid, frame.op)).collect()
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
    body.extend_from_slice(multi::END_MARKER);
    body
}

#[test]
fn neighbours_are_merged_and_each_gets_its_own_answer() {
    let mut fixture = Fixture::merging();
    for token in [1, 2, 3] {
        fixture.get(token);
    }
    fixture.request(OpCode::SetData, 4, None);
    fixture.get(5);
    fixture.arm(OpCode::GetData, WatchKind::Data, "/a", 6);
    fixture.get(7);
    fixture.get(8);
    // A write, and a read that sets a watch, keep their positions.
    assert_eq!(fixture.wrote_headers(), [(1, 22), (4, 5), (5, 4), (6, 4), (7, 22)]);
    fixture.reply(1, 9, 0, &results(&[0, -101, 0])).unwrap();
    assert_eq!(
        fixture.observed(),
        [Observed::Answered(1, 0), Observed::Answered(2, -101), Observed::Answered(3, 0)]
    );
    for (xid, token) in [(4, 4), (5, 5), (6, 6)] {
        fixture.reply(xid, 9, 0, &[]).unwrap();
        assert_eq!(fixture.observed(), [Observed::Answered(token, 0)]);
    }
    // Refused as a whole, as by a server that is overloaded.
    fixture.reply(7, 9, -127, &[]).unwrap();
    assert_eq!(fixture.observed(), [Observed::Answered(7, -127), Observed::Answered(8, -127)]);
    assert_eq!(fixture.machine.last_zxid(), 9);
}

#[test]
fn unknown_reads_overtake_blocking_calls_and_each_gets_its_own_answer() {
    let mut fixture = Fixture::merging();
    for token in [1, 201, 2, 202, 3] {
        fixture.get_blocking(token);
    }
    let wrote = fixture.wrote();
    assert_eq!(Vec::from_iter(wrote.iter().map(|it| (it.xid, it.op))), [(1, 4), (2, 4), (3, 22)]);
    assert!(wrote[0].body.ends_with(b"/201\0") && wrote[1].body.ends_with(b"/202\0"));
    fixture.reply(1, 9, -102, &[]).unwrap();
    fixture.reply(2, 9, 0, &[]).unwrap();
    fixture.reply(3, 9, 0, &results(&[0, -101, 0])).unwrap();
    let answers = [(201, -102), (202, 0), (1, 0), (2, -101), (3, 0)];
    assert_eq!(fixture.observed(), answers.map(|(token, code)| Observed::Answered(token, code)));
}

#[test]
fn submitted_read_is_never_overtaken_and_a_write_overtakes_nothing() {
    let mut fixture = Fixture::merging();
    fixture.get(1);
    fixture.get_blocking(2);
    fixture.get_blocking(201);
    fixture.get_blocking(3);
    fixture.request(OpCode::SetData, 4, None);
    assert_eq!(fixture.wrote_headers(), [(1, 22), (3, 4), (4, 4), (5, 5)]);
}

#[test]
fn overtaken_reads_wait_only_for_the_requests_that_were_in_flight_before_them() {
    let mut fixture = Fixture::merging();
    fixture.read_first(0);
    fixture.get_blocking(200);
    fixture.get_blocking(1);
    fixture.get_blocking(201);
    assert_eq!(fixture.wrote_headers(), [(2, 4), (3, 4)]);
    fixture.reply(2, 9, 0, &[]).unwrap();
    fixture.get_blocking(202);
    assert_eq!(fixture.wrote_headers(), [(4, 4), (5, 4)]);
}

#[test]
fn overtaken_reads_come_back_unsent_with_their_own_frames() {
    let mut fixture = Fixture::merging();
    for token in [1, 2, 201, 3] {
        fixture.get_blocking(token);
    }
    fixture.machine.disconnected(&mut fixture.effects);
    let unsent = fixture.observed().into_iter().filter_map(|observed| match observed {
        Observed::Unsent(token, bytes) => Some((token, merged::path_of(&bytes).to_vec())),
        _ => None,
    });
    assert_eq!(Vec::from_iter(unsent), [201, 1, 2, 3].map(|n| (n, format!("/{n}").into_bytes())));
}

#[test]
fn reads_wait_for_others_only_while_many_requests_are_in_flight() {
    let mut fixture = Fixture::merging();
    fixture.read_first(1);
    for token in 0..8 {
        fixture.get(token);
        assert_eq!(fixture.wrote().len(), 1, "{token}");
    }
    for token in 8..13 {
        fixture.get(token);
        assert_eq!(fixture.wrote().len(), 0, "{token}");
    }
    fixture.pass(1);
    fixture.reply(2, 1, 0, &[]).unwrap();
    let merged = fixture.wrote();
    assert_eq!((merged.len(), merged[0].op, merged[0].xid), (1, 22, 10));
    // A write does not wait, nor do the reads before it.
    fixture.get(20);
    assert_eq!(fixture.wrote().len(), 0);
    fixture.request(OpCode::SetData, 21, None);
    assert_eq!(fixture.wrote_ops(), [4, 5]);
    // The frame is full, so no more reads may join.
    for token in 22..=90 {
        fixture.get(token);
    }
    assert_eq!(fixture.wrote_ops(), [22; 2], "the first ones");
}

#[test]
fn server_on_the_same_machine_gets_one_request_at_a_time() {
    let mut fixture = Fixture::merging();
    fixture.read_first(0);
    fixture.get(0);
    assert_eq!(fixture.wrote_ops(), [4]);
    fixture.get(1);
    fixture.get(2);
    assert!(fixture.wrote().is_empty());
    fixture.reply(2, 1, 0, &[]).unwrap();
    assert_eq!(fixture.wrote_ops(), [22]);
}

#[test]
fn read_does_not_wait_for_the_write_or_the_sync_before_it() {
    for op in [OpCode::Create2, OpCode::Sync] {
        let mut fixture = Fixture::merging();
        fixture.read_first(0);
        fixture.request(op, 0, None);
        fixture.get(1);
        assert_eq!(fixture.wrote_ops(), [op.raw(), 4]);
        fixture.get(2);
        assert!(fixture.wrote().is_empty());
    }
}

#[test]
fn list_of_a_contender_does_not_wait_for_its_watches_or_its_writes() {
    let next_holder = |fixture: &mut Fixture| {
        fixture.arm(OpCode::GetData, WatchKind::Data, "/own", 1);
        fixture.arm(OpCode::GetData, WatchKind::Data, "/predecessor", 2);
    };
    let after_a_drop = |fixture: &mut Fixture| {
        fixture.request(OpCode::Delete, 1, None);
        fixture.request(OpCode::Create2, 2, None);
    };
    for begin in [next_holder, after_a_drop] {
        let mut fixture = Fixture::merging();
        fixture.read_first(0);
        begin(&mut fixture);
        fixture.request(OpCode::GetChildren, 3, None);
        assert_eq!(fixture.wrote_ops()[2..], [OpCode::GetChildren.raw()]);
        fixture.get(4);
        assert!(fixture.wrote().is_empty());
    }
}

#[test]
fn no_result_of_a_broken_reply_is_used() {
    let mut fixture = Fixture::merging();
    (1..=3).for_each(|token| fixture.get(token));
    fixture.wrote();
    assert_eq!(fixture.reply(1, 9, 0, &results(&[0, 0])), Err(Disconnect::NoMultiRead));
    assert_eq!(fixture.observed(), []);
}

#[test]
fn read_that_repeats_the_last_one_is_not_sent_and_gets_its_answer() {
    const PATHS: [&str; 6] = ["/a", "/a", "/a", "/b", "/b", "/a"];
    let mut fixture = Fixture::merging();
    fixture.read_first(1);
    fixture.get_at("/a", 0);
    fixture.get_at("/b", 0);
    fixture.wrote();
    fixture.pass(1);
    fixture.reply(2, 1, 0, &results(&[0, 0])).unwrap();
    fixture.observed();
    let get_all = |fixture: &mut Fixture| {
        for (token, path) in (1..).zip(PATHS) {
            fixture.get_at(path, token);
        }
    };
    get_all(&mut fixture);
    let wrote = fixture.wrote();
    let sent: Vec<_> = merged::separate(&[&[0; 12], &*wrote[0].body].concat()).collect();
    let paths = ["/a", "/a", "/b", "/a"];
    assert_eq!((wrote.len(), sent.len()), (1, paths.len()));
    for (frame, path) in sent.iter().zip(paths) {
        assert!(frame.ends_with(&[path.as_bytes(), &[0]].concat()), "{path}");
    }
    fixture.reply(wrote[0].xid, 1, 0, &results(&[0, -101, -102, 0])).unwrap();
    let codes = [0, -101, -101, -102, -102, 0];
    let answered: Vec<_> = (1..).zip(codes).map(|(n, code)| Observed::Answered(n, code)).collect();
    assert_eq!(fixture.observed(), answered);

    // What was not sent comes back with the frames of its own.
    get_all(&mut fixture);
    fixture.machine.disconnected(&mut fixture.effects);
    let mut unsent = fixture.observed();
    unsent.retain(|observed| matches!(observed, Observed::Unsent(..)));
    assert_eq!(unsent.len(), PATHS.len());
    for ((observed, path), n) in unsent.iter().zip(PATHS).zip(1..) {
        let Observed::Unsent(token, frame) = observed else { panic!("{observed:?}") };
        assert_eq!(*token, n);
        assert!(frame.ends_with(&[path.as_bytes(), &[0]].concat()), "{n}");
    }
}

#[test]
fn merged_reads_in_flight_are_bounded_however_small_their_nodes_were() {
    let mut fixture = Fixture::merging();
    fixture.read_first(1);
    // Returns the most records in one frame, and how many merged records read the common node.
    let mut read_all = |with_common: bool| {
        for token in 0..200 {
            if with_common {
                fixture.get_at("/common", token);
            }
            fixture.get(token);
        }
        assert!(fixture.is_saturated() || !with_common);
        // The last reads wait for others.
        fixture.request(OpCode::SetData, 0, None);
        let mut most = 0;
        let mut copies = 0;
        for frame in fixture.wrote() {
            if frame.op != OpCode::MultiRead.raw() {
                fixture.reply(frame.xid, 1, 0, &[0; 72]).unwrap();
                continue;
            }
            let reads: Vec<_> = merged::separate(&[&[0; 12], &*frame.body].concat()).collect();
            fixture.reply(frame.xid, 1, 0, &results(&vec![0; reads.len()])).unwrap();
            most = most.max(reads.len());
            copies += reads.iter().filter(|read| read.ends_with(b"/common\0")).count();
        }
        assert!(!fixture.is_saturated());
        (most, copies)
    };
    (0..5).for_each(|_| _ = (read_all(false), read_all(true)));
    assert_eq!([read_all(false), read_all(true)], [(31, 0), (31, 33)]);
}

impl Fixture {
    /// Reads missing nodes. Returns the most records in
    /// one frame, and the most merged records in flight that read `/common`.
    fn read_missing_nodes(
        &mut self,
        op: OpCode,
        path_of: impl Fn(u32) -> String,
    ) -> (usize, usize) {
        let mut most_records = 0;
        let mut most_common = 0;
        for _ in 0..5 {
            for token in 0..200 {
                let mut frame = Vec::new();
                frame::append_request(&mut frame, op, |out| {
                    Writer::new(out).string(&path_of(token));
                    out.push(0);
                });
                let request = Request { frame: frame.into(), count: 1, op, change: None, token };
                self.machine.send(request, self.now);
            }
            // Ends the last frame, which would wait for more reads.
            self.request(OpCode::SetData, 0, None);
            let mut common = 0;
            for frame in self.wrote() {
                if frame.op != OpCode::MultiRead.raw() {
                    self.reply(frame.xid, 1, -101, &[]).unwrap();
                    continue;
                }
                let reads: Vec<_> = merged::separate(&[&[0; 12], &*frame.body].concat()).collect();
                self.reply(frame.xid, 1, 0, &results(&vec![-101; reads.len()])).unwrap();
                most_records = most_records.max(reads.len());
                common += reads.iter().filter(|read| read.ends_with(b"/common\0")).count();
            }
            most_common = most_common.max(common);
        }
        (most_records, most_common)
    }

    /// Returns the most reads of data, and the most lists, that one frame gets.
    fn most_records(&mut self) -> [usize; 2] {
        [OpCode::GetData, OpCode::GetChildren]
            .map(|op| self.read_missing_nodes(op, |n| format!("/{n}")).0)
    }
}

#[test]
fn fewer_reads_are_merged_if_the_servers_accept_larger_nodes() {
    for (max_request, records) in [
        (100_000, 31),
        (0xf_ffff, 31),
        (4 << 20, 7),
        (10 << 20, 3),
        (16 << 20, 0),
        (i32::MAX as usize, 31),
    ] {
        let mut fixture = Fixture::merging_with(Options { max_request, ..options() });
        assert_eq!(fixture.most_records(), [records; 2], "{max_request}");
    }
}

#[test]
fn fewer_copies_are_in_flight_if_the_servers_accept_larger_nodes() {
    let path_of = |n| if n % 2 == 0 { "/common".to_owned() } else { format!("/{n}") };
    for op in [OpCode::GetData, OpCode::GetChildren] {
        let mut fixture = Fixture::merging_with(Options { max_request: 4 << 20, ..options() });
        assert_eq!(fixture.read_missing_nodes(op, path_of).1, 1 + 8);
    }
}

#[test]
fn requests_do_not_wait_for_a_near_server_that_has_become_slow() {
    let mut fixture = Fixture::merging();
    fixture.read_first(1);
    (0..200).for_each(|token| fixture.get_at(["/a", "/b"][token as usize % 2], token));
    let waits = |it: &Fixture| it.machine.link.as_ref().unwrap().merge_policy.is_saturated();
    assert!(waits(&fixture));
    let first = fixture.wrote().remove(0);
    fixture.pass(50);
    fixture.reply(first.xid, 1, 0, &results(&[0; 31])).unwrap();
    (0..20).for_each(|token| fixture.get_at(["/a", "/b"][token as usize % 2], token));
    assert!(!waits(&fixture));
}

#[test]
fn merged_reads_make_no_request_that_a_server_refuses_as_too_large() {
    for (max_request, least, most) in [(1 << 20, 10_000, 16_384), (8_000, 5_000, 8_000)] {
        let mut fixture = Fixture::merging_with(Options { max_request, ..options() });
        fixture.know((0..16).map(|token| format!("/{token:0>2600}")));
        for token in 0..16 {
            fixture.get_at(&format!("/{token:0>2600}"), token);
        }
        let largest = fixture.wrote().iter().map(|frame| 8 + frame.body.len()).max();
        assert!((least..=most).contains(&largest.unwrap()), "{largest:?}");
    }
}

#[test]
fn server_that_cannot_answer_merged_reads_is_asked_for_single_ones() {
    for code in [Code::Unimplemented, Code::MarshallingError, Code::BadArguments] {
        let mut fixture = Fixture::merging();
        for token in 0..3 {
            fixture.request(OpCode::SetData, token, None);
        }
        fixture.get(3);
        fixture.get(4);
        fixture.wrote();
        // Also if the refusal arrives out of order.
        assert_eq!(fixture.reply(4, 1, code.raw(), &[]), Err(Disconnect::NoMultiRead));
    }
}

#[test]
fn faulty_server_that_answers_what_it_has_not_received_does_no_harm() {
    let mut fixture = Fixture::merging();
    fixture.read_first(1);
    for token in 1..=8 {
        fixture.get(token);
        fixture.wrote();
    }
    fixture.get(9);
    assert_eq!(fixture.wrote().len(), 0, "it waits for others");
    for xid in 2..=10 {
        fixture.reply(xid, 1, 0, &[]).unwrap();
    }
    fixture.get(10);
    fixture.reply(11, 1, 0, &[]).unwrap();
    fixture.get(11);
    assert!(!fixture.wrote().is_empty());
}

#[test]
fn merged_reads_that_were_not_sent_come_back_one_by_one() {
    let mut alone = Fixture::serving();
    let mut fixture = Fixture::merging();
    for fixture in [&mut alone, &mut fixture] {
        fixture.get(1);
        fixture.wrote();
        fixture.get(2);
        fixture.batch(3, 3);
        fixture.get(4);
        fixture.machine.disconnected(&mut fixture.effects);
    }
    let single = alone.observed();
    let merged = fixture.observed();
    assert!(matches!(single[2], Observed::Unsent(2, _)), "{single:?}");
    // The xids differ, and are overwritten when the requests are sent again.
    let without_xids = |mut observed: Vec<Observed>| {
        for observed in &mut observed {
            let Observed::Unsent(_, bytes) = observed else { continue };
            let mut rest = &mut bytes[..];
            while !rest.is_empty() {
                let len = u32::from_be_bytes(rest[..4].try_into().unwrap()) as usize;
                rest[4..8].fill(0);
                rest = &mut rest[4 + len..];
            }
        }
        observed
    };
    assert_eq!(without_xids(merged), without_xids(single));
}

#[test]
fn lost_connection_fails_all_merged_reads_that_were_sent() {
    let mut fixture = Fixture::merging();
    fixture.get(1);
    fixture.get(2);
    // The socket took all but the last byte.
    let written = fixture.machine.output().len() - 1;
    fixture.machine.wrote(written);
    fixture.get(3);
    fixture.machine.disconnected(&mut fixture.effects);
    let unsent =
        fixture.observed().into_iter().filter(|observed| matches!(observed, Observed::Unsent(..)));
    assert_eq!(unsent.count(), 3, "the server cannot have read the frame");

    let mut fixture = Fixture::merging();
    fixture.get(1);
    fixture.get(2);
    fixture.lose();
    let lost = Failure::ConnectionLoss { sent: true };
    let observed = fixture.observed();
    assert!(
        observed.contains(&Observed::Failed(1, lost))
            && observed.contains(&Observed::Failed(2, lost))
    );
}

#[test]
fn answers_that_do_not_fit_the_reads_drop_the_connection() {
    for codes in [&[0][..], &[0, 0, 0]] {
        let mut fixture = Fixture::merging();
        fixture.get(1);
        fixture.get(2);
        fixture.wrote();
        // The next connection does without merging.
        assert_eq!(fixture.reply(1, 1, 0, &results(codes)), Err(Disconnect::NoMultiRead));
        fixture.lose();
    }
    // The second read has no reply of its own.
    let mut fixture = Fixture::merging();
    fixture.get(1);
    fixture.get(2);
    fixture.wrote();
    assert!(fixture.reply(2, 1, 0, &[]).is_err());
}

#[test]
fn too_large_answer_fails_its_own_read_only() {
    let mut fixture = Fixture::merging_with(Options { max_reply: 200, ..options() });
    for token in [1, 2, 3] {
        fixture.get(token);
    }
    assert!(fixture.machine.largest_reply() > 100_000_000, "others are answered with it");
    fixture.wrote();
    fixture.observed();
    let mut body = results(&[0, 0]);
    body.truncate(body.len() - multi::END_MARKER.len());
    let mut w = Writer::new(&mut body);
    w.i32(OpCode::GetData.raw());
    w.bool(false);
    w.i32(0);
    w.buffer(Some(&[7; 150]));
    Stat::default().encode(&mut w);
    body.extend_from_slice(multi::END_MARKER);
    fixture.reply(1, 1, 0, &body).unwrap();
    let too_large = Failure::TooLarge { len: 238, limit: 200 };
    assert_eq!(
        fixture.observed(),
        [Observed::Answered(1, 0), Observed::Answered(2, 0), Observed::Failed(3, too_large)]
    );
}

#[test]
fn merged_reads_may_have_as_large_results_as_single_ones() {
    let max_reply = 100_000_000;
    let mut fixture = Fixture::merging_with(Options { max_reply, ..options() });
    for token in [1, 2, 3] {
        fixture.get(token);
    }
    fixture.wrote();
    assert!(fixture.machine.largest_reply() >= 3 * max_reply);
}

#[test]
fn server_is_asked_with_the_handshake_whether_it_knows_merged_reads() {
    for (err, merges) in [(0, true), (-127, false)] {
        let mut fixture = Fixture::new();
        fixture.machine.merge_reads(true);
        fixture.connect();
        let wrote = fixture.wrote();
        let reads = merged::separate(&[&[0; 12], &*wrote[1].body].concat()).count();
        assert_eq!((wrote.len(), wrote[1].op, reads), (2, 22, 1));
        fixture.grant(7, 6_000, false).unwrap();
        assert!(fixture.observed().is_empty() && !fixture.machine.is_serving());
        fixture.reply(1, 1, err, &[]).unwrap();
        assert!(fixture.machine.is_serving());
        assert_eq!(fixture.machine.merges_reads(), merges);
        fixture.batch(2, 1);
        assert_eq!(fixture.wrote().len(), if merges { 1 } else { 2 });
    }
    let mut fixture = Fixture::new();
    fixture.machine.merge_reads(true);
    fixture.connect();
    fixture.grant(7, 6_000, false).unwrap();
    assert!(fixture.machine.awaits_multi_read());
    assert_eq!(fixture.reply(1, 1, Code::Unimplemented.raw(), &[]), Err(Disconnect::NoMultiRead));
    assert!(!fixture.machine.is_serving());
}

#[test]
fn multi_read_probe_is_open_only_between_the_handshake_and_its_answer() {
    let mut fixture = Fixture::new();
    fixture.machine.merge_reads(true);
    fixture.connect();
    assert!(fixture.machine.awaits_handshake() && !fixture.machine.awaits_multi_read());
    fixture.grant(7, 6_000, false).unwrap();
    assert!(!fixture.machine.awaits_handshake() && fixture.machine.awaits_multi_read());
    fixture.reply(1, 1, 0, multi::END_MARKER).unwrap();
    assert!(!fixture.machine.awaits_multi_read());
}

#[test]
fn read_does_not_join_one_that_a_faulty_server_has_already_answered() {
    let mut fixture = Fixture::merging();
    fixture.get(1);
    fixture.reply(1, 1, 0, &[]).unwrap();
    fixture.get(2);
    assert_eq!(fixture.wrote_ops(), [4, 4]);
}

#[test]
fn reads_still_wait_for_others_after_merged_ones_were_answered() {
    let mut fixture = Fixture::merging();
    fixture.read_first(0);
    (1..=3).for_each(|token| fixture.get(token));
    fixture.wrote();
    fixture.reply(2, 1, 0, &results(&[0; 3])).unwrap();
    fixture.get(4);
    assert_eq!(fixture.wrote_ops(), [4]);
    fixture.get(5);
    assert_eq!(fixture.wrote(), []);
}

#[test]
fn repeated_reads_do_not_count_for_the_size_of_the_results() {
    let mut fixture = Fixture::merging();
    for path in ["/a", "/b", "/c", "/c", "/d"] {
        fixture.get_at(path, 0);
    }
    assert_eq!(fixture.machine.link.as_mut().unwrap().split_merged(fixture.now), 4);
}

#[test]
fn reply_that_is_too_large_to_read_fails_the_reads_of_its_own_frame_only() {
    let mut fixture = Fixture::merging();
    for tokens in [1..=1, 2..=3, 4..=5] {
        tokens.for_each(|token| fixture.get(token));
        assert_eq!(fixture.wrote().len(), 1);
    }
    fixture.oversize(1).unwrap();
    fixture.oversize(2).unwrap();
    let too_large = Failure::TooLarge { len: 2 << 20, limit: 1 << 20 };
    assert_eq!(fixture.observed(), [1, 2, 3].map(|token| Observed::Failed(token, too_large)));
    fixture.reply(4, 9, 0, &results(&[0, -101])).unwrap();
    assert_eq!(fixture.observed(), [Observed::Answered(4, 0), Observed::Answered(5, -101)]);
}

#[test]
fn merged_result_may_be_exactly_as_large_as_the_limit() {
    let mut fixture = Fixture::merging_with(Options { max_reply: 16 + 4 + Stat::LEN, ..options() });
    (1..=2).for_each(|token| fixture.get(token));
    fixture.wrote();
    fixture.reply(1, 1, 0, &results(&[0, 0])).unwrap();
    assert_eq!(fixture.observed(), [Observed::Answered(1, 0), Observed::Answered(2, 0)]);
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
            let WrittenFrame { xid, op, body } = frames(&frame).remove(0);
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
                results.extend_from_slice(multi::END_MARKER);
            } else {
                let path = reader.string().unwrap();
                if op == OpCode::SetData.raw() {
                    *self.nodes.entry(path.clone()).or_default() += 1;
                }
                let (code, result) = self.read(&path);
                err = code;
                results = result;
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
    #[ignore = "takes long; use scripts/test"]
    fn any_mix_of_reads_and_writes_is_answered_as_if_sent_one_by_one(
        steps in proptest::collection::vec(prop_oneof![
            8 => (0..3_u8).prop_map(Step::Get),
            2 => (0..3_u8).prop_map(Step::Set),
            2 => (0..400_usize).prop_map(Step::Write),
            1 => (0..9_usize).prop_map(Step::Answer),
        ], 0..300),
    ) {
        let mut fixture = Fixture::merging();
        let mut server = Model::default();
        let mut expected = Vec::new();
        let mut sets = BTreeMap::<u8, i32>::new();
        let mut given = Vec::new();
        let mut answer = |fixture: &mut Fixture, server: &mut Model, most: usize| {
            for reply in server.replies.drain(..most.min(server.replies.len())) {
                fixture.frame(&reply).unwrap();
            }
            for effect in fixture.effects.drain(..) {
                let Effect::Done { token, outcome: Outcome::Reply(reply), .. } = effect else {
                    panic!("{effect:?}");
                };
                let version = reply.body.read(|body| {
                    Ok(reply::decode_data(body).ok().map(|(data, _)| data.unwrap().to_vec()))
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
                    frame::append_request(&mut frame, op, |out| {
                        Writer::new(out).string(&format!("/{node}"));
                        out.push(0);
                    });
                    let request = Request { frame: frame.into(), count: 1, op, change: None, token };
                    fixture.machine.send(request, fixture.now);
                }
                Step::Write(most) => {
                    let bytes = fixture.machine.output();
                    let bytes = bytes[..most.min(bytes.len())].to_vec();
                    fixture.machine.wrote(bytes.len());
                    server.receive(&bytes);
                }
                Step::Answer(most) => answer(&mut fixture, &mut server, most),
            }
        }
        let expected: Vec<_> = (0..).zip(expected).collect();
        prop_assert_eq!(given, expected);
    }
}
