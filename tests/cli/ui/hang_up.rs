//! The terminal is closed while `ui` runs.

use std::fs;
use std::time::Duration;

use zookeeper_blocking::testing::Ensemble;

use crate::screen::Screen;
use crate::support::wait::{eventually, eventually_some};
use crate::terminal::Terminal;

const PATIENCE: Duration = Duration::from_secs(60);

/// Runs zkctl, and writes its exit code to a file. The first argument is the script's trap for
/// SIGHUP, which the kernel sends only to the leader of the session. The others are zkctl's.
///
/// A subshell waits for zkctl, because bash can lose an exit code if a trap interrupts `wait`.
const SCRIPT: &str = r#"
trap "$1" HUP
{
    (echo $BASHPID >$TMP/pid; exec zkctl --session-timeout 1h "${@:2}")
    echo $? >$TMP/partial; mv $TMP/partial $TMP/code
} <&0 &
wait; wait
"#;

/// Closes the terminal of `ui`, waits for the end of its session, and returns the exit code.
fn code_after_hang_up(on_sighup: &str, command: &str) -> String {
    // The session cannot expire during the test, so only zkctl can end it.
    let hour = Duration::from_secs(3_600);
    let server = Ensemble::builder().session_timeouts(hour..=hour).start().expect("a port");
    let terminal = Terminal::on(server.connect_string());
    fs::write(terminal.directory.join("script"), SCRIPT).expect("our own directory");
    fs::write(terminal.directory.join("lines"), "create -e /mine\nui\n").expect("a file");
    let line = format!("exec bash $TMP/script '{on_sighup}' {command}");
    let screen = Screen::open(&terminal, 24, &line);
    screen.shows_part("standalone");
    assert_eq!(server.sessions().len(), 1);

    drop(screen);
    let read = || fs::read_to_string(terminal.directory.join("code")).ok();
    let code = eventually_some("zkctl has ended", PATIENCE, read).trim().to_owned();
    assert_ne!(code, "101", "{command} has panicked");
    eventually("the session has ended", PATIENCE, || server.sessions().is_empty());
    code
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn sighup_of_a_closed_terminal_ends_the_session() {
    for command in ["ui", "batch $TMP/lines"] {
        let code = code_after_hang_up("kill -HUP $(<$TMP/pid)", command);
        // A draw can fail before the signal arrives.
        assert!(code == "129" || code == "125", "{command}: {code}");
    }
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn failed_draw_on_a_closed_terminal_ends_the_session() {
    for command in ["ui", "batch $TMP/lines"] {
        assert_eq!(code_after_hang_up(":", command), "125", "{command}");
    }
}
