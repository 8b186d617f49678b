//! The warning about merged replies that take much of a server's heap.

use super::*;
use crate::proto::multi;
use crate::proto::stat::Stat;

impl Fixture {
    /// Sends `count` requests of two merged reads each, and returns their xids.
    fn send_pairs(&mut self, count: u32) -> Vec<i32> {
        // After large replies, reads are merged again only when small replies have followed.
        for token in 0..100 {
            self.get(token);
            let xid = self.wrote()[0].xid;
            self.pass(5);
            self.reply(xid, 1, 0, &[]).unwrap();
        }
        let send_pair = |pair| {
            self.get(2 * pair);
            self.get(2 * pair + 1);
            let wrote = self.wrote();
            assert_eq!((wrote.len(), wrote[0].op), (1, OpCode::MultiRead.raw()));
            self.pass(1);
            wrote[0].xid
        };
        (0..count).map(send_pair).collect()
    }

    /// Answers each request with [`large_pair`], and returns the bytes that each warning names.
    fn answer_pairs(&mut self, xids: &[i32]) -> Vec<usize> {
        for xid in xids {
            self.pass(1);
            self.reply(*xid, 1, 0, &large_pair()).unwrap();
        }
        let warned_bytes = |observed| match observed {
            Observed::LargeMergedReplies(bytes) => Some(bytes),
            Observed::Answered(_, 0) => None,
            other => panic!("{other:?}"),
        };
        self.observed().into_iter().filter_map(warned_bytes).collect()
    }
}

/// The body of a merged reply with two nodes of 1 MB. Eight such replies fit into 16 MiB.
fn large_pair() -> Vec<u8> {
    let mut result = Vec::new();
    let mut writer = Writer::new(&mut result);
    writer.i32(OpCode::GetData.raw());
    writer.bool(false);
    writer.i32(0);
    writer.buffer(Some(&vec![0; 1_000_000]));
    Stat::default().encode(&mut writer);
    [&result[..], &result, multi::END_MARKER].concat()
}

#[test]
fn large_replies_that_overlap_cause_one_warning() {
    let mut fixture = Fixture::merging();
    let xids = fixture.send_pairs(12);
    assert_eq!(fixture.answer_pairs(&xids[..8]), [0; 0]);
    assert_eq!(fixture.answer_pairs(&xids[8..]), [9 * large_pair().len()]);

    let xids = fixture.send_pairs(12);
    assert_eq!(fixture.answer_pairs(&xids), [0; 0], "a second warning");
}

#[test]
fn same_replies_one_after_the_other_cause_no_warning() {
    let mut fixture = Fixture::merging();
    for _ in 0..12 {
        let xids = fixture.send_pairs(1);
        assert_eq!(fixture.answer_pairs(&xids), [0; 0]);
    }
}
