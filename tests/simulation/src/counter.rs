//! The counter that the holders of a lock increment, and the check that each holder reads what
//! the former holders have written.

use zookeeper_blocking::recipes::lock::{Hold, Sequencer};
use zookeeper_blocking::{Client, CreateMode, Session, Version};

use crate::operator::Action;
use crate::world::World;

/// Returns the path of the counter of this lock. The operator leaves it alone.
pub fn path(lock: &str) -> String {
    format!("/count{}", lock.replace('/', "-"))
}

pub fn number(data: &[u8]) -> Option<u32> {
    std::str::from_utf8(data).ok()?.parse().ok()
}

pub fn create(client: &Client, lock: &str) {
    client.create(&path(lock), "0", CreateMode::Persistent).unwrap();
}

/// Reads the counter of an exclusive guard, and checks the value. Returns `None` after an error.
pub fn read(world: World, hold: &Hold) -> Option<u32> {
    let path = path(hold.sequencer().lock_path());
    let written = number(&world.zk.node(&path)?.data?).unwrap();
    // If the guard's node is gone, a later holder may have written that value.
    let is_from_former_holder = world.zk.node(hold.path()).is_some();
    let value = number(&hold.session().get_data(&path).ok()?.0).unwrap();
    // `recipes`: after a restore, a client can read an older state.
    let is_current = value >= written
        || !is_from_former_holder
        || world.has_begun(Action::Restore)
        || value + 1 == written && is_last_writer(world, hold, &path);
    ensure!(world, "a holder reads the former holder's writes", is_current, "{value} of {written}");
    Some(value)
}

/// Whether the holder itself has written the counter last. The work of a shard can run again under the
/// same claim, and a write whose reply was lost need not be visible on the next server.
fn is_last_writer(world: World, hold: &Hold, counter: &str) -> bool {
    let Some(node) = world.zk.node(counter) else { return false };
    let zxid = node.stat.mzxid;
    let mut history = world.zk.history().into_iter();
    zxid > hold.fence() && history.any(|it| it.zxid == zxid && it.session == hold.session().id())
}

/// An increment that a holder begins at its turn, and commits just before its release.
pub struct Increment {
    session: Session,
    sequencer: Sequencer,
    value: u32,
}

impl Increment {
    /// [Reads](read) the counter.
    pub fn begin(world: World, hold: &Hold) -> Option<Self> {
        let value = read(world, hold)?;
        Some(Self { session: hold.session().clone(), sequencer: hold.sequencer(), value })
    }

    /// Writes the counter, unless the lock is lost or a fault prevents the write.
    pub fn commit(self) {
        let path = path(self.sequencer.lock_path());
        let fenced = self.sequencer.transaction(&self.session).unwrap();
        let _ = fenced.set_data(path, (self.value + 1).to_string(), Version::Any).commit();
    }
}
