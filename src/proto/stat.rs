//! The metadata of a node.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::jute::{DecodeError, Reader, Writer};

/// A node's metadata: its versions, timestamps, owner and sizes.
///
/// The field you will use most is `version`, which you pass to a write so that it succeeds only if
/// the data has not changed since you read it. Versions start at 0, increase by one with each
/// change, and wrap around after 2³¹ - 1.
///
/// All fields hold the server's own numbers. A *zxid* is a transaction id, and since zxids increase
/// over the life of an ensemble, a node with a smaller [`czxid`](Self::czxid) is older.
///
/// Source: ZooKeeper `Stat` in `zookeeper.jute`; `DataNode.java`, `EphemeralType.java`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[doc(alias("ZnodeStat"))]
pub struct Stat {
    /// The zxid of the transaction that created the node. A later node with the same path has a
    /// different `czxid`.
    pub czxid: i64,
    /// The zxid of the transaction that last set the data.
    pub mzxid: i64,
    /// The zxid of the transaction that last created or deleted a child. If there was none, the
    /// same as `czxid`.
    pub pzxid: i64,
    /// The time at which the node was created, in milliseconds since the Unix epoch, according to
    /// the leader's clock. See [`created`](Self::created).
    pub ctime_ms: i64,
    /// The time at which the data was last set, in milliseconds since the Unix epoch, according to
    /// the leader's clock. See [`modified`](Self::modified).
    pub mtime_ms: i64,
    /// The number of times that the data was set. This is the version that `set_data` and `delete`
    /// check.
    pub version: i32,
    /// The number of times that a child was created or deleted.
    ///
    /// This is not the number of the next sequential child. The server counts only creates, and
    /// reports twice that count minus the current number of children. The next number is
    /// `(cversion + num_children) / 2`, unless the doubled count has wrapped around.
    pub cversion: i32,
    /// The number of times that the ACL was set. This is the version that `set_acl` checks.
    pub aversion: i32,
    /// The id of the session that owns the node if it is ephemeral, otherwise usually 0.
    ///
    /// To find out whether a node is ephemeral, use [`is_ephemeral`](Self::is_ephemeral) instead of
    /// comparing this field with 0: ClickHouse Keeper reports `i64::MIN` for a container.
    pub ephemeral_owner: i64,
    /// The size of the data in bytes.
    pub data_length: i32,
    /// The number of children.
    pub num_children: i32,
}

impl Stat {
    /// The size of the encoded record in bytes.
    pub(crate) const LEN: usize = 68;

    /// The owner that ClickHouse Keeper reports for a container.
    const CONTAINER_OWNER: i64 = i64::MIN;

    /// Returns the time at which the node was created, according to the leader's clock.
    pub fn created(&self) -> SystemTime {
        time_from_epoch_ms(self.ctime_ms)
    }

    /// Returns the time at which the data was last set, according to the leader's clock.
    pub fn modified(&self) -> SystemTime {
        time_from_epoch_ms(self.mtime_ms)
    }

    /// Whether the node is ephemeral: it is deleted when the session that owns it ends.
    pub fn is_ephemeral(&self) -> bool {
        // Apache's servers keep the marks of containers and TTLs in this field, but send 0 for
        // both: `DataNode.getClientEphemeralOwner`. Other negative values are sessions.
        !matches!(self.ephemeral_owner, 0 | Self::CONTAINER_OWNER)
    }

