//! `lock`. The folder `jobs` tests the command that it runs.

mod basics;
mod faults;
mod round_trips;
