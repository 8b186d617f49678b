//! One node: create, read, write and delete.

use crate::support::proxy::{Kind, Proxy};
use crate::support::wire::op;
use crate::terminal::Terminal;

#[test]
fn nodes_are_created_read_written_and_deleted() {
    Terminal::new().shows(
        "
        $ zkctl create /a one
        /a
        $ zkctl create -p /a/b/c
        /a/b/c
        $ zkctl create -s /a/item- x
        /a/item-0000000001
        $ zkctl ls a
        b
        item-0000000001
        $ zkctl ls -R /a
        /a
        /a/b
        /a/b/c
        /a/item-0000000001
        $ zkctl get /a
        one
        $ echo two | zkctl set /a -
        $ zkctl get /a
        two
        $ zkctl set -v 0 /a three
        zkctl: /a: somebody else has changed the node: its version differs
        [6]
        $ zkctl rm /a
        zkctl: /a: the node has children (rm -r deletes them too)
        [5]
        $ zkctl rm -r /a
        $ zkctl exists /a
        [1]
        $ zkctl get /a
        zkctl: /a: no such node
        [3]
        $ zkctl rm -f /a
        $ zkctl create /a/b
        zkctl: /a/b: the parent does not exist (-p creates it)
        [3]
        ",
    );
}

#[test]
fn missing_node_of_the_connect_string_is_told_from_a_missing_root() {
    Terminal::new().shows(
        "
        $ zkctl -z $ZKCTL_CONNECT/new ls /
        zkctl: the path at the end of the connect string does not exist (create -p creates it)
        [3]
        $ zkctl -z $ZKCTL_CONNECT/new create -p /a
        /a
        $ zkctl -z $ZKCTL_CONNECT/new ls /
        a
        ",
    );
}

#[test]
fn variable_without_a_value_does_not_mean_the_root() {
    Terminal::new().shows(
        r#"
        $ zkctl create /a && zkctl rm -ry "$NOTHING"
        /a
        error: a value is required for '<PATH>...' but none was supplied

        For more information, try '--help'.
        [2]
        $ zkctl mirror -y "$NOTHING" /a 2>&1 | head -1
        error: invalid value '' for '<FROM>': the path is empty
        $ echo 'rm -ry ""' | zkctl batch
        zkctl: line 1: a value is required for '<PATH>...' but none was supplied
        [2]
        $ zkctl ls
        a
        "#,
    );
}

#[test]
fn metadata_is_printed_as_text_json_and_by_a_template() {
    Terminal::new().shows(
        r#"
        $ zkctl create /a one
        /a
        $ zkctl stat /a
        cZxid = 0x[..]
        ctime = 20[..]Z
        mZxid = 0x[..]
        mtime = 20[..]Z
        pZxid = 0x[..]
        cversion = 0
        dataVersion = 0
        aclVersion = 0
        ephemeralOwner = 0x0
        dataLength = 3
        numChildren = 0
        $ zkctl get /a --json
        {"path":"/a","data":"one","stat":{"czxid":"0x[..]","mzxid":"0x[..]","pzxid":"0x[..]","ctime":"[..]Z","mtime":"[..]Z","ctime_ms":[..],"mtime_ms":[..],"version":0,"cversion":0,"aversion":0,"ephemeral_owner":"0x0","data_length":3,"num_children":0}}
        $ zkctl stat /a --format '{path}\t{version}'
        /a	0
        $ printf '\xff\x00' | zkctl set /a -
        $ zkctl get /a --json | head -c 29
        {"path":"/a","data_b64":"/wA=
        $ zkctl set --base64 /a AAE= && zkctl get /a | od -An -tx1
         00 01
        "#,
    );
}

#[test]
fn stat_is_read_without_the_names_of_the_children() {
    let terminal = Terminal::new();
    let proxy = Proxy::start(terminal.chroot.server().address());
    let connect = format!("{}{}", proxy.connect_string(), terminal.chroot.path());
    Terminal::on(connect).shows(
        r"
        $ zkctl set -c -s /a x --format '{data_length}' && zkctl create /a/b
        1
        /a/b
        $ zkctl stat /a --format '{num_children}'
        1
        $ printf 'cd /a\npwd\ncd /missing\n' | zkctl batch
        /a
        zkctl: line 3: /missing: no such node
        [3]
        $ zkctl stat /missing
        zkctl: /missing: no such node
        [3]
        $ printf 'stat /missing\nsync /\n' | zkctl zkcli
        zkctl: line 1: /missing: no such node
        $ zkctl -z $ZKCTL_CONNECT/missing stat /
        zkctl: the path at the end of the connect string does not exist (create -p creates it)
        [3]
        ",
    );
    let lists = [op::GET_CHILDREN, op::GET_CHILDREN2].map(Kind::Op);
    assert!(proxy.seen().iter().all(|seen| !lists.contains(&seen.kind)), "{:?}", proxy.seen());
}
