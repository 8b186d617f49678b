//! Commands that are interrupted: by a closed pipe, a signal, an expired session or a server's
//! restart.

use std::thread;
use std::time::Duration;

use crate::support::server::Server;
use crate::terminal::Terminal;

/// A command that prints an export of the node /n with 15,000 children: more than fits into a pipe.
const MANY: &str = r#"(echo '{"path":"/n","data":null,"counter":15000,"format":1,"has_acls":true}'; seq -f '{"path":"/n/%05.0f","data":"x"}' 15000 | sed '$s/}/,"count":15001}/')"#;

#[test]
fn reader_that_stops_reading_is_no_error() {
    Terminal::new().shows(&format!(
        "
        $ {MANY} | zkctl import - 2> /dev/null
        $ set -o pipefail; zkctl ls -R /n | sed 2q
        /n
        /n/00001
        $ set -o pipefail; zkctl tree /n | sed 2q
        /n
        ├── 00001
        "
    ));
}

#[test]
fn import_that_was_killed_continues() {
    Terminal::new().shows(&format!(
        "
        $ {MANY} > $TMP/n; zkctl import $TMP/n 2> /dev/null & zkctl wait /n --children 1; kill -9 $! 2> /dev/null; true
        $ zkctl import $TMP/n && zkctl export /n | cmp $TMP/n
        zkctl: /n: [..] created, 0 changed, 0 deleted
        $ zkctl getAllChildrenNumber /n
        15000
        "
    ));
}

#[test]
fn signal_ends_a_command_with_its_session() {
    Terminal::new().shows(
        "
        $ timeout --preserve-status -s INT 1 zkctl wait /never
        [130]
        $ zkctl create -e /a < /dev/null > $TMP/node & until [ -s $TMP/node ]; do sleep .1; done; cat $TMP/node; kill -TERM $!; wait $!; echo $?; zkctl exists /a
        /a
        143
        [1]
        ",
    );
}

#[test]
fn command_that_holds_a_node_ends_when_its_session_has_expired() {
    Terminal::new().shows(
        "
        $ zkctl create -e /a < /dev/null > $TMP/node & until [ -s $TMP/node ]; do sleep .1; done; cat $TMP/node; kill -STOP $!; zkctl wait /a --gone; kill -CONT $!; wait $!
        /a
        zkctl: the session has expired, and with it the ephemeral nodes
        [9]
        ",
    );
}

#[test]
fn long_commands_survive_the_restart_of_a_server() {
    let server = Server::start();
    let terminal = Terminal::on(server.connect_string());
    terminal.shows(&format!("$ {MANY} > $TMP/n"));
    let mut wait = terminal.command("zkctl wait /n/15000 --within 10m").spawn().expect("a shell");
    let mut import = terminal.command("zkctl import $TMP/n 2> /dev/null").spawn().expect("a shell");
    terminal.shows("$ zkctl wait /n --children 1");
    server.kill();
    thread::sleep(Duration::from_millis(300));
    server.launch();
    assert!(import.wait().expect("it ends").success());
    assert!(wait.wait().expect("it ends").success());
    let mut export = terminal.command("zkctl export /n | cmp $TMP/n").spawn().expect("a shell");
    server.restart();
    assert!(export.wait().expect("it ends").success());
}
