//! The time that the rest of a command gets after a signal has ended its first process.

use std::time::Duration;
use std::{fs, thread};

use crate::support::proxy::Proxy;
use crate::support::wait::eventually;
use crate::terminal::Terminal;

/// A called script that asks zkctl to stop, and cleans up by running its argument. The script that
/// calls it has ended by then.
const CALLED: &str = r#"
clean_up() { trap '' TERM; while kill -0 $PPID 2>/dev/null; do sleep .05; done; eval "$work"; exit; }
work=$1; trap clean_up TERM
kill -TERM $zkctl
for _ in {1..1200}; do sleep .1 & wait; done
"#;

/// Returns a line that runs zkctl with these arguments, and with [`CALLED`].
fn line(terminal: &Terminal, arguments: &str, clean_up: &str) -> String {
    fs::write(terminal.directory.join("called"), CALLED).expect("our own directory");
    let command = format!(r#"sh -c 'zkctl=$PPID bash called "$0"; :' '{clean_up}'"#);
    format!("cd $TMP; zkctl {arguments} -- {command}")
}

/// The tests' sessions last 10 s, so a deadline is never more than 7.5 s ahead.
#[test]
#[ignore = "takes long; use scripts/test"]
fn clean_up_may_outlast_the_session_timeout_while_the_server_answers() {
    thread::scope(|scope| {
        for command in ["lock", "elect", "queue take"] {
            scope.spawn(move || {
                let terminal = Terminal::new();
                terminal.shows("$ zkctl queue put /q item");
                let arguments = format!("{command} --kill-after 1h /q");
                let line = line(&terminal, &arguments, "sleep 9; echo tidy");
                terminal.shows(&format!("$ {line}\ntidy\n[143]"));
            });
        }
    });
}

#[test]
fn signals_are_passed_on_during_the_clean_up() {
    let terminal = Terminal::new();
    let clean_up = r#"trap "echo again; exit" TERM; sleep 1; kill -TERM $zkctl; sleep 60 & wait"#;
    let line = line(&terminal, "lock --kill-after 1h /l", clean_up);
    terminal.shows(&format!("$ {line}\nagain\n[143]"));
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn outage_ends_the_clean_up_before_the_next_holder_begins() {
    let terminal = Terminal::new();
    let proxy = Proxy::start(terminal.chroot.server().address());
    let connect = proxy.connect_string() + terminal.chroot.path();
    let arguments = format!("-z {connect} lock --kill-after 1h /l");
    let line = line(&terminal, &arguments, "flock held sh -c \"touch ready; sleep 300\"");
    thread::scope(|scope| {
        scope.spawn(|| terminal.shows(&format!("$ {line}\nzkctl: /l: lost[..]\n[124]")));
        let ready = terminal.directory.join("ready");
        eventually("it cleans up", Duration::from_secs(60), || ready.exists());
        proxy.black_hole();
        terminal.shows("$ zkctl lock /l -- flock -n $TMP/held echo alone\nalone");
    });
}
