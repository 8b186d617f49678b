//! A copy leaves no ACL wider than that of its source.

use std::net::{Ipv6Addr, SocketAddr};
use std::process::Stdio;
use std::sync::mpsc::channel;
use std::time::Duration;

use zookeeper_blocking::testing::{Ensemble, Release};
use zookeeper_blocking::{Acl, Client};

use super::proxy_for;
use crate::support::proxy::{Act, Pick, Way};
use crate::support::wire::{code, op};
use crate::terminal::Terminal;

/// Writes an export with a protected root to `$TMP/s`. `$LAST` is the ACL of its last node.
const SECRET: &str = r#"printf '{"path":"/s","data":"secret","acl":"ip:10.1.1.1:cdrwa,world:anyone:a","format":1}\n{"path":"/s/a","acl":"%s","count":2}\n' $LAST > $TMP/s"#;

#[test]
fn failed_import_restores_the_acls() {
    Terminal::new().shows(&format!(
        "
        $ LAST=nobody:knows:r; {SECRET}; zkctl import $TMP/s
        zkctl: create /s/a: [..]
        zkctl: /s: 1 created, 0 changed, 0 deleted
        [125]
        $ zkctl acl get /s
        ip:10.1.1.1:cdrwa
        world:anyone:a
        $ zkctl import $TMP/s
        zkctl: [..]/s: not authorized[..]
        zkctl: /s: 0 created, 0 changed, 0 deleted
        [7]
        "
    ));
}

#[test]
fn acl_that_cannot_be_restored_is_named_and_restored_by_the_next_run() {
    let terminal = Terminal::new();
    let (proxy, connect) = proxy_for(&terminal);
    // The request of the copy, and that of the clean-up.
    for _ in 0..2 {
        proxy.once(Way::ToServer, Pick::Op(op::SET_ACL), 1, Act::Refuse(code::MARSHALLING_ERROR));
    }
    terminal.shows(&format!(
        "
        $ LAST=world:anyone:r; {SECRET}; zkctl -z {connect} import $TMP/s
        zkctl: /s: may still let the copy's credentials do everything; run the command again, or set its ACL ip:10.1.1.1:cdrwa,world:anyone:a
        zkctl: set_acl /s: [..]
        [125]
        $ zkctl import $TMP/s && zkctl acl get /s
        zkctl: /s: 0 created, 1 changed, 0 deleted
        ip:10.1.1.1:cdrwa
        world:anyone:a
        "
    ));
}

#[test]
fn interrupted_import_restores_the_acls() {
    let terminal = Terminal::new();
    let acl = "world:anyone:ra";
    terminal.shows(&format!(
        r#"$ (echo '{{"path":"/s","acl":"{acl}"}}'; seq -f '{{"path":"/s/%05.0f"}}' 30000) > $TMP/s"#
    ));
    let (proxy, connect) = proxy_for(&terminal);
    let ((reached, is_reached), (signalled, is_signalled)) = (channel(), channel::<()>());
    // The first transaction lets the server catch up.
    proxy.before(Way::ToClient, Pick::Op(op::MULTI), 2, move || {
        reached.send(()).expect("the test waits");
        is_signalled.recv().expect_err("nothing is sent");
    });
    let mut command = terminal.command("exec zkctl import $TMP/s");
    let mut import =
        command.env("ZKCTL_CONNECT", connect).stderr(Stdio::null()).spawn().expect("a shell");
    is_reached.recv_timeout(Duration::from_secs(120)).expect("the first write");
    let client = Client::connect(&terminal.chroot.connect_string()).expect("a session");
    let acl_now = || client.get_acl("/s").expect("an ACL").0;
    assert_eq!(acl_now().len(), 2, "it is wider while its children are written");
    terminal.shows(&format!("$ kill -INT {}", import.id()));
    drop(signalled);
    assert_eq!(import.wait().expect("it ends").code(), Some(130));
    assert_eq!(acl_now(), [acl.parse::<Acl>().expect("an ACL")]);
}

#[test]
fn protected_copy_is_changed_by_a_user_who_may_only_change_its_acl() {
    Terminal::new().shows(
        "
        $ (zkctl create -p /a/old && zkctl cp -r /a /b && zkctl rm /a/old && zkctl create /a/new && zkctl set /a x) &> /dev/null
        $ zkctl acl set /a world:anyone:ra && zkctl acl set /b world:anyone:ra && zkctl mirror -y /a /b && zkctl diff /a /b
        zkctl: /b: 1 created, 1 changed, 1 deleted
        ",
    );
}

