//! Faults that the simulation has found. A seed belongs to one build, so these tests cause their
//! faults by hand.

mod caches;
mod client;
mod consumers;
mod contention;
mod demotions;
mod endless_loops;
mod fleets;
mod kept_state;
mod load_and_stalls;
mod locks;
mod members;
mod queues;
mod races;
mod read_window;
mod releases;
mod request_counts;
mod restores;
mod semaphores;

#[path = "../../examples/sweep"]
mod sweep {
    pub mod backlogs;
    pub mod figures;
    pub mod jobs;
    pub mod layouts;
    pub mod reads;
    pub mod relay;
    pub mod stalls;
}
