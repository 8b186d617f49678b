//! The commands for coordination, in the families of `src/recipes`.

mod barriers;
mod discovery;
mod election;
mod formats;
mod layouts;
mod lock;
mod membership;
mod missing_paths;
mod queue;
mod refusals;
mod shards;
mod value;
