//! A backup shows one moment, although items move meanwhile.

use std::collections::{BTreeSet, HashSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use zookeeper_blocking::testing::{Ensemble, Release};
use zookeeper_blocking::{Client, CreateMode, Version};

use super::proxy_for;
use crate::support::proxy::{Pick, Proxy, Way};
use crate::support::wire::op;
use crate::terminal::Terminal;

/// The paths of the items, with their data.
type State = BTreeSet<(String, String)>;

const QUEUES: [&str; 3] = ["/app/a", "/app/m/deep", "/app/z/1/2"];

#[test]
fn each_export_equals_a_state_that_the_tree_has_had() {
    let terminal = Terminal::new();
    let client = Client::connect(&terminal.chroot.connect_string()).expect("a session");
    QUEUES.iter().for_each(|queue| client.ensure_path(queue).expect("a queue"));
    let mut items: Vec<_> =
        (0..60).map(|n| (format!("{}/item-{n}", QUEUES[n % 3]), "0".to_owned())).collect();
    for (path, data) in &items {
        client.create(path, data, CreateMode::Persistent).expect("an item");
    }
    let is_over = AtomicBool::new(false);
    let (states, exports) = thread::scope(|scope| {
        let mover = scope.spawn(|| {
            let mut dice = fastrand::Rng::with_seed(142);
            let mut states = HashSet::from([State::from_iter(items.clone())]);
            for step in (1..).take_while(|_| !is_over.load(Ordering::Relaxed)) {
                let n = dice.usize(..items.len());
                let moved = (format!("{}/item-{n}", QUEUES[dice.usize(..3)]), step.to_string());
                let from = client.transaction().delete(items[n].0.as_str(), Version::Any);
                from.create(moved.0.as_str(), moved.1.as_str()).commit().expect("a move");
                items[n] = moved;
                states.insert(State::from_iter(items.clone()));
            }
            states
        });
        let export = |_| terminal.command("zkctl export /app").output();
        let exports: Vec<_> = (0..10).map(export).collect();
        is_over.store(true, Ordering::Relaxed);
        (mover.join().expect("it has ended"), exports)
    });
    for export in exports {
        let export = export.expect("a shell");
        assert!(export.status.success(), "{export:?}");
        let text = String::from_utf8(export.stdout).expect("text");
        let lines =
            text.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).expect("JSON"));
        let field =
            |line: &serde_json::Value, name| line[name].as_str().unwrap_or_default().to_owned();
        let nodes = lines.map(|line| (field(&line, "path"), field(&line, "data")));
        let state: State = nodes.filter(|(path, _)| path.contains("item-")).collect();
        assert!(states.contains(&state) || text.contains("in_doubt"), "{text}");
    }
}

/// The item moves from the part that is read last to a part that was read.
#[test]
fn item_that_moves_during_the_read_is_copied_once() {
    for (copy, count) in [
        ("export /app >$TMP/out", "grep -c the-job $TMP/out"),
        ("mirror -q /app @$TMP/out/", "grep -r the-job $TMP/out | wc -l"),
        ("cp -qr /app /copy", "zkctl export /copy | grep -c the-job"),
    ] {
        let terminal = Terminal::new();
        terminal.shows("$ zkctl set -c /app/a x; zkctl set -c /app/z/1/2/item the-job");
        let (proxy, connect) = proxy_for(&terminal);
        let mut mover = terminal
            .command(r"printf 'rm /app/z/1/2/item\ncreate /app/a/item the-job\n' | zkctl txn");
        proxy.before(Way::ToServer, Pick::Op(op::GET_DATA), 4, move || {
            assert!(mover.output().expect("a shell").status.success());
        });
        terminal
            .shows(&format!("$ zkctl -z {connect} {copy} && zkctl ls /app/a && {count}\nitem\n1"));
    }
}

#[test]
fn env_shows_both_values_of_a_transaction_or_neither() {
    let terminal = Terminal::new();
    terminal.shows("$ zkctl set -c /app/a old; zkctl set -c /app/z/deep/b old");
    let (proxy, connect) = proxy_for(&terminal);
    let mut writer =
        terminal.command(r"printf 'set /app/a new\nset /app/z/deep/b new\n' | zkctl txn");
    proxy.before(Way::ToServer, Pick::Op(op::GET_DATA), 4, move || {
        assert!(writer.output().expect("a shell").status.success());
    });
    terminal.shows(&format!("$ zkctl -z {connect} env /app | grep -c new\n2"));
}

#[test]
fn restore_names_the_nodes_in_doubt() {
    Terminal::new().shows(
        r#"
        $ echo '{"path":"/a","format":1,"count":1,"in_doubt":2,"in_doubt_paths":["/a/b"]}' | zkctl import -q -
        zkctl: /a: this is not one moment, because 2 nodes changed during the read: /a/b, ...; children of those may be missing
        "#,
    );
}

#[test]
fn mirror_deletes_nothing_by_an_export_in_doubt() {
    Terminal::new().shows(
        r#"
        $ zkctl set -c /a/b x
        $ echo '{"path":"/a","format":1,"count":1,"in_doubt":1,"in_doubt_paths":["/a"]}' >$TMP/out
        $ zkctl mirror -qy @$TMP/out /a 2>&1 | grep -o 'not one moment\|would delete 1 node'; zkctl ls /a
        not one moment
        would delete 1 node
        b
        $ zkctl mirror -qy --allow-incomplete @$TMP/out /a 2>/dev/null; zkctl ls /a
        "#,
    );
}

/// Without persistent watches, each copy has the item, or says that it may lack one.
#[test]
fn item_that_moves_on_an_old_server_is_not_lost_silently() {
    let mut losses = 0;
    for reads_before in 1..=8 {
        let ensemble = Ensemble::builder().members(1).release(Release::V3_4).start().expect("one");
        let terminal = Terminal::on(ensemble.connect_string());
        terminal.shows("$ zkctl set -c /app/a x; zkctl set -c /app/z/1/2/item the-job");
        let proxy = Proxy::start(ensemble.connect_string().parse().expect("one address"));
        let connect = proxy.connect_string();
        let mut mover = terminal
            .command(r"printf 'rm /app/z/1/2/item\ncreate /app/a/item the-job\n' | zkctl txn");
        proxy.before(Way::ToServer, Pick::Op(op::GET_DATA), reads_before, move || {
            assert!(mover.output().expect("a shell").status.success());
        });
        let copy = format!(
            "zkctl -z {connect} mirror -q /app @$TMP/out/ 2>&1; grep -r the-job $TMP/out; ls $TMP/out"
        );
        let output = terminal.command(&copy).output().expect("a shell");
        let text = String::from_utf8_lossy(&output.stdout);
        if !text.contains("the-job") {
            losses += 1;
            assert!(
                text.contains("not one moment") && text.contains("zknode.incomplete"),
                "{text}"
            );
        }
    }
    assert!(losses > 0, "no copy has missed the item");
}
