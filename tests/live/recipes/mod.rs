//! The recipes, in the families of `src/recipes`. These files test what all families have in
//! common:
//!
//! | what happens to a recipe | file |
//! |---|---|
//! | each of its requests fails, in each way | `each_step.rs` |
//! | the only server is killed and restarted | `outages.rs` |
//! | its session ends between two of its steps | `between_sessions.rs` |
//! | another client acts between two of its steps | `between_steps.rs` |
//! | other clients delete, overwrite or protect its nodes | `interference.rs` |
//! | an operator has protected its path | `protection.rs` |
//! | the node of its guard is deleted | `deleted_holders.rs` |
//! | `exists` is refused for a node that it may not read | `hidden_nodes.rs` |
//! | the server refuses temporarily | `refusals.rs` |
//! | its server lags behind the leader | `lagging_server.rs` |
//! | the data of the servers goes back while it watches or waits | `old_data.rs` |
//! | it is cancelled, closed or dropped | `handles.rs` |
//! | its process stands still while it acquires something | `paused.rs` |
//! | its program stops, with or without a server | `stopping.rs` |
//! | the state that it holds may be out of date | `freshness.rs` |
//! | its process forks | `forks.rs` |
//! | its client has a default ACL | `default_acls.rs` |
//! | its client has an ACL for parents | `parent_acls.rs` |
//! | it waits when the client is closed | `waits.rs` |
//! | it shares a thread with others, or starts without a server | `shared_thread.rs` |
//! | it has ten times as many members | `growth.rs` |
//!
//! `tests/timing/recipes` tests their time limits and counts their round trips.

mod barriers;
mod between_sessions;
mod between_steps;
pub(crate) mod cache;
mod calls;
mod chroots;
mod containers;
mod default_acls;
mod deleted_holders;
mod discovery;
mod each_step;
mod election;
#[cfg(unix)]
mod forks;
mod freshness;
mod growth;
mod handles;
mod hidden_nodes;
mod interference;
mod lagging_server;
mod leases;
mod limits;
mod lock;
mod membership;
mod missing_chroots;
mod old_data;
mod outages;
mod parent_acls;
#[cfg(target_os = "linux")]
mod paused;
mod protection;
mod queue;
mod refusals;
mod shared_thread;
mod stopping;
mod value;
mod waits;
mod watch;
