//! `mv`, and subtrees that overlap.

use crate::copies::proxy_for;
use crate::support::proxy::{Pick, Proxy, Way};
use crate::support::wire::op;
use crate::terminal::Terminal;

#[test]
fn small_move_is_one_transaction() {
    Terminal::new().shows(
        r#"
        $ zkctl set -c /a/q/x 1; zkctl rm $(zkctl create -s /a/q/); zkctl acl set /a/q/x world:anyone:r
        $ zkctl mv /a /new/b
        zkctl: /a: 3 nodes moved in one transaction
        $ for node in /new /new/b /new/b/q/x; do zkctl stat --format '{czxid}' $node; done | uniq | wc -l
        1
        $ zkctl ls /; zkctl acl get /new/b/q/x; zkctl create -s /new/b/q/
        new
        world:anyone:r
        /new/b/q/0000000002
        "#,
    );
}

#[test]
fn large_move_copies_and_then_deletes() {
    Terminal::new().shows(
        r#"
        $ for name in x y; do head -c 600000 /dev/zero | zkctl set -c /a/$name -; done
        $ zkctl mv -n /a /b >/dev/null
        zkctl: /b: 3 to create, 0 to change, 0 to delete
        zkctl: /a: 3 nodes to delete
        $ zkctl mv /a /b; zkctl ls /; zkctl get /b/y | wc -c
        zkctl: /b: 3 created, 0 changed, 0 deleted
        zkctl: /a: 3 nodes deleted after the copy, not in one transaction
        b
        600000
        $ zkctl set -c /c/x other; zkctl mv /c /b
        zkctl: /b: the node exists already (-f merges the subtrees)
        [4]
        $ zkctl mv -f /c /b 2>/dev/null; zkctl ls /; zkctl ls /b; zkctl get /b/x
        b
        x
        y
        other
        "#,
    );
}

#[test]
fn move_that_cannot_be_whole_changes_nothing() {
    let terminal = Terminal::new();
    let holder = zookeeper_blocking::Client::connect(&terminal.chroot.connect_string()).unwrap();
    holder.ensure_path("/locks").unwrap();
    let ephemeral = zookeeper_blocking::CreateMode::Ephemeral;
    holder.call(zookeeper_blocking::op::Create::new("/locks/held").mode(ephemeral)).unwrap();
    terminal.shows(
        r#"
        $ zkctl mv /locks /b
        zkctl: /locks/held: an ephemeral node cannot be moved; nothing is deleted
        [2]
        $ zkctl set -c /secret/x ''; zkctl acl set /secret/x world:anyone:a; zkctl mv /secret /b
        zkctl: get_data /secret/x: not authorized[..]
        [7]
        $ zkctl set -c /fixed/x ''; zkctl acl set /fixed world:anyone:cra; zkctl mv /fixed /b/c
        zkctl: delete /fixed/x: [..] not authorized[..]
        [7]
        $ zkctl ls /
        fixed
        locks
        secret
        "#,
    );
}

#[test]
fn overlap_is_noticed_however_the_servers_are_named() {
    Terminal::new().shows(
        r#"
        $ zkctl set -c /p/a/1 ''; zkctl mv /p /p/a/b
        zkctl: one of the subtrees contains the other
        [2]
        $ zkctl mirror -y /p/a "zk://${ZKCTL_CONNECT/127.0.0.1/localhost}/p"
        zkctl: one of the subtrees contains the other
        [2]
        $ mkdir $TMP/zkctl; printf '[profile.same]\nconnect = "%s/p"\n' $ZKCTL_CONNECT >$TMP/zkctl/config.toml
        $ XDG_CONFIG_HOME=$TMP zkctl mirror -y same:/a /p
        zkctl: one of the subtrees contains the other
        [2]
        $ XDG_CONFIG_HOME=$TMP zkctl mv same:/a /pa 2>/dev/null; zkctl find /
        /
        /p
        /pa
        /pa/1
        "#,
    );
}

#[test]
fn source_stays_until_its_counter_is_carried_over() {
    Terminal::new().shows(
        r#"
        $ echo '{"path":"/q","counter":20000}' | zkctl import - 2>/dev/null; zkctl mv --counter-steps 10 /q /moved
        zkctl: /moved: the next sequential child gets the number 0, not 20000 [..]
        zkctl: /moved: 1 created, 0 changed, 0 deleted
        zkctl: /q: not deleted, since the copy lacks a sequence counter; mv -f continues
        [2]
        $ zkctl mv -f /q /moved 2>/dev/null; zkctl ls /; zkctl create -s /moved/
        moved
        /moved/0000020000
        "#,
    );
}

/// Returns a proxy that replaces /old/a before the nth frame of this operation. Both nodes have
/// the version 0.
fn replacing_proxy(terminal: &Terminal, way: Way, operation: i32, nth: usize) -> Proxy {
    terminal.shows("$ zkctl create -p /old/a first\n/old/a");
    let proxy = Proxy::start(terminal.chroot.server().address());
    let mut replace = terminal.command("zkctl rm /old/a && zkctl create /old/a second");
    proxy.before(way, Pick::Op(operation), nth, move || {
        assert!(replace.output().expect("a shell").status.success());
    });
    proxy
}

