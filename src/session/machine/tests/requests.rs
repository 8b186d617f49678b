//! Requests and their replies: order, codes, batches, and replies that belong to no request.

use crate::proto::watcher_type::WatcherType;
use proptest::prelude::*;

use super::SessionState::*;
use super::*;

#[test]
fn answer_to_a_request_that_was_not_sent_changes_no_other_request() {
    let mut fixture = Fixture::serving();
    fixture.request(OpCode::SetData, 1, None);
    fixture.request(OpCode::Delete, 2, None);
    fixture.reply(1, 1, 0, &[]).unwrap();
    fixture.machine.disconnected(&mut fixture.effects);
    let observed = fixture.observed();
    let unsent = observed.iter().find_map(|observed| match observed {
        Observed::Unsent(2, bytes) => Some(frames(bytes).remove(0).op),
        _ => None,
    });
    assert_eq!(unsent, Some(OpCode::Delete.raw()), "{observed:?}");
}

#[test]
fn answers_come_in_order_with_their_codes() {
    let mut fixture = Fixture::serving();
    for token in [10, 11, 12] {
        fixture.get(token);
    }
    let xids: Vec<i32> = fixture.wrote().iter().map(|frame| frame.xid).collect();
    assert_eq!(xids, [1, 2, 3]);
    for (xid, err) in [(1, 0), (2, -101), (3, -9_999)] {
        fixture.reply(xid, 5, err, b"body").unwrap();
    }
    assert_eq!(
        fixture.observed(),
        [Observed::Answered(10, 0), Observed::Answered(11, -101), Observed::Answered(12, -9_999)]
    );
}

#[test]
fn answers_that_fit_nothing_drop_the_connection_and_keep_the_session() {
    for xid in [2, 3, 99, i32::MAX, i32::MIN, -3, 0] {
        let mut fixture = Fixture::serving();
        fixture.get(1);
        if xid == 2 {
            // A successful reply out of order: the first request is still unanswered.
            fixture.get(2);
        }
        assert!(matches!(fixture.reply(xid, 1, 0, &[]), Err(Disconnect::Protocol(_))), "{xid}");
        fixture.lose();
        let failed = Observed::Failed(1, Failure::ConnectionLoss { sent: true });
        assert!(fixture.observed().contains(&failed), "{xid}");
        fixture.connect();
        assert_eq!(fixture.greeted().2, 7, "the session goes on");
    }
}

#[test]
fn second_answer_to_one_request_drops_the_connection() {
    let mut fixture = Fixture::serving();
    fixture.get(1);
    fixture.reply(1, 1, 0, &[]).unwrap();
    assert!(matches!(fixture.reply(1, 1, 0, &[]), Err(Disconnect::Protocol(_))));
}

#[test]
fn reserved_xids_answer_no_request() {
    let mut fixture = Fixture::serving();
    fixture.get(1);
    fixture.observed();
    fixture.reply(XID_PING, 1, 0, &[]).unwrap();
    assert!(fixture.reply(-8, 1, 0, &[]).is_err());
    assert_eq!(fixture.observed(), []);
}

#[test]
fn xids_wrap_to_one_in_the_machine() {
    let mut fixture = Fixture::with(Options { first_xid: i32::MAX - 1, ..options() });
    fixture.serve();
    fixture.observed();
    for token in 0..4 {
        fixture.get(token);
    }
    let xids: Vec<i32> = fixture.wrote().iter().map(|frame| frame.xid).collect();
    assert_eq!(xids, [i32::MAX - 1, i32::MAX, 1, 2]);
    for (token, xid) in (0..).zip(xids) {
        fixture.reply(xid, 1, 0, &[]).unwrap();
        assert_eq!(fixture.observed(), [Observed::Answered(token, 0)]);
    }
}

#[test]
fn session_moved_answers_its_request_and_drops_the_connection() {
    for code in [-118, -112] {
        let mut fixture = Fixture::serving();
        fixture.get(1);
        fixture.get(2);
        assert!(matches!(fixture.reply(1, 1, code, &[]), Err(Disconnect::Protocol(_))));
        fixture.lose();
        assert_eq!(
            fixture.observed(),
            [
                Observed::Answered(1, code),
                Observed::Published(Disconnected),
                Observed::Failed(2, Failure::ConnectionLoss { sent: true }),
                Observed::Announced(Disconnected),
            ]
        );
    }
}

