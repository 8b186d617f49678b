//! Rare failures of system calls.
//!
//! Each test runs in a process of its own, and preloads replacements for functions of the C
//! library. They affect only threads whose names start with `zk-`, so the scripted servers work as
//! usual.

use std::ffi::OsString;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::SessionState::{Connected, ReadOnly};
use zookeeper_blocking::{Client, ConnectFailure, Error, four_letter_word};

use crate::fixtures::{States, eventually_says, hurried, serve_yes, soon, yes, yes_server};
use crate::support::ports;
use crate::support::process::{alone_with, preloaded, test_name};
use crate::support::scripted::Scripted;
use crate::support::wire::ConnectResponse;

fn with(functions: &'static str) -> impl FnOnce() -> Vec<(&'static str, OsString)> {
    const HEAD: &str = r#"
        #define _GNU_SOURCE
        #include <dlfcn.h>
        #include <errno.h>
        #include <pthread.h>
        #include <string.h>
        #include <sys/prctl.h>
        #include <sys/socket.h>
        #define NEXT(function) ((typeof(&function)) dlsym(RTLD_NEXT, #function))
        static int is_client(void) {
            char name[16] = "";
            prctl(PR_GET_NAME, name);
            return !strncmp(name, "zk-", 3);
        }
    "#;
    move || vec![preloaded(&format!("{HEAD}{functions}"))]
}

/// A signal interrupts every other read and write.
const INTERRUPTED: &str = r#"
    ssize_t recv(int socket, void *into, size_t len, int flags) {
        static __thread int calls;
        if (is_client() && ++calls % 2) return errno = EINTR, -1;
        return NEXT(recv)(socket, into, len, flags);
    }
    ssize_t send(int socket, const void *bytes, size_t len, int flags) {
        static __thread int calls;
        if (is_client() && ++calls % 2) return errno = EINTR, -1;
        return NEXT(send)(socket, bytes, len, flags);
    }
"#;

/// The system refuses the first thread that the IO thread starts.
const NO_THREAD: &str = r#"
    int pthread_create(pthread_t *thread, const pthread_attr_t *with, void *(*run)(void *), void *on) {
        static int calls;
        if (is_client() && !calls++) return EAGAIN;
        return NEXT(pthread_create)(thread, with, run, on);
    }
"#;

/// The system chooses the port that is dialed as the source port, if it is free.
const SAME_PORT: &str = r#"
    int connect(int socket, const struct sockaddr *address, socklen_t len) {
        // So that the port is free again at once, for the next attempt.
        struct linger none = {1, 0};
        if (is_client() && !bind(socket, address, len))
            setsockopt(socket, SOL_SOCKET, SO_LINGER, &none, sizeof none);
        return NEXT(connect)(socket, address, len);
    }
"#;

#[test]
fn interrupted_reads_and_writes_cost_no_connection() {
    const NAME: &str = test_name!("interrupted_reads_and_writes_cost_no_connection");
    alone_with(NAME, with(INTERRUPTED), || {
        let server = yes_server();
        let client = hurried(&server.connect_string()).connect_timeout(soon()).connect();
        let client = client.expect("connects");
        for _ in 0..10 {
            assert_eq!(client.get_data("/a").expect("answered").0, b"x");
        }
        assert_eq!(server.connections(), 1);
    });
}

#[test]
#[cfg(feature = "tls")]
#[ignore = "needs openssl; use scripts/test"]
fn interrupted_reads_and_writes_cost_no_tls_connection() {
    use crate::tls::{answer, serve, tls};
    const NAME: &str = test_name!("interrupted_reads_and_writes_cost_no_tls_connection");
    alone_with(NAME, with(INTERRUPTED), || {
        // It accepts only one connection.
        let (at, server) = serve(1, |_, peer| {
            peer.handshake();
            while let Some(xid) = peer.request() {
                peer.write(&answer(xid));
            }
        });
        let client = hurried(&at).tls(tls()).connect_timeout(soon()).connect().expect("connects");
        for _ in 0..10 {
            client.delete("/a", zookeeper_blocking::Version::Any).expect("answered");
        }
        drop(client);
        server.join().expect("served");
    });
}

#[test]
fn interrupted_four_letter_word_is_answered() {
    const NAME: &str = test_name!("interrupted_four_letter_word_is_answered");
    alone_with(NAME, with(INTERRUPTED), || {
        let server = Scripted::start(|_, peer| {
            assert_eq!(peer.word().as_deref(), Some("ruok"));
            peer.raw(b"imok");
            peer.close();
        });
        let at = server.connect_string();
        let caller = thread::Builder::new().name("zk-caller".into());
        let asked = caller.spawn(move || four_letter_word(&at, "ruok", soon())).expect("a thread");
        assert_eq!(asked.join().expect("no panic").expect("answered"), "imok");
    });
}

#[test]
fn name_is_looked_up_again_if_there_was_no_thread_for_it() {
    const NAME: &str = test_name!("name_is_looked_up_again_if_there_was_no_thread_for_it");
    alone_with(NAME, with(NO_THREAD), || {
        let server = yes_server();
        let at = format!("localhost:{}", server.address().port());
        hurried(&at).connect_timeout(soon()).connect().expect("connects");
    });
}

#[test]
fn read_only_server_is_left_although_there_was_no_thread_for_the_first_question() {
    const NAME: &str =
        test_name!("read_only_server_is_left_although_there_was_no_thread_for_the_first_question");
    alone_with(NAME, with(NO_THREAD), || {
        let read_only = Scripted::start(|_, peer| {
            if peer.word().is_some() {
                peer.raw(b"ro");
                return peer.close();
            }
            let asked = peer.read_connect();
            let granted = ConnectResponse::new(0x100, asked.timeout_ms);
            peer.grant(&ConnectResponse { read_only: Some(true), ..granted });
            peer.serve(yes);
        });
        // It has a quorum from the first question on.
        let was_asked = AtomicBool::new(false);
        let other = Scripted::start(move |_, peer| {
            if peer.word().is_some() {
                was_asked.store(true, Ordering::SeqCst);
                peer.raw(b"rw");
            } else if was_asked.load(Ordering::SeqCst) {
                return serve_yes(peer);
            }
            peer.close();
        });
        let hosts = format!("{},{}", read_only.connect_string(), other.connect_string());
        let (builder, mut states) = States::of(hurried(&hosts).read_only(true));
        let _client = builder.connect().expect("connects");
        states.wait_for(ReadOnly);
        states.wait_for(Connected);
    });
}

/// Such a socket would read its own handshake as the reply, and keep the server from its port.
#[test]
fn socket_that_has_connected_to_itself_counts_as_refused() {
    const NAME: &str = test_name!("socket_that_has_connected_to_itself_counts_as_refused");
    alone_with(NAME, with(SAME_PORT), || {
        let at = format!("127.0.0.1:{}", ports::free(1)[0]);
        let client = Client::builder(&at).start().expect("starts");
        eventually_says(&client, "refused");
        let waited = client.wait_connected(Duration::ZERO);
        let Err(Error::Connect { tried, .. }) = &waited else { panic!("{waited:?}") };
        assert_eq!(tried[0].failure, ConnectFailure::Unreachable, "{tried:?}");
        // The words of the system's own refusal start with a capital.
        assert!(tried[0].why.to_lowercase().contains("connection refused"), "{tried:?}");
    });
}
