//! A worker process: watches the configuration, queues for the lock, and reports what happens.
//!
//! It prints its reports as lines, `<microseconds since 1970> <word> <rest>`, and reads commands
//! from its input. When the input ends, it closes its client and exits, so that no worker keeps
//! running after the tour.

use std::io::BufRead;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, SystemTime};

use zookeeper_blocking::recipes::{Lock, lock::LockGuard};
use zookeeper_blocking::{Client, Result, SessionState, Version};

/// Short, so that the session of a killed holder expires soon.
pub(crate) const SESSION_TIMEOUT: Duration = Duration::from_secs(4);

pub(crate) fn run(name: &str, servers: &str) -> Result<()> {
    let told = commands();
    // Not shuffled: the tour decides which worker connects to which server.
    let builder = Client::builder(servers).session_timeout(SESSION_TIMEOUT).shuffle(false);
    let zk = builder.connect()?;
    let states = zk.subscribe()?;
    report_connection(&zk);
    thread::scope(|scope| {
        scope.spawn(|| {
            while let Some(state) = states.recv() {
                match state {
                    SessionState::Connected => report_connection(&zk),
                    SessionState::Disconnected => say("disconnected", ""),
                    SessionState::Expired => say("expired", ""),
                    _ => {}
                }
            }
        });
        scope.spawn(|| follow(&zk));
        let result = queue(&zk, name, &told);
        // This ends the queue of states and the watch, and with them the two threads.
        let closed = zk.close();
        result.and(closed)
    })
}

/// Reads the configuration and watches it in one request, so that no change is missed.
fn follow(zk: &Client) {
    let mut known = None;
    loop {
        match zk.watch_data("/config") {
            Ok((data, stat, watch)) => {
                // After a reconnect, the same configuration may be read again.
                if known != Some(stat.mzxid) {
                    known = Some(stat.mzxid);
                    say("config", &String::from_utf8_lossy(&data));
                }
                watch.recv();
            }
            Err(error) if error.is_terminal() => return,
            // The connection was lost. The next call waits for a new one.
            Err(_) => thread::sleep(Duration::from_millis(20)),
        }
    }
}

/// Acquires the lock and holds it until the tour says to release it. If the lock is lost, queues
/// again.
fn queue(zk: &Client, name: &str, told: &Receiver<()>) -> Result<()> {
    // No time limit, since the queue may be long. All other calls keep the default of 30 s.
    let lock = Lock::new(&zk.with_timeout(None), "/lock")?.identifier(name);
    loop {
        let guard = lock.acquire()?;
        say("holds", &guard.fence().to_string());
        // Succeeds only while the lock is held: the server checks that in the same step.
        let entry = format!("{name} {}", guard.fence());
        match guard.transaction().set_data("/ledger", entry, Version::Any).commit() {
            Ok(_) => say("wrote", ""),
            Err(error) => say("refused", &error.to_string()),
        }
        if hold(&guard, told) {
            // Reported before the release, because another worker may acquire the lock right after
            // it.
            say("releases", "");
            guard.release()?;
            break;
        }
        say("lost", &guard.lost().map_or_else(String::new, |loss| loss.to_string()));
    }
    // Nothing is left to do but to wait for the end of the input.
    let _ = told.recv();
    Ok(())
}

/// Waits for a command. Returns true for a release, or false if the lock was lost.
fn hold(guard: &LockGuard, told: &Receiver<()>) -> bool {
    loop {
        match told.recv_timeout(Duration::from_millis(20)) {
            Ok(()) | Err(RecvTimeoutError::Disconnected) => return true,
            Err(RecvTimeoutError::Timeout) if !guard.is_held() => return false,
            Err(RecvTimeoutError::Timeout) => {}
        }
    }
}

/// Reads the commands; the only one is "release". When the input ends, the process exits, whatever
/// it is waiting for.
fn commands() -> Receiver<()> {
    let (tell, told) = channel();
    thread::spawn(move || {
        for line in std::io::stdin().lock().lines() {
            if line.is_err() || tell.send(()).is_err() {
                break;
            }
        }
        drop(tell);
        // This is enough time for a normal exit, also on a busy machine. A worker that still waits
        // for the lock is ended here.
        thread::sleep(Duration::from_secs(20));
        std::process::exit(2);
    });
    told
}

fn report_connection(zk: &Client) {
    let server = zk.connected_host().unwrap_or_default();
    say("connected", &format!("{server} 0x{:x}", zk.session_id()));
}

fn say(word: &str, rest: &str) {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    println!("{} {word} {rest}", now.as_micros());
}
