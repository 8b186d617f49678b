//! `acl`, `quota`, and logins.

use std::sync::mpsc;
use std::time::Duration;

use zookeeper_blocking::{Acl, Client, CreateMode, Version};

use crate::support::certificates::certificates;
use crate::support::proxy::{Pick, Proxy, Way};
use crate::support::server::{Options, Server, fresh_chroot};
use crate::support::wire::op;
use crate::terminal::Terminal;

#[test]
fn access_control_lists_are_changed_entry_by_entry() {
    Terminal::new().shows(
        r#"
        $ zkctl create /a x world:anyone:cdrwa,ip:127.0.0.1:r && zkctl create /a/b
        /a
        /a/b
        $ zkctl acl get /a
        world:anyone:cdrwa
        ip:127.0.0.1:r
        $ zkctl acl add /a ip:127.0.0.1:rw,ip:10.0.0.0/8:r
        $ zkctl acl rm /a ip:10.0.0.0/8:r
        $ zkctl acl get /a --json
        {"scheme":"world","id":"anyone","permissions":"cdrwa"}
        {"scheme":"ip","id":"127.0.0.1","permissions":"rw"}
        $ zkctl acl set -v 7 /a world:anyone:r
        zkctl: /a: somebody else has changed the node: its version differs
        [6]
        $ zkctl acl set -R /a ip:127.0.0.1:cdrwa && zkctl acl get /a/b
        ip:127.0.0.1:cdrwa
        $ zkctl acl rm /a ip:127.0.0.1:r
        zkctl: set_acl /a: [..]
        [..]
        $ zkctl acl set /a world:anyone:x
        error: invalid value 'world:...' for '<ACL>': expected scheme:id:permissions such as world:anyone:r, with permissions of the letters cdrwa

        For more information, try '--help'.
        [2]
        $ zkctl acl add /a digest:bob:secret:r
        zkctl: a digest entry needs the hash of a password; for your own, authenticate with --auth-file and use auth::r
        [2]
        $ zkctl acl set /a world:anyone:r && zkctl set /a y
        zkctl: set_data /a: [..]
        [7]
        "#,
    );
}

#[test]
fn removal_of_an_entry_that_no_server_stores_gets_one_note() {
    let note = "zkctl: an entry with `auth`, or with a password in place of its hash, has matched \
                nothing; `acl get` shows the stored entries";
    Terminal::new().shows(&format!(
        "
        $ zkctl create -p /a/b && ZKCTL_AUTH=digest:bo:secret zkctl acl add -R /a auth::cdrwa
        /a/b
        $ ZKCTL_AUTH=digest:bo:secret zkctl acl rm /a auth::cdrwa
        {note}
        $ zkctl acl rm /a digest:bo:secret:cdrwa
        {note}
        $ zkctl acl rm -R /a auth:bo:secret:cdrwa,digest:bo:secret:cdrwa
        {note}
        $ stored=$(zkctl acl get /a | grep ^digest) && zkctl acl rm /a $stored && zkctl acl rm /a $stored
        $ zkctl acl get /a
        world:anyone:cdrwa
        "
    ));
}

