//! Locks and semaphores.

mod basics;
mod delayed;
mod foreign_nodes;
mod hand_over;
mod kinds;
mod loss;
#[cfg(unix)]
mod nemesis;
mod orphans;
mod queue;
mod read_write;
mod renewal;
mod semaphores;
mod sequencers;