#[test]
fn too_large_an_answer_fails_its_own_call_only() {
    let mut fixture = Fixture::serving();
    fixture.get(1);
    fixture.get(2);
    let head = [&1i32.to_be_bytes()[..], &5i64.to_be_bytes(), &[0; 4]].concat();
    let piece = Piece::Oversize { head: &head, len: 2 << 20 };
    fixture.machine.on_piece(piece, fixture.now, &mut fixture.effects).unwrap();
    fixture.reply(2, 6, 0, &[]).unwrap();
    let failure = Failure::TooLarge { len: 2 << 20, limit: 1 << 20 };
    assert_eq!(fixture.observed(), [Observed::Failed(1, failure), Observed::Answered(2, 0)]);
}

#[test]
fn too_large_a_frame_that_answers_nothing_drops_the_connection() {
    for xid in [-1, -2, -4, 2, 77] {
        let mut fixture = Fixture::serving();
        fixture.get(1);
        let head = [&i32::to_be_bytes(xid)[..], &[0; 12]].concat();
        let piece = Piece::Oversize { head: &head, len: 2 << 20 };
        let result = fixture.machine.on_piece(piece, fixture.now, &mut fixture.effects);
        assert!(matches!(result, Err(Disconnect::Protocol(_))), "{xid}");
    }
}

#[test]
fn short_header_drops_the_connection() {
    for len in 0..16 {
        let mut fixture = Fixture::serving();
        fixture.get(1);
        let bytes = [0, 0, 0, 1].repeat(4);
        assert!(matches!(fixture.frame(&bytes[..len]), Err(Disconnect::Protocol(_))), "{len}");
    }
}

#[test]
fn closing_sends_nothing_more_and_ends_with_the_answer() {
    let mut fixture = Fixture::serving();
    fixture.get(1);
    assert!(fixture.machine.close_session(fixture.now));
    assert!(!fixture.machine.is_serving());
    assert!(!fixture.machine.close_session(fixture.now), "once");
    assert_eq!(fixture.wrote_ops(), [OpCode::GetData.raw(), -11]);
    fixture.reply(1, 1, 0, &[]).unwrap();
    assert_eq!(fixture.reply(2, 2, 0, &[]), Err(Disconnect::Closed));
}

#[test]
fn closing_that_is_refused_leaves_the_session() {
    let mut fixture = Fixture::serving();
    assert!(fixture.machine.close_session(fixture.now));
    assert!(matches!(fixture.reply(1, 1, -5, &[]), Err(Disconnect::Protocol(_))));
    assert_eq!(fixture.machine.session_id(), 7);
}

#[test]
fn answer_of_the_largest_size_is_read() {
    let mut fixture = Fixture::with(Options { max_reply: 20, ..options() });
    fixture.serve();
    fixture.observed();
    fixture.get(1);
    fixture.get(2);
    // With its header of 16 bytes.
    fixture.reply(1, 1, 0, &[0; 4]).unwrap();
    fixture.reply(2, 1, 0, &[0; 5]).unwrap();
    let failure = Failure::TooLarge { len: 21, limit: 20 };
    assert_eq!(fixture.observed(), [Observed::Answered(1, 0), Observed::Failed(2, failure)]);
}

#[test]
fn closing_is_not_possible_without_a_connection_that_serves() {
    let mut fixture = Fixture::new();
    assert!(!fixture.machine.close_session(fixture.now));
    fixture.connect();
    assert!(!fixture.machine.close_session(fixture.now));
}

#[test]
fn debug_print_shows_no_secret() {
    let mut fixture = Fixture::serving();
    fixture.machine.add_auth("digest".into(), b"user:tiger".into(), None);
    let text = format!("{:?}", fixture.machine);
    assert!(!text.contains("tiger") && !text.contains("116, 105"), "{text}");
}

/// The events that can happen to a machine.
#[derive(Clone, Debug)]
enum Input {
    Frame(Vec<u8>),
    Reply(i32, i64, i32, Vec<u8>),
    Handshake(i64, i32, bool),
    Send,
    Watch(u64),
    Pass(u64),
    Connect,
    Lose,
    Renew,
    Auth,
    Close,
}

