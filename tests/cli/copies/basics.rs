//! Subtrees that are copied, compared, exported and imported.

use std::time::Duration;

use crate::support::server::{Options, Server};
use crate::support::wait::eventually;
use crate::terminal::Terminal;

fn terminal_with_nodes() -> Terminal {
    let terminal = Terminal::new();
    terminal.shows(
        r#"
        $ zkctl create /a one && zkctl create /a/b two world:anyone:r,ip:127.0.0.1:cdrwa && zkctl create /a/b/c
        /a
        /a/b
        /a/b/c
        $ zkctl create /a/b-1 'say "hi"' && printf '\xff\x00' | zkctl create /a/bin -
        /a/b-1
        /a/bin
        "#,
    );
    terminal
}

#[test]
fn export_has_all_that_import_needs() {
    terminal_with_nodes().shows(
        r#"
        $ zkctl export /a | tee $TMP/a.json
        {"path":"/a","data":"one","counter":3,"format":1,"has_acls":true}
        {"path":"/a/b","data":"two","acl":"world:anyone:r,ip:127.0.0.1:cdrwa","counter":1,"inherit_acl":true}
        {"path":"/a/b/c","data":"","acl":"world:anyone:cdrwa"}
        {"path":"/a/b-1","data":"say \"hi\""}
        {"path":"/a/bin","data_b64":"/wA=","count":5}
        $ zkctl import $TMP/a.json /x/y && zkctl diff /a /x/y && zkctl export /x/y | sed 's:/x/y:/a:' | diff $TMP/a.json - && zkctl acl get /x/y/b
        zkctl: /x/y: 5 created, 0 changed, 0 deleted
        world:anyone:r
        ip:127.0.0.1:cdrwa
        $ zkctl rm -ry /a && zkctl import - < $TMP/a.json && zkctl export /a | diff $TMP/a.json -
        zkctl: /a: 5 created, 0 changed, 0 deleted
        $ zkctl export --no-acl /a/b
        {"path":"/a/b","data":"two","counter":1,"format":1,"has_acls":false}
        {"path":"/a/b/c","data":"","count":2}
        $ zkctl export /nothing
        zkctl: /nothing: no such node
        [3]
        "#,
    );
}

#[test]
fn nodes_below_one_that_may_only_be_read_are_copied() {
    Terminal::new().shows(
        r#"
        $ zkctl create -p /a/b/c && zkctl create /a/d && zkctl acl set /a/b world:anyone:r && zkctl acl set /a world:anyone:r
        /a/b/c
        /a/d
        $ zkctl cp -r /a /x/y && zkctl export /x/y
        zkctl: /x/y: 4 created, 0 changed, 0 deleted
        {"path":"/x/y","data":"","acl":"world:anyone:r","counter":2,"format":1,"has_acls":true,"inherit_acl":true}
        {"path":"/x/y/b","data":"","acl":"world:anyone:r","counter":1}
        {"path":"/x/y/b/c","data":"","acl":"world:anyone:cdrwa"}
        {"path":"/x/y/d","data":"","acl":"world:anyone:cdrwa","count":4}
        $ zkctl create /x/y/e
        zkctl: create /x/y/e: [..]
        [7]
        $ zkctl create /x/z '' world:anyone:r,ip:127.0.0.1:cdrwa && zkctl cp -r /a /x/z && zkctl diff /a /x/z
        /x/z
        zkctl: /x/z: 3 created, 1 changed, 0 deleted
        "#,
    );
}

#[test]
fn passwords_of_an_acl_are_copied_or_the_export_fails() {
    Terminal::new().shows(
        r#"
        $ echo digest:bob:secret > $TMP/bob; zkctl --auth-file $TMP/bob create /a x auth::cdrwa,world:anyone:r
        /a
        $ zkctl export /a
        zkctl: /a: the ACL has password hashes, which only those see who may change it (see --auth-file and --no-acl)
        [7]
        $ ZKCTL_AUTH=digest:bob:secret zkctl cp /a /b && ZKCTL_AUTH=digest:bob:secret zkctl export /b
        zkctl: /b: 1 created, 0 changed, 0 deleted
        {"path":"/b","data":"x","acl":"digest:bob:[..]=:cdrwa,world:anyone:r",[..]}
        $ zkctl diff --no-acl /a /b
        "#,
    );
}