#[test]
fn acl_that_locks_the_user_out_is_set_although_its_answer_is_lost() {
    let terminal = Terminal::new();
    let (proxy, connect) = proxy_for(&terminal);
    proxy.once(Way::ToClient, Pick::Op(op::SET_ACL), 1, Act::LoseAndCut);
    terminal.shows(&format!(
        "
        $ zkctl create /a new world:anyone:rw && zkctl create /b old
        /a
        /b
        $ zkctl -z {connect} cp -f /a /b && zkctl diff /a /b
        zkctl: /b: 0 created, 1 changed, 0 deleted
        "
    ));
}

#[test]
fn password_in_place_of_its_hash_is_refused_unless_a_node_has_it() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; mkdir in; touch in/x; echo digest:ops:pw:cdrwa,world:anyone:cdrwa >in/zknode.acl; zkctl cp -r @in /a; zkctl ls /
        zkctl: in/zknode.acl: a digest entry needs the hash of a password; [..]; --exact takes it as it is
        $ cd $TMP; zkctl cp -r --exact @in /a && zkctl export /a | zkctl import - /b && zkctl diff /a /b
        zkctl: /a: 2 created, 0 changed, 0 deleted
        zkctl: /b: 2 created, 0 changed, 0 deleted
        "#,
    );
}

#[test]
fn empty_acl_opens_a_protected_node_only_with_exact() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; mkdir in; echo >in/zknode.acl; echo '{"path": "/a", "acl": ""}' >line; echo '{"path":"/a","acl":"","format":1,"has_acls":true,"count":1}' >export; sed 's/""/null/' export >null
        $ cd $TMP; for copy in in line export null; do zkctl cp @$copy /$copy; zkctl cp @$copy /$copy; done 2>&1 | grep -c 'an empty ACL is taken as world:anyone:cdrwa'
        8
        $ cd $TMP; for copy in in line export null; do zkctl acl set /$copy world:anyone:ra; zkctl mirror @$copy /$copy 2>&1 | grep -q 'stays different (acl)' && zkctl acl get /$copy; done | grep -c :ra
        4
        $ cd $TMP; for copy in in line export null; do zkctl mirror --exact @$copy /$copy 2>/dev/null; zkctl acl get /$copy; done | uniq
        world:anyone:cdrwa
        "#,
    );
}

#[test]
fn new_file_with_an_empty_acl_is_open_as_the_warning_says() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; mkdir in out; echo >in/zknode.acl; touch in/new; echo world:anyone:crwa >out/zknode.acl
        $ cd $TMP; zkctl cp -rf @in @out 2>&1 | grep 'empty ACL'; cat out/{,new/}zknode.acl
        zkctl: out/new: an empty ACL is taken as world:anyone:cdrwa, [..] new or open
        world:anyone:crwa
        world:anyone:cdrwa
        "#,
    );
}

/// Writes an export of a tree that only `app` may change to `$TMP/own`.
const OWNED: &str = "export ZKCTL_AUTH=digest:app:word; for node in /own /own/a; do zkctl create $node x world:anyone:r,auth::cdrwa; done >/dev/null; zkctl export /own >$TMP/own";

#[test]
fn acl_is_not_widened_for_an_owner_who_has_logged_in_with_addauth() {
    Terminal::new().shows(&format!(
        r"
        $ {OWNED}
        $ printf 'addauth digest app:word\nimport %s /back\n' $TMP/own | zkctl batch
        zkctl: /back: 2 created, 0 changed, 0 deleted
        $ zkctl stat /back --format '{{aversion}}'
        0
        "
    ));
}

#[test]
fn acl_is_not_widened_for_the_super_user() {
    Terminal::new().shows(&format!(
        "
        $ {OWNED}
        $ ZKCTL_AUTH=digest:super:test zkctl import $TMP/own /back
        zkctl: /back: 2 created, 0 changed, 0 deleted
        $ zkctl stat /back --format '{{aversion}}'
        0
        "
    ));
}

#[test]
#[ignore = "needs IPv6 on loopback; use scripts/test"]
fn restore_over_ipv6_works_on_a_server_that_refuses_such_addresses() {
    let address = SocketAddr::from((Ipv6Addr::LOCALHOST, 0));
    let server = Ensemble::builder().release(Release::V3_8_0).addresses([address]).start();
    let server = server.expect("a port of ::1");
    Terminal::on(server.connect_string()).shows(&format!(
        "
        $ {OWNED}
        $ zkctl import $TMP/own /back
        zkctl: /back: 2 created, 0 changed, 0 deleted
        "
    ));
}
