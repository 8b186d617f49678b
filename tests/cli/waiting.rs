//! `wait`, and ephemeral nodes that last as long as their command.

use std::io::Write;
use std::process::Stdio;

use crate::support::proxy::{Act, Pick, Proxy, Way};
use crate::support::wire::op;
use crate::terminal::Terminal;

#[test]
fn wait_ends_when_its_condition_is_true() {
    Terminal::new().shows(
        "
        $ (sleep 0.3; zkctl create -p /a/b x) & zkctl wait /a/b --within 60s && wait && echo there
        /a/b
        there
        $ (sleep 0.3; zkctl set /a/b xyz) & zkctl wait /a/b --value 'y.$' && echo written; wait
        written
        $ zkctl wait /a/b --changed & while kill -0 $! 2> /dev/null; do sleep 0.3; zkctl set /a/b xyz; done; wait $! && echo written again
        written again
        $ (sleep 0.3; zkctl create /a/c) & zkctl wait /a --children 2 && wait && echo two
        /a/c
        two
        $ (sleep 0.3; zkctl rm -r /a) & zkctl wait /a --gone && echo gone; wait
        gone
        $ (sleep 0.3; zkctl create /a no; zkctl set /a yes) & zkctl wait /a --value yes; wait
        /a
        $ zkctl wait /a --no-children && zkctl wait /a
        $ zkctl wait /a --gone --within 5s
        [1]
        $ zkctl wait /a --value no -w 4.5
        [1]
        $ zkctl wait /b --changed
        zkctl: /b: no such node
        [3]
        ",
    );
}

#[test]
fn wait_within_zero_reads_once() {
    Terminal::new().shows(
        "
        $ zkctl set -c /a x && zkctl wait /a -w 0 && zkctl wait /a --value x -w 0
        $ zkctl wait /a --gone -w 0
        [1]
        $ zkctl wait /b --value x -w 0
        [1]
        ",
    );
}

#[test]
fn wait_whose_time_ends_while_it_reads_a_changed_node_exits_with_1() {
    let terminal = Terminal::new();
    terminal.shows("$ zkctl set -c /a first");
    let proxy = Proxy::start(terminal.chroot.server().address());
    let mut write = terminal.command("zkctl set /a second");
    proxy.before(Way::ToClient, Pick::Op(op::GET_DATA), 1, move || {
        assert!(write.status().expect("a shell").success());
    });
    // The server still answers the pings.
    proxy.once(Way::ToServer, Pick::Op(op::GET_DATA), 2, Act::Lose);
    let servers = format!("{}{}", proxy.connect_string(), terminal.chroot.path());
    terminal.shows(&format!("$ zkctl -z {servers} wait /a --value done -w 10s\n[1]"));
}

#[test]
fn ephemeral_node_exists_as_long_as_the_command_that_created_it() {
    let terminal = Terminal::new();
    terminal.shows(
        "
        $ zkctl create -e /a x < /dev/null > $TMP/node & until [ -s $TMP/node ]; do sleep .1; done; cat $TMP/node; zkctl find -e; kill $!; wait $!
        /a
        /a
        [143]
        $ zkctl exists /a
        [1]
        ",
    );
    // A program at the other end of a pipe need not send a signal.
    let mut command = terminal.command("zkctl create -e /a x");
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().expect("a shell");
    terminal.shows("$ zkctl wait /a --within 60s");
    let mut stdin = child.stdin.take().expect("it is a pipe");
    stdin.write_all(b"ignored").expect("it reads");
    terminal.shows("$ zkctl get -n /a\nx");
    drop(stdin);
    assert!(child.wait().expect("it ends").success());
    terminal.shows("$ zkctl exists /a\n[1]");
}
