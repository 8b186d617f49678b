//! Long scripts, whose requests overlap. That must not change what they do or print.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::time::Duration;

use crate::support::proxy::{Pick, Proxy, Way};
use crate::support::server::{Options, Server};
use crate::support::wait::eventually;
use crate::support::wire::op;
use crate::terminal::Terminal;

#[test]
fn lines_take_effect_and_print_in_their_order() {
    let terminal = Terminal::new();
    let (mut script, mut expected) = (String::new(), String::new());
    let (mut random, mut nodes) = (fastrand::Rng::with_seed(1), BTreeMap::new());
    for line in 1..=1000 {
        let path = format!("/n{}", random.u8(..5));
        let (verb, exists) =
            (["create", "set", "get", "delete"][random.usize(..4)], nodes.get(&path));
        let data = if matches!(verb, "create" | "set") { line.to_string() } else { String::new() };
        writeln!(script, "{verb} {path} {data}").expect("a string");
        let failure = |why| format!("zkctl: line {line}: {path}: {why}\n");
        expected += &match (verb, exists) {
            ("create", Some(_)) => failure("the node exists already"),
            ("set", None) => failure("no such node (set -c creates it)"),
            ("get" | "delete", None) => failure("no such node"),
            ("get", Some(data)) => format!("{data}\n"),
            ("delete", _) => nodes.remove(&path).map(|_| String::new()).expect("it exists"),
            _ => {
                nodes.insert(path.clone(), data);
                if verb == "create" { format!("{path}\n") } else { String::new() }
            }
        };
    }
    fs::write(terminal.directory.join("script"), script).expect("our own directory");
    let output = terminal.command("zkctl shell <$TMP/script 2>&1").output().expect("a shell");
    assert_eq!(String::from_utf8_lossy(&output.stdout), expected);
}

#[test]
fn later_lines_are_sent_while_a_reply_is_missing() {
    let terminal = Terminal::new();
    let (server, chroot) = (terminal.chroot.server(), terminal.chroot.path());
    let (proxy, later) = (Proxy::start(server.address()), format!("{chroot}/200"));
    proxy.before(Way::ToClient, Pick::Op(op::CREATE), 100, move || {
        let has_arrived = || server.raw().exists(&later).is_ok();
        eventually("a later line has arrived", Duration::from_secs(20), has_arrived);
    });
    terminal.shows(&format!(
        "
        $ seq 300 | sed 's:^:create /:' >$TMP/script; zkctl -server {}{chroot} -timeout 40000 <$TMP/script | wc -l
        300
        ",
        proxy.address()
    ));
}

#[test]
fn batch_sends_nothing_after_its_first_failure() {
    Terminal::new().shows(
        "
        $ { seq 100; seq 100 200; } | sed 's:^:create /:' | zkctl batch >/dev/null; zkctl ls / | wc -l
        zkctl: line 101: /100: the node exists already
        100
        ",
    );
}

#[test]
fn all_replies_are_printed_before_the_script_waits_for_input() {
    Terminal::new().shows(
        r"
        $ lines() { seq 200 | sed 's:^:create /:'; printf '\n# half a line\nls'; timeout 20 sh -c 'until grep -qs /200 $TMP/out; do sleep 0.05; done' && echo ' /1'; }; lines | zkctl zkcli >$TMP/out && tail -2 $TMP/out
        /200
        []
        ",
    );
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn hard_quota_stops_the_same_line_as_in_a_short_script() {
    let server = Server::with(&Options::new().flag("-Dzookeeper.enforceQuota=true"));
    Terminal::on(server.connect_string()).shows(
        r"
        $ { seq 100 | sed 's:^:create /:'; echo setquota -N 100 /1; seq 300 | sed 's:^:create /1/:'; } | zkctl zkcli >/dev/null 2>&1; zkctl ls /1 | wc -l
        99
        ",
    );
}