fn input() -> impl Strategy<Value = Input> {
    let bytes = proptest::collection::vec(any::<u8>(), 0..60);
    prop_oneof![
        bytes.clone().prop_map(Input::Frame),
        (-5..12i32, -1..9i64, prop_oneof![Just(0), Just(-101), Just(-118), any::<i32>()], bytes)
            .prop_map(|(xid, zxid, err, body)| Input::Reply(xid, zxid, err, body)),
        (0..4i64, prop_oneof![Just(6_000), Just(0), any::<i32>()], any::<bool>())
            .prop_map(|(id, timeout, read_only)| Input::Handshake(id, timeout, read_only)),
        Just(Input::Send),
        (0..100u64).prop_map(Input::Watch),
        (0..5_000u64).prop_map(Input::Pass),
        Just(Input::Connect),
        Just(Input::Lose),
        Just(Input::Renew),
        Just(Input::Auth),
        Just(Input::Close),
    ]
}

proptest! {
    /// Whatever a server sends in whatever order, there is no panic and no invalid transition (a
    /// debug assertion), and every request gets exactly one outcome.
    #[test]
    #[ignore = "takes long; use scripts/test"]
    fn no_server_breaks_the_machine(
        inputs in proptest::collection::vec(input(), 1..120),
        read_only in any::<bool>(),
    ) {
        let mut fixture = Fixture::with(Options { read_only, ..options() });
        let mut sent = 0;
        let mut ended = Vec::new();
        for input in inputs {
            let mut result = Ok(());
            match input {
                Input::Frame(bytes) => result = fixture.frame(&bytes),
                Input::Reply(xid, zxid, err, body) => result = fixture.reply(xid, zxid, err, &body),
                Input::Handshake(id, timeout, read_only) => {
                    // Only a reply to the handshake has this form.
                    result = fixture.grant(id, timeout, read_only);
                }
                Input::Send if fixture.machine.is_serving() => {
                    fixture.get(sent);
                    sent += 1;
                }
                Input::Watch(n) if fixture.machine.is_serving() => {
                    let kinds = [WatchKind::Data, WatchKind::Child, WatchKind::Recursive];
                    let kind = kinds[n as usize % 3];
                    let op = if kind.is_one_shot() { OpCode::Exists } else { OpCode::AddWatch };
                    fixture.arm(op, kind, "/a", u64::from(sent));
                    sent += 1;
                }
                Input::Send | Input::Watch(_) => {}
                Input::Pass(ms) => {
                    fixture.pass(ms);
                    if fixture.machine.tick(fixture.now).is_err() {
                        fixture.lose();
                    }
                }
                Input::Connect if fixture.machine.deadline().is_none() => fixture.connect(),
                Input::Connect => {}
                Input::Lose => fixture.lose(),
                Input::Renew => fixture.machine.renew(&mut fixture.effects),
                Input::Auth => fixture.machine.add_auth("digest".into(), vec![1].into(), None),
                Input::Close => drop(fixture.machine.close_session(fixture.now)),
            }
            if result.is_err() {
                fixture.lose();
                fixture.machine.renew(&mut fixture.effects);
            }
            for observed in fixture.observed() {
                if let Observed::Answered(token, _) | Observed::Failed(token, _) | Observed::Unsent(token, _) = observed {
                    ended.push(token);
                }
            }
        }
        fixture.machine.terminate(Closed, &mut fixture.effects);
        for observed in fixture.observed() {
            if let Observed::Answered(token, _) | Observed::Failed(token, _) | Observed::Unsent(token, _) = observed {
                ended.push(token);
            }
        }
        ended.sort_unstable();
        prop_assert_eq!(ended, (0..sent).collect::<Vec<_>>());
        prop_assert_eq!(fixture.machine.watch_count(), 0);
    }
}

#[test]
fn a_batch_is_reported_once_after_its_last_reply() {
    let mut fixture = Fixture::serving();
    fixture.get(1);
    fixture.batch(3, 2);
    fixture.get(3);
    let xids: Vec<i32> = fixture.wrote().iter().map(|frame| frame.xid).collect();
    assert_eq!(xids, [1, 2, 3, 4, 5], "each has its own xid");
    for (xid, err) in [(1, 0), (2, 0), (3, -101)] {
        fixture.reply(xid, 5, err, b"body").unwrap();
    }
    assert_eq!(fixture.observed(), [Observed::Answered(1, 0)]);
    fixture.reply(4, 6, 0, b"body").unwrap();
    assert_eq!(fixture.observed(), [Observed::AnsweredAll(2, vec![Ok(0), Ok(-101), Ok(0)])]);
    assert_eq!(fixture.machine.last_zxid(), 6);
    fixture.reply(5, 6, 0, b"body").unwrap();
    assert_eq!(fixture.observed(), [Observed::Answered(3, 0)]);
}

