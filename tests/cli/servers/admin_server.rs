//! `4lw --admin` while the admin server is slow. `operations.rs` has the answers of a real one.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::Stdio;
use std::time::Duration;

use crate::support::process::{pause, signal};
use crate::support::wait::eventually;
use crate::terminal::Terminal;

/// Only a failing test waits for all of it.
const PATIENCE: Duration = Duration::from_secs(60);

fn all_threads_sleep(pid: u32) -> bool {
    let tasks = fs::read_dir(format!("/proc/{pid}/task")).expect("our own child");
    tasks
        .filter_map(|task| fs::read_to_string(task.ok()?.path().join("stat")).ok())
        .all(|stat| stat.contains(") S "))
}

#[test]
fn wait_for_the_answer_goes_on_after_ctrl_z_and_fg() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    listener.set_nonblocking(true).expect("our own socket");
    let port = listener.local_addr().expect("bound").port();
    let terminal = Terminal::on(format!("127.0.0.1:{port}"));
    let line = format!("exec zkctl --timeout 5m 4lw ruok --admin --admin-port {port} --json 2>&1");
    let zkctl = terminal.command(&line).stdout(Stdio::piped()).spawn().expect("a shell");
    let mut accepted = None;
    eventually("zkctl connects", PATIENCE, || {
        accepted = listener.accept().ok();
        accepted.is_some()
    });
    let (mut stream, _) = accepted.expect("connected");
    stream.set_read_timeout(Some(PATIENCE)).expect("our own socket");
    let end = BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
    assert!(end.is_some(), "the request is complete");
    eventually("zkctl waits for the answer", PATIENCE, || all_threads_sleep(zkctl.id()));

    pause(zkctl.id());
    signal(zkctl.id(), "CONT");
    // If zkctl has left, its output says why.
    let _ = stream.write_all(b"HTTP/1.0 200 OK\r\n\r\n{\"command\":\"ruok\",\"error\":null}");
    drop(stream);
    let output = zkctl.wait_with_output().expect("our own child");
    let shown = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && shown.contains(r#""command":"ruok""#), "{shown}");
}
