//! `watch`: prints each change, or runs a command.

use std::io::{BufRead, BufReader};
use std::process::{ChildStdout, Stdio};
use std::time::Duration;

use zookeeper_blocking::{Client, Version};

use crate::support::process::signal;
use crate::support::server::{Server, Ward};
use crate::support::wait::{eventually, eventually_some};
use crate::terminal::Terminal;

/// A `zkctl watch` that runs, and what it prints.
struct Watch {
    zkctl: Ward,
    stdout: BufReader<ChildStdout>,
}

impl Watch {
    fn start(terminal: &Terminal, arguments: &str) -> Self {
        let mut command = terminal.command(&format!("exec zkctl watch {arguments}"));
        let mut zkctl = Ward::start(command.stdin(Stdio::null()).stdout(Stdio::piped()));
        let stdout = BufReader::new(zkctl.stdout.take().expect("piped"));
        Self { zkctl, stdout }
    }

    #[track_caller]
    fn prints(&mut self, expected: &[&str]) {
        for expected in expected {
            let mut line = String::new();
            self.stdout.read_line(&mut line).expect("text");
            assert_eq!(line.trim_end(), *expected);
        }
    }

    #[track_caller]
    fn ends(&mut self, name: &str, expected: i32) {
        signal(self.zkctl.id(), name);
        let status = eventually_some("it ends", Duration::ZERO, || {
            self.zkctl.try_wait().expect("our own child")
        });
        assert_eq!(status.code(), Some(expected));
        self.prints(&[""]);
    }
}

#[test]
fn changes_are_printed_as_they_happen() {
    let terminal = Terminal::new();
    terminal.shows("$ zkctl create -p /w/a\n/w/a");
    let mut watch = Watch::start(&terminal, "--initial /w");
    watch.prints(&["exists /w", "exists /w/a"]);
    terminal.shows("$ zkctl set /w/a x");
    watch.prints(&["changed /w/a"]);
    terminal.shows("$ zkctl create /w/b\n/w/b");
    watch.prints(&["created /w/b"]);
    terminal.shows("$ zkctl rm /w/b; zkctl rm /w/a");
    watch.prints(&["deleted /w/b", "deleted /w/a"]);
    terminal.shows("$ zkctl rm /w");
    watch.prints(&["deleted /w"]);
    terminal.shows("$ zkctl create /w\n/w");
    watch.prints(&["created /w"]);
    watch.ends("INT", 130);
}

#[test]
fn changes_have_their_data() {
    let terminal = Terminal::new();
    terminal.shows("$ zkctl create /w x\n/w");
    let format = "--format '{event} {path} {data} {version}'";
    let mut formatted = Watch::start(&terminal, &format!("--initial /w {format}"));
    formatted.prints(&["exists /w x 0"]);
    let mut text = Watch::start(&terminal, "--initial --data /w");
    text.prints(&["exists /w = x"]);
    terminal.shows("$ zkctl set /w y");
    formatted.prints(&["changed /w y 1"]);
    text.prints(&["changed /w = y"]);
    terminal.shows("$ zkctl rm /w");
    formatted.prints(&["deleted /w y 1"]);
    text.prints(&["deleted /w"]);
    formatted.ends("TERM", 143);
}

#[test]
fn watch_survives_the_restart_of_the_server() {
    let server = Server::start();
    let terminal = Terminal::on(server.connect_string());
    terminal.shows("$ zkctl create /w\n/w");
    let mut watch = Watch::start(&terminal, "--initial /w");
    watch.prints(&["exists /w"]);
    server.restart();
    terminal.shows("$ zkctl create /w/a\n/w/a");
    watch.prints(&["created /w/a"]);
}

#[test]
fn command_runs_once_for_changes_together() {
    let terminal = Terminal::new();
    terminal.shows("$ zkctl create /w x\n/w");
    let command = r#"echo $ZKCTL_EVENT ${ZKCTL_PATH%/*} $(grep -o "\"event\":\"[a-z]*\""); exit 3"#;
    let mut watch = Watch::start(&terminal, &format!("--initial /w -c '{command}'"));
    watch.prints(&[r#"exists "event":"exists""#]);
    terminal.shows(r"$ printf 'create /w/a\ncreate /w/b\n' | zkctl txn > /dev/null");
    watch.prints(&[r#"created /w "event":"created" "event":"created""#]);
    terminal.shows("$ zkctl rm /w/a");
    watch.prints(&[r#"deleted /w "event":"deleted""#]);
}

#[test]
fn command_is_restarted_at_each_change() {
    let terminal = Terminal::new();
    terminal.shows("$ zkctl create /w x\n/w");
    let command = "trap \"echo ended; exit\" TERM; zkctl get -n /w; sleep 99 & wait";
    let mut watch = Watch::start(&terminal, &format!("--restart /w -c '{command}'"));
    watch.prints(&["x"]);
    terminal.shows("$ zkctl set /w y");
    watch.prints(&["ended", "y"]);
    signal(watch.zkctl.id(), "TERM");
    watch.prints(&["ended"]);
    terminal.shows(
        "
        $ zkctl watch --restart /w -c 'exit 4'
        [4]
        $ zkctl watch --initial /w -- no-such-command
        zkctl: no-such-command: No such file or directory (os error 2)
        [127]
        ",
    );
}

#[test]
fn command_runs_although_the_changes_never_pause() {
    let terminal = Terminal::new();
    let client = Client::connect(&terminal.chroot.connect_string()).expect("a session");
    let _watch = Watch::start(&terminal, "/ --debounce 500ms -c 'touch $TMP/ran'");
    eventually("the command runs", Duration::from_secs(30), || {
        client.set_data("/", "beat", Version::Any).expect("a write");
        terminal.directory.join("ran").exists()
    });
}

#[test]
fn watch_names_an_unreadable_node() {
    Terminal::new().shows(
        "
        $ ZKCTL_AUTH=digest:bob:word zkctl create -p /w/private x auth::cdrwa
        /w/private
        $ cd $TMP; zkctl watch /w >/dev/null 2>said & for _ in {1..600}; do grep -q /w/private said && break; sleep .1; done; kill $!; grep -c /w/private said
        1
        ",
    );
}