#[test]
fn a_heartbeat_overtakes_the_rest_of_a_batch_that_waits_for_the_window() {
    let mut fixture = Fixture::serving();
    fixture.machine.is_holder = true;
    fixture.machine.needs_leader = true;
    fixture.batch(20, 1);
    assert_eq!(fixture.wrote().len(), 16);
    assert!(fixture.machine.must_wait(&reads(OpCode::GetData, 0..1, 2)));
    fixture.pass(750);
    fixture.machine.tick(fixture.now).unwrap();
    assert_eq!(fixture.wrote_ops(), [OpCode::Sync.raw()]);
    for xid in 1..=21 {
        fixture.reply(xid, 5, 0, b"").unwrap();
        assert_eq!(fixture.wrote().len(), usize::from(xid <= 4));
    }
    assert_eq!(fixture.observed(), [Observed::AnsweredAll(1, vec![Ok(0); 20])]);
}

#[test]
fn the_rest_of_a_batch_precedes_credentials_and_the_close_and_ends_with_its_connection() {
    let waiting = || {
        let mut fixture = Fixture::without_sizes(options());
        fixture.batch(17, 1);
        fixture.wrote();
        fixture
    };
    let mut fixture = waiting();
    fixture.machine.add_auth("digest".into(), "a:b".into(), None);
    assert_eq!(fixture.wrote_ops(), [OpCode::GetData.raw(), OpCode::Auth.raw()]);

    let mut fixture = waiting();
    fixture.machine.close_session(fixture.now);
    assert_eq!(fixture.wrote_ops(), [OpCode::GetData.raw(), OpCode::CloseSession.raw()]);

    let mut fixture = waiting();
    fixture.machine.disconnected(&mut fixture.effects);
    let lost = Err(Failure::ConnectionLoss { sent: true });
    assert!(fixture.observed().contains(&Observed::AnsweredAll(1, vec![lost; 17])));
}

#[test]
fn a_lost_connection_leaves_the_answers_that_came_and_fails_the_rest() {
    let mut fixture = Fixture::serving();
    fixture.batch(3, 1);
    fixture.batch(2, 2);
    fixture.wrote();
    fixture.reply(1, 5, 0, b"body").unwrap();
    fixture.reply(2, 5, -101, b"").unwrap();
    fixture.machine.disconnected(&mut fixture.effects);
    let lost = Failure::ConnectionLoss { sent: true };
    assert_eq!(
        fixture.observed()[1..3],
        [
            Observed::AnsweredAll(1, vec![Ok(0), Ok(-101), Err(lost)]),
            Observed::AnsweredAll(2, vec![Err(lost), Err(lost)]),
        ]
    );
}

#[test]
fn a_refusal_that_overtakes_within_a_batch_waits_for_its_turn() {
    let mut fixture = Fixture::serving();
    fixture.get(1);
    fixture.batch(4, 2);
    fixture.batch(1, 3);
    fixture.wrote();
    fixture.reply(3, 5, -6, b"").unwrap();
    fixture.reply(5, 5, -6, b"").unwrap();
    assert_eq!(fixture.observed(), []);
    fixture.reply(1, 5, 0, b"").unwrap();
    fixture.reply(2, 5, 0, b"").unwrap();
    assert_eq!(fixture.observed(), [Observed::Answered(1, 0)]);
    fixture.reply(4, 5, 0, b"").unwrap();
    assert_eq!(fixture.observed(), [Observed::AnsweredAll(2, vec![Ok(0), Ok(-6), Ok(0), Ok(-6)])]);
    fixture.reply(6, 5, 0, b"").unwrap();
    assert_eq!(fixture.observed(), [Observed::Answered(3, 0)], "a batch of one is a request");
}

#[test]
fn a_second_answer_within_a_batch_drops_the_connection() {
    for (first, second) in
        [((2, -6), (2, -6)), ((2, -6), (2, 0)), ((1, 0), (1, 0)), ((1, 0), (4, 0))]
    {
        let mut fixture = Fixture::serving();
        fixture.batch(3, 1);
        fixture.reply(first.0, 5, first.1, b"").unwrap();
        assert!(fixture.reply(second.0, 5, second.1, b"").is_err(), "{first:?} {second:?}");
    }
}

