//! What differs between the backends of mio. Unlike epoll, those for poll(2) and Windows report a
//! socket again only after a call has returned `WouldBlock`, and then for reading and writing.
//! `ZK_TEST_POLL=1 scripts/test` runs these tests with poll(2).

use zookeeper_blocking::Version;

use crate::fixtures::{hurried, soon, yes_server};

#[test]
fn reply_after_a_short_read_is_reported() {
    let server = yes_server();
    let client =
        hurried(&server.connect_string()).call_timeout(soon()).connect().expect("connects");
    for _ in 0..200 {
        client.get_data("/a").expect("answered");
    }
}

#[test]
fn request_that_is_written_in_parts_is_completed() {
    let server = yes_server();
    let builder = hurried(&server.connect_string()).max_request(16 << 20);
    let client = builder.call_timeout(soon()).connect().expect("connects");
    // More than the buffers of both sockets hold. Nothing arrives while it is written.
    client.set_data("/a", vec![7; 15 << 20], Version::Any).expect("answered");
    assert_eq!(server.connections(), 1);
}

#[test]
#[cfg(target_os = "linux")]
#[cfg(feature = "tls")]
#[ignore = "needs openssl; use scripts/test"]
fn io_thread_sleeps_while_a_tls_handshake_waits_for_the_server() {
    use std::fs;

    use crate::support::ports;
    use crate::support::process::{alone, test_name};
    use crate::support::wait::eventually;

    alone(test_name!("io_thread_sleeps_while_a_tls_handshake_waits_for_the_server"), || {
        let silent = ports::listen();
        let at = format!("127.0.0.1:{}", ports::port_of(&silent));
        let _client = hurried(&at).tls(crate::tls::tls()).start().expect("starts");
        let (socket, _) = silent.accept().expect("a client");
        socket.peek(&mut [0]).expect("the start of the handshake");
        eventually("the IO thread sleeps", soon(), || {
            let tasks = fs::read_dir("/proc/self/task").expect("Linux").flatten();
            let mut stats =
                tasks.filter_map(|task| fs::read_to_string(task.path().join("stat")).ok());
            stats.any(|stat| stat.contains("(zk-io) S"))
        });
    });
}