    pub(crate) fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match r.take_array::<{ Self::LEN }>() {
            Some(bytes) => Self::decode_fields(&mut Reader::new(bytes)),
            // Too short. Decoding field by field reports where the bytes end.
            None => Self::decode_fields(r),
        }
    }

    #[inline(always)]
    fn decode_fields(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            czxid: r.i64()?,
            mzxid: r.i64()?,
            ctime_ms: r.i64()?,
            mtime_ms: r.i64()?,
            version: r.i32()?,
            cversion: r.i32()?,
            aversion: r.i32()?,
            ephemeral_owner: r.i64()?,
            data_length: r.i32()?,
            num_children: r.i32()?,
            pzxid: r.i64()?,
        })
    }

    pub(crate) fn encode(&self, w: &mut Writer<'_>) {
        w.i64(self.czxid);
        w.i64(self.mzxid);
        w.i64(self.ctime_ms);
        w.i64(self.mtime_ms);
        w.i32(self.version);
        w.i32(self.cversion);
        w.i32(self.aversion);
        w.i64(self.ephemeral_owner);
        w.i32(self.data_length);
        w.i32(self.num_children);
        w.i64(self.pzxid);
    }
}

/// Converts milliseconds since the epoch to a time. Returns the epoch itself if the system cannot
/// represent the time.
fn time_from_epoch_ms(ms: i64) -> SystemTime {
    let distance = Duration::from_millis(ms.unsigned_abs());
    let time =
        if ms < 0 { UNIX_EPOCH.checked_sub(distance) } else { UNIX_EPOCH.checked_add(distance) };
    time.unwrap_or(UNIX_EPOCH)
}

#[cfg(test)]
pub(crate) mod tests {
    use proptest::prelude::*;

    use super::*;

    pub(crate) fn any_stat() -> impl Strategy<Value = Stat> {
        (any::<[i64; 6]>(), any::<[i32; 5]>()).prop_map(|(long, int)| Stat {
            czxid: long[0],
            mzxid: long[1],
            pzxid: long[2],
            ctime_ms: long[3],
            mtime_ms: long[4],
            ephemeral_owner: long[5],
            version: int[0],
            cversion: int[1],
            aversion: int[2],
            data_length: int[3],
            num_children: int[4],
        })
    }

    fn owned_by(ephemeral_owner: u64) -> Stat {
        Stat { ephemeral_owner: ephemeral_owner as i64, ..Stat::default() }
    }

    #[test]
    fn node_of_no_one_is_persistent() {
        let stat = owned_by(0);
        assert!(!stat.is_ephemeral());
    }

    #[test]
    fn node_of_a_session_is_ephemeral() {
        // Server 1, server 128 (a negative number), and server 255, whose id looks like a TTL.
        for owner in [0x0100_0014_bcaf_0002, 0x8000_0014_bcaf_0002, 0xff00_000b_0455_0000] {
            let stat = owned_by(owner);
            assert!(stat.is_ephemeral());
        }
    }

    #[test]
    fn only_the_exact_mark_of_a_container_is_no_session() {
        assert!(!owned_by(0x8000_0000_0000_0000).is_ephemeral());
        assert!(owned_by(0x8000_0000_0000_0001).is_ephemeral());
        assert!(owned_by(0x7fff_ffff_ffff_ffff).is_ephemeral());
    }

    #[test]
    fn times_count_from_the_epoch_both_ways() {
        let stat = Stat { ctime_ms: 1_500, mtime_ms: -1_500, ..Stat::default() };
        assert_eq!(stat.created(), UNIX_EPOCH + Duration::from_millis(1_500));
        assert_eq!(stat.modified(), UNIX_EPOCH - Duration::from_millis(1_500));
    }

    #[test]
    fn stat_cut_short_is_an_error() {
        let bytes = [0; Stat::LEN];
        for len in 0..Stat::LEN {
            assert!(Stat::decode(&mut Reader::new(&bytes[..len])).is_err());
        }
    }

    proptest! {
        #[test]
        fn stat_comes_back(stat in any_stat()) {
            let mut out = Vec::new();
            stat.encode(&mut Writer::new(&mut out));
            prop_assert_eq!(out.len(), Stat::LEN);
            prop_assert_eq!(Stat::decode(&mut Reader::new(&out))?, stat);
        }

        #[test]
        fn any_stat_can_be_asked_anything(stat in any_stat()) {
            let _ = (stat.created(), stat.modified());
            prop_assert_eq!(stat.is_ephemeral(), ![0, i64::MIN].contains(&stat.ephemeral_owner));
        }
    }
}