#[test]
fn import_continues_where_it_was_interrupted() {
    terminal_with_nodes().shows(
        r#"
        $ zkctl export /a > $TMP/a.json; zkctl rm -r /a/b /a/bin
        $ zkctl import -n $TMP/a.json
        + /a/b
        + /a/b/c
        + /a/bin
        zkctl: /a: 3 to create, 0 to change, 0 to delete
        $ zkctl import $TMP/a.json && zkctl diff @$TMP/a.json /a && zkctl stat /a --format '{version}'
        zkctl: /a: 3 created, 0 changed, 0 deleted
        0
        $ zkctl set /a other && zkctl import $TMP/a.json
        zkctl: /a: the node exists, but differs (-f overwrites it)
        [4]
        $ zkctl import -f $TMP/a.json && zkctl get -n /a
        zkctl: /a: 0 created, 1 changed, 0 deleted
        one
        "#,
    );
}

#[test]
fn import_creates_what_people_write() {
    Terminal::new().shows(
        r#"
        $ echo '{"path":"/"}{"path":"/a"}' | zkctl import -
        zkctl: stdin: line 1: trailing characters at column 13
        [2]
        $ printf '{"path":"/"}\n{"path":"/b","ttl_ms":60000}\n{"path":"/c","container":true}\n' | zkctl import - 2> /dev/null && zkctl ls
        b
        c
        $ printf '{"path":"/b"}\n{"path":"/b/z"}\n{"path":"/b/a"}\n' | zkctl import - 2> /dev/null && zkctl ls /b
        a
        z
        $ printf '{"path":"/b"}\n{"path":"/c"}\n' | zkctl import -
        zkctl: stdin: line 2: /c is not below /b, and no line has a node above both
        [2]
        $ echo '{"path":"/b","acl":"x"}' | zkctl import -
        zkctl: stdin: line 1: expected scheme:id:permissions such as world:anyone:r, with permissions of the letters cdrwa
        [2]
        $ zkctl import - < /dev/null
        zkctl: stdin: there are no nodes in it
        [2]
        $ zkctl import /nothing
        zkctl: /nothing: No such file or directory (os error 2)
        [125]
        "#,
    );
}

#[test]
fn subtrees_are_copied_and_compared() {
    terminal_with_nodes().shows(
        r#"
        $ zkctl cp /a/b /c && zkctl ls -R /c && zkctl acl get /c
        zkctl: /c: without the children (-r copies them too)
        zkctl: /c: 1 created, 0 changed, 0 deleted
        /c
        world:anyone:r
        ip:127.0.0.1:cdrwa
        $ zkctl create -e /a/e > /dev/null & zkctl wait /a/e && zkctl cp -r --no-acl /a /d/e; kill $!
        zkctl: /a: 1 ephemeral node left out
        zkctl: /d/e: 5 created, 0 changed, 0 deleted, 1 sequence counter advanced
        $ zkctl diff /a /d/e
        ~ /a/b (acl)
        [1]
        $ zkctl diff --no-acl /a /d/e && zkctl set /d/e/b-1 x && zkctl create /d/e/z && zkctl rm -r /d/e/b
        /d/e/z
        $ zkctl diff -d /a /d/e
        - /a/b
        - /a/b/c
        ~ /a/b-1
            - say "hi"
            + x
        + /a/z
        [1]
        $ zkctl diff /a /d/e --json
        {"path":"/a/b","change":"removed"}
        {"path":"/a/b/c","change":"removed"}
        {"path":"/a/b-1","change":"changed","fields":["data"]}
        {"path":"/a/z","change":"added"}
        [1]
        $ zkctl cp -r /a /d/e
        zkctl: /d/e/b-1: the node exists, but differs (-f overwrites it)
        [4]
        $ zkctl cp -rf /a /d/e && zkctl diff /a /d/e
        zkctl: /d/e: 0 created, 1 changed, 0 deleted
        + /a/z
        [1]
        $ zkctl cp -r /a /a/b/x
        zkctl: one of the subtrees contains the other
        [2]
        $ zkctl cp /nothing /x
        zkctl: /nothing: no such node
        [3]
        $ zkctl cp /a @file
        zkctl: @file: a file cannot be written like this; see `zkctl export`, or write @file/ for a new directory
        [2]
        "#,
    );
}

