//! The control port.

use std::io::ErrorKind;
use std::net::TcpStream;

use zookeeper_blocking::{CreateMode, Version, four_letter_word};

use super::{PATIENCE, Served, client};
use crate::terminal::Terminal;

#[test]
fn sessions_expire_and_containers_go() {
    let terminal = Terminal::new();
    let served = Served::start(&terminal, "--sweep-interval 1h");
    let (holder, other) = (served.client(), served.client());
    holder.create("/lock", "", CreateMode::Container).unwrap();
    holder.create("/lock/held", "", CreateMode::Ephemeral).unwrap();

    assert_eq!(served.control(&format!("expire {:#x}", holder.session_id())), "ok");
    assert!(other.get_children("/lock").unwrap().is_empty());
    assert_eq!(served.control("sweep"), "ok");
    assert_eq!(other.exists("/lock").unwrap(), None);
}

#[test]
fn members_lag_stop_and_lead() {
    let terminal = Terminal::new();
    let served = Served::start(&terminal, "--members 3");
    let members: Vec<_> = served.connect.split(',').collect();
    let is = |member: usize, mode: &str| {
        let answer = four_letter_word(members[member - 1], "srvr", PATIENCE);
        answer.is_ok_and(|answer| answer.contains(&format!("Mode: {mode}")))
    };
    let ok = |line: &str| assert_eq!(served.control(line), "ok", "{line}");

    let writer = client(members[2]);
    writer.create("/a", "old", CreateMode::Persistent).unwrap();
    let builder = zookeeper_blocking::Client::builder(members[0]).sync_heartbeats(false);
    let reader = builder.session_timeout(PATIENCE).connect().unwrap();
    ok("lag 1");
    writer.set_data("/a", "new", Version::Any).unwrap();
    assert_eq!(reader.get_data("/a").unwrap().0, b"old");
    ok("catch-up 1");
    assert_eq!(reader.get_data("/a").unwrap().0, b"new");
    drop((reader, writer));

    ok("elect 1");
    assert!(is(1, "leader"));
    ok("stop 2");
    assert_eq!(TcpStream::connect(members[1]).unwrap_err().kind(), ErrorKind::ConnectionRefused);
    ok("restart 2");
    assert!(is(2, "follower"));
    ok("isolate 2");
    assert!(served.control("elect 2").starts_with("error: "));
    ok("rejoin 2");
    ok("elect 2");
    assert!(is(2, "leader"));
}

#[test]
fn wrong_lines_and_silent_clients_change_nothing() {
    let terminal = Terminal::new();
    let served = Served::start(&terminal, "");
    let _silent = TcpStream::connect(&served.control).unwrap();
    for (line, why) in [
        ("stop 2", "expected a member from 1 to 1"),
        ("stop", "no such command; `zkctl serve --help` lists them"),
        ("POST / HTTP/1.1\r\n\r\nstop 1", "no such command; `zkctl serve --help` lists them"),
        ("expire me", "expected an id such as 0x1000017f4ba0002"),
        (&"x".repeat(256), "the line is longer than 256 bytes"),
    ] {
        assert_eq!(served.control(line), format!("error: {why}"));
    }
    assert!(served.control("expire 5").starts_with("error: "));
    assert!(served.client().exists("/").unwrap().is_some());
}

#[test]
fn example_of_the_help_works() {
    Terminal::new().shows(
        r#"
        $ zkctl serve -- bash -c "$(zkctl serve --help | sed -n 's/^In bash: //p')"
        zkctl: serving on [..]
        ok
        "#,
    );
}
