//! A thread that calls a handler with the items of a queue, one after the other.
//!
//! ```text
//!            ┌──────────────────────────────────────────────────────────────┐
//!            ▼                                                              │
//!  wait for an item ─▶ handler ─▶ success: remove the item ─────────────────┤
//!            │            └─────▶ failure: remove or requeue the item ──────┤
//!            └─ error: report it, back off ─────────────────────────────────┘
//! ```
//!
//! An item that fails has its own backoff, during which the consumer skips it: see
//! [`failed_items`](super::failed_items).

use std::error::Error as StdError;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::client::call::Call;
use crate::deadline::Deadline;
use crate::error::{Applied, Error, RecipeError, Result};
use crate::io::logging::client_log;
use crate::path;
use crate::proto::code::Code;
use crate::recipes::common::stop::StopRequest;
use crate::recipes::common::target::Target;
use crate::recipes::common::worker::{Worker, WorkerContext};
use crate::recipes::queue::consumer_error::{ConsumerError, ErrorMode};
use crate::recipes::queue::failed_items::{FailedItems, ItemFailure, ItemKey};
use crate::recipes::queue::held_item::HeldItem;
use crate::recipes::queue::item::Item;
use crate::recipes::queue::store::ItemStore;
use crate::recipes::queue::take::WhenEmpty;

/// A thread that calls a handler with each item of a queue, one after the other.
///
/// Create one with [`LockingQueue::consumer`](super::LockingQueue::consumer) or
/// [`Queue::consumer`](super::Queue::consumer).
///
/// ```
/// # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
/// use zookeeper_blocking::{Client, recipes::{queue::ErrorMode, LockingQueue}};
///
/// let zk = Client::connect(connect_string)?;
/// let queue = LockingQueue::new(&zk, "/app/jobs")?;
/// queue.put("resize 7.png")?;
/// let consumer = queue
///     .consumer(|item| {
///         println!("{}", std::str::from_utf8(item.data())?);
///         Ok::<_, std::str::Utf8Error>(())
///     })
///     .error_mode(ErrorMode::Delete)
///     .on_error(|error| eprintln!("{error}"))
///     .start()?;
/// # while queue.count()? > 0 {}
/// consumer.close()?;
/// # Ok::<(), zookeeper_blocking::Error>(())
/// ```
///
/// # What it promises
/// * With a [`LockingQueue`](super::LockingQueue), an item is removed after the handler has
///   returned. If this process dies before that, another consumer gets the item. If the handler
///   fails or panics, [`ErrorMode`] decides what happens to the item.
/// * With a [`Queue`](super::Queue), an item is removed before the handler is called. It is
///   processed at most once, and is lost if the handler fails.
/// * The consumer survives lost connections and expired sessions, and runs until it or the client
///   is closed. It reports errors to [`on_error`](ConsumerBuilder::on_error), and retries with a
///   backoff from 0.1 s to 30 s.
/// * Items that fail do not hold up other items, whatever their priorities. That covers an item
///   whose handler keeps failing, and an item that cannot be read or removed. If such an item is
///   still in the queue, the consumer skips it for the item's own backoff, from 0.1 s to 30 s. Each
///   failure is reported. Retries take at most half of the consumer's time, so with
///   many slow items they come later than that.
/// * Dropping the consumer stops it after the current item; [`close`](Self::close) also waits for
///   that. A handler can notice both by [`HeldItem::should_stop`]. If the program exits in the
///   middle of an item, the item remains held until the session times out.
///
/// # What it does not promise
/// * That a held item is processed only once. If the session expires, another consumer can get the
///   item while the handler is still running. The handler can check [`HeldItem::is_held`].
/// * A backoff after an item's first failure. With [`ErrorMode::Requeue`], the consumer gets the
///   item again as soon as it reaches the front of the queue.
/// * To tell items with the same content and id apart. They share one backoff.
///
/// # Removing an item that keeps failing
/// To remove an unreadable item, delete the node that [`ConsumerError::Queue`] names. To remove an
/// item whose handler fails, return `Ok` for it, or use [`ErrorMode::Delete`]. To limit the
/// attempts, see [dead letters](super#retries-and-dead-letters).
///
/// # Coming from Curator
/// This is Curator's `QueueConsumer`. To process several items at a time, start several consumers
/// instead of passing an executor. `minItemsBeforeRefresh` is [`batch`](ConsumerBuilder::batch).
/// `flushPuts` and `finalFlushTime` are not needed, because every put waits for its reply. For
/// `stateChanged`, see [`Client::subscribe`](crate::Client::subscribe).
///
/// # Cost
/// An item of a [`LockingQueue`](super::LockingQueue) costs four round trips, and an item of a
/// [`Queue`](super::Queue) costs three. A [long queue](super#long-queues) saves one of them, and a
/// [`batch`](ConsumerBuilder::batch) saves more. An empty queue is listed again every 20 s.
#[doc(alias = "QueueConsumer")]
#[must_use = "dropping the consumer ends it"]
pub struct Consumer {
    target: Target,
    worker: Worker,
    stop: Arc<StopRequest>,
}

