//! Barriers, which make processes wait for a signal or for each other.
//!
//! | to … | use |
//! |---|---|
//! | block all processes that arrive, until somebody opens the barrier | [`Barrier`] |
//! | start together once N processes have arrived, and finish together | [`DoubleBarrier`] |
//!
//! ```
//! # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
//! use zookeeper_blocking::{Client, recipes::Barrier};
//!
//! let zk = Client::connect(connect_string)?;
//! let barrier = Barrier::new(&zk, "/app/barrier")?;
//! barrier.create()?;
//! // The thread stands for another process.
//! let other = barrier.clone();
//! std::thread::spawn(move || other.remove());
//! barrier.wait()?;
//! # Ok::<(), zookeeper_blocking::Error>(())
//! ```
//!
//! # What they promise
//! A wait ends when the barrier opens or at its deadline, and leaves no node and no watch behind. A
//! lost connection does not end a wait, and an expired session does not end `wait` or `enter`.
//! However, [`leave`](Inside::leave) fails if the member's session has expired, or if the servers
//! have been [unresponsive](crate::Loss::Silence) for so long that it may have.
//!
//! # What they do not promise
//! That the barrier is still open when the wait returns, or that all members of a double barrier
//! are still alive.
//!
//! # Layout
//!
//! | node | recipe | meaning | shared with |
//! |---|---|---|---|
//! | `<path>` | [`Barrier`] | closed while the node exists | Kazoo `Barrier`, Curator `DistributedBarrier` |
//! | `<path>/<32 hex>` | [`DoubleBarrier`] | a member | Kazoo `DoubleBarrier`, Curator `DistributedDoubleBarrier` |
//! | `<path>/ready` | [`DoubleBarrier`] | N members have arrived | the same |

pub(crate) mod double;
pub(crate) mod single;

pub use double::{DoubleBarrier, Inside};
pub use single::Barrier;
