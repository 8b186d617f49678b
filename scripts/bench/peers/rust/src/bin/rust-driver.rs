//! Runs a lock of the crate `zookeeper-client` for a test.
//!
//! Usage: `rust-driver CONNECT KIND PATH NAME`. `tests/live/interop/driven.rs` describes the input
//! and output. The lock begins to contend at once.

use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{env, io};

use zookeeper_client::{Acls, Client, LockPrefix};

fn main() {
    let args: Vec<&'static str> = env::args().skip(1).map(|arg| &*arg.leak()).collect();
    match args[..] {
        [connect, kind, path, name] => {
            let prefix = match kind {
                "new_curator" => LockPrefix::new_curator(path, name),
                "new_custom" => LockPrefix::new_custom(format!("{path}/{name}7-"), name),
                "new_shared" => LockPrefix::new_shared(format!("{path}/{name}").leak()),
                _ => panic!("unknown kind {kind}"),
            };
            lock(connect, prefix.expect("a legal prefix"));
        }
        _ => panic!("unknown arguments {args:?}"),
    }
}

fn lock(connect: &str, prefix: LockPrefix<'static>) {
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let connector = Client::connector().with_session_timeout(SESSION_TIMEOUT);
    let client = runtime.block_on(connector.connect(connect)).expect("connected");
    let guard = Arc::new(Mutex::new(None));
    let slot = guard.clone();
    runtime.spawn(async move {
        let held = client.lock(prefix, b"", Acls::anyone_all()).await.expect("acquired");
        *slot.lock().expect("no panic") = Some(held.into_owned());
    });
    // A dropped guard spawns the task that deletes its node.
    let _context = runtime.enter();
    serve(|words| match words {
        ["holds"] => guard.lock().expect("no panic").is_some().to_string(),
        ["release"] => guard.lock().expect("no panic").take().is_some().to_string(),
        _ => panic!("unknown request {words:?}"),
    });
}

/// Answers each request until the input ends.
fn serve(answer: impl Fn(&[&str]) -> String) {
    println!("0\tstarted");
    for line in io::stdin().lines().map_while(Result::ok) {
        let words: Vec<_> = line.split('\t').collect();
        println!("{}\t{}", words[0], answer(&words[1..]));
    }
}

const SESSION_TIMEOUT: Duration = Duration::from_secs(10);
