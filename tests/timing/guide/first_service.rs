//! The program of `guide::first_service`.

use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::thread::{self, sleep};
use std::time::Duration;

use zookeeper_blocking::recipes::{Election, Latch, election::CloseMode};
use zookeeper_blocking::testing::Ensemble;
use zookeeper_blocking::{CancellationToken, Client, Result};

use super::LIMIT;
use crate::in_virtual_time;
use crate::support::wait::eventually;

/// How many lines the program is printing.
static OPEN_LINES: AtomicUsize = AtomicUsize::new(0);

/// Lets each line of the program take 5 s, as a real report might.
macro_rules! println {
    ($($words:tt)*) => {{
        let _line = format!($($words)*);
        OPEN_LINES.fetch_add(1, SeqCst);
        sleep(Duration::from_secs(5));
        OPEN_LINES.fetch_sub(1, SeqCst);
    }};
}

include!("programs/first_service.rs");

#[test]
fn next_leader_does_not_begin_in_the_middle_of_a_report() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(Ensemble::builder());
        let stop = CancellationToken::new();
        let zk = servers.client().expect("serves").with_cancellation(&stop);
        let latch = start(&zk, "a").expect("started");
        eventually("a report has begun", LIMIT, || OPEN_LINES.load(SeqCst) == 1);

        // The last lines of the program's `main`.
        stop.cancel();
        let stopping = thread::spawn(move || {
            let resigned = latch.close(CloseMode::NotifyLeader);
            zk.close().and(resigned)
        });
        let next = Election::new(&servers.client().expect("serves"), "/reports/leader");
        let _leadership = next.expect("legal").campaign().expect("elected");
        assert_eq!(OPEN_LINES.load(SeqCst), 0);
        stopping.join().expect("no panic").expect("closed");
    });
}
