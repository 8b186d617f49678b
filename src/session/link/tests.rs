//! Requests in flight: their xids, and replies out of order.

use super::*;
use crate::proto::buffer::Buffer;

fn link(first_xid: i32) -> Link<u32, ()> {
    let now = Instant::now();
    Link::new(Heartbeat::new(Duration::from_secs(10), now), now, Duration::ZERO, first_xid)
}

fn send(link: &mut Link<u32, ()>, token: u32) -> i32 {
    let sent = Sent::new(Owner::User(token), OpCode::GetData);
    let start = link.output().len();
    link.send(&[0; 12], sent, None, Instant::now());
    i32::from_be_bytes(link.output()[start + 4..start + 8].try_into().unwrap())
}

fn token(found: ReplyMatch<u32, ()>) -> u32 {
    match found {
        ReplyMatch::Found(AnsweredRequest {
            sent: Sent { owner: Owner::User(token), .. }, ..
        }) => token,
        other => panic!("{other:?}"),
    }
}

fn header(xid: i32, err: i32) -> ReplyHeader {
    ReplyHeader { xid, zxid: 1, err }
}

#[test]
fn xids_wrap_to_one_with_requests_in_flight() {
    let mut link = link(i32::MAX - 3);
    let xids: Vec<_> = (0..8).map(|n| send(&mut link, n)).collect();
    assert_eq!(xids[3], i32::MAX);
    assert_eq!(xids[4], 1);
    assert!(xids.iter().all(|xid| *xid > 0));
    for (n, xid) in (0..).zip(xids) {
        assert_eq!(token(link.match_reply(&header(xid, 0))), n);
    }
}

#[test]
fn an_answer_that_nobody_asked_for_matches_nothing() {
    let mut link = link(1);
    assert!(matches!(link.match_reply(&header(1, 0)), ReplyMatch::Unknown));
    let xid = send(&mut link, 7);
    assert!(matches!(link.match_reply(&header(xid + 1, 0)), ReplyMatch::Unknown));
    assert!(matches!(link.match_reply(&header(xid - 1, 0)), ReplyMatch::Unknown));
    assert!(matches!(link.match_reply(&header(i32::MIN, 0)), ReplyMatch::Unknown));
    assert_eq!(token(link.match_reply(&header(xid, 0))), 7);
    assert!(matches!(link.match_reply(&header(xid, 0)), ReplyMatch::Unknown), "answered twice");
}

#[test]
fn an_error_may_overtake_and_a_success_may_not() {
    let mut link = link(1);
    let xids: Vec<_> = (0..3).map(|n| send(&mut link, n)).collect();
    assert!(matches!(link.match_reply(&header(xids[1], 0)), ReplyMatch::OutOfOrder));
    assert_eq!(token(link.match_reply(&header(xids[1], -6))), 1);
    assert!(matches!(link.match_reply(&header(xids[1], -6)), ReplyMatch::Unknown));
    assert_eq!(token(link.match_reply(&header(xids[0], 0))), 0);
    assert_eq!(token(link.match_reply(&header(xids[2], 0))), 2);
}

#[test]
fn the_bytes_come_out_in_the_order_of_the_requests() {
    let mut link = link(1);
    send(&mut link, 0);
    send(&mut link, 1);
    assert_eq!(link.output().len(), 24);
    link.wrote(10);
    assert_eq!(link.output().len(), 14);
    link.wrote(14);
    assert!(link.output().is_empty());
}

#[test]
fn replies_return_the_time_of_their_requests_although_a_refusal_overtook_them() {
    let mut link = link(1);
    let start = Instant::now();
    let times: Vec<_> = (0..4).map(|n| start + Duration::from_secs(n)).collect();
    for at in &times {
        link.send(&[0; 12], Sent::new(Owner::User(0), OpCode::GetData), None, *at);
    }
    for (xid, err) in [(2, -6), (1, 0), (3, 0), (4, 0)] {
        match link.match_reply(&header(xid, err)) {
            ReplyMatch::Found(answered) => {
                assert_eq!(answered.at, times[xid as usize - 1], "{xid}")
            }
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn refusal_that_overtook_in_a_batch_has_its_turn_also_where_xids_wrap() {
    let mut link = link(i32::MAX - 1);
    let mut batch = Vec::new();
    for _ in 0..4 {
        batch.extend_from_slice(&8_i32.to_be_bytes());
        batch.extend_from_slice(&[0; 8]);
    }
    link.begin_batch(Buffer::copy_of(&batch), 7, 4, OpCode::GetData, Instant::now());
    link.finish_batches();
    // The last xid before the wrap-around, and the first one after it.
    assert!(matches!(link.match_reply(&header(i32::MAX, -6)), ReplyMatch::Deferred));
    assert!(matches!(link.match_reply(&header(1, -6)), ReplyMatch::Deferred));
    assert!(link.take_due_refusal().is_none(), "one comes before them");
    assert!(matches!(link.match_reply(&header(i32::MAX - 1, 0)), ReplyMatch::Found(_)));
    assert_eq!(link.take_due_refusal().map(|header| header.xid), Some(i32::MAX));
    assert!(matches!(link.match_reply(&header(i32::MAX, -6)), ReplyMatch::Found(_)));
    assert_eq!(link.take_due_refusal().map(|header| header.xid), Some(1));
    assert!(matches!(link.match_reply(&header(1, -6)), ReplyMatch::Found(_)));
    assert_eq!(token(link.match_reply(&header(2, 0))), 7);
}