#[test]
fn an_answer_that_is_too_large_fails_one_of_a_batch() {
    let mut fixture = Fixture::serving();
    fixture.batch(3, 1);
    fixture.reply(1, 5, 0, b"body").unwrap();
    let mut head = Vec::new();
    Writer::new(&mut head).i32(2);
    Writer::new(&mut head).i64(5);
    Writer::new(&mut head).i32(0);
    let now = fixture.now;
    let len = 9_000_000;
    let piece = Piece::Oversize { head: &head, len };
    fixture.machine.on_piece(piece, now, &mut fixture.effects).unwrap();
    fixture.reply(3, 5, 0, b"body").unwrap();
    let observed = fixture.observed();
    let [Observed::AnsweredAll(1, ended)] = &observed[..] else { panic!("{observed:?}") };
    assert!(matches!(ended[..], [Ok(0), Err(Failure::TooLarge { len: 9_000_000, .. }), Ok(0)]));
}

#[test]
fn a_refusal_that_overtook_has_its_turn_behind_an_answer_that_is_too_large() {
    for large in [1, 2] {
        let mut fixture = Fixture::serving();
        fixture.get(1);
        fixture.batch(3, 2);
        fixture.wrote();
        fixture.reply(large + 1, 5, -6, b"").unwrap();
        if large == 2 {
            fixture.reply(1, 5, 0, b"").unwrap();
        }
        fixture.oversize(large).unwrap();
        for xid in large + 2..=4 {
            fixture.reply(xid, 5, 0, b"").unwrap();
        }
        let too_large = Failure::TooLarge { len: 2 << 20, limit: 1 << 20 };
        let observed = match large {
            1 => [
                Observed::Failed(1, too_large),
                Observed::AnsweredAll(2, vec![Ok(-6), Ok(0), Ok(0)]),
            ],
            _ => {
                let ended = vec![Err(too_large), Ok(-6), Ok(0)];
                [Observed::Answered(1, 0), Observed::AnsweredAll(2, ended)]
            }
        };
        assert_eq!(fixture.observed(), observed);
    }
}

#[test]
fn answer_without_a_zxid_leaves_the_last_one() {
    let mut fixture = Fixture::serving();
    fixture.get(1);
    fixture.get(2);
    fixture.batch(2, 3);
    fixture.reply(1, 10, 0, &[]).unwrap();
    fixture.reply(2, 0, -6, &[]).unwrap();
    assert_eq!(fixture.machine.last_zxid(), 10);
    fixture.reply(3, 0, -6, &[]).unwrap();
    assert_eq!(fixture.machine.last_zxid(), 10);
}

#[test]
fn requests_are_in_flight_until_each_has_its_answer() {
    let mut fixture = Fixture::serving();
    assert!(!fixture.machine.has_in_flight());
    fixture.get(1);
    fixture.get(2);
    fixture.reply(2, 1, -6, &[]).unwrap();
    assert!(fixture.machine.has_in_flight());
    fixture.reply(1, 1, 0, &[]).unwrap();
    assert!(!fixture.machine.has_in_flight());
}

#[test]
fn batch_whose_last_answer_is_too_large_ends_with_it() {
    let mut fixture = Fixture::serving();
    fixture.batch(2, 1);
    fixture.reply(1, 5, 0, &[]).unwrap();
    fixture.oversize(2).unwrap();
    let too_large = Failure::TooLarge { len: 2 << 20, limit: 1 << 20 };
    assert_eq!(fixture.observed(), [Observed::AnsweredAll(1, vec![Ok(0), Err(too_large)])]);
}

/// The requests that the machine hands back, with xids that do not matter.
fn unsent(fixture: &mut Fixture) -> Vec<(u32, Vec<WrittenFrame>)> {
    let observed = fixture.observed().into_iter().filter_map(|observed| match observed {
        Observed::Unsent(token, frame) => Some((token, frame)),
        _ => None,
    });
    let wrote =
        |frame: Vec<u8>| frames(&frame).into_iter().map(|f| WrittenFrame { xid: 0, ..f }).collect();
    observed.map(|(token, frame)| (token, wrote(frame))).collect()
}

