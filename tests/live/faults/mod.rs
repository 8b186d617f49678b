//! Servers that stop, connections that break, sessions that end.

mod causes;
mod hosts;
mod late_commits;
mod load;
mod replacement;
mod sessions;
mod silence;
mod stalled_follower;
mod watches;
mod zones;
