//! Which reads are merged, judged by the bytes that a server holds for the connection.

use std::collections::VecDeque;
use std::ops::Range;

use super::*;
use crate::proto::stat::Stat;
use crate::proto::{merged, multi};

const SMALL: usize = 100;
const LARGE: usize = 500_000;

/// A machine, and a server that builds each reply as soon as the request has arrived.
struct Exchange {
    fixture: Fixture,
    /// The size of a node's data, and of its list, by the number in its path.
    size_of: fn(u32) -> usize,
    backlog: VecDeque<Request<u32, u32>>,
    /// The xid and the body of each unsent reply, and whether it is merged.
    replies: VecDeque<(i32, Vec<u8>, bool)>,
}

/// What the reads have cost the server.
#[derive(Debug, Default)]
struct Cost {
    requests: usize,
    round_trips: usize,
    /// The most bytes of merged replies, and of all replies, that it has held at once.
    merged_bytes: usize,
    bytes: usize,
}

impl Exchange {
    fn new(size_of: fn(u32) -> usize) -> Self {
        let fixture = Fixture::without_sizes(options());
        let mut exchange =
            Self { fixture, size_of, backlog: VecDeque::new(), replies: VecDeque::new() };
        // The machine learns that the server is near.
        exchange.singles(0..1);
        exchange
    }

    fn singles(&mut self, nodes: Range<u32>) -> Cost {
        self.backlog.extend(nodes.map(|n| reads(OpCode::GetData, n..n + 1, n)));
        self.run()
    }

    fn batches(&mut self, op: OpCode, nodes: Range<u32>) -> Cost {
        let batch = |first: u32| reads(op, first..nodes.end.min(first + 256), first);
        self.backlog.extend(nodes.clone().step_by(256).map(batch));
        self.run()
    }

    /// Sends and answers everything, and checks that each request has been answered in order.
    fn run(&mut self) -> Cost {
        let tokens: Vec<_> = self.backlog.iter().map(|request| request.token).collect();
        let mut cost = Cost::default();
        self.send(&mut cost);
        while !self.replies.is_empty() {
            cost.round_trips += 1;
            self.fixture.pass(1);
            for _ in 0..self.replies.len() {
                let (xid, body, _) = self.replies.pop_front().unwrap();
                self.fixture.reply(xid, 1, 0, &body).unwrap();
                self.send(&mut cost);
            }
        }
        let answered = self.fixture.observed().into_iter().map(|observed| match observed {
            Observed::Answered(token, 0) => token,
            Observed::AnsweredAll(token, codes) if codes.iter().all(|it| *it == Ok(0)) => token,
            other => panic!("{other:?}"),
        });
        assert_eq!(answered.collect::<Vec<_>>(), tokens);
        cost
    }

    fn send(&mut self, cost: &mut Cost) {
        let machine = &mut self.fixture.machine;
        while let Some(request) = self.backlog.front() {
            machine.make_way_for(request, self.fixture.now);
            if machine.must_wait(request) {
                break;
            }
            machine.send(self.backlog.pop_front().unwrap(), self.fixture.now);
        }
        let wrote = self.fixture.wrote();
        if wrote.is_empty() {
            return;
        }
        for WrittenFrame { xid, op, body } in wrote {
            cost.requests += 1;
            let is_merged = op == OpCode::MultiRead.raw();
            let mut reply = Vec::new();
            if is_merged {
                for read in merged::separate(&[&[0; 12], &*body].concat()) {
                    let WrittenFrame { op, body, .. } =
                        frames(&[&read[..7], &[1], &read[8..]].concat()).remove(0);
                    reply.extend([&op.to_be_bytes()[..], &[0; 5]].concat());
                    self.append_result(op, &body, &mut reply);
                }
                reply.extend_from_slice(multi::END_MARKER);
            } else {
                self.append_result(op, &body, &mut reply);
            }
            self.replies.push_back((xid, reply, is_merged));
        }
        let held = |all| self.replies.iter().filter(|it| all || it.2).map(|it| it.1.len()).sum();
        cost.merged_bytes = cost.merged_bytes.max(held(false));
        cost.bytes = cost.bytes.max(held(true));
    }

    fn append_result(&self, op: i32, request: &[u8], reply: &mut Vec<u8>) {
        let size = (self.size_of)(Reader::new(request).string().unwrap()[1..].parse().unwrap());
        let children = size as i32 / 50;
        let stat = Stat { data_length: size as i32, num_children: children, ..Stat::default() };
        let mut w = Writer::new(reply);
        match OpCode::from_raw(op).unwrap() {
            OpCode::GetChildren => {
                w.i32(children);
                return (0..children).for_each(|_| w.buffer(Some(&[b'n'; 46])));
            }
            OpCode::GetData => w.buffer(Some(&vec![0; size])),
            _ => {}
        }
        stat.encode(&mut w);
    }
}

