//! Copies whose paths overlap. They are refused within one ensemble, and work between two.

use std::fs;
use std::time::Duration;

use crate::support::proxy::{Act, Pick, Proxy, Way};
use crate::support::server::{Ensemble, Node, Options, Server, eventually_says};
use crate::support::wait::eventually;
use crate::support::wire::{Out, code, op};
use crate::terminal::Terminal;

fn local_sessions() -> Options {
    Options::new().config("localSessionsEnabled=true\nlocalSessionsUpgradingEnabled=true")
}

/// Returns a terminal for a server that has /app/v2/url.
fn terminal_on(server: &Node) -> Terminal {
    let terminal = Terminal::on(server.connect_string());
    terminal.shows("$ zkctl set -c /app/v2/url kept");
    terminal
}

fn write(server: &Node, count: i64) {
    let mut raw = server.raw();
    for _ in 0..count {
        raw.set("/zookeeper", b"", -1).expect("everybody may write it");
    }
    raw.close();
}

fn zxid(server: &Node) -> i64 {
    let mut raw = server.raw();
    let answer = raw.call(op::SYNC, &Out::new().string("/").0).expect("it serves");
    raw.close();
    answer.zxid
}

/// Returns how many transactions zkctl has sent through the proxy.
fn transactions(proxy: &Proxy) -> usize {
    proxy.counts().to_server.ops.get(&op::MULTI).copied().unwrap_or_default()
}

/// Returns two names of one server. Another client writes just before the first `sync` by the first
/// name, and each `sync` by the second name lags.
fn busy_and_lagging(server: &Node) -> [Proxy; 2] {
    let busy = Proxy::start(server.address());
    let mut writer = server.raw();
    busy.before(Way::ToServer, Pick::Op(op::SYNC), 1, move || {
        writer.set("/app", b"", -1).expect("the node exists");
    });
    let lagging = Proxy::start(server.address());
    lagging.lag_syncs();
    [busy, lagging]
}

/// Runs each command with the lagging name as its target, and as its source.
fn assert_overlaps_are_refused(server: &Node) {
    let terminal = terminal_on(server);
    for (command, from, to) in [
        ("mv -f", "/app", "/app"),
        ("mv", "/app", "/app/v3"),
        ("mirror -y", "/app/v2", "/app"),
        ("cp -r", "/app", "/app/v3"),
        ("--no-writes cp -rn", "/app", "/app/v3"),
    ] {
        for is_target_lagging in [true, false] {
            let proxies = busy_and_lagging(server);
            let [busy, lagging] = proxies.each_ref().map(Proxy::address);
            let [source, target] =
                if is_target_lagging { [busy, lagging] } else { [lagging, busy] };
            terminal.shows(&format!(
                "
                $ zkctl -z {source} {command} {from} zk://{target}{to}
                zkctl: one of the subtrees contains the other
                [2]
                $ zkctl ls -R /app
                /app
                /app/v2
                /app/v2/url
                "
            ));
        }
    }
}

#[test]
fn overlap_is_refused_if_a_sync_lags() {
    assert_overlaps_are_refused(&Server::start());
}

#[test]
fn overlap_is_refused_if_a_sync_lags_and_sessions_are_local() {
    assert_overlaps_are_refused(Ensemble::with(3, &local_sessions()).leader());
}

#[test]
fn overlap_is_refused_if_a_sync_lags_and_the_root_may_not_be_read() {
    let server = Server::start();
    let terminal = terminal_on(&server);
    terminal.shows("$ zkctl acl set / world:anyone:cdwa");
    let [busy, lagging] = busy_and_lagging(&server);
    terminal.shows(&format!(
        "
        $ zkctl -z {} mv -f /app zk://{}/app
        zkctl: one of the subtrees contains the other
        [2]
        ",
        busy.address(),
        lagging.address()
    ));
}

#[test]
fn move_deletes_nothing_if_the_lagging_side_cannot_catch_up() {
    let server = Server::start();
    let terminal = terminal_on(&server);
    for refusal in [code::THROTTLED_OP, code::SESSION_MOVED] {
        let [busy, lagging] = busy_and_lagging(&server);
        // More than zkctl and its client try together.
        for _ in 0..1000 {
            lagging.once(Way::ToServer, Pick::Op(op::MULTI), 1, Act::Refuse(refusal));
        }
        terminal.shows(&format!(
            "
            $ ! zkctl -z {} --timeout 2s mv -f /app zk://{}/app
            zkctl: [..]
            $ zkctl get -n /app/v2/url
            kept
            ",
            busy.address(),
            lagging.address()
        ));
        busy.disarm();
        lagging.disarm();
    }
}