#[test]
fn small_move_spares_a_node_that_was_deleted_and_created_again() {
    let terminal = Terminal::new();
    let proxy = replacing_proxy(&terminal, Way::ToClient, op::GET_ACL, 1);
    let servers = format!("{}{}", proxy.connect_string(), terminal.chroot.path());
    terminal.shows(&format!(
        "
        $ zkctl -z {servers} mv /old/a /new
        zkctl: /old/a: somebody else has deleted the node and created it again
        [6]
        $ zkctl ls /; zkctl get -n /old/a
        old
        second
        "
    ));
}

/// `mv` deletes 1,000 nodes at a time, and begins with the last names.
#[test]
fn large_move_spares_a_node_that_was_replaced_while_it_deleted_others() {
    let terminal = Terminal::new();
    // Four transactions let the server catch up.
    let proxy = replacing_proxy(&terminal, Way::ToServer, op::MULTI, 5);
    let source = format!("zk://{}{}/old", proxy.connect_string(), terminal.chroot.path());
    terminal.shows(&format!(
        "
        $ seq -f 'create /old/b%g x' 1000 | zkctl txn >/dev/null; zkctl mv -q {source} /new
        zkctl: [..]/old/a: somebody else has deleted the node and created it again
        zkctl: [..]/old: copied, but not all of it is deleted
        [6]
        $ zkctl ls /old; zkctl get -n /old/a; zkctl get -n /new/a
        a
        second
        first
        "
    ));
}

/// Moves a queue from /old to /new, and runs a line after its nodes were copied.
fn move_disturbed_by(line: &str) -> Terminal {
    let terminal = Terminal::new();
    let proxy = Proxy::start(terminal.chroot.server().address());
    let mut other = terminal.command(line);
    // Two transactions let the server catch up.
    proxy.before(Way::ToClient, Pick::Op(op::MULTI), 3, move || {
        other.output().expect("a shell");
    });
    let target = format!("zk://{}{}/new", proxy.connect_string(), terminal.chroot.path());
    terminal.shows(&format!(
        "$ zkctl queue put /old 1 2 3; zkctl set -c /old/z ''; ! zkctl mv /old {target} 2>/dev/null"
    ));
    terminal
}

#[test]
fn job_that_was_taken_during_a_move_is_named() {
    move_disturbed_by("zkctl queue take /old").shows(
        r#"
        $ zkctl mv -f /old /new
        zkctl: /new: keeps 1 node that /old lacks, such as /new/entries/[..]
        ...
        "#,
    );
}

#[test]
fn job_that_was_taken_after_a_failed_move_is_named() {
    move_disturbed_by("zkctl set /old changed").shows(
        r#"
        $ zkctl queue take /old >/dev/null; zkctl mv -f /old /new
        zkctl: /new: keeps 1 node that /old lacks, such as /new/entries/[..]
        ...
        "#,
    );
}

#[test]
fn move_keeps_the_copies_that_another_move_relies_on() {
    move_disturbed_by("zkctl mv -f /old /new").shows(
        r#"
        $ zkctl ls /; zkctl ls /new/entries | wc -l
        new
        3
        "#,
    );
}

#[test]
fn move_keeps_the_copies_that_a_move_of_a_part_relies_on() {
    for line in [
        "zkctl mv -f /old/entries /new/entries",
        "item=entries/$(zkctl ls /old/entries | head -1); zkctl mv -f /old/$item /new/$item",
        "item=entries/$(zkctl ls /old/entries | tail -1); zkctl mv -f /old/$item /new/$item",
    ] {
        move_disturbed_by(line).shows("$ zkctl ls /new/entries | wc -l\n3");
    }
}

#[test]
fn move_without_force_spares_a_target_that_is_created_after_its_check() {
    for (data, children) in [("", ""), ("", "b"), ("theirs", ""), ("theirs", "a")] {
        let terminal = Terminal::new();
        terminal.shows("$ zkctl set -c /old/a ours");
        let (proxy, target) = proxy_for(&terminal);
        let mut create = terminal.command(&format!(
            "zkctl create /new '{data}' && for name in {children}; do zkctl create /new/$name; done"
        ));
        proxy.before(Way::ToClient, Pick::Op(op::EXISTS), 1, move || {
            assert!(create.output().expect("a shell").status.success());
        });
        terminal.shows(&format!(
            "
            $ zkctl mv /old zk://{target}/new
            zkctl: [..]/new: the node exists already (-f merges the subtrees)
            [4]
            $ zkctl get -n /old/a; echo data=$(zkctl get /new) children=$(zkctl ls /new)
            ours
            data={data} children={children}
            "
        ));
    }
}
