//! Backups and restores open no protected node to anybody.

use std::sync::mpsc::channel;

use super::proxy_for;
use crate::support::proxy::{Act, Pick, Way};
use crate::support::server::{Options, Server};
use crate::support::wire::{code, op};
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
        $ $bob cp -qr @in /safe/root; zkctl get /safe/root/db/password 2>/dev/null
        [7]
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

/// /db was open at its backups, and has been protected since then, with this ACL and a secret.
fn with_newer_secret(acl: &str) -> Terminal {
    with_safe(&format!(
        "
        $ zkctl set -c /db/port 5432; zkctl export /db >db.jsonl; mkdir -p db; echo world:anyone:cdrwa >db/zknode.acl
        $ zkctl set /db secret; $bob acl set /db {acl}
        "
    ))
}

const BOB: &str = "cd $TMP; ZKCTL_AUTH=digest:bob:word zkctl";

#[test]
fn restore_that_keeps_newer_data_keeps_its_acl() {
    with_newer_secret("auth::cdrwa").shows(&format!(
        "
        $ {BOB} cp -qrf @db /db 2>&1 | head -1; zkctl get /db 2>/dev/null
        zkctl: /db: stays different (data, acl)
        [7]
        $ {BOB} cp -qrf --exact @db /db; zkctl get /db
        zkctl: /db: this node is protected, but gets an ACL that lets everybody read it
        "
    ));
}

#[test]
fn restore_replaces_a_newer_secret_before_it_opens_the_node() {
    // The second owner may not write without changing the ACL.
    for (acl, acl_changes) in [("auth::cdrwa", 1), ("auth::ra", 3)] {
        let terminal = with_newer_secret(acl);
        let (proxy, connect) = proxy_for(&terminal);
        let (seen, all_seen) = channel();
        for _ in 0..acl_changes {
            let mut stranger = terminal.command("zkctl get /db");
            let seen = seen.clone();
            proxy.before(Way::ToClient, Pick::Op(op::SET_ACL), 1, move || {
                seen.send(stranger.output().expect("a shell").stdout).expect("the test waits");
            });
        }
        terminal.shows(&format!(
            "
            $ {BOB} -z {connect} import -qf db.jsonl && zkctl diff @db.jsonl /db
            zkctl: /db: this node is protected, but gets an ACL that lets everybody read it
            "
        ));
        let seen: Vec<_> = all_seen.try_iter().collect();
        assert!(!seen.is_empty() && seen.iter().all(Vec::is_empty), "{acl}: {seen:?}");
    }
}

#[test]
fn secret_that_cannot_be_replaced_stays_protected() {
    for refusal in [code::BAD_ARGUMENTS, code::MARSHALLING_ERROR] {
        let terminal = with_newer_secret("auth::ra");
        let (proxy, connect) = proxy_for(&terminal);
        // The first transaction lets the server catch up.
        proxy.once(Way::ToServer, Pick::Op(op::MULTI), 2, Act::Refuse(refusal));
        terminal.shows(&format!(
            "
            $ {BOB} -z {connect} import -qf db.jsonl 2>/dev/null || zkctl get /db 2>/dev/null
            [7]
            $ {BOB} acl get /db
            digest:bob:[..]:ra
            "
        ));
    }
}

#[test]
fn node_that_changes_its_readers_shows_each_only_their_own_data() {
    let terminal = with_safe(
        r"
        $ ZKCTL_AUTH=$'digest:bob:word\ndigest:old:word' zkctl create /to for-old auth::cdrwa
        /to
        $ ZKCTL_AUTH=$'digest:bob:word\ndigest:new:word' zkctl create /from for-new auth::cdrwa
        /from
        ",
    );
    let (proxy, connect) = proxy_for(&terminal);
    let read = "for user in old new; do echo $user $(ZKCTL_AUTH=digest:$user:word zkctl get /to 2>/dev/null); done";
    // Before the data is written, and after that.
    for (way, nth) in [(Way::ToClient, 1), (Way::ToServer, 2)] {
        let mut readers = terminal.command(&format!("{read} >>$TMP/seen"));
        proxy.before(way, Pick::Op(op::SET_ACL), nth, move || {
            readers.output().expect("a shell");
        });
    }
    terminal.shows(&format!(
        "
        $ {BOB} -z {connect} cp -qf /from /to; xargs <seen; {read} | xargs
        old new old new
        old new for-new
        "
    ));
}

#[test]
fn killed_copy_leaves_no_secret_in_a_directory_with_an_open_acl() {
    with_safe(
        "
        $ $bob mirror -q /safe/key @out/; $bob acl set /safe/key world:anyone:cdrwa; head -c 99999 /dev/zero | zkctl set /safe/key -
        $ (ulimit -c 0 -f 8; zkctl mirror -q /safe/key @out; :) 2>/dev/null; cat out/zknode.{data,acl}
        secretdigest:bob:[..]
        ",
    );
}

#[test]
fn files_without_acls_are_private_if_a_node_may_be_protected() {
    with_safe(
        "
        $ $bob mirror -q --no-acl /safe @a/; $bob export --no-acl /safe >a.jsonl; stat -c %a a/key a.jsonl | xargs
        600 600
        $ $bob mirror -q /safe @b/; zkctl cp -qr --no-acl @b @c/; stat -c %a c/{key,open} | xargs
        600 644
        $ zkctl set -c /public/key x; zkctl mirror -q --no-acl /public @d/; zkctl export --no-acl /public >d.jsonl; stat -c %a d/key d.jsonl | xargs
        644 644
        $ $bob set /public/key secret; $bob mirror -qy --no-acl /public @d/; stat -c %a d/key
        600
        ",
    );
}

