//! Queues: some processes put items in, and others take them out.
//!
//! * [`Queue`]: an item is removed when it is taken. If its consumer dies, the item is lost.
//! * [`LockingQueue`]: a consumer holds an item while it works on it, and removes it afterwards. If
//!   the consumer dies, another one gets the item.
//! * [`Consumer`]: a thread that calls your function with each item of either queue.
//!
//! ```
//! # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
//! use std::time::Duration;
//! use zookeeper_blocking::Client;
//! use zookeeper_blocking::recipes::queue::{Item, LockingQueue, Queue, QueueKind};
//!
//! let zk = Client::connect(connect_string)?;
//! let jobs = LockingQueue::new(&zk, "/app/jobs")?;
//! jobs.put("resize 7.png")?;
//! jobs.put(Item::new("resize 8.png").priority(5))?; // smaller is served first; the default is 100
//! let held = jobs.get()?;
//! println!("{}", String::from_utf8_lossy(held.data()));
//! held.consume()?;
//!
//! let reminders = Queue::new(&zk, "/app/reminders")?.kind(QueueKind::Delay);
//! reminders.put(Item::new("tea is ready").delay(Duration::from_secs(180)))?;
//! # Ok::<(), zookeeper_blocking::Error>(())
//! ```
//!
//! The queue's [kind](QueueKind) determines what its items can have (a priority, a delay, an id),
//! how their nodes are named, and which queue of Kazoo or Curator can share the path.
//!
//! # Long queues
//!
//! ZooKeeper can only list all children of a node. So a handle keeps the names of a queue that has
//! 100 items or more, and its clones and consumers share them. **Keep the handle**: the first call
//! of a new one lists the whole queue.
//!
//! | call | round trips with kept names | without them |
//! |---|--:|--:|
//! | `take`, `take_many`; `get`, `get_many` for up to 100 items | 2 | 3 |
//! | the same, if other consumers have taken the first items since the handle's last call | 3 | 3 |
//! | `count`, `first_due`, `contains` | 1 or 2 | 1 |
//!
//! The order stays strict. Each call asks the server whether anything was put since the names were
//! listed, in the round trip in which it reads the first items.
//!
//! * **New items.** If they have the same priority as most others, the handle knows their names
//!   from their numbers, and confirms them in one more round trip. Otherwise it lists the queue
//!   once more, and then learns the names from a persistent watch. A call that waits for the time
//!   of an item, or for room, also uses that watch.
//! * **The watch.** The server sends it two events for each item, or three in a `LockingQueue`. It
//!   ends with the handle, or when a call fails. It also ends after a run of events that no call reads or
//!   needs: 100, plus one for every 16 items.
//! * **Several consumers.** Only one consumer gets the first item. One that loses twice in a row
//!   pauses for a few round trips. If it keeps losing, the pauses grow up to 1 s, but not beyond
//!   the time that the others need for the items that are left. Each consumer also checks each new
//!   item, and each that others have taken, in merged reads. So more consumers do not empty a queue
//!   faster than one that does nothing else; for that, take several items at a time.
//! * **Memory.** A name takes about 80 bytes, so 200,000 items take 16 MB. Threads that use one
//!   handle at the same time have a copy each, and the handle keeps up to 16 copies. It keeps no
//!   data of items. `contains` and `remove` search all the names, in memory.
//!
//! The queue is listed again after a reconnect, and if more than an eighth of the kept names are
//! gone. In these cases an item with an unusual priority, a time or an id can cost a list, and so
//! can each wait:
//! * The servers have no persistent watches (before ZooKeeper 3.6), or do not report the item
//!   because this client may not read it. If it may read the others, a wait notices that item
//!   within 2 s.
//! * Other clients put and take more items between two calls than a sixteenth of the queue.
//!
//! Each call lists a queue whose [numbers have run out](#when-the-numbers-run-out). So do `count`
//! and a put into a full queue if the queue's node has children that are no items.
//!
//! # Bounded queues
//!
//! With `max_items`, a put waits until there is room: `put` up to the client's call timeout,
//! `put_timeout` up to the given time, and `try_put` not at all. Several items are put only when
//! there is room for all of them.
//!
//! What it promises: such puts never exceed the limit, however many processes put at the same time.
//! There are two exceptions. While there are 1,000 or more free places, puts do not check each
//! other, so the limit can be exceeded if 1,000 items arrive during one put. And it can be exceeded
//! if the queue's node is deleted and created again during a put.
//!
//! What it does not promise:
//! * That other programs respect the limit. A put without `max_items` does not wait, and one with
//!   Curator's `maxItems` relies on a list that may be out of date. But puts with a limit count all
//!   items, including those of other programs.
//! * Fairness. Each item that is taken wakes all clients that wait for room, and the fastest one
//!   gets it. A client far from the servers may lose to nearer ones until its deadline.
//!
//! Each put with a limit rewrites the queue's node with the same data, so it needs write permission
//! for that node. It costs two round trips, and one more each time another put was faster.
//!
//! # Deleting a queue that is in use
//!
//! If the node of a queue is deleted and created again, the names of its items repeat. So a queue
//! never creates that node as a container, even
//! [with container parents](crate::Client::with_container_parents). `ensure_path` on such a handle
//! does, so do not call it for a queue's path. An operator may also purge the queue, and another
//! program may have created the node as a container.
//!
//! A consumer must then not remove a new item in place of the old one that it has read. To notice
//! the new node, the first consumer writes the node once, with the same data, and all consumers
//! check its version. That fails in these cases:
//! * The queue is bounded, another program writes its node, or no consumer may write it.
//! * A consumer's request is delayed until another consumer has started on the new node.
//! * A consumer still holds an old item while another one holds the new item of that name. For the
//!   first 1,000 numbers, the versions of the two holds differ 15 times out of 16.
//!
//! Then the new item is lost, and the old one may be delivered twice. To purge a queue safely,
//! delete its items and keep its node. If the node is a container, stop the consumers, let the
//! server remove it, and create it as a persistent node.
//!
//! # When the numbers run out
//!
//! The server has 2^31 numbers for the children of a node. A consumer that removes an item with one
//! of the last 16 million replaces the queue's node if it is empty, and the numbers start at 0.
//!
//! * The new node gets the data and the ACL that the consumer has read. A transaction cannot check
//!   an ACL, so a change of it at that moment is undone. If the ACL has passwords, only a consumer
//!   with the ADMIN permission replaces the node: no other one can read that ACL in full.
//! * If two consumers replace the node one after the other, the second acts like a
//!   [purge](#deleting-a-queue-that-is-in-use) of an empty queue.
//!
//! If the node is not replaced in time, all further items get the last number, or one that has
//! overflowed. A put fails with [`SequenceExhausted`](crate::RecipeError::SequenceExhausted) while
//! its name is in use, and these items are served in no certain order among themselves. Their names
//! repeat, so a consumer writes the queue's node whenever it takes one. If it may not write that
//! node or the item, or if another program removes such an item, the next item of that name can be
//! lost as after a purge.
//!
//! # Retries and dead letters
//!
//! A queue does not count how often an item has failed. To limit the attempts, store their number
//! in the item, and replace the item in one transaction. The new item goes to the end of the queue,
//! or to a queue of failed items:
//!
//! ```
//! # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
//! use zookeeper_blocking::{Client, CreateMode, Transaction, op, recipes::LockingQueue};
//!
//! let zk = Client::connect(connect_string)?;
//! zk.ensure_path("/app/failed/entries")?;
//! let jobs = LockingQueue::new(&zk, "/app/jobs")?;
//! jobs.put("0 resize 7.png")?;
//!
//! // After the work on an item has failed:
//! let held = jobs.get()?;
//! let text = String::from_utf8_lossy(held.data()).into_owned();
//! let (failures, job) = text.split_once(' ').unwrap_or(("0", &text));
//! let failures = failures.parse().unwrap_or(0) + 1;
//! let queue = if failures < 3 { "/app/jobs" } else { "/app/failed" };
//! // The items of a `LockingQueue` are the nodes `entries/entry-<priority>-<number>` below its path.
//! let item = op::Create::new(format!("{queue}/entries/entry-100-"))
//!     .data(format!("{failures} {job}"))
//!     .mode(CreateMode::PersistentSequential);
//! held.consume_with(Transaction::new().op(item))?;
//! # assert_eq!(jobs.get()?.data(), b"1 resize 7.png");
//! # Ok::<(), zookeeper_blocking::Error>(())
//! ```

pub(crate) mod acquire;
pub(crate) mod consumer;
pub(crate) mod consumer_error;
pub(crate) mod contention;
pub(crate) mod curator_format;
pub(crate) mod directory;
pub(crate) mod free_items;
pub(crate) mod front;
pub(crate) mod held_item;
pub(crate) mod item;
pub(crate) mod items;
pub(crate) mod kind;
pub(crate) mod locking;
pub(crate) mod plain;
pub(crate) mod put;
pub(crate) mod refresh;
pub(crate) mod renewal;
pub(crate) mod take;
pub(crate) mod view;
pub(crate) mod wait;

pub use consumer::{Consumer, ConsumerBuilder};
pub use consumer_error::{ConsumerError, ErrorMode};
pub use held_item::HeldItem;
pub use item::{IntoItem, Item};
pub use kind::QueueKind;
pub use locking::LockingQueue;
pub use plain::Queue;
