//! A thread that calls a handler with the items of a queue, one after the other.
//!
//! ```text
//!            ┌──────────────────────────────────────────────────────────────┐
//!            ▼                                                              │
//!  wait for an item, however long ─▶ handler ─▶ done: out of the queue ─────┤
//!            │                          └─ failed: out, or to its end ──────┤
//!            └─ error: report, pause ─────────────────────────────────────────┘
//! ```

use std::error::Error as StdError;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crate::client::call::Call;
use crate::deadline::Deadline;
use crate::error::{Applied, Error, Result};
use crate::io::logging::client_log;
use crate::path;
use crate::recipes::common::stop::StopRequest;
use crate::recipes::common::target::Target;
use crate::recipes::common::worker::{Worker, WorkerContext};
use crate::recipes::queue::consumer_error::{ConsumerError, ErrorMode};
use crate::recipes::queue::held_item::HeldItem;
use crate::recipes::queue::item::Item;
use crate::recipes::queue::items::Items;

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
///   backoff from 0.1 s to 30 s. Two such errors concern an item: the item was processed but cannot
///   be removed, or it cannot be read. An unreadable item blocks the items behind it until somebody
///   removes it.
/// * Dropping the consumer stops it after the current item; [`close`](Self::close) also waits for
///   that. A handler can notice both by [`HeldItem::should_stop`]. If the program exits in the
///   middle of an item, the item remains held until the session times out.
///
/// # What it does not promise
/// * That a held item is processed only once. If the session expires, another consumer can get the
///   item while the handler is still running. The handler can check [`HeldItem::is_held`].
/// * A backoff after an item's first failure. With [`ErrorMode::Requeue`], the consumer gets the
///   item again as soon as it reaches the front of the queue. The consumer backs off, from 0.1 s to
///   30 s, only when all items of the first priority have failed.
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
    supply: Box<dyn Supply<I>>,
    work: Handler<I>,
    mode: ErrorMode,
    batch: usize,
    on_error: OnError,
}

/// Where items come from, and what happens to them after the handler.
pub(crate) trait Supply<I>: Send {
    fn target(&self) -> &Target;

    /// For the consumer's thread, which must not keep the client alive while it waits: see
    /// [`Client::non_owning`](crate::Client).
    fn make_non_owning(&mut self);

