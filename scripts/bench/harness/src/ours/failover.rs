//! Sessions that keep writing while a server fails; see [`crate::failover`].

use std::time::Duration;
use std::{process, thread};

use zookeeper_blocking::recipes::Lock;
use zookeeper_blocking::{Client, Version};

use crate::failover::{INTERVAL, NODE};
use crate::{Job, Result, cue};

pub(super) fn run(job: &Job) -> Result<()> {
    for writer in 0..job.n {
        let timeout = Duration::from_secs(job.size as u64);
        let zk = Client::builder(&job.address).session_timeout(timeout).connect()?;
        let lock = Lock::new(&zk, &format!("{NODE}/{}-{writer}", process::id()))?;
        let mut guard = if job.work == "failover-holding" { Some(lock.acquire()?) } else { None };
        thread::spawn(move || -> Result<()> {
            loop {
                let written = zk.set_data(NODE, "x", Version::Any);
                if guard.take_if(|guard| !guard.is_held()).is_some() {
                    cue::say("lost-lock")?;
                }
                if written.is_ok() {
                    cue::say(&format!("wrote {writer} {}", zk.session_id()))?;
                }
                thread::sleep(INTERVAL);
            }
        });
    }
    cue::wait_end()
}
