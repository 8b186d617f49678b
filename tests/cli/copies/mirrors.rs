//! What `mirror` leaves alone, and when it asks.

use super::{proxy_for, terminal_with_twins};
use crate::support::proxy::{Pick, Way};
use crate::support::wire::op;
use crate::terminal::Terminal;

#[test]
fn node_that_cannot_be_read_is_not_absent() {
    terminal_with_twins().shows(
        "
        $ zkctl --auth-file $TMP/bob acl set /from/b auth::cdrwa; zkctl rm /from/c; zkctl mirror -y /from /to
        zkctl: [..]/from/b: not authorized[..]
        zkctl: /to: 0 created, 0 changed, 1 deleted
        [7]
        $ zkctl get -n /to/b/1; zkctl diff /from /to
        v-b/1
        zkctl: [..]/from/b: not authorized[..]
        [7]
        $ zkctl cp -r /to /from
        zkctl: [..]/from/b: not authorized[..]
        zkctl: /from: 0 created, 0 changed, 0 deleted
        [7]
        $ zkctl create -p /to/old/mine '' world:anyone:w && zkctl mirror -y --exclude b /from /to; zkctl ls /to/old
        /to/old/mine
        zkctl: [..]/to/old/mine: not authorized[..]
        zkctl: /to: 0 created, 0 changed, 0 deleted
        mine
        ",
    );
}

#[test]
fn mirror_asks_before_its_first_write() {
    terminal_with_twins().shows(
        "
        $ zkctl set /from/c first; zkctl mirror /from /to
        zkctl: /to: 0 created, 1 changed, 0 deleted
        $ zkctl set /from/a new; zkctl create /from/0
        /from/0
        $ zkctl rm -r /from/b; zkctl mirror /from /to
        zkctl: this would overwrite 1 node and delete 2 nodes of /to; add --yes to do it
        [2]
        $ zkctl mirror -n /from /to
        + /to/0
        ~ /to/a (data)
        - /to/b
        - /to/b/1
        zkctl: /to: 1 to create, 1 to change, 2 to delete
        $ zkctl mirror -y /from /to && zkctl diff /from /to
        zkctl: /to: 1 created, 1 changed, 2 deleted
        $ zkctl create /from/z && zkctl mirror /from /to && zkctl mirror /from /new
        /from/z
        zkctl: /to: 1 created, 0 changed, 0 deleted
        zkctl: /new: 6 created, 0 changed, 0 deleted, 1 sequence counter advanced
        ",
    );
}

#[test]
fn mirror_deletes_no_more_than_it_has_counted() {
    let terminal = terminal_with_twins();
    let (proxy, connect) = proxy_for(&terminal);
    let (server, top) = (terminal.chroot.server(), terminal.chroot.path().to_owned());
    terminal.shows("$ zkctl export /from > $TMP/from");
    // The ACL of /to/c is the last thing that is read of the target's six nodes. They are read once
    // to see whether there are any, and once to count.
    proxy.before(Way::ToServer, Pick::Op(op::GET_ACL), 12, move || {
        server.raw().create(&format!("{top}/to/c/late"), b"", 0).expect("a new node");
    });
    terminal.shows(&format!(
        "
        $ zkctl -z {connect} mirror @$TMP/from /to
        zkctl: /to/c/late: the subtrees have changed since they were compared, and more would be lost; run the command again
        [2]
        $ zkctl exists /to/c/late
        ",
    ));
}

#[test]
fn ephemeral_nodes_stay_with_their_parents() {
    let terminal = terminal_with_twins();
    let client = super::trees::owner(&terminal.chroot.connect_string());
    terminal.shows("$ zkctl create -p /to/locks/one/old && zkctl rm /to/c\n/to/locks/one/old");
    for path in ["/to/locks/one/holder", "/to/c"] {
        let create = zookeeper_blocking::op::Create::new(path);
        client.call(create.mode(zookeeper_blocking::CreateMode::Ephemeral)).expect("a new node");
    }
    terminal.shows(
        "
        $ zkctl mirror -n /from /to 2> /dev/null
        - /to/locks/one/old
        [4]
        $ zkctl mirror -y /from /to
        zkctl: /to/c: an ephemeral node is in the way
        zkctl: /to: 2 ephemeral nodes left out
        zkctl: /to: 0 created, 0 changed, 1 deleted
        [4]
        $ zkctl ls /to/locks/one
        holder
        ",
    );
}

#[test]
fn node_that_gets_a_child_meanwhile_is_not_deleted() {
    let terminal = terminal_with_twins();
    terminal.shows("$ zkctl rm -r /from/b");
    let (proxy, connect) = proxy_for(&terminal);
    let (server, top) = (terminal.chroot.server(), terminal.chroot.path().to_owned());
    // Two transactions let the server catch up.
    proxy.before(Way::ToServer, Pick::Op(op::MULTI), 3, move || {
        server.raw().create(&format!("{top}/to/b/late"), b"", 0).expect("a new node");
    });
    Terminal::on(connect).shows(
        "
        $ zkctl mirror -y /from /to && zkctl ls /to/b
        zkctl: /to: 1 node not deleted, for children that are new
        zkctl: /to: 0 created, 0 changed, 1 deleted
        late
        ",
    );
}

#[test]
fn excluded_nodes_are_neither_copied_nor_deleted() {
    terminal_with_twins().shows(
        r#"
        $ zkctl set /from/a/1 new; zkctl rm -r /from/b; zkctl diff --exclude 1 --exclude '/to/b' /from /to
        $ zkctl mirror -y --exclude '[0-9]' /from /to && zkctl get -n /to/a/1 && zkctl ls /to/b
        zkctl: /to: 0 created, 0 changed, 0 deleted
        v-a/1
        1
        $ zkctl cp -r --exclude a/1 --exclude /to/b /to /new 2> /dev/null; zkctl ls -R /new
        /new
        /new/a
        /new/c
        $ zkctl export --exclude b --exclude 'a/*' /to | tee $TMP/part
        {"path":"/to","data":"","counter":3,"format":1,"has_acls":true,"excluded":["b","a/*"]}
        {"path":"/to/a","data":"v-a","counter":1}
        {"path":"/to/c","data":"v-c","count":3}
        $ zkctl mirror -y @$TMP/part /to
        zkctl: /to: 0 created, 0 changed, 0 deleted
        $ zkctl import --exclude c $TMP/part /other 2> /dev/null; zkctl ls /other
        a
        "#,
    );
}

#[test]
fn mistyped_pattern_is_named_once_and_before_a_question_or_a_refusal() {
    terminal_with_twins().shows(
        r#"
        $ zkctl set -c /to/local-1 x; zkctl mirror --exclude 'locl-*' --exclude c /from /to
        zkctl: --exclude 'locl-*' matches no node
        zkctl: this would overwrite 0 nodes and delete 1 node of /to; add --yes to do it
        [2]
        $ mkdir $TMP/empty; zkctl mirror -y --exclude 'locl-*' --exclude c @$TMP/empty /to
        zkctl: --exclude 'locl-*' matches no node
        zkctl: this would delete 5 nodes of /to by an incomplete source[..]
        [2]
        $ zkctl mirror --exclude 'local-*' --exclude typo /from /to
        zkctl: --exclude 'typo' matches no node
        zkctl: /to: 0 created, 0 changed, 0 deleted
        $ echo y | script -qec "zkctl --no-progress mirror --exclude 'locl-*' /from /to" /dev/null | tr -d '\r' | grep -o 'matches no node\|y/N\|1 deleted'
        matches no node
        y/N
        1 deleted
        "#,
    );
}