/// The options of a [`Consumer`]. Call [`start`](Self::start) to start it.
#[must_use = "a consumer does nothing until it is started"]
pub struct ConsumerBuilder<I> {
    queue: Box<dyn ItemSource<I>>,
    handler: HandlerFn<I>,
    mode: ErrorMode,
    batch: usize,
    on_error: OnErrorFn,
}

/// The queue from which a consumer gets its items.
pub(crate) trait ItemSource<I>: Send {
    fn target(&self) -> &Target;

    /// Stops keeping the client alive, so that a waiting consumer does not keep it open.
    fn make_non_owning(&mut self);

    /// Waits for an item, and returns up to `max` items. Held items report `stop` to the handler.
    fn next_batch(
        &self,
        max: usize,
        stop: &Arc<StopRequest>,
        failed_items: &mut FailedItems,
        call: &Call<'_>,
    ) -> Result<Vec<I>>;

    /// Returns the path of the item's node.
    fn path_of(&self, item: &I) -> String;

    /// Whether the items stay in the queue while this consumer has them.
    fn holds_items(&self) -> bool;

    /// Returns the key by which the item is recognised if it comes again. Returns `None` if the
    /// item has already left the queue.
    fn key_of(&self, item: &I) -> Option<ItemKey>;

    /// Returns the path of the items' parent.
    fn items_path(&self) -> &str;

    /// Whether the hold on the item has been lost.
    fn is_lost(&self, item: &I) -> bool;

    /// Removes or requeues the item after its handler has returned. Returns the new path of a
    /// requeued item, if that path is known.
    fn settle(&self, item: I, outcome: HandlerOutcome) -> Result<Option<String>>;
}

/// How the handler has ended for one item.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum HandlerOutcome {
    Succeeded,
    /// The handler has returned an error or panicked, and this mode applies.
    Failed(ErrorMode),
}

type HandlerFn<I> = Box<dyn FnMut(&I) -> Result<(), Box<dyn StdError + Send + Sync>> + Send>;
type OnErrorFn = Box<dyn FnMut(&ConsumerError) + Send>;

impl<I: 'static> ConsumerBuilder<I> {
    pub(crate) fn new<E: Into<Box<dyn StdError + Send + Sync>>>(
        queue: impl ItemSource<I> + 'static,
        mut handler: impl FnMut(&I) -> Result<(), E> + Send + 'static,
    ) -> Self {
        let label = queue.target().client.label().clone();
        let on_error = move |error: &ConsumerError| client_log!(Warn, label, "{error}");
        Self {
            queue: Box::new(queue),
            handler: Box::new(move |item| handler(item).map_err(Into::into)),
            mode: ErrorMode::default(),
            batch: 1,
            on_error: Box::new(on_error),
        }
    }

    /// Sets how many items to take at once, up to 1,000. They are still processed one after the
    /// other. Defaults to 1.
    ///
    /// A larger batch costs fewer round trips, but no other consumer can get these items in the
    /// meantime. If the process dies, the unfinished items of a
    /// [`LockingQueue`](super::LockingQueue) return to the queue, and the unfinished items of a
    /// [`Queue`](super::Queue) are lost. (When you close the consumer of a [`Queue`](super::Queue),
    /// it finishes its batch first.)
    pub fn batch(mut self, most: usize) -> Self {
        self.batch = most.max(1);
        self
    }

    /// Sets a function that is called with each error, on the consumer's thread. By default errors
    /// are logged as warnings.
    pub fn on_error(mut self, on_error: impl FnMut(&ConsumerError) + Send + 'static) -> Self {
        self.on_error = Box::new(on_error);
        self
    }

    /// Starts the consumer.
    ///
    /// # Errors
    /// [`Error::Start`](crate::Error::Start) if the system cannot start a thread.
    pub fn start(mut self) -> Result<Consumer>
    where
        I: Send,
    {
        let target = self.queue.target().with_own_cancel();
        let thread_target = target.non_owning();
        self.queue.make_non_owning();
        let stop = Arc::<StopRequest>::default();
        let thread_stop = stop.clone();
        let worker = Worker::start("zk-consumer", &target.client, move |worker| {
            let thread = ConsumerThread {
                target: thread_target,
                worker,
                stop: thread_stop,
                builder: self,
                failed_items: FailedItems::default(),
            };
            thread.run()
        })?;
        Ok(Consumer { target, worker, stop })
    }
}

