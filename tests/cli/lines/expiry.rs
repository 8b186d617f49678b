//! The session of a script expires between two of its lines.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write, read_to_string};
use std::process::Stdio;
use std::time::Duration;

use zookeeper_blocking::testing::{Ensemble, Server};

use crate::screen::Screen;
use crate::support::wait::{eventually, eventually_some};
use crate::terminal::Terminal;

const MESSAGE: &str =
    "zkctl: there is a new session; the ephemeral nodes of the old one are gone\n";
const PATIENCE: Duration = Duration::from_secs(60);

/// Expires the session that exists, and waits until its client has the next one.
fn expire(server: &Ensemble) {
    let session = eventually_some("there is a session", PATIENCE, || server.sessions().pop());
    server.expire(session.id).expect("the session lives");
    eventually("there is a new session", PATIENCE, || !server.sessions().is_empty());
}

/// Runs `command` with a script whose session expires `count` times, and returns its stderr. The
/// script must run all its lines, and succeed.
fn messages_of(command: &str, count: usize) -> String {
    let server = Server::start().expect("a port");
    let terminal = Terminal::on(server.connect_string());
    fs::write(terminal.directory.join("outer"), "sync /\nbatch -\nsync /\n").expect("a file");
    let mut zkctl = terminal.command(&format!("cd $TMP; exec zkctl {command}"));
    let out = terminal.directory.join("out");
    zkctl.stdin(Stdio::piped()).stderr(Stdio::piped()).stdout(File::create(&out).expect("a file"));
    let mut zkctl = zkctl.spawn().expect("a shell");
    let mut script = zkctl.stdin.take().expect("piped");
    for done in 1..=count {
        script.write_all(b"create -s /zookeeper/mine x\n").expect("it reads");
        eventually("the line has ended", PATIENCE, || {
            fs::read_to_string(&out).expect("our own file").matches("/mine").count() == done
        });
        expire(&server);
    }
    script.write_all(b"create /a x\ncreate /b x\n").expect("it reads");
    drop(script);
    let ended = zkctl.wait_with_output().expect("our own child");
    assert!(ended.status.success(), "{command}: {ended:?}");
    assert_eq!(server.children("/").expect("the root"), ["a", "b", "zookeeper"], "{command}");
    String::from_utf8(ended.stderr).expect("text")
}

#[test]
fn script_goes_on_and_reports_each_new_session_once() {
    for command in ["batch", "batch -k", "shell", "zkcli"] {
        for count in 0..=2 {
            assert_eq!(messages_of(command, count), MESSAGE.repeat(count), "{command}");
        }
    }
}

#[test]
fn script_ends_with_the_session_of_its_ephemeral_node() {
    for command in ["batch", "batch -k", "shell", "zkcli"] {
        let server = Server::start().expect("a port");
        let terminal = Terminal::on(server.connect_string());
        let mut zkctl = terminal.command(&format!("exec zkctl {command} 2>/dev/null"));
        let mut zkctl =
            zkctl.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("a shell");
        let mut script = zkctl.stdin.take().expect("piped");
        script.write_all(b"create -e /mine\n").expect("it reads");
        let mut stdout = BufReader::new(zkctl.stdout.take().expect("piped"));
        stdout.read_line(&mut String::new()).expect("the path");
        expire(&server);
        script.write_all(b"create /later\n").expect("it reads");
        drop(script);
        assert_eq!(zkctl.wait().expect("our own child").code(), Some(9), "{command}");
        assert!(server.node("/later").is_none(), "{command}");
    }
}

#[test]
fn nested_scripts_report_their_new_session_once() {
    assert_eq!(messages_of("batch outer", 1), MESSAGE);
}

#[test]
fn message_costs_no_line_if_the_reader_of_stdout_has_left() {
    let server = Server::start().expect("a port");
    let terminal = Terminal::on(server.connect_string());
    terminal.shows("$ zkctl set -c /text 'no line end'; zkctl set -c /a old");
    let mut zkctl =
        terminal.command("mkfifo $TMP/out; exec 3<>$TMP/out >$TMP/out 3<&- zkctl batch -k");
    let mut zkctl = zkctl.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("a shell");
    let mut script = zkctl.stdin.take().expect("piped");
    let mut stderr = zkctl.stderr.take().expect("piped");
    script.write_all(b"get /text\ncreate /mine\nget /missing\n").expect("it reads");
    // The last line's failure shows that the script waits for more lines.
    let mut failure = String::new();
    BufReader::new(&mut stderr).read_line(&mut failure).expect("text");
    assert_eq!(failure, "zkctl: line 3: /missing: no such node\n");

    expire(&server);
    script.write_all(b"set /a new\n").expect("it reads");
    drop(script);
    assert_eq!(read_to_string(stderr).expect("text"), MESSAGE);
    assert_eq!(zkctl.wait().expect("our own child").code(), Some(3));
    terminal.shows("$ zkctl get -n /a\nnew");
}

#[test]
fn first_session_after_a_read_only_server_is_not_reported_but_its_expiry_is() {
    let ensemble = Ensemble::builder().members(3).read_only(true).start().expect("ports");
    let [first, others @ ..] = ensemble.members() else { panic!("three members") };
    others.iter().for_each(|member| member.stop().expect("it runs"));
    let terminal = Terminal::on(first.connect_string());
    let mut zkctl = terminal.command("exec zkctl --read-only batch");
    zkctl.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut zkctl = zkctl.spawn().expect("a shell");
    let mut script = zkctl.stdin.take().expect("piped");
    let mut stdout = BufReader::new(zkctl.stdout.take().expect("piped")).lines();
    let mut run = |line: &str| {
        writeln!(script, "{line}").expect("it reads");
        stdout.next().expect("a line").expect("text")
    };
    assert_eq!(run("ls /"), "zookeeper");
    others.iter().for_each(|member| member.restart().expect("it is stopped"));
    eventually("there is a session", PATIENCE, || !ensemble.sessions().is_empty());
    assert_eq!(run("create /mine"), "/mine");
    expire(&ensemble);
    assert_eq!(run("create /a"), "/a");
    drop(script);
    let ended = zkctl.wait_with_output().expect("our own child");
    assert!(ended.status.success(), "{ended:?}");
    assert_eq!(String::from_utf8_lossy(&ended.stderr), MESSAGE);
}

#[test]
fn connect_is_not_reported_as_an_expiry() {
    Terminal::new().shows(
        r#"
        $ for kind in batch 'batch -k' shell zkcli; do printf "sync /\nconnect $ZKCTL_CONNECT\nsync /\nconnect $ZKCTL_CONNECT\nsync /\n" | zkctl $kind; done
        "#,
    );
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn shell_on_a_terminal_reports_the_new_session_too() {
    let server = Server::start().expect("a port");
    let terminal = Terminal::on(server.connect_string());
    let screen = Screen::open(&terminal, 20, "zkctl shell");
    screen.shows("127.0.0.1:[..]/>");
    screen.run("create -e /mine");
    expire(&server);
    screen.run("ls");
    screen.shows_part(MESSAGE);
}