#[test]
fn first_batches_of_small_nodes_are_merged_after_one_round_trip() {
    for op in [OpCode::GetData, OpCode::GetChildren] {
        let cost = Exchange::new(|_| SMALL).batches(op, 0..4_096);
        assert_eq!((cost.requests, cost.round_trips), (4_096 / 8 + 4_096_usize.div_ceil(31), 3));
    }
}

#[test]
fn batches_of_large_nodes_are_not_merged_whatever_was_read_before() {
    for op in [OpCode::GetData, OpCode::GetChildren] {
        let mut exchange = Exchange::new(|_| SMALL);
        exchange.batches(op, 0..300);
        exchange.batches(op, 0..300);
        // Wherever the run begins in a group, a whole group is large.
        exchange.size_of = |n| if (203..218).contains(&n) { LARGE } else { SMALL };
        assert!(exchange.batches(op, 0..300).merged_bytes < 10_000);
        exchange.size_of = |_| LARGE;
        let cost = exchange.batches(op, 0..100);
        assert!(cost.merged_bytes == 0 && cost.bytes < 17 * LARGE, "{cost:?}");
    }
}

#[test]
fn window_bounds_the_merged_replies_of_medium_nodes_after_tiny_ones() {
    let mut exchange = Exchange::new(|n| if n < 1_000 { 0 } else { 16_000 });
    exchange.batches(OpCode::GetData, 0..1_000);
    let batches = exchange.batches(OpCode::GetData, 1_000..3_000);
    exchange.singles(0..1_000);
    let singles = exchange.singles(1_000..3_000);
    for cost in [batches, singles] {
        assert!((3_000_000..4_300_000).contains(&cost.merged_bytes), "{cost:?}");
    }
}

#[test]
fn large_node_that_was_found_costs_only_its_own_batch_the_merging() {
    let mut exchange = Exchange::new(|n| if (8..16).contains(&n) { 20_000 } else { SMALL });
    let cost = exchange.batches(OpCode::GetData, 0..4_096);
    assert!((256 + 512..1_000).contains(&cost.requests), "{cost:?}");
}

#[test]
fn short_batches_need_no_sample() {
    let cost = |count| {
        let Cost { requests, round_trips, .. } =
            Exchange::new(|_| SMALL).batches(OpCode::GetData, 0..count);
        (requests, round_trips)
    };
    assert_eq!([2, 3, 4, 16].map(cost), [(1, 1), (1, 1), (2, 1), (14, 1)]);
}

#[test]
fn short_batches_merge_only_a_few_unknown_nodes_together() {
    let mut exchange = Exchange::new(|n| if n < 100 { SMALL } else { LARGE });
    exchange.batches(OpCode::GetData, 0..100);
    // The replies give the allowance back.
    for _ in 0..2 {
        let batch = |n: u32| reads(OpCode::GetData, 100 + 2 * n..102 + 2 * n, n);
        exchange.backlog.extend((0..10).map(batch));
        assert_eq!(exchange.run().merged_bytes / LARGE, 3);
    }
}

#[test]
fn short_batch_is_merged_with_the_list_before_it() {
    let mut exchange = Exchange::new(|_| SMALL);
    exchange.backlog.extend([reads(OpCode::GetChildren, 1..2, 1), reads(OpCode::GetData, 2..5, 2)]);
    assert_eq!(exchange.run().requests, 1);
}

#[test]
fn first_lists_are_merged() {
    let mut exchange = Exchange::new(|_| SMALL);
    exchange.backlog.extend((0..2_000).map(|n| reads(OpCode::GetChildren, n..n + 1, n)));
    let cost = exchange.run();
    assert!(cost.requests < 80, "{cost:?}");
}

/// Submits 100 batches of 128 new nodes, each followed by a single request.
fn batches_between(op: OpCode, size_of: fn(u32) -> usize) -> Cost {
    let mut exchange = Exchange::new(size_of);
    for n in 0..100 {
        exchange.backlog.push_back(reads(OpCode::GetData, 128 * n..128 * (n + 1), 2 * n));
        exchange.backlog.push_back(reads(op, 0..1, 2 * n + 1));
    }
    exchange.run()
}

#[test]
fn other_requests_do_not_wait_for_samples_and_unsampled_nodes_are_not_merged() {
    let cost = batches_between(OpCode::GetAcl, |_| SMALL);
    assert!(cost.round_trips <= 3, "{cost:?}");
    // Only the first batch gets its sample, because it waits for the read window anyway.
    assert!(cost.merged_bytes < 128 * 2 * SMALL, "{cost:?}");
}