#[test]
fn password_that_another_client_has_stored_as_a_hash_is_removed_without_a_note() {
    let terminal = Terminal::new();
    let other = Client::connect(&terminal.chroot.connect_string()).expect("serves");
    let acl = [Acl::open(), "digest:bo:secret:r".parse().expect("an entry")];
    other.ensure_path("/a/b").expect("created");
    other.set_acl("/a/b", acl, Version::Any).expect("set");
    terminal.shows(
        "
        $ zkctl acl rm -R /a digest:bo:secret:r && zkctl acl get /a/b
        world:anyone:cdrwa
        ",
    );
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn quotas_are_set_and_removed() {
    Terminal::new().shows(
        r#"
        $ zkctl create -p /a/b 12345
        /a/b
        $ zkctl quota get /a
        [1]
        $ zkctl quota set /a -n 100 -B 1000
        $ zkctl quota get /a
                      USED        LIMIT   HARD LIMIT
        nodes            2          100            -
        bytes            5            -         1000
        $ zkctl quota set /a -n -1 -b 10
        $ zkctl quota get /a --json
        {"path":"/a","what":"nodes","used":2,"limit":null,"hard_limit":null}
        {"path":"/a","what":"bytes","used":5,"limit":10,"hard_limit":1000}
        $ zkctl quota set /a/b -n 1
        zkctl: [..]/a has a quota already, and quotas cannot be nested
        [2]
        $ zkctl quota rm /a && zkctl quota set /a/b -n 1 && zkctl quota set /a -n 1
        zkctl: [..]/a/b has a quota already, and quotas cannot be nested
        [2]
        $ zkctl quota set /nothing -n 1
        zkctl: /nothing: no such node
        [3]
        $ zkctl quota rm /a/b && zkctl quota rm /a/b
        [1]
        "#,
    );
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn half_of_a_quota_is_completed_or_removed() {
    let server = Server::with(&Options::new().flag("-Dzookeeper.enforceQuota=true"));
    for half in ["limits", "stats"] {
        let create_half =
            format!("zkctl create -p /zookeeper/quota/{half}/zookeeper_{half} count=9,bytes=9");
        Terminal::on(server.connect_string()).shows(&format!(
            "
            $ zkctl set -c /{half}/old ''; {create_half} >/dev/null; zkctl quota set /{half} -N 3
            $ for name in a b; do zkctl create /{half}/$name 2>/dev/null; done; zkctl ls /{half} | xargs
            /{half}/a
            a old
            $ zkctl quota rm /{half}; {create_half} >/dev/null; zkctl quota rm /{half}
            $ zkctl ls /zookeeper/quota; zkctl quota rm /{half}
            [1]
            "
        ));
    }
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn each_way_to_log_in_is_in_the_help_and_works() {
    let server = Server::with(&Options::new().mtls().sasl());
    let terminal = Terminal::on(format!("localhost:{}", server.port()));
    let jaas = "Client { a.DigestLoginModule required username=bob password=\"bob-secret\"; };";
    std::fs::write(terminal.directory.join("jaas"), jaas).expect("our own directory");
    let (ca, both) = (certificates().ca.display(), certificates().client.both.display());
    terminal.shows(&format!(
        "
        $ zkctl --help | tr -s ' \\n' ' ' | grep -o 'sasl:USER:PASSWORD, kerberos'
        sasl:USER:PASSWORD, kerberos
        $ ZKCTL_AUTH=sasl:alice:alice-secret zkctl whoami | grep -c alice
        1
        $ zkctl --jaas $TMP/jaas whoami | grep -c bob
        1
        $ ZKCTL_JAAS=$TMP/jaas zkctl --ca {ca} --cert {both} whoami | grep -c 'bob\\|x509'
        2
        $ ZKCTL_AUTH=kerberos:bob:file zkctl whoami
        zkctl: $ZKCTL_AUTH: line 1: credentials must be [..]; for a keytab, use --jaas
        [2]
        "
    ));
}

#[test]
fn whole_subtree_is_handed_to_another_user() {
    Terminal::new().shows(
        r#"
        $ zkctl set -c /a/b/c 1; zkctl set -c /a/d 1; zkctl acl set -R /a world:anyone:a
        $ for node in /a /a/b /a/b/c /a/d; do zkctl acl get $node; done | uniq
        world:anyone:a
        "#,
    );
}

/// Shows `expected`. Between the list and the change of the `nth` node, another client creates the
/// nodes of `late` anew. The order of the nodes is /a/jobs/1, /a/jobs, /a/waiting, /a.
fn shows_with_late_nodes(nth: usize, late: &'static [&str], expected: &str) {
    let chroot = fresh_chroot();
    let other = Client::connect(&chroot.connect_string()).expect("serves");
    other.ensure_path("/a/jobs/1").expect("created");
    other.ensure_path("/a/waiting").expect("created");
    let proxy = Proxy::start(chroot.server().address());
    let (listed, is_listed) = mpsc::channel();
    proxy.before(Way::ToClient, Pick::Op(op::GET_CHILDREN2), nth, move || _ = listed.send(()));
    proxy.before(Way::ToServer, Pick::Op(op::SET_ACL), nth, move || {
        is_listed.recv_timeout(Duration::from_secs(60)).expect("a list precedes the change");
        for path in late {
            _ = other.delete(path, Version::Any);
            other.ensure_path(path).expect("still open");
        }
    });
    Terminal::on(format!("{}{}", proxy.connect_string(), chroot.path())).shows(expected);
}

#[test]
fn nodes_that_are_created_during_a_recursive_change_get_the_new_acl() {
    const LATE: [&str; 4] = ["/a/late/child", "/a/jobs/late", "/a/jobs/1", "/a/waiting/late"];
    shows_with_late_nodes(
        2,
        &LATE,
        "
        $ zkctl acl set -R /a world:anyone:ra
        $ for node in $(zkctl find /a); do zkctl acl get $node; done | uniq -c | tr -d ' '
        8world:anyone:ra
        ",
    );
    shows_with_late_nodes(
        2,
        &LATE,
        "
        $ zkctl acl add -R /a ip:127.0.0.1:r
        $ for node in $(zkctl find /a); do zkctl acl get $node; done | grep -c ip:
        8
        ",
    );
}

#[test]
fn late_nodes_are_handed_to_another_user_too() {
    shows_with_late_nodes(
        1,
        &["/a/late/child", "/a/jobs/late"],
        "
        $ zkctl acl set -R /a world:anyone:a
        $ for node in /a /a/jobs /a/jobs/late /a/late /a/late/child; do zkctl acl get $node; done | uniq
        world:anyone:a
        ",
    );
}

#[test]
fn recursive_change_names_a_parent_whose_new_children_it_may_not_list() {
    shows_with_late_nodes(
        2,
        &["/a/jobs/late"],
        "
        $ zkctl acl set -R /a world:anyone:a
        zkctl: /a/jobs: children were created during the change, and keep their ACLs[..]
        [7]
        $ for node in /a /a/jobs /a/jobs/1 /a/waiting; do zkctl acl get $node; done | uniq
        world:anyone:a
        ",
    );
}

/// A server may admit a create by the old ACL, and commit it after the change. Here the new ACL
/// admits the create instead, and the node appears at the last moment that a server allows: just
/// before a `sync` returns.
#[test]
fn node_that_is_committed_just_after_its_parents_change_gets_the_new_acl() {
    for change in ["set -R /a ip:127.0.0.1:cdrwa", "rm -R /a world:anyone:r"] {
        let chroot = fresh_chroot();
        let acl = [Acl::open(), "ip:127.0.0.1:cdrwa".parse().expect("an entry")];
        let other = Client::connect(&chroot.connect_string()).expect("serves");
        let other = other.with_default_acl(acl);
        other.ensure_path("/a/first").expect("created");
        let proxy = Proxy::start(chroot.server().address());
        proxy.before(Way::ToServer, Pick::Op(op::SYNC), 1, move || {
            other.ensure_path("/a/late").expect("created");
        });
        Terminal::on(format!("{}{}", proxy.connect_string(), chroot.path())).shows(&format!(
            "
            $ zkctl acl {change}
            $ zkctl acl get /a/late
            ip:127.0.0.1:cdrwa
            "
        ));
    }
}

#[test]
fn private_nodes_that_the_new_owner_creates_after_the_change_fail_no_hand_over() {
    for change in ["set -R /a world:anyone:cdr", "add -R /a ip:10.0.0.1:r"] {
        let chroot = fresh_chroot();
        let owner = Client::connect(&chroot.connect_string()).expect("serves");
        owner.ensure_path("/a/again").expect("created");
        let owner = owner.with_default_acl(["ip:10.0.0.1:cdrwa".parse().expect("an entry")]);
        let proxy = Proxy::start(chroot.server().address());
        proxy.before(Way::ToServer, Pick::Op(op::SYNC), 1, move || {
            owner.delete("/a/again", Version::Any).expect("deleted");
            for path in ["/a/again", "/a/new"] {
                owner.create(path, "", CreateMode::Persistent).expect("created");
            }
        });
        Terminal::on(format!("{}{}", proxy.connect_string(), chroot.path()))
            .shows(&format!("$ zkctl acl {change}\n$ zkctl ls /a\nagain\nnew"));
    }
}

#[test]
fn only_a_node_that_has_had_a_child_is_listed_after_its_change() {
    let chroot = fresh_chroot();
    let other = Client::connect(&chroot.connect_string()).expect("serves");
    for path in ["/a/1", "/a/2", "/a/3", "/a/emptied/gone"] {
        other.ensure_path(path).expect("created");
    }
    other.delete("/a/emptied/gone", Version::Any).expect("deleted");
    let proxy = Proxy::start(chroot.server().address());
    Terminal::on(format!("{}{}", proxy.connect_string(), chroot.path()))
        .shows("$ zkctl acl set -R /a world:anyone:ra");
    let sent = proxy.counts().to_server.ops;
    let counts = [op::SET_ACL, op::SYNC, op::GET_CHILDREN2].map(|op| sent.get(&op).copied());
    assert_eq!(counts, [5, 2, 5 + 2].map(Some));
}

/// The root starts with the child `/zookeeper` and the `cversion` -1.
#[test]
fn root_with_children_at_cversion_0_is_listed_after_its_change() {
    let server = Server::start();
    let other = Client::connect(&server.connect_string()).expect("serves");
    other.ensure_path("/first").expect("created");
    assert_eq!(other.get_data("/").expect("read").1.cversion, 0);
    let proxy = Proxy::start(server.address());
    // Each of the five nodes is listed with its change, and the two parents again afterwards.
    proxy.before(Way::ToServer, Pick::Op(op::GET_CHILDREN2), 5 + 2, move || {
        other.ensure_path("/late").expect("created");
    });
    Terminal::on(proxy.connect_string()).shows(
        "
        $ zkctl acl set -R / ip:127.0.0.1:cdrwa
        zkctl: set_acl /zookeeper/config: [..]
        [7]
        $ zkctl acl get /late
        ip:127.0.0.1:cdrwa
        ",
    );
}

#[test]
fn hand_over_succeeds_if_a_node_is_created_again_before_its_change() {
    // While another node is changed, and between the node's own list and its change.
    for nth in [1, 3] {
        shows_with_late_nodes(
            nth,
            &["/a/waiting"],
            "
            $ zkctl acl set -R /a world:anyone:r,ip:10.0.0.1:a
            $ for node in $(zkctl find /a); do zkctl acl get $node; done | grep -c ip:
            4
            ",
        );
    }
    shows_with_late_nodes(3, &["/a/waiting"], "$ zkctl acl set -R /a ip:10.0.0.1:cdrwa");
}

/// Only the super user may change `/zookeeper/config`, whose ACL has the version -1.
#[test]
fn recursive_change_of_the_root_goes_on_after_the_servers_configuration() {
    let server = Server::start();
    Terminal::on(server.connect_string()).shows(
        "
        $ zkctl create /zuul; zkctl acl add -R / ip:127.0.0.1:cdrwa
        /zuul
        zkctl: set_acl /zookeeper/config: [..]
        [7]
        $ zkctl acl rm -R / world:anyone:r
        zkctl: /zookeeper/config: this system node keeps its ACL, because no entry would remain
        [7]
        $ zkctl acl get /; zkctl acl get /zuul; zkctl acl get /zookeeper/config
        ip:127.0.0.1:cdrwa
        ip:127.0.0.1:cdrwa
        world:anyone:r
        $ zkctl acl add -R / ip:10.0.0.1:r 2>/dev/null; zkctl acl rm -R / ip:10.0.0.1:r
        zkctl: set_acl /zookeeper/config: [..]
        [7]
        $ zkctl acl get /zuul
        ip:127.0.0.1:cdrwa
        ",
    );
}

#[test]
fn second_run_finishes_a_recursive_change_that_has_stopped() {
    Terminal::new().shows(
        "
        $ zkctl set -c /t/b 1; zkctl set -c /t/c 1; zkctl acl set -R /t ip:127.0.0.1:cdrwa,world:anyone:a; zkctl acl set /t/b ip:127.0.0.1:ra
        $ zkctl acl rm -R /t ip:127.0.0.1:r 2>/dev/null
        [2]
        $ zkctl acl add /t/b world:anyone:a; zkctl acl rm -R /t ip:127.0.0.1:r; zkctl acl get /t/c
        world:anyone:a
        ",
    );
}

#[test]
fn entry_with_an_empty_name_is_refused_except_in_files() {
    Terminal::new().shows(
        r#"
        $ zkctl acl set / sasl::cdrwa,ip:127.0.0.1:cdrwa
        zkctl: the sasl entry has an empty name[..]
        [2]
        $ (zkctl acl add / x509::r; zkctl create /a '' sasl::r; zkctl setAcl / ip::r) 2>&1 | grep -c 'empty name'
        3
        $ echo '{"path":"/b","acl":"sasl::r"}' | zkctl import -n - 2>&1 | grep -c 'empty name'
        0
        [1]
        "#,
    );
}

#[test]
fn digest_entry_with_an_empty_user_is_refused_except_in_files() {
    Terminal::new().shows(
        r#"
        $ zkctl acl set -R / digest::Jq7wMyA/w2Vd5WIDAKdu4OIIFEQ=:cdrwa
        zkctl: the digest entry has an empty name; write digest:NAME:HASH:PERMISSIONS
        [2]
        $ echo '{"path":"/","acl":"world:anyone:cdrwa,digest::Jq7wMyA/w2Vd5WIDAKdu4OIIFEQ=:r"}' | zkctl import - /b 2>/dev/null; zkctl acl get /b
        world:anyone:cdrwa
        digest::Jq7wMyA/w2Vd5WIDAKdu4OIIFEQ=:r
        $ zkctl acl rm /b digest::Jq7wMyA/w2Vd5WIDAKdu4OIIFEQ=:r; zkctl acl get /b
        world:anyone:cdrwa
        "#,
    );
}

#[test]
fn space_may_follow_the_comma_of_an_acl() {
    Terminal::new().shows(
        r#"
        $ zkctl acl set / 'world:anyone:cdrwa, ip:127.0.0.1:r' && zkctl acl get /
        world:anyone:cdrwa
        ip:127.0.0.1:r
        "#,
    );
}

#[test]
fn further_clients_of_a_session_have_the_login_of_addauth() {
    let server = Server::start();
    Terminal::on(format!("{}/app", server.connect_string())).shows(
        r"
        $ export ZKCTL_AUTH=digest:ops:word; zkctl create -p /a '' auth::cdrwa && zkctl -z ${ZKCTL_CONNECT%/*} acl set /zookeeper/quota auth::cdrwa
        /a
        $ printf '%s\n' 'addauth digest ops:word' 'setquota -n 5 /a' 'listquota --format {limit} /a' 'delquota /a' | zkctl batch | grep .
        5
        $ printf '%s\n' 'addauth digest ops:word' 'bench --each -d 10ms -n 1 /a' | zkctl batch >/dev/null
        $ printf '%s\n' 'addauth digest ops:word' close connect 'get /a' | zkctl batch
        zkctl: line 4: [..]not authorized[..]
        [7]
        $ printf '%s\n' 'addauth digest ops:word' close connect 'bench --each -d 10ms /a' | zkctl batch
        zkctl: line 4: [..]not authorized[..]
        [7]
        $ printf 'addauth digest ops:word\ncp zk://%s/a /b\n' $ZKCTL_CONNECT | zkctl batch 2>&1 | grep -c 'not authorized'
        1
        ",
    );
}
