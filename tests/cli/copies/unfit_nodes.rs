//! A node that the target cannot hold is reported, and the rest is copied.

use crate::terminal::Terminal;

#[test]
fn name_or_path_that_is_too_long_for_a_file() {
    Terminal::new().shows(
        r#"
        $ long=$(printf 'n%.0s' {1..200}); zkctl set -c /t/a/$long$long/below 1; zkctl set -c /t/b$(printf "/$long%.0s" {1..21}) 2; zkctl set -c /t/z 3
        $ cd $TMP; zkctl mirror -n /t @out/ 2>&1 | tail -1; zkctl mirror /t @out/
        zkctl: out: 24 to create, 0 to change, 0 to delete
        zkctl: out/a/nnn[..]: the name of a file may have at most 255 bytes
        zkctl: out/b/nnn[..]: the path of a file may have at most [..] bytes
        zkctl: out: 24 created, 0 changed, 0 deleted
        [2]
        $ cd $TMP; cat out/z; echo; ls out; rm -r out
        3
        a
        b
        z
        zknode.acl
        zknode.incomplete
        "#,
    );
}

#[test]
fn node_that_is_too_large_or_has_an_invalid_acl() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; mkdir -p in/{acl,large,new-acl}; touch in/{acl,large}/child; echo -n 1 | tee in/z >in/new-acl/zknode.data
        $ cd $TMP; head -c 2000000 /dev/zero >in/large/zknode.data; echo nosuch:id:r | tee in/acl/zknode.acl >in/new-acl/zknode.acl
        $ cd $TMP; zkctl set -c /t/new-acl old; zkctl cp -rf @in /t
        zkctl: /t/large: 2000000 bytes of data do not fit [..]
        zkctl: set_acl /t/new-acl: [..]
        zkctl: create /t/acl: [..]
        zkctl: /t: 1 created, 0 changed, 0 deleted
        [2]
        $ zkctl ls /t; zkctl get /t/new-acl
        new-acl
        z
        old
        "#,
    );
}

#[test]
fn old_data_keeps_its_acl_if_the_new_data_is_too_large() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; mkdir in; head -c 2000000 /dev/zero >in/zknode.data; echo world:anyone:cdrwa >in/zknode.acl; touch in/child
        $ cd $TMP; zkctl create /t secret ip:127.0.0.1:cdrwa; zkctl cp -rf @in /t; zkctl acl get /t
        /t
        zkctl: /t: 2000000 bytes of data do not fit [..]
        zkctl: /t: 1 created, 0 changed, 0 deleted
        ip:127.0.0.1:cdrwa
        "#,
    );
}

#[test]
fn node_with_the_name_of_the_servers_own_subtree() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; mkdir in; touch in/{zookeeper,zz}; zkctl serve -- zkctl cp -r @in / 2>&1 | tail -2
        zkctl: /zookeeper: the servers keep this node for themselves
        zkctl: /: 1 created, 0 changed, 0 deleted
        "#,
    );
}
