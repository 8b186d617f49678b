//! `shell`, used interactively.

use std::fs;
use std::time::Duration;

use crate::lines::ClosedPort;
use crate::screen::Screen;
use crate::support::server::{Options, Server};
use crate::support::wait::eventually;
use crate::terminal::Terminal;

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn commands_have_a_directory_a_history_and_one_session() {
    let terminal = Terminal::new();
    let screen = Screen::open(&terminal, 30, "zkctl shell");
    screen.shows("127.0.0.1:[..]/>");
    for line in [
        "create -p /app/db x",
        "cd app",
        "ls",
        "create -e here",
        "getEphemerals",
        "cd ../nothing",
        "pwd",
        "redo 2",
        "history",
    ] {
        screen.run(line);
    }
    screen.shows(
        "
        127.0.0.1:[..]/> create -p /app/db x
        /app/db
        127.0.0.1:[..]/> cd app
        127.0.0.1:[..]/app> ls
        db
        127.0.0.1:[..]/app> create -e here
        /app/here
        127.0.0.1:[..]/app> getEphemerals
        /app/here
        127.0.0.1:[..]/app> cd ../nothing
        zkctl: /nothing: no such node
        127.0.0.1:[..]/app> pwd
        /app
        127.0.0.1:[..]/app> redo 2
        db
        here
        127.0.0.1:[..]/app> history
        0  create -p /app/db x
        1  cd app
        2  ls
        3  create -e here
        4  getEphemerals
        5  cd ../nothing
        6  pwd
        7  history
        127.0.0.1:[..]/app>
        ",
    );
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn tab_completes_commands_and_live_nodes() {
    let terminal = Terminal::new();
    terminal.shows(
        "
        $ zkctl create -p /app/database/host x && zkctl create /app/dates
        /app/database/host
        /app/dates
        ",
    );
    let screen = Screen::open(&terminal, 20, "zkctl shell");
    screen.shows("127.0.0.1:[..]/>");
    screen.press("g e t Space / a Tab");
    screen.shows("127.0.0.1:[..]/> get /app/");
    screen.press("d Tab");
    screen.shows("127.0.0.1:[..]/> get /app/dat");
    screen.press("Tab Tab");
    screen.shows(
        "
        127.0.0.1:[..]/> get /app/dat
        /app/database/  /app/dates
        127.0.0.1:[..]/> get /app/dat
        ",
    );
    screen.press("a Tab Tab Enter");
    screen.shows(
        "
        127.0.0.1:[..]/> get /app/dat
        /app/database/  /app/dates
        127.0.0.1:[..]/> get /app/database/host
        x
        127.0.0.1:[..]/>
        ",
    );
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn ctrl_c_ends_a_command_and_ctrl_d_the_shell() {
    let terminal = Terminal::new();
    let screen = Screen::open(&terminal, 20, "zkctl shell; echo code $?; sleep 600");
    screen.shows("127.0.0.1:[..]/>");
    screen.type_line("wait /never");
    let never = format!("{}/never", terminal.chroot.path());
    eventually("it waits", Duration::from_secs(20), || {
        terminal.chroot.server().watchers(&never) == 1
    });
    screen.press("C-c");
    screen.shows(
        "
        127.0.0.1:[..]/> wait /never
        ^Czkctl: [..]
        zkctl: there is a new session; the ephemeral nodes of the old one are gone
        127.0.0.1:[..]/>
        ",
    );
    screen.press("l s C-c");
    // The editor drops the keys that it has read together with Ctrl-C.
    screen.shows("...\n127.0.0.1:[..]/> ls\n127.0.0.1:[..]/>");
    screen.run("pwd");
    screen.press("C-d");
    screen.shows(
        "
        ...
        127.0.0.1:[..]/> ls
        127.0.0.1:[..]/> pwd
        /
        127.0.0.1:[..]/>
        code 0
        ",
    );
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn lines_come_from_a_pipe_too() {
    let port = ClosedPort::new();
    let closed = port.address();
    Terminal::new().shows(&format!(
        r#"
        $ printf 'create /a x\ncd /a\npwd\nget /b\nversion\nquit\nls\n' | zkctl shell
        /a
        /a
        zkctl: line 4: /b: no such node
        zkctl [..]
        [3]
        $ printf 'addauth digest me:secret\nwhoami\nconnect {closed}\nwhoami\n' | zkctl --timeout 10s shell
        digest:me
        ip:127.0.0.1
        zkctl: line 3: [..]
        zkctl: line 4: [..]
        [8]
        $ echo help get | zkctl shell | head -1
        Write the data of a node to stdout, byte by byte as it is
        "#,
    ));
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn login_can_be_typed_on_a_server_that_enforces_it() {
    let enforces = Options::new().config("enforce.auth.enabled=true\nenforce.auth.schemes=digest");
    let server = Server::with(&enforces);
    Terminal::on(server.connect_string()).shows(
        r"
        $ printf 'addauth digest me:secret\nls /\n' | zkctl shell
        zookeeper
        $ printf 'ls /\naddauth digest me:secret\nls /\n' | zkctl shell 2>&1 | grep -v session
        zkctl: line 1: the server requires authentication: [..]
        zookeeper
        ",
    );
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn ctrl_c_on_watch_keeps_the_session() {
    let terminal = Terminal::new();
    let screen = Screen::open(&terminal, 20, "zkctl shell");
    screen.shows("127.0.0.1:[..]/>");
    screen.run("create -e /mine kept");
    screen.type_line("watch -i /mine");
    screen.shows_part("exists /mine");
    screen.press("C-c");
    screen.shows("...\nexists /mine\n...\n[..]127.0.0.1:[..]/>");
    terminal.shows("$ zkctl get /mine\nkept");
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn empty_variable_does_not_put_the_history_into_the_working_directory() {
    for (variables, files) in [
        ("XDG_STATE_HOME=$TMP/state HOME=$TMP/home", "./state/zkctl/history"),
        ("XDG_STATE_HOME= HOME=$TMP/home", "./home/.local/state/zkctl/history"),
        ("XDG_STATE_HOME= HOME=", ""),
    ] {
        let terminal = Terminal::new();
        let screen = Screen::open(&terminal, 20, &format!("cd $TMP; {variables} zkctl shell"));
        screen.shows("127.0.0.1:[..]/>");
        screen.run("pwd");
        terminal.shows(&format!("$ cd $TMP; echo files: $(find -name history):\nfiles: {files}:"));
    }
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn log_has_no_typed_or_pasted_password() {
    for level in ["debug", "trace"] {
        let terminal = Terminal::new();
        let screen = Screen::open(&terminal, 20, &format!("zkctl --log {level} shell 2>$TMP/log"));
        screen.shows("127.0.0.1:[..]/>");
        screen.run("addauth digest me:typed§");
        screen.paste(&["addauth digest me:pasted§"]);
        let log = fs::read_to_string(terminal.directory.join("log")).expect("the log");
        assert!(log.contains("zookeeper_blocking"), "{level}: the library still logs:\n{log}");
        // A log of keys has each character on a line of its own.
        assert!(!log.contains('§') && !log.contains("rustyline"), "{level}:\n{log}");
    }
}

/// Types these lines while `wait` runs, and then lets it end.
fn type_ahead(terminal: &Terminal, screen: &Screen<'_>, lines: &[&str]) {
    screen.shows("127.0.0.1:[..]/>");
    screen.type_line("wait /gate");
    let gate = format!("{}/gate", terminal.chroot.path());
    eventually("it waits", Duration::from_secs(20), || {
        terminal.chroot.server().watchers(&gate) == 1
    });
    // With its end in the same write, the last line is whole as soon as the terminal shows it.
    screen.type_text(&format!("{}\r", lines.join("\r")));
    screen.shows_part(&lines.join("\n"));
    terminal.shows("$ zkctl create /gate\n/gate");
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn lines_that_are_typed_while_a_command_runs_all_run() {
    let terminal = Terminal::new();
    let screen = Screen::open(&terminal, 20, "zkctl shell");
    type_ahead(&terminal, &screen, &["create /a", "create /b", "create /c"]);
    screen.shows(
        "
        ...
        127.0.0.1:[..]/> create /a
        create /b
        create /c
        /a
        /b
        /c
        127.0.0.1:[..]/>
        ",
    );
    screen.run("pwd");
    terminal.shows("$ zkctl ls /\na\nb\nc\ngate");
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn one_line_that_is_typed_while_a_command_runs_causes_no_message() {
    let terminal = Terminal::new();
    let screen = Screen::open(&terminal, 20, "zkctl shell");
    type_ahead(&terminal, &screen, &["create /€€€€"]);
    screen.shows(
        "
        127.0.0.1:[..]/> wait /gate
        create /€€€€
        127.0.0.1:[..]/> create /€€€€
        /€€€€
        127.0.0.1:[..]/>
        ",
    );
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn dumb_terminal_runs_all_lines_without_a_message() {
    let terminal = Terminal::new();
    let screen = Screen::open(&terminal, 20, "TERM=dumb zkctl shell 2>$TMP/messages");
    type_ahead(&terminal, &screen, &["create /a", "create /b", "create /c"]);
    screen.shows_part("/> /c\n");
    terminal.shows("$ zkctl ls /; cat $TMP/messages\na\nb\nc\ngate");
}

#[test]
fn script_spares_the_old_servers_after_a_failed_connect() {
    let port = ClosedPort::new();
    let closed = port.address();
    Terminal::new().shows(&format!(
        r"
        $ zkctl set -c /a/b kept; printf 'connect {closed}\nrm -r /a\n' >$TMP/script
        $ zkctl --timeout 1s shell <$TMP/script
        zkctl: line 1: cannot connect[..]
        zkctl: line 2: cannot connect[..]
        [8]
        $ cat $TMP/script | zkctl --timeout 1s shell
        zkctl: line 1: cannot connect[..]
        zkctl: line 2: cannot connect[..]
        [8]
        $ zkctl --timeout 1s batch -k <$TMP/script
        zkctl: line 1: cannot connect[..]
        zkctl: line 2: cannot connect[..]
        [8]
        $ zkctl get -n /a/b
        kept
        "
    ));
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn typed_lines_keep_the_old_servers_after_a_failed_connect() {
    let terminal = Terminal::new();
    terminal.shows("$ zkctl set -c /a 'old data'");
    let port = ClosedPort::new();
    let connect = format!("connect {}", port.address());
    let piped = Screen::open(&terminal, 20, "zkctl --timeout 10s shell | tee $TMP/log");
    piped.type_line(&connect);
    let plain = Screen::open(&terminal, 20, "zkctl --timeout 10s shell");
    plain.shows("127.0.0.1:[..]/>");
    plain.run(&connect);
    for screen in [plain, piped] {
        screen.shows_part("cannot connect");
        screen.type_line("get /a");
        screen.shows_part("old data");
    }
}