#[test]
fn after_a_sample_was_given_up_known_nodes_get_none_until_the_reads_pause() {
    let mut exchange = Exchange::new(|_| SMALL);
    (0..2).for_each(|_| _ = exchange.batches(OpCode::GetData, 0..2_560));
    for n in 0..20 {
        exchange.backlog.push_back(reads(OpCode::GetData, 128 * n..128 * (n + 1), 2 * n));
        exchange.backlog.push_back(reads(OpCode::GetAcl, 0..1, 2 * n + 1));
    }
    // Only the first batch has a sample. Each has five merged requests, and one behind it.
    assert_eq!(exchange.run().requests, 16 + 20 * (5 + 1));
    assert_eq!(exchange.batches(OpCode::GetData, 0..128).requests, 5);
    assert_eq!(exchange.batches(OpCode::GetData, 2_500..2_628).requests, 16 + 5, "new nodes");
    exchange.fixture.pass(101);
    exchange.singles(0..1);
    exchange.size_of = |_| LARGE;
    let cost = exchange.batches(OpCode::GetData, 0..128);
    assert_eq!((cost.requests, cost.merged_bytes), (16 + 128, 0));
}

#[test]
fn single_reads_between_batches_keep_the_samples_and_let_them_share_round_trips() {
    let cost = batches_between(OpCode::GetData, |_| SMALL);
    assert!(cost.round_trips <= 9 && cost.requests < 12_800 / 5, "{cost:?}");
}

#[test]
fn single_reads_are_merged_only_if_their_nodes_were_small() {
    let mut exchange = Exchange::new(|n| if n < 200 { SMALL } else { LARGE });
    assert_eq!(exchange.singles(0..200).requests, 200);
    exchange.singles(0..200);
    assert!(exchange.singles(0..200).requests <= 8);
    for _ in 0..2 {
        assert_eq!(exchange.singles(200..240).merged_bytes, 0);
    }
}

#[test]
fn nodes_that_have_grown_are_hardly_merged_after_a_pause_or_their_events() {
    for (has_paused, most) in [(true, 4), (false, 0)] {
        let mut exchange = Exchange::new(|_| SMALL);
        (0..3).for_each(|_| _ = exchange.singles(0..100));
        exchange.size_of = |_| LARGE;
        if has_paused {
            exchange.fixture.pass(101);
        } else {
            (0..100).for_each(|n| exchange.fixture.event(3, &format!("/{n}"), 1).unwrap());
        }
        assert_eq!(exchange.singles(0..100).merged_bytes / LARGE, most);
    }
}

#[test]
fn request_that_cannot_wait_follows_unmerged_reads_and_spoils_no_later_sample() {
    let mut exchange = Exchange::new(|n| if n < 64 { SMALL } else { LARGE });
    let Fixture { machine, now, .. } = &mut exchange.fixture;
    machine.send(reads(OpCode::GetData, 0..64, 1), *now);
    machine.send(reads(OpCode::GetAcl, 0..1, 2), *now);
    machine.send(reads(OpCode::GetData, 64..96, 3), *now);
    let mut cost = Cost::default();
    exchange.send(&mut cost);
    assert_eq!(cost.requests, 8 + 64 + 1 + 4);
    while let Some((xid, body, _)) = exchange.replies.pop_front() {
        exchange.fixture.reply(xid, 1, 0, &body).unwrap();
        exchange.send(&mut cost);
    }
    assert_eq!((cost.merged_bytes, exchange.fixture.observed().len()), (0, 3));
}

#[test]
fn batch_that_nobody_awaits_is_withdrawn_unless_it_has_begun() {
    let mut fixture = Fixture::serving();
    fixture.machine.is_holder = true;
    (1..=3).for_each(|token| fixture.batch(20, token));
    assert_eq!(fixture.machine.withdraw_batch(|token| *token < 3), Some((OpCode::GetData, 20)));
    assert_eq!(fixture.machine.withdraw_batch(|token| *token < 3), None);
    (1..=40).for_each(|xid| fixture.reply(xid, 5, 0, b"").unwrap());
    assert_eq!(fixture.observed(), [1, 3].map(|it| Observed::AnsweredAll(it, vec![Ok(0); 20])));
}

#[test]
fn batches_that_await_their_samples_come_back_unsent() {
    let mut fixture = Fixture::without_sizes(options());
    (1..=2).for_each(|token| fixture.batch(128, token));
    assert_eq!(fixture.wrote_ops(), [OpCode::Exists.raw(); 32]);
    fixture.machine.disconnected(&mut fixture.effects);
    let unsent = fixture.observed().into_iter().filter_map(|observed| match observed {
        Observed::Unsent(token, bytes) => Some((token, frames(&bytes).len())),
        _ => None,
    });
    assert_eq!(unsent.collect::<Vec<_>>(), [(1, 128), (2, 128)]);
}
