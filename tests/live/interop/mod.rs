//! Recipes shared with other client libraries, which run in processes of their own.

mod both_orders;
mod curator;
mod curator_discovery;
mod curator_leaders;
mod curator_locks;
mod curator_members;
mod curator_numbers;
mod curator_queues;
mod cut;
mod dead_letters;
mod driven;
mod idle_pools;
mod kazoo;
mod kazoo_counters;
mod kazoo_leases;
mod kazoo_locks;
mod kazoo_members;
mod kazoo_partitions;
mod kazoo_queues;
mod killed;
mod rolling_upgrade;
mod rust_crates;
mod session;
mod shared_paths;
mod victim;
