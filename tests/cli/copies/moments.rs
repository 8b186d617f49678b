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
fn mirror_writes_but_deletes_nothing_by_an_export_in_doubt() {
    Terminal::new().shows(
        r#"
        $ zkctl set -c /a/b x
        $ echo '{"path":"/a","data":"new","format":1,"count":1,"in_doubt":1,"in_doubt_paths":["/a"]}' >$TMP/out
        $ for run in -n -y; do zkctl mirror -q $run @$TMP/out /a 2>&1 | grep -o 'not one moment\|would delete 1 node'; done | xargs
        not one moment would delete 1 node not one moment would delete 1 node
        $ zkctl mirror -qy @$TMP/out /a 2>/dev/null; echo $? $(zkctl get /a) $(zkctl ls /a)
        2 new b
        $ zkctl mirror -qy --allow-incomplete @$TMP/out /a 2>/dev/null; zkctl ls /a
        "#,
    );
}

/// Returns a shell for a server without persistent watches, and a proxy before that server. Locks
/// change /app/locks during the next read through the proxy.
///
/// The lock is taken before a reply. A request may be on the connection that the server closes after
/// refusing the watch, and the read would then go on without waiting for the lock.
fn with_lock_during_the_read(ensemble: &Ensemble) -> (Terminal, Proxy) {
    let terminal = Terminal::on(ensemble.connect_string());
    terminal.shows("$ zkctl set -c /app/colour blue; zkctl set -c /app/locks ''");
    let proxy = Proxy::start(ensemble.connect_string().parse().expect("one address"));
    let mut holder = terminal.command("zkctl lock /app/locks -- true");
    proxy.before(Way::ToClient, Pick::Op(op::GET_CHILDREN), 1, move || {
        assert!(holder.output().expect("a shell").status.success());
    });
    (terminal, proxy)
}

#[test]
fn locks_hold_back_only_the_deletions_of_a_mirror() {
    let ensemble = Ensemble::builder().members(1).release(Release::V3_4).start().expect("one");
    let (terminal, proxy) = with_lock_during_the_read(&ensemble);
    let far = proxy.connect_string();
    terminal.shows(&format!(
        "
        $ zkctl serve -c 'zkctl set -c /app/old x; zkctl --session-timeout 40s mirror -y zk://{far}/app /app; echo $? $(zkctl ls /app)' 2>&1 | grep -v serving
        zkctl: /app: this is not one moment, [..] leave it out with --exclude /app/locks
        zkctl: /app: 2 created, 0 changed, 0 deleted, 1 sequence counter advanced
        zkctl: /app: nothing is deleted: this would delete 1 node [..]
        2 colour locks old
        "
    ));
}

#[test]
fn directory_in_doubt_is_restored_with_a_warning_and_justifies_no_deletion() {
    let ensemble = Ensemble::builder().members(1).release(Release::V3_4).start().expect("one");
    let (terminal, proxy) = with_lock_during_the_read(&ensemble);
    let far = proxy.connect_string();
    terminal.shows(&format!(
        r#"
        $ cd $TMP; zkctl -z {far} --session-timeout 40s mirror -qy /app @out/ 2>/dev/null && cat out/zknode.incomplete
        {{"source":"/app","in_doubt":1,"in_doubt_paths":["/app/locks"]}}
        $ cd $TMP; zkctl cp -qr @out /back && zkctl get /back/colour
        zkctl: out: this is not one moment, because 1 node changed during the read: /app/locks; children of those may be missing
        blue
        $ cd $TMP; zkctl set -c /back/old x; zkctl mirror -qy @out /back 2>/dev/null; echo $? $(zkctl ls /back)
        2 colour locks old
        $ cd $TMP; cp -r out killed; echo /other >>killed/zknode.incomplete; zkctl cp -qr @killed /back 2>/dev/null
        [2]
        $ cd $TMP; zkctl cp -qr /app @out && test ! -e out/zknode.incomplete
        "#
    ));
}

#[test]
fn mirror_without_room_for_a_snapshot_deletes_only_after_a_read_of_one_moment() {
    let terminal = Terminal::new();
    let (proxy, connect) = proxy_for(&terminal);
    terminal.shows(
        "
        $ for n in 1 2 3; do head -c 900000 /dev/zero | zkctl set -c /app/big/$n -; done
        $ zkctl set -c /app/done ''; zkctl set -c /app/todo/job work; zkctl cp -qr /app /standby
        ",
    );
    // The only reads of the target come after the failed snapshot.
    let mut mover =
        terminal.command(r"printf 'rm /app/todo/job\ncreate /app/done/job work\n' | zkctl txn");
    proxy.before(Way::ToServer, Pick::Op(op::GET_DATA), 1, move || {
        assert!(mover.output().expect("a shell").status.success());
    });
    terminal.shows(&format!(
        "
        $ TMPDIR=$TMP/missing zkctl mirror -qy /app zk://{connect}/standby; echo $? $(zkctl ls /standby/todo)
        zkctl: /app: this is not one moment, [..] No snapshot could be taken: a temporary file in [..] ($TMPDIR): [..]
        zkctl: [..]/standby: nothing is deleted: this would delete 1 node [..]
        2 job
        $ zkctl acl set /app/todo world:anyone:ra; TMPDIR=$TMP/missing zkctl mirror -y /app /standby && zkctl diff /app /standby
        zkctl: /standby: 0 created, 1 changed, 1 deleted
        "
    ));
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
        proxy.before(Way::ToClient, Pick::Op(op::GET_DATA), reads_before, move || {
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