#[test]
fn ensembles_with_close_zxids_are_told_apart_without_more_sessions() {
    let servers = [Server::start(), Server::start()];
    let [source, target] = &servers;
    for lead in -3..=3 {
        let terminal = terminal_on(source);
        let missing = lead - (zxid(target) - zxid(source));
        write(target, missing.max(0));
        write(source, (-missing).max(0));
        let proxies = servers.each_ref().map(|server| Proxy::start(server.address()));
        let [from, to] = proxies.each_ref().map(Proxy::address);
        terminal.shows(&format!(
            "
            $ zkctl -z {from} mv -q /app zk://{to}/app
            $ zkctl -z {0} get -n /app/v2/url; zkctl -z {0} rm -ry /app 2>/dev/null
            kept
            ",
            target.connect_string()
        ));
        let sessions = proxies.map(|proxy| proxy.counts().to_server.handshakes);
        // Only equal zxids need a further session, to advance one of them.
        assert_eq!(sessions, [if lead == 0 { 2 } else { 1 }, 1], "the target leads by {lead}");
    }
}

#[test]
fn source_that_is_behind_is_copied_if_writes_to_it_are_forbidden() {
    let source = Server::start();
    let target = Server::start();
    let terminal = terminal_on(&source);
    write(&target, 100);
    let proxy = Proxy::start(source.address());
    let profile = format!("[profile.old]\nconnect = '{}'\nno_writes = true", proxy.address());
    fs::create_dir(terminal.directory.join("zkctl")).expect("our own directory");
    fs::write(terminal.directory.join("zkctl/config.toml"), profile).expect("a file");
    let from = proxy.address();
    let to = target.address();
    terminal.shows(&format!(
        "
        $ zkctl -z {from} --no-writes cp -rn /app zk://{to}/app >/dev/null
        zkctl: /app: 3 to create, 0 to change, 0 to delete
        $ XDG_CONFIG_HOME=$TMP zkctl -z {to} cp -r old:/app /app && zkctl -z {to} get -n /app/v2/url
        zkctl: /app: 3 created, 0 changed, 0 deleted
        kept
        "
    ));
    // In each run, one looks for an overlap, and one lets the server catch up.
    assert_eq!(transactions(&proxy), 4);
}

#[test]
fn side_that_is_behind_needs_no_readable_root() {
    for is_source_behind in [true, false] {
        let source = Server::start();
        let target = Server::start();
        let terminal = terminal_on(&source);
        write(if is_source_behind { &target } else { &source }, 100);
        let to = target.address();
        terminal.shows(&format!(
            "
            $ zkctl -z {to} set -c /app ''; for at in $ZKCTL_CONNECT {to}; do zkctl -z $at acl set / world:anyone:a; done
            $ zkctl cp -rq /app zk://{to}/app && zkctl -z {to} get -n /app/v2/url
            kept
            "
        ));
    }
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn source_on_a_read_only_server_is_copied() {
    let source = Ensemble::with(3, &local_sessions());
    let [first, second, last] = source.nodes() else { panic!("three servers") };
    let terminal = terminal_on(last);
    let source_zxid = zxid(last);
    first.kill();
    second.kill();
    eventually_says(last, "srvr", "Mode: read-only");

    // The zxids of a standalone server have the epoch 0, and each election raises an ensemble's.
    let behind = Server::start();
    let ahead = Ensemble::start(1);
    eventually("the target has a later epoch", Duration::from_secs(120), || {
        ahead.nodes()[0].restart();
        zxid(ahead.leader()) > source_zxid
    });
    for to in [behind.address(), ahead.leader().address()] {
        terminal.shows(&format!(
            "
            $ zkctl --read-only cp -r /app zk://{to}/app && zkctl -z {to} get -n /app/v2/url
            zkctl: /app: 3 created, 0 changed, 0 deleted
            kept
            "
        ));
    }
}
