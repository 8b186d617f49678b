//! Shows the states of a session while its server is stopped and started again.
//!
//! Run it: `cargo run --features testing --example session_events [-- host:port]`
//!
//! It stops and restarts its own server. If you name another, such as that of `scripts/zk-server`,
//! do so in a second terminal: `scripts/zk-server stop; sleep 3; scripts/zk-server start`

mod common;

use std::time::Duration;

use zookeeper_blocking::{Client, EventKind, Result, SessionState, WatchMode};

fn main() -> Result<()> {
    let servers = common::start();
    let zk = Client::connect(&servers)?;
    // A queue of states: none is missed, however late it is read. For a callback, use `on_state`.
    let states = zk.subscribe()?;
    // This handle works in the current session only, never in the next one.
    let session = zk.session()?;
    let watch = zk.add_watch("/", WatchMode::Recursive)?;

    println!("{}: stop the server now, then start it again", zk.state());
    #[cfg(feature = "testing")]
    if let Some(server) = common::SERVER.get() {
        server.stop().expect("it runs");
    }
    while let Ok(state) = states.recv_timeout(Duration::from_secs(60)) {
        println!("{state}");
        match state {
            SessionState::Disconnected => {
                // Calls wait for a connection until their deadline (30 s by default).
                let quick = zk.with_timeout(Duration::from_secs(1));
                if let Err(error) = quick.exists("/") {
                    println!("meanwhile: {error}; applied: {:?}", error.applied());
                }
                #[cfg(feature = "testing")]
                if let Some(server) = common::SERVER.get() {
                    server.restart().expect("it is stopped");
                }
            }
            SessionState::Connected => {
                println!("the same session: {}", session.is_alive());
                // The watch is set again. It does not report what it missed, so read the nodes
                // again.
                let kind = watch.recv_timeout(Duration::from_secs(10)).map(|event| event.kind);
                println!("the watch reports a resync: {}", kind == Ok(EventKind::Resync));
                break;
            }
            SessionState::Expired => println!("ephemeral nodes and locks are lost"),
            _ => {}
        }
    }
    zk.close()?;
    println!("{}", states.recv().unwrap_or(SessionState::Closed));
    Ok(())
}
// Output:
// connected: stop the server now, then start it again
// disconnected
// meanwhile: exists /: deadline passed before the request was sent: not connected…; applied: No
// connected
// the same session: true
// the watch reports a resync: true
// closed
