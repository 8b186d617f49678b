//! The terms of leaders and of the holders of a lease. Unlike [`Holders`](crate::holders::Holders),
//! it needs no `Hold`: a latch only lends its own, and a lease has none.

use std::sync::Arc;

use zookeeper_sim::Process;

use crate::world::{Shared, World};

#[derive(Clone)]
pub struct Term {
    process: Process,
    start: u32,
    fence: i64,
    node: String,
    says_so: Arc<dyn Fn() -> bool + Send + Sync>,
}

impl Term {
    /// Whether its process lives, and says that the term lasts. Once false, it stays false.
    pub fn lasts(&self, world: World) -> bool {
        let is_alive = !self.process.is_killed() && self.process.starts() == self.start;
        // `election` and `Lease`: a holder does not know in time if somebody deletes its node.
        is_alive && self.process.inspect(&*self.says_so) && !world.may_be_deleted(&self.node)
    }
}

#[derive(Clone, Copy)]
pub struct Terms {
    world: World,
    terms: Shared<Vec<Term>>,
}

impl Terms {
    pub fn new(world: World) -> Self {
        Self { world, terms: Shared::default() }
    }

    /// Adds a term that the calling process has just begun, and checks it against the earlier ones.
    pub fn begin(self, fence: i64, node: &str, says_so: impl Fn() -> bool + Send + Sync + 'static) {
        let (world, process) = (self.world, self.world.current_process().unwrap());
        let (start, node, says_so) = (process.starts(), node.to_owned(), Arc::new(says_so));
        let term = Term { process, start, fence, node, says_so };
        world.atomically(|| {
            let largest = self.terms.lock().iter().map(|term| term.fence).max();
            let rival = self.of_another_process().map(|rival| rival.process);
            if term.lasts(world) {
                ensure!(world, "at most one says that it holds", rival.is_none(), "{rival:?} too");
                let grows = largest < Some(fence);
                ensure!(world, "fences grow", grows, "{fence} follows {largest:?}");
                self.terms.lock().push(term);
            }
        });
    }

    /// Returns a term of another process that lasts.
    pub fn of_another_process(self) -> Option<Term> {
        let own = self.world.current_process();
        // Only the last process that began a term can have one.
        let terms = self.terms.lock();
        let last = terms.last().map(|term| term.process).filter(|last| Some(*last) != own);
        let recent = terms.iter().rev().take_while(|term| Some(term.process) == last);
        let recent: Vec<_> = recent.cloned().collect();
        drop(terms);
        recent.into_iter().find(|term| term.lasts(self.world))
    }
}