impl ConsumerBuilder<HeldItem> {
    /// Sets what happens to an item whose handler fails. Defaults to [`ErrorMode::Requeue`].
    pub fn error_mode(mut self, mode: ErrorMode) -> Self {
        self.mode = mode;
        self
    }
}

impl<I> fmt::Debug for ConsumerBuilder<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut f = f.debug_struct("ConsumerBuilder");
        f.field("path", &self.queue.target().path).field("batch", &self.batch);
        f.finish_non_exhaustive()
    }
}

impl Consumer {
    /// Returns the queue's path.
    pub fn path(&self) -> &str {
        &self.target.path
    }

    /// Whether the consumer is running: it processes an item or waits for one. Returns false once
    /// the client is closed.
    pub fn is_running(&self) -> bool {
        // During a backoff, the thread does not notice that the client is closed.
        self.worker.is_running() && !self.target.client.state().is_terminal()
    }

    /// Stops the consumer and waits until the handler has finished the current item, up to the
    /// client's call timeout (30 s by default). Does not wait if it is called inside the handler.
    ///
    /// It does not wait for the servers to remove a held item once the session is
    /// [silent](crate::Loss::Silence). The consumer then reports [`ConsumerError::Settle`], and the
    /// item returns to the queue.
    ///
    /// # Errors
    /// * [`RecipeError::TimedOut`](crate::RecipeError::TimedOut) if the handler is still running
    ///   then. It continues, and its item is removed or returned when it ends.
    /// * The error that had already ended the consumer, such as
    ///   [`Error::Closed`](crate::Error::Closed).
    pub fn close(self) -> Result<()> {
        let deadline = self.target.deadline();
        self.close_until(deadline)
    }

    /// Like [`close`](Self::close), but waits up to `timeout`.
    ///
    /// # Errors
    /// See [`close`](Self::close).
    pub fn close_timeout(self, timeout: Duration) -> Result<()> {
        self.close_until(Deadline::after(timeout))
    }

    fn close_until(self, deadline: Deadline) -> Result<()> {
        self.request_stop();
        self.worker.wait_end(deadline, "the handler", self.path())
    }

    fn request_stop(&self) {
        // The worker is closed first. Otherwise the thread could get the same item again after its
        // handler has stopped.
        self.worker.close();
        self.stop.request();
    }
}

impl Drop for Consumer {
    fn drop(&mut self) {
        self.request_stop();
    }
}

/// The form in which a handler gets an item that was taken out. The deprecated queues have their
/// own forms.
pub(crate) trait FromItem {
    fn from_item(item: Item) -> Self;

    /// Returns the name of the item's node.
    fn name(&self) -> &str;
}

impl FromItem for Item {
    fn from_item(item: Item) -> Self {
        item
    }

    fn name(&self) -> &str {
        &self.name
    }
}

/// A plain queue, whose items are removed before they are processed.
impl<I: FromItem> ItemSource<I> for ItemStore {
    fn target(&self) -> &Target {
        &self.target
    }

    fn make_non_owning(&mut self) {
        self.target = self.target.non_owning();
    }

    fn next_batch(
        &self,
        max: usize,
        _: &Arc<StopRequest>,
        failed_items: &mut FailedItems,
        call: &Call<'_>,
    ) -> Result<Vec<I>> {
        let items = self.take_in_call(max, WhenEmpty::Wait, Some(failed_items), call)?;
        Ok(items.into_iter().map(I::from_item).collect())
    }

    fn path_of(&self, item: &I) -> String {
        self.target.below(item.name())
    }

    fn holds_items(&self) -> bool {
        false
    }

    fn key_of(&self, _: &I) -> Option<ItemKey> {
        None
    }

    fn items_path(&self) -> &str {
        &self.target.path
    }

    fn is_lost(&self, _: &I) -> bool {
        false
    }

    fn settle(&self, _: I, _: HandlerOutcome) -> Result<Option<String>> {
        Ok(None)
    }
}

impl fmt::Debug for Consumer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut f = f.debug_struct("Consumer");
        f.field("path", &self.path())
            .field("is_running", &self.is_running())
            .finish_non_exhaustive()
    }
}

/// The state of a consumer's thread.
struct ConsumerThread<'a, I> {
    target: Target,
    worker: &'a WorkerContext,
    stop: Arc<StopRequest>,
    builder: ConsumerBuilder<I>,
    failed_items: FailedItems,
}