    /// The next `most`; waits until there is one. Held items report `stop` to the handler.
    fn next(&self, most: usize, stop: &Arc<StopRequest>, call: &Call<'_>) -> Result<Vec<I>>;

    /// The path of its node.
    fn node(&self, item: &I) -> String;

    /// Whether other consumers get the items that are not worked on.
    fn is_held(&self) -> bool;

    /// Whether the hold on the item has been lost.
    fn is_lost(&self, item: &I) -> bool;

    /// Removes or returns the item after the handler was called. Returns the path of its new node,
    /// if it has one.
    fn finish(&self, item: I, failed_in: Option<ErrorMode>) -> Result<Option<String>>;
}

type Handler<I> = Box<dyn FnMut(&I) -> Result<(), Box<dyn StdError + Send + Sync>> + Send>;
type OnError = Box<dyn FnMut(&ConsumerError) + Send>;

impl<I: 'static> ConsumerBuilder<I> {
    pub(crate) fn new<E: Into<Box<dyn StdError + Send + Sync>>>(
        supply: impl Supply<I> + 'static,
        mut work: impl FnMut(&I) -> Result<(), E> + Send + 'static,
    ) -> Self {
        let label = supply.target().client.label().clone();
        let on_error = move |error: &ConsumerError| client_log!(Warn, label, "{error}");
        Self {
            supply: Box::new(supply),
            work: Box::new(move |item| work(item).map_err(Into::into)),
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
    /// [`LockingQueue`](super::LockingQueue) return to the queue, and those of a
    /// [`Queue`](super::Queue) are lost. (When you close the consumer, it finishes those of a
    /// [`Queue`](super::Queue) first.)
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
        let target = self.supply.target().with_own_cancel();
        let own = target.non_owning();
        self.supply.make_non_owning();
        let stop = Arc::<StopRequest>::default();
        let own_stop = stop.clone();
        let worker = Worker::start("zk-consumer", &target.client, move |work| {
            Running { target: own, work, stop: own_stop, builder: self, failed_since: None }.run()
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
        f.field("path", &self.supply.target().path).field("batch", &self.batch);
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
        // A thread that pauses does not notice the end of the client.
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
        self.close_by(deadline)
    }

    /// Like [`close`](Self::close), but waits up to `timeout`.
    ///
    /// # Errors
    /// See [`close`](Self::close).
    pub fn close_timeout(self, timeout: Duration) -> Result<()> {
        self.close_by(Deadline::after(timeout))
    }

    fn close_by(self, deadline: Deadline) -> Result<()> {
        self.request_stop();
        self.worker.wait_end(deadline, "the handler", self.path())
    }

    fn request_stop(&self) {
        // In this order, or the thread could get again the item that its handler has just left.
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

    /// The name of the item's node.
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

/// Supplies items that are taken out before they are worked on.
impl<I: FromItem> Supply<I> for Items {
    fn target(&self) -> &Target {
        &self.target
    }

    fn make_non_owning(&mut self) {
        self.target = self.target.non_owning();
    }

    fn next(&self, most: usize, _: &Arc<StopRequest>, call: &Call<'_>) -> Result<Vec<I>> {
        Ok(self.take_by(most, call)?.into_iter().map(I::from_item).collect())
    }

    fn node(&self, item: &I) -> String {
        self.target.below(item.name())
    }

    fn is_held(&self) -> bool {
        false
    }

    fn is_lost(&self, _: &I) -> bool {
        false
    }

    fn finish(&self, _: I, _: Option<ErrorMode>) -> Result<Option<String>> {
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

struct Running<'a, I> {
    target: Target,
    work: &'a WorkerContext,
    stop: Arc<StopRequest>,
    builder: ConsumerBuilder<I>,
    /// The number of the first item that went back to the queue since the handler last succeeded.
    /// What has a larger one came behind it, whichever consumer put it back.
    failed_since: Option<u32>,
}

impl<I> Running<'_, I> {
    fn run(mut self) -> Result<()> {
        while !self.work.is_closed() {
            let round = match self.next() {
                Ok(items) => self.consume_all(items),
                Err(source) => {
                    // While it is closed, only an error that may have cost an item.
                    if !self.work.is_closed() || source.applied() != Applied::No {
                        self.report(&ConsumerError::Queue { source: source.clone() });
                    }
                    Err(source)
                }
            };
            self.work.after_round(round, self.target.may_renew())?;
        }
        Ok(())
    }

    /// Waits for items without a limit, until the consumer is closed.
    fn next(&self) -> Result<Vec<I>> {
        let builder = &self.builder;
        self.work.until_closed(&self.target.client, "consumer", &self.target.path, |call| {
            builder.supply.next(builder.batch, &self.stop, call)
        })
    }

    /// Fails if the consumer must not go on without a pause: it would only get again what it has
    /// failed with, or what the servers refuse for good to remove.
    fn consume_all(&mut self, items: Vec<I>) -> Result<()> {
        // Items that were begun are finished, even if the program drops its last handle meanwhile.
        let _alive = self.target.client.downgrade().upgrade();
        let mut finished = Ok(());
        for item in items {
            // Held items return to the queue; others would be lost.
            if self.work.is_closed() && self.builder.supply.is_held() {
                break;
            }
            // Lost while the items before it were worked on: another consumer gets it.
            if self.builder.supply.is_lost(&item) {
                continue;
            }
            let consumed = self.consume(item);
            finished = finished.and(consumed);
        }
        finished
    }

    fn consume(&mut self, item: I) -> Result<()> {
        let node = self.builder.supply.node(&item);
        let worked = self.work.run_user_code(|| (self.builder.work)(&item));
        let worked = worked.unwrap_or_else(|_| Err("the handler panicked".into()));
        let mut failed_in = None;
        let failed_before =
            self.failed_since.is_some_and(|first| number(&node).is_some_and(|own| own >= first));
        if worked.is_ok() {
            self.failed_since = None;
        }
        if let Err(source) = worked {
            failed_in = Some(self.builder.mode);
            self.report(&ConsumerError::Handler { node: node.clone(), source });
        }
        let finished = self.builder.supply.finish(item, failed_in);
        if let Err(source) = &finished {
            self.report(&ConsumerError::Settle { node: node.clone(), source: source.clone() });
        }
        match finished {
            // Another consumer has the item now, or the way to the servers was cut: the next
            // request waits for them by itself.
            Err(error) if error.is_lost() || error.is_transient() => Ok(()),
            Err(error) => Err(error),
            Ok(moved) => {
                // In a queue that was created again, the numbers start again.
                let moved = moved.as_deref().and_then(number);
                self.failed_since = self.failed_since.into_iter().chain(moved).min();
                if failed_before && failed_in.is_some() {
                    return Err(Error::invalid("consumer", &node, "the handler has failed again"));
                }
                Ok(())
            }
        }
    }

    fn report(&mut self, error: &ConsumerError) {
        if self.work.run_user_code(|| (self.builder.on_error)(error)).is_err() {
            let Target { client, path, .. } = &self.target;
            client_log!(
                Warn,
                client.label(),
                "the error callback of the consumer of {path} panicked"
            );
        }
    }
}

/// The number in the name of an item's node.
fn number(node: &str) -> Option<u32> {
    path::sequence(path::name(node)).map(path::creation_order)
}
