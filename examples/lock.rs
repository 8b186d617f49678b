//! Acquires a lock, writes under it and loses it. The holder is notified, and its next write fails.
//!
//! Run it: `cargo run --features testing --example lock [-- host:port]`

mod common;

use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::Lock;
use zookeeper_blocking::{Client, Error, Result, SessionCredentials, Version};

/// Ends a session from outside, as a long pause or a broken network would. Any client that knows
/// the session's id and password can attach to it and close it.
fn expire(servers: &str, session: SessionCredentials) -> Result<()> {
    let start = Instant::now();
    loop {
        match Client::builder(servers).attach(session.clone()).connect().and_then(|c| c.close()) {
            // The holder reconnected before the session was closed, so try again.
            Err(error) if error.is_connection() && start.elapsed().as_secs() < 30 => {}
            Ok(()) | Err(Error::SessionExpired { .. }) => return Ok(()),
            Err(error) => return Err(error),
        }
    }
}

fn main() -> Result<()> {
    let servers = common::start();
    let other = Client::connect(&servers)?;
    other.ensure_path("/lock/state")?;
    // Keep the credentials of the first holder's session, to end it below.
    let session = Client::connect(&servers)?.detach()?;
    let zk = Client::builder(&servers).attach(session.clone()).connect()?;

    let guard = Lock::new(&zk, "/lock/door")?.identifier("first").acquire()?;
    let (_, stat) = zk.get_data("/lock/state")?;
    // The server checks the lock and the version, and writes, all in one step.
    guard.transaction().set_data("/lock/state", "by the first", stat.version).commit()?;
    println!("first: acquired the lock and wrote; held: {}", guard.is_held());

    let second = Lock::new(&other, "/lock/door")?.identifier("second");
    println!("second: could acquire it at once: {}", second.try_acquire()?.is_some());
    let waiter = second.clone();
    let waiting = thread::spawn(move || waiter.acquire_timeout(Duration::from_secs(20)));
    while second.contenders()?.len() < 2 && !waiting.is_finished() {
        thread::sleep(Duration::from_millis(10));
    }
    for contender in second.contenders()? {
        println!("in the queue: {}", contender.identifier_text());
    }

    expire(&servers, session)?;
    // This also returns if no server can be reached: the lock then counts as lost in time.
    guard.wait_lost(Duration::from_secs(20)).expect("an expiry is a loss");
    println!("first: lost the lock; held: {}", guard.is_held());
    // A holder that has reconnected during the close sees its node deleted before the session ends.
    let loss = guard.session().wait_lost(Duration::from_secs(20)).expect("it was closed");
    println!("first: {loss}");

    let next = waiting.join().expect("no panic")?;
    println!("second: acquired the lock; its fence is larger: {}", next.fence() > guard.fence());
    let write = guard.transaction().set_data("/lock/state", "too late", Version::Any).commit();
    println!("first: next write refused: {}", write.is_err_and(|error| error.is_lost()));
    println!("state: {:?}", String::from_utf8_lossy(&other.get_data("/lock/state")?.0));
    // Another store must get the fencing token with each write, and must reject smaller tokens.
    next.release()?;
    other.delete_recursive("/lock")?; // A real program keeps /lock: see `guide::ensemble_limits`.
    zk.close()?;
    other.close()
}
// Output:
// first: acquired the lock and wrote; held: true
// second: could acquire it at once: false
// in the queue: first
// in the queue: second
// first: lost the lock; held: false
// first: the session expired
// second: acquired the lock; its fence is larger: true
// first: next write refused: true
// state: "by the first"