impl<I> ConsumerThread<'_, I> {
    fn run(mut self) -> Result<()> {
        while !self.worker.is_closed() {
            let round = match self.next_batch() {
                Ok(items) => {
                    self.consume_all(items);
                    Ok(())
                }
                Err(error) => self.handle_queue_error(error),
            };
            self.worker.finish_round(round, self.target.survives_session_expiry())?;
        }
        Ok(())
    }

    /// Waits for items, until the consumer is closed.
    fn next_batch(&mut self) -> Result<Vec<I>> {
        let Self { builder, stop, failed_items, .. } = self;
        self.worker.run_until_closed(&self.target.client, "consumer", &self.target.path, |call| {
            builder.queue.next_batch(builder.batch, stop, failed_items, call)
        })
    }

    /// Reports the error of [`next_batch`](Self::next_batch). Returns it if it concerns the whole
    /// queue, so that the consumer backs off.
    fn handle_queue_error(&mut self, error: Error) -> Result<()> {
        // A closed consumer reports only an error that may have lost an item.
        if !self.worker.is_closed() || error.applied() != Applied::No {
            self.report(&ConsumerError::Queue { source: error.clone() });
        }
        let Some(name) = unreadable_item(&error, self.builder.queue.items_path()) else {
            return Err(error);
        };
        self.failed_items.note_unreadable(name, Instant::now());
        Ok(())
    }

    fn consume_all(&mut self, items: Vec<I>) {
        // The client stays open for this batch, even if the caller drops its last handle.
        let _client = self.target.client.downgrade().upgrade();
        for item in items {
            // A closed consumer lets held items return to the queue. It finishes items that were
            // already removed, because those would be lost.
            if self.worker.is_closed() && self.builder.queue.holds_items() {
                break;
            }
            // If the hold was lost during an earlier item, another consumer gets this item.
            if !self.builder.queue.is_lost(&item) {
                self.consume(item);
            }
        }
    }

    /// Calls the handler, and settles the item. Records whether the item is still in the queue.
    fn consume(&mut self, item: I) {
        let node = self.builder.queue.path_of(&item);
        let key = self.builder.queue.key_of(&item);
        let started = Instant::now();
        let outcome = self.call_handler(&item, &node);
        let settled = self.builder.queue.settle(item, outcome);
        if let Err(error) = &settled {
            self.report(&ConsumerError::Settle { node: node.clone(), source: error.clone() });
        }

        let Some(key) = key else { return };
        let (failure, current_node) = match settled {
            // Another consumer has the item, or the next request waits for a connection anyway.
            Err(error) if error.is_lost() || error.is_transient() => return,
            Err(_) => (ItemFailure::Stuck, Some(node)),
            Ok(current_node) if outcome == HandlerOutcome::Failed(ErrorMode::Requeue) => {
                (ItemFailure::Requeued, current_node)
            }
            Ok(_) => return self.failed_items.note_removed(key),
        };
        let now = Instant::now();
        self.failed_items.note_failure(key, failure, started, now);
        if let Some(node) = current_node {
            self.failed_items.note_name(path::name(&node), key, now);
        }
    }

    /// Calls the handler, and reports its error or panic.
    fn call_handler(&mut self, item: &I, node: &str) -> HandlerOutcome {
        let source = match self.worker.run_user_code(|| (self.builder.handler)(item)) {
            Ok(Ok(())) => return HandlerOutcome::Succeeded,
            Ok(Err(error)) => error,
            Err(_) => "the handler panicked".into(),
        };
        self.report(&ConsumerError::Handler { node: node.to_owned(), source });
        HandlerOutcome::Failed(self.builder.mode)
    }

    fn report(&mut self, error: &ConsumerError) {
        if self.worker.run_user_code(|| (self.builder.on_error)(error)).is_err() {
            let Target { client, path, .. } = &self.target;
            client_log!(
                Warn,
                client.label(),
                "the error callback of the consumer of {path} panicked"
            );
        }
    }
}

/// Returns the name of the item below `items_path` that `error` says cannot be read.
fn unreadable_item<'e>(error: &'e Error, items_path: &str) -> Option<&'e str> {
    let is_unreadable = matches!(
        error,
        Error::Refused { code: Code::NoAuth, .. }
            | Error::TooLarge { .. }
            | Error::Recipe { why: RecipeError::Unreadable, .. }
    );
    let node = &error.at()?.path;
    if is_unreadable && path::parent(node) == Some(items_path) {
        Some(path::name(node))
    } else {
        None
    }
}