#[test]
fn new_top_node_and_its_missing_parents_inherit_unless_the_copy_is_exact() {
    with_safe(
        r#"
        $ $bob create /sets '' world:anyone:r,auth::cdrwa; mkdir in; touch in/file; echo '{"path":"/x"}' >line
        /sets
        $ $bob cp -qr @in /sets/team/a; $bob import -q line /sets/b 2>/dev/null; $bob -z $ZKCTL_CONNECT/sets/chroot cp -qr @in /c
        $ for node in team team/a team/a/file b chroot chroot/c/file; do zkctl acl get /sets/$node | xargs; done | uniq -c | xargs
        6 world:anyone:r digest:bob:[..]:cdrwa
        $ $bob cp -qr --exact @in /sets/exact; zkctl acl get /sets/exact/file
        zkctl: /sets/exact: open to everybody, though its parent is not, since the source's nodes count as open
        world:anyone:cdrwa
        $ $bob create /box '' world:anyone:c,auth::cdrwa; zkctl cp -qr @in /box/a; $bob ls /box
        /box
        zkctl: /box: a new child would inherit this ACL, which you may not read; [..]
        "#,
    );
}

#[test]
fn backup_of_open_nodes_stays_open_but_opens_no_existing_node() {
    with_safe(
        r#"
        $ zkctl set -c /app/part/x 1; zkctl set -c /app/key 2; zkctl mirror -q /app @out/; zkctl cp -qr @out @second/
        $ for copy in out out/part second; do $bob cp -qr @$copy /safe/${copy#*/}; zkctl acl get /safe/${copy#*/}; done 2>/dev/null | uniq -c | xargs
        3 world:anyone:cdrwa
        $ $bob rm -r /safe/part; $bob mirror -qy @out /safe; for node in '' /key /part/x; do zkctl get /safe$node 2>/dev/null; echo $?; done | xargs
        7 7 7
        $ sed -i s/cdrwa/r/ out/zknode.acl; zkctl cp -qr @out /edited
        zkctl: out/zknode.acl: the file has no ACL for its directory, such as world:anyone:r
        [2]
        "#,
    );
}

#[test]
fn mirror_lets_an_older_backup_state_open_nodes_but_no_checkout() {
    Terminal::new().shows(
        r#"
        $ cd $(mktemp -d -p /tmp); zkctl set -c /app/key 1; mkdir -p old repo/.git; touch {old,repo}/key; for to in old repo; do zkctl mirror -q /app @$to; done; ls */zknode.acl; rm -r "$PWD"
        old/zknode.acl
        "#,
    );
}

#[test]
fn mirror_reports_the_acl_file_that_it_adds_to_an_older_backup() {
    Terminal::new().shows(
        r#"
        $ zkctl set -c /app/key 1; mkdir $TMP/old; printf 1 >$TMP/old/key; ln -s $(mktemp -d -p /tmp) $TMP/outside; mv $TMP/old $TMP/outside/
        $ cd $TMP/outside; zkctl mirror --dry-run /app @old 2>errors; cat errors; ls old
        ~ old (acl)
        zkctl: old/zknode.acl: a new file, which states that the nodes are open
        zkctl: old: 0 to create, 1 to change, 0 to delete
        key
        $ cd $TMP/outside; zkctl mirror /app @old; ls old | xargs
        zkctl: old/zknode.acl: a new file, which states that the nodes are open
        zkctl: old: 0 created, 1 changed, 0 deleted
        key zknode.acl
        $ cd -P $TMP/outside; zkctl mirror /app @old; rm -r "$PWD"
        zkctl: old: 0 created, 0 changed, 0 deleted
        "#,
    );
}

#[test]
fn line_without_an_acl_below_a_private_line_is_refused_before_the_first_write() {
    with_safe(
        r#"
        $ printf '%s\n' '{"path":"/s","acl":"auth::cdrwa"}' '{"path":"/s/deep/password","data":"x"}' >hand
        $ $bob import hand 2>&1 | tail -1; zkctl exists /s
        zkctl: hand: line 2: this node has no acl, [..] line 1; give this line an acl, or pass --exact if it is meant to be open
        [1]
        $ sed 's/"data"/"acl":"",&/' hand | $bob import - 2>/dev/null; echo $?; (head -1 hand; $bob export --no-acl /safe | sed s,/safe,/s/safe,) | $bob import - 2>/dev/null
        2
        [2]
        $ (sed 's/"data"/"acl":"auth::r",&/' hand | $bob import - /stated; sed '1s/}/,"inherit_acl":true}/' hand | $bob import - /inherited; $bob import --exact hand /exact; sed s/auth::/world:anyone:/ hand | zkctl import - /public) 2>/dev/null
        $ for top in stated inherited exact public; do zkctl get /$top/deep/password &>/dev/null; echo $?; done | xargs
        7 7 0 0
        $ $bob import --exclude deep hand 2>/dev/null; $bob ls /s
        "#,
    );
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn refused_temporary_login_does_not_fail_the_next_restore() {
    let flag = "-Dzookeeper.DigestAuthenticationProvider.enabled=false";
    let server = Server::with(&Options::new().flag(flag));
    Terminal::on(server.connect_string()).shows(
        r#"
        $ cd $TMP; mkdir in; touch in/x; echo world:anyone:r >in/zknode.acl; zkctl cp -r @in /a
        zkctl: the servers reject the temporary digest credentials [..]; authenticate with --auth-file, or pass --no-acl
        [7]
        $ cd $TMP; zkctl cp -r --no-acl @in /a
        zkctl: /a: 2 created, 0 changed, 0 deleted
        "#,
    );
}