#[test]
fn subtree_is_mirrored_to_another_ensemble() {
    let (terminal, other) = (terminal_with_nodes(), Terminal::new());
    let config = format!("[profile.staging]\nconnect = \"{}\"", other.chroot.connect_string());
    std::fs::create_dir(terminal.directory.join("zkctl")).expect("a directory");
    std::fs::write(terminal.directory.join("zkctl/config.toml"), config).expect("a file");
    other.shows("$ zkctl create -p /m/b/old/one && zkctl create /m/z\n/m/b/old/one\n/m/z");
    terminal.shows(
        r#"
        $ export XDG_CONFIG_HOME=$TMP; zkctl mirror -n /a staging:/m
        ~ /m (data)
        ~ /m/b (data, acl)
        + /m/b/c
        - /m/b/old
        - /m/b/old/one
        + /m/b-1
        + /m/bin
        - /m/z
        zkctl: /m: 3 to create, 2 to change, 3 to delete
        $ export XDG_CONFIG_HOME=$TMP; zkctl mirror /a staging:/m
        zkctl: this would overwrite 2 nodes and delete 3 nodes of /m; add --yes to do it
        [2]
        $ export XDG_CONFIG_HOME=$TMP; zkctl mirror -y /a staging:/m && zkctl diff /a staging:/m && zkctl --profile staging ls /m
        zkctl: /m: 3 created, 2 changed, 3 deleted
        b
        b-1
        bin
        $ export XDG_CONFIG_HOME=$TMP; zkctl cp -r staging:/m /back && zkctl diff /a /back
        zkctl: /back: 5 created, 0 changed, 0 deleted, 2 sequence counters advanced
        $ zkctl diff zk://$ZKCTL_CONNECT/a /a && zkctl diff $ZKCTL_CONNECT/a /a
        $ zkctl cp /a nobody:/m
        zkctl: there is no profile "nobody", because /nonexistent/.config/zkctl/config.toml does not exist (zkctl --help shows one)
        [2]
        "#,
    );
}

/// Writes an export of 10,000 nodes to `$TMP/tree`. All ACLs differ.
const LARGE_TREE: &str = r#"awk 'BEGIN {
    print "{\"path\":\"/t\",\"data\":\"\",\"counter\":9999,\"format\":1,\"has_acls\":true}"
    for (n = 10000; n < 19999; n++) {
        acl = sprintf("ip:127.0.0.1:cdrwa,ip:10.0.%d.%d:r", n / 250, n % 250)
        printf "{\"path\":\"/t/%d\",\"data\":\"%d\",\"acl\":\"%s\"%s,\"inherit_acl\":true}\n", n, n, acl, n < 19998 ? "" : ",\"count\":10000"
    }
}' > $TMP/tree"#;

fn terminal_with_large_tree(terminal: Terminal) -> Terminal {
    assert!(terminal.command(LARGE_TREE).status().expect("a shell").success());
    terminal.shows("$ zkctl import $TMP/tree\nzkctl: /t: 10000 created, 0 changed, 0 deleted");
    terminal
}

#[test]
fn large_tree_is_read_over_several_connections() {
    terminal_with_large_tree(Terminal::new()).shows(
        r"
        $ zkctl --log info export /t 2> $TMP/log | cmp $TMP/tree -; [ $(grep -c ': connected' $TMP/log) -gt 1 ]
        $ zkctl cp -r /t /copy && zkctl diff /t /copy && zkctl diff @$TMP/tree /copy
        zkctl: /copy: 10000 created, 0 changed, 0 deleted
        $ mkfifo $TMP/pipe; echo digest:bob:secret > $TMP/pipe & timeout 60 zkctl --auth-file $TMP/pipe export /t | cmp $TMP/tree -
        ",
    );
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn large_tree_is_read_even_if_the_server_refuses_more_connections() {
    let server = Server::with(&Options::new().config("maxClientCnxns=2"));
    let terminal = terminal_with_large_tree(Terminal::on(server.connect_string()));
    // An export may end before the other connections have begun.
    eventually("one was refused", Duration::from_secs(30), || {
        terminal.shows("$ zkctl export /t | cmp $TMP/tree -");
        let log = std::fs::read_to_string(server.log_path()).expect("the server's log");
        log.contains("Too many connections")
    });
}

#[test]
fn dry_run_says_where_the_copy_would_end() {
    Terminal::new().shows(
        "
        $ zkctl create /a 1 && zkctl create /b 2 && zkctl cp -n /a /b
        /a
        /b
        ~ /b (data)
        zkctl: /b: the node exists, but differs (-f overwrites it)
        zkctl: /b: 0 to create, 1 to change, 0 to delete
        [4]
        $ zkctl cp -nf /a /b
        ~ /b (data)
        zkctl: /b: 0 to create, 1 to change, 0 to delete
        ",
    );
}
