//! Servers that are silent, and connections that fail: the client recovers, and leaves nothing behind.
//! `tests/timing/client/silence.rs` has the time limits.

use std::io::ErrorKind;
use std::thread;
use std::time::Instant;

use zookeeper_blocking::{CreateMode, Error, SessionCredentials, Version};

use crate::fixtures::clients::patience;
use crate::fixtures::faults::{SESSION, builder, connect, figure, ms};
use crate::support::ports;
use crate::support::process::{self, alone, test_name};
use crate::support::server::Server;
use crate::support::wait::eventually;

#[test]
fn paused_server_fails_a_call_and_the_client_works_again_after() {
    let server = Server::start();
    let client = connect(&server.connect_string(), SESSION);
    client.create("/a", b"", CreateMode::Persistent).expect("an empty server");
    server.pause();
    let error = client.with_timeout(ms(150)).exists("/a").expect_err("paused");
    assert!(error.is_connection(), "{error}");
    server.resume();
    eventually("a call succeeds", patience(), || client.exists("/a").is_ok());
    client.set_data("/a", b"again", Version::Any).expect("connected");
}

#[test]
#[cfg(target_os = "linux")]
fn connect_that_finds_no_server_leaves_no_thread() {
    const NAME: &str = test_name!("connect_that_finds_no_server_leaves_no_thread");
    alone(NAME, || {
        let server = Server::start();
        server.pause();
        let attempt = builder(&server.connect_string(), SESSION).connect_timeout(ms(400));
        let start = Instant::now();
        let error = attempt.connect().expect_err("paused");
        let took = start.elapsed();
        assert!(matches!(error, Error::Connect { .. }), "{error}");
        assert!(took >= ms(400), "{took:?}");
        eventually("its threads end", ms(20_000), || {
            !process::thread_names().iter().any(|name| name.starts_with("zk-"))
        });
        server.resume();
    });
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "takes long; use scripts/test"]
fn thousand_cycles_half_of_them_failing_leave_no_thread_descriptor_or_connection() {
    let name = thread::current().name().expect("a test has one").to_owned();
    alone(&name, || {
        let server = Server::start();
        let at = server.connect_string();
        let nobody = ports::free(1)[0];
        let alive = || {
            let text = server.four_letter("mntr").expect("whitelisted");
            let line = text.lines().find_map(|l| l.strip_prefix("zk_num_alive_connections"));
            let count = line.and_then(|count| count.trim().parse::<usize>().ok());
            count.expect("a count")
        };
        let cycle = |number: usize| match number % 4 {
            // Closed.
            0 => connect(&at, SESSION).close_timeout(patience()).expect("acknowledged"),
            // Only dropped.
            1 => drop(connect(&at, SESSION)),
            // The server says no.
            2 => {
                let unknown = SessionCredentials::new(77, vec![1; 16]);
                let error = builder(&at, SESSION).attach(unknown).connect();
                assert!(matches!(error, Err(Error::SessionExpired { .. })));
            }
            // There is no server.
            _ => {
                let at = format!("127.0.0.1:{nobody}");
                let error = builder(&at, SESSION).connect_timeout(ms(2)).connect();
                assert!(matches!(error, Err(Error::Connect { .. })));
            }
        };
        // What is made once and kept: caches of the allocator, the shared standard streams.
        for number in 0..8 {
            cycle(number);
        }
        let counts = || [process::threads(), process::descriptors(), alive()];
        // These may include what the last cycle has not yet freed.
        let before = counts();
        let start = Instant::now();
        for number in 0..1_000 {
            cycle(number);
        }
        figure("1,000 cycles", start.elapsed());
        eventually("nothing has grown", ms(5_000), || {
            counts().into_iter().zip(before).all(|(now, before)| now <= before)
        });
        let refused = std::net::TcpStream::connect(("127.0.0.1", nobody));
        let kind = refused.expect_err("nobody is there").kind();
        assert_eq!(kind, ErrorKind::ConnectionRefused);
    });
}