#[test]
fn requests_that_the_socket_did_not_take_whole_come_back_as_they_were() {
    let mut fixture = Fixture::serving();
    // The first asks for no watch, since the persistent one reports its event too.
    fixture.arm(OpCode::AddWatch, WatchKind::Persistent, "/a", 1);
    fixture.wrote();
    fixture.reply(1, 5, 0, &[]).unwrap();
    fixture.observed();
    fixture.get(2);
    fixture.arm(OpCode::GetData, WatchKind::Data, "/a", 3);
    let remove = Change::Remove { path: "/a".into(), watcher_type: WatcherType::Data };
    fixture.request(OpCode::RemoveWatches, 4, Some(remove));
    fixture.batch(2, 5);
    fixture.get(6);
    let sent = frames(fixture.machine.output());
    let flag = sent[1].body.last();
    let op = sent[2].op;
    assert_eq!((flag, op), (Some(&0), OpCode::CheckWatches.raw()), "adapted");
    // All of the first and a part of the second.
    fixture.machine.wrote(4 + 15 + 7);
    fixture.machine.disconnected(&mut fixture.effects);
    let back = unsent(&mut fixture);
    assert_eq!(back.iter().map(|(token, _)| *token).collect::<Vec<_>>(), [3, 4, 5, 6]);
    assert_eq!((back[0].1[0].op, back[0].1[0].body.last()), (OpCode::GetData.raw(), Some(&1)));
    assert_eq!(back[1].1[0].op, OpCode::RemoveWatches.raw());
    assert_eq!(back[2].1.len(), 2, "both requests of the batch");
}

#[test]
fn a_batch_that_was_sent_in_part_does_not_come_back() {
    let mut fixture = Fixture::serving();
    fixture.batch(2, 1);
    fixture.batch(2, 2);
    let first = frames(fixture.machine.output())[0].body.len() + 12;
    fixture.machine.wrote(first);
    fixture.machine.disconnected(&mut fixture.effects);
    let lost = Err(Failure::ConnectionLoss { sent: true });
    let observed = fixture.observed();
    assert!(observed.contains(&Observed::AnsweredAll(1, vec![lost, lost])), "{observed:?}");
    assert!(matches!(observed[2], Observed::Unsent(2, _)), "{observed:?}");
}

#[test]
fn request_that_ends_each_connection_is_not_sent_for_ever() {
    let mut fixture = Fixture::serving();
    let lose_in_the_middle = |fixture: &mut Fixture| {
        fixture.request(OpCode::SetData, 1, None);
        fixture.get(2);
        fixture.machine.wrote(10);
        fixture.machine.disconnected(&mut fixture.effects);
        let observed = fixture.observed();
        fixture.serve();
        observed
    };
    for _ in 0..2 {
        let observed = lose_in_the_middle(&mut fixture);
        assert!(
            observed.iter().any(|observed| matches!(observed, Observed::Unsent(1, _))),
            "{observed:?}"
        );
    }
    let observed = lose_in_the_middle(&mut fixture);
    let not_sent = Failure::ConnectionLoss { sent: false };
    assert!(observed.contains(&Observed::Failed(1, not_sent)), "{observed:?}");
    assert!(
        observed.iter().any(|observed| matches!(observed, Observed::Unsent(2, _))),
        "others go on: {observed:?}"
    );
}

#[test]
fn batch_that_ends_each_connection_is_not_sent_for_ever() {
    let mut fixture = Fixture::serving();
    let lose_in_the_middle = |fixture: &mut Fixture| {
        fixture.batch(2, 1);
        fixture.batch(2, 2);
        fixture.machine.wrote(10);
        fixture.machine.disconnected(&mut fixture.effects);
        let observed = fixture.observed();
        fixture.serve();
        observed
    };
    for _ in 0..2 {
        let observed = lose_in_the_middle(&mut fixture);
        assert!(
            observed.iter().any(|observed| matches!(observed, Observed::Unsent(1, _))),
            "{observed:?}"
        );
    }
    let observed = lose_in_the_middle(&mut fixture);
    let lost = Err(Failure::ConnectionLoss { sent: true });
    assert!(observed.contains(&Observed::AnsweredAll(1, vec![lost, lost])), "{observed:?}");
    assert!(
        observed.iter().any(|observed| matches!(observed, Observed::Unsent(2, _))),
        "others go on: {observed:?}"
    );
}

#[test]
fn different_requests_that_are_cut_short_are_all_sent_again() {
    let mut fixture = Fixture::serving();
    for path in ["/a", "/ab", "/abc", "/abcd"] {
        fixture.get_at(path, 1);
        fixture.machine.wrote(10);
        fixture.machine.disconnected(&mut fixture.effects);
        assert!(
            fixture.observed().iter().any(|observed| matches!(observed, Observed::Unsent(1, _))),
            "{path}"
        );
        fixture.serve();
    }
}

#[test]
fn reply_that_is_too_large_advances_the_last_zxid() {
    for count in [1, 2] {
        let mut fixture = Fixture::serving();
        fixture.batch(count, 1);
        fixture.wrote();
        fixture.oversize(1).unwrap();
        assert_eq!(fixture.machine.last_zxid(), 5, "in a batch of {count}");
    }
}
