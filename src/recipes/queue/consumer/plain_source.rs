//! The consumer of a plain queue, whose items are removed before they are processed.

use std::sync::Arc;
use std::time::Instant;

use crate::client::call::Call;
use crate::error::Result;
use crate::io::job_counters::JobOutcome;
use crate::recipes::common::target::Target;
use crate::recipes::queue::calls::taker::WhenEmpty;
use crate::recipes::queue::consumer::error::ConsumerError;
use crate::recipes::queue::consumer::item_source::{ConsumedQueue, ItemSource};
use crate::recipes::queue::consumer::pool::{Pool, PoolThread};
use crate::recipes::queue::consumer::retries::ItemKey;
use crate::recipes::queue::consumer::settlement::FailurePolicy;
use crate::recipes::queue::item::Item;
use crate::recipes::queue::store::ItemStore;

struct PlainSource {
    items: ItemStore,
    pool: Arc<Pool<Item>>,
}

impl ConsumedQueue<Item> for ItemStore {
    fn target(&self) -> &Target {
        &self.target
    }

    fn items(&self) -> &ItemStore {
        self
    }

    fn source(&self, pool: Arc<Pool<Item>>, _: FailurePolicy) -> Arc<dyn ItemSource<Item>> {
        Arc::new(PlainSource { items: self.non_owning(), pool })
    }
}

impl ItemSource<Item> for PlainSource {
    fn next_batch(&self, call: &Call<'_>) -> Result<Vec<Item>> {
        let max = self.pool.dispatcher.capacity();
        self.items.take_in_call(max, WhenEmpty::Wait, Some(&self.pool.retries), call)
    }

    /// The item has left the queue, so its handler runs even if the consumer is stopping, and the
    /// queue's tokens must not fail the handler's calls.
    fn process(&self, item: Item, thread: &mut PoolThread<'_, Item>) {
        let tokens = &self.items.target.client.scope().tokens;
        match tokens.suspend_during(|| thread.call_handler(&item)) {
            Ok(()) => self.pool.count(JobOutcome::Succeeded),
            Err(failure) => {
                let node = self.items.target.below(&item.name);
                thread.report(&ConsumerError::Handler { node, source: failure.into_error() });
            }
        }
        self.pool.retries.lock().note_success(ItemKey::of_name(&item.name), Instant::now());
    }
}
