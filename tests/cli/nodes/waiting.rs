//! `wait`, and ephemeral nodes that last as long as their command.

use std::io::Write;
use std::process::Stdio;
use std::time::{Duration, Instant};

use zookeeper_blocking::testing::{Ensemble, Release};

use crate::support::proxy::{Act, Kind, Pick, Proxy, Way};
use crate::support::server::fresh_chroot;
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
fn wait_for_no_children_ends_with_a_deletion_and_fails_for_a_missing_node() {
    let terminal = Terminal::new();
    terminal.shows(
        "
        $ zkctl wait /a --no-children -w 30s
        zkctl: /a: no such node
        [3]
        $ zkctl set -c /a/child x
        ",
    );
    let proxy = Proxy::start(terminal.chroot.server().address());
    let mut delete = terminal.command("zkctl rm -ry /a");
    proxy.before(Way::ToClient, Pick::Op(op::GET_CHILDREN), 1, move || {
        assert!(delete.output().expect("a shell").status.success());
    });
    let servers = format!("{}{}", proxy.connect_string(), terminal.chroot.path());
    terminal.shows(&format!("$ zkctl -z {servers} wait /a --no-children -w 30s"));
}

#[test]
fn value_is_also_tried_without_its_final_line_end() {
    Terminal::new().shows(
        r"
        $ for data in 16 '16\n' '16\r\n' '160\n' '16\r' '16\n\n' '15\n16\n'; do printf $data | zkctl set -c /a -; zkctl wait /a -w 0 --value '^16$'; echo $?; done | xargs
        0 0 0 1 1 1 1
        $ echo 16 | zkctl set /a -; zkctl wait /a -w 0 --value '^16\n$'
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

/// Checks the exit code of a `wait`, which `attempt` runs with the given time for `--within`.
///
/// On a busy machine, a read can run out of time, and the attempt then shows nothing. The first
/// read then causes the exit code 8, and the last read causes 1 after a further second. Only such
/// an attempt is followed by one with more time.
#[track_caller]
fn assert_exits_with(expected: i32, attempt: impl Fn(&str) -> Option<i32>) {
    for within in [500, 2_000, 8_000, 30_000].map(Duration::from_millis) {
        let start = Instant::now();
        let code = attempt(&format!("{}ms", within.as_millis()));
        let is_overdue = start.elapsed() >= within + Duration::from_secs(1);
        match code {
            Some(code) if code == expected => return,
            Some(8) => {}
            Some(1) if is_overdue => {}
            _ => panic!("expected the exit code {expected}, but got {code:?}"),
        }
    }
    panic!("a read has run out of time in each attempt");
}

/// Returns the exit code of `wait`. `line` runs after the server has answered the first `read`.
fn wait_disturbed_by(terminal: &Terminal, args: &str, read: i32, line: &str) -> Option<i32> {
    let proxy = Proxy::start(terminal.chroot.server().address());
    let mut other = terminal.command(line);
    proxy.before(Way::ToClient, Pick::Op(read), 1, move || {
        other.output().expect("a shell");
    });
    let servers = format!("{}{}", proxy.connect_string(), terminal.chroot.path());
    let output = terminal.command(&format!("timeout 90 zkctl -z {servers} wait {args}")).output();
    proxy.disarm();
    output.expect("a shell").status.code()
}

/// Returns the exit code of a `wait` for a missing node.
fn wait_in_vain(proxy: &Proxy, within: &str) -> Option<i32> {
    let line = format!("zkctl -z {} wait /never -w {within}", proxy.connect_string());
    let output = Terminal::new().command(&line).output();
    proxy.disarm();
    output.expect("a shell").status.code()
}

/// Since 3.8.4 and 3.9.2, servers send no event for this node.
const CREATE_PRIVATE: &str = "zkctl create /private '' world:anyone:w";

#[test]
fn wait_finds_a_new_private_node_at_the_end_of_its_time() {
    assert_exits_with(0, |within| {
        let args = format!("/private -w {within}");
        wait_disturbed_by(&Terminal::new(), &args, op::EXISTS, CREATE_PRIVATE)
    });
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn endless_wait_finds_a_new_private_node() {
    let code = wait_disturbed_by(&Terminal::new(), "/private", op::EXISTS, CREATE_PRIVATE);
    assert_eq!(code, Some(0));
}

#[test]
fn wait_for_a_node_that_has_become_unreadable_exits_with_7() {
    assert_exits_with(7, |within| {
        let terminal = Terminal::new();
        terminal.shows("$ zkctl set -c /a first");
        let args = format!("/a --value done -w {within}");
        wait_disturbed_by(&terminal, &args, op::GET_DATA, "zkctl acl set /a world:anyone:wa")
    });
}

#[test]
fn wait_whose_time_ends_without_a_connection_exits_with_8() {
    assert_exits_with(8, |within| {
        let proxy = Proxy::start(fresh_chroot().server().address());
        proxy.once(Way::ToClient, Pick::Op(op::EXISTS), 1, Act::Cut);
        proxy.once(Way::ToServer, Pick::Handshake, 2, Act::Hold);
        wait_in_vain(&proxy, within)
    });
}

/// A server of 3.4 closes the connection if a client removes a watch, so no read may follow that.
#[test]
fn wait_whose_time_ends_on_3_4_exits_with_1() {
    let ensemble = Ensemble::builder().members(1).release(Release::V3_4).start().expect("a server");
    let address = ensemble.connect_string().parse().expect("one address");
    assert_exits_with(1, |within| {
        let proxy = Proxy::start(address);
        let code = wait_in_vain(&proxy, within);
        let requests = proxy.seen().into_iter().filter(|seen| seen.way == Way::ToServer);
        let mut after_removal =
            requests.skip_while(|seen| seen.kind != Kind::Op(op::REMOVE_WATCHES));
        assert!(after_removal.all(|seen| seen.kind != Kind::Op(op::EXISTS)));
        code
    });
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
