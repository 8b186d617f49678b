//! Backups and restores open no protected node to anybody.

use super::proxy_for;
use crate::support::proxy::{Act, Pick, Way};
use crate::support::wire::op;
use crate::terminal::{Terminal, indented_once};

/// Returns a shell with the protected nodes /safe and /safe/key, and the open node /safe/open. `bob`
/// runs zkctl as their owner.
fn with_safe(session: &str) -> Terminal {
    let terminal = Terminal::new();
    let start = "cd $TMP; umask 022; bob='env ZKCTL_AUTH=digest:bob:word zkctl';";
    let nodes = "$ for node in /safe /safe/key; do $bob create $node secret auth::cdrwa; done >/dev/null; $bob set -c /safe/open x";
    let session = format!("{nodes}\n{}", indented_once(session));
    terminal.shows(&session.replace("$ ", &format!("$ {start} ")));
    terminal
}

#[test]
fn files_of_protected_nodes_are_private_unless_the_umask_decides() {
    with_safe(
        "
        $ $bob mirror -q /safe @all/; $bob export /safe >all.jsonl; stat -c %a all/{key,zknode.acl,open/zknode.data} all.jsonl | xargs
        600 600 644 600
        $ umask 027; $bob mirror -q /safe @team/; $bob export /safe >team.jsonl; stat -c %a team/key team.jsonl | xargs
        640 640
        $ $bob export /safe/open >open.jsonl; stat -c %a open.jsonl
        644
        $ $bob acl set /safe/open auth::cdrwa; $bob mirror -q /safe @all/; stat -c %a all/open
        600
        ",
    );
}

#[test]
fn new_node_without_an_acl_is_protected_like_its_parent() {
    with_safe(
        r#"
        $ mkdir -p in/db; echo x >in/db/password; $bob cp -qr @in /safe 2>/dev/null; zkctl get /safe/db/password 2>/dev/null
        [7]
        $ ($bob export /safe; echo '{"path":"/safe/zz","data":"added"}') | $bob import -q - /new; zkctl get -n /new/open; zkctl get /new/zz 2>/dev/null
        x
        [7]
        $ $bob cp -qr @in /safe/root; zkctl get /safe/root/db/password
        zkctl: /safe/root: open to everybody, though its parent is not, since the source states no ACL
        x
        "#,
    );
}

#[test]
fn restore_without_a_login_opens_nothing_to_the_host() {
    let terminal = with_safe("$ $bob export /safe >safe.jsonl");
    let (proxy, connect) = proxy_for(&terminal);
    let mut stranger = terminal.command("zkctl get /back; echo $? >$TMP/seen");
    proxy.before(Way::ToServer, Pick::Op(op::SET_ACL), 1, move || {
        stranger.output().expect("a shell");
    });
    terminal.shows(&format!(
        "
        $ cd $TMP; zkctl -z {connect} import -q safe.jsonl /back; cat seen; ls $XDG_STATE_HOME/zkctl
        7
        $ cd $TMP; ZKCTL_AUTH=digest:bob:word zkctl diff /safe /back
        $ cd $TMP; printf 'import -q safe.jsonl /again\\nwhoami\\n' | zkctl batch | grep digest
        [1]
        "
    ));
}

#[test]
fn killed_restore_is_finished_also_after_a_restore_to_other_servers() {
    let terminal = with_safe("$ $bob rm /safe/key; $bob export /safe >safe.jsonl");
    let (proxy, connect) = proxy_for(&terminal);
    proxy.once(Way::ToServer, Pick::Op(op::SET_ACL), 1, Act::Hold);
    let restore = format!("cd $TMP; exec zkctl -z {connect} import -q safe.jsonl /back");
    let mut restore = terminal.command(&restore).spawn().expect("a shell");
    proxy.wait_caught(1);
    restore.kill().expect("our own child");
    restore.wait().expect("our own child");
    let chroot = terminal.chroot.path();
    terminal.shows(&format!(
        "
        $ ZKCTL_AUTH=digest:bob:word zkctl acl get /back | grep -c zkctl-restore
        1
        $ cd $TMP; zkctl serve -- sh -c 'zkctl set -c {chroot} x && zkctl import -q safe.jsonl {chroot}/back' 2>/dev/null
        $ cd $TMP; zkctl import -q safe.jsonl /back && ZKCTL_AUTH=digest:bob:word zkctl diff /safe /back
        "
    ));
}

#[test]
fn counter_that_would_reorder_a_queue_fails_the_restore() {
    Terminal::new().shows(
        r#"
        $ printf '{"path":"/q","counter":501,"format":1}\n{"path":"/q/item-0000000500","count":2}\n' >$TMP/q
        $ zkctl import -q --counter-steps 100 $TMP/q 2>&1 | tail -1; echo ${PIPESTATUS[0]}
        zkctl: /q: new sequential children would come before copied ones, or collide with them
        2
        $ sed s/item-0000000500/day/ $TMP/q | zkctl import -q --counter-steps 100 - /days 2>/dev/null
        "#,
    );
}

#[test]
fn mirror_deletes_only_what_its_source_proves_absent() {
    Terminal::new().shows(
        r"
        $ cd $TMP; zkctl set -c /t/key v; mkdir -p co/.hg; touch co/.hg/requires co/old; zkctl mirror -y /t @co/ && zkctl mirror -qy @co /t && ls -A co co/.hg | xargs; zkctl ls /t
        zkctl: .hg: left out as the store of the target's checkout
        zkctl: co: 1 created, 0 changed, 1 deleted
        co: .hg key co/.hg: requires
        key
        $ printf 'create -e /mine\nmirror -y /mine /t\n' | zkctl batch
        /mine
        zkctl: line 2: /mine: an ephemeral node has no copy
        [2]
        $ cd $TMP; zkctl mirror -y @co @missing/../co/
        zkctl: missing/../co: a directory before the .. does not exist
        [2]
        $ cd $TMP; printf 'create /t/members\ncreate -e /t/members/me\nmirror -q /t @kept/ --exclude zknode.counter\n' | zkctl batch >/dev/null; ls kept/members
        zknode.data
        ",
    );
}

#[test]
fn known_field_is_refused_twice_also_beside_further_fields() {
    Terminal::new().shows(
        r#"
        $ echo '{"path":"/a","note":"","acl":"sasl:bob:cdrwa","acl":"world:anyone:cdrwa"}' | zkctl import -
        zkctl: stdin: line 1: duplicate field `acl`[..]
        [2]
        $ echo '{"path":"/a","note":"","note":"","format":1,"count":1}' | zkctl import -q -
        "#,
    );
}
