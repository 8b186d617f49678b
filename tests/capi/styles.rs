//! Typical programs, written from Apache's documentation alone, print the same with both libraries.

use std::process::Command;
use std::time::Duration;

use crate::programs::{self, Ended, program, run_with};
use crate::support::server::Server;
use crate::support::wait::scaled;

/// Runs a program on a new server with each library, and compares their outputs. `tidy` removes
/// what differs from run to run.
fn both(command: impl Fn(&str) -> Command, tidy: impl Fn(&str) -> String) {
    let [ours, theirs] = [programs::library(), programs::apache()].map(|library| {
        let server = Server::start();
        let Ended { status, output } = run_with(&library, &mut command(&server.connect_string()));
        assert!(status.is_some_and(|status| status.success()), "{status:?}\n{output}");
        tidy(&output)
    });
    assert!(!ours.is_empty());
    assert_eq!(ours, theirs);
}

fn on(name: &'static str) -> impl Fn(&str) -> Command {
    move |server| {
        let mut command = Command::new(program(name));
        command.arg(server);
        command
    }
}

fn style(name: &'static str) {
    both(on(name), str::to_owned);
}

#[test]
fn blocking_tool_prints_the_same() {
    style("tool");
}

/// Some 400 lines.
#[test]
fn every_call_answers_the_same() {
    style("answers");
}

#[test]
fn main_loop_prints_the_same() {
    // The turns of the loop end after a silence, which a busy machine may cause at any point.
    let without_turns = |output: &str| output.replace("--\n", "");
    both(on("loop"), without_turns);
}

#[test]
fn daemon_with_a_lock_prints_the_same() {
    style("daemon");
}

/// A session of Debian's own command-line tool.
#[test]
fn cli_mt_prints_the_same() {
    const COMMANDS: &str = include_str!("cli_mt.txt");
    let command = |server: &str| {
        // It does not wait for the results of its calls, and ends with the last command.
        let script = "while read -r line; do
                          sleep \"$PAUSE\"
                          if [ \"$line\" = quit ]; then sleep 2; fi
                          echo \"$line\"
                      done <<<\"$COMMANDS\" | /usr/lib/zookeeper/bin/cli_mt \"$0\"";
        let mut command = Command::new("bash");
        let pause = scaled(Duration::from_millis(100)).as_secs_f64().to_string();
        command.args(["-c", script, server]).env("COMMANDS", COMMANDS).env("PAUSE", pause);
        command
    };
    let tidy = |output: &str| {
        // Each library logs in its own words.
        let varies = ["time =", "ctime =", "mtime=", "czxid", "mzxid", "session", ":ZOO_"];
        let is_same = |line: &&str| !varies.iter().any(|word| line.contains(word));
        let mut lines: Vec<_> = output.lines().filter(is_same).collect();
        // A result may come after the next command has been printed.
        lines.sort_unstable();
        lines.join("\n")
    };
    both(command, tidy);
}
