//! What can be read in two ways is refused, or gets a note.

use crate::terminal::Terminal;

#[test]
fn typo_never_joins_two_entries_of_an_acl() {
    Terminal::new().shows(
        r#"
        $ zkctl acl set / sasl:bob:read,sasl:alice:cdrwa
        zkctl: the ACL can be read as one sasl entry for "bob:read,sasl:alice", or as several entries with a typo; [..]
        [2]
        $ acl='sasl:bob:r;sasl:alice:r'; (for verb in 'acl add /' 'acl rm /' 'create /a 1'; do zkctl $verb $acl; done; echo "setAcl / $acl" | zkctl zkcli; echo "create /a 1 '$acl'" | zkctl txn; echo '{"path": "/a", "acl": "'$acl'"}' | zkctl import -) 2>&1 | grep -c 'several entries'
        6
        $ zkctl acl set / digest:bob:secret:x,sasl:alice:r
        zkctl: the ACL can be read as one entry with a long id, or [..]
        [2]
        $ cd $TMP; mkdir in; for line in sasl:bob:rwx 'sasl:bob:r # reader' x509:CN=a; do printf '%s\nsasl:alice:r\n' "$line" >in/zknode.acl; zkctl cp --exact @in /a; done; zkctl ls /
        zkctl: in/zknode.acl: expected scheme:id:permissions [..]
        zkctl: in/zknode.acl: expected scheme:id:permissions [..]
        zkctl: in/zknode.acl: expected scheme:id:permissions [..]
        "#,
    );
}

#[test]
fn location_of_cp_is_no_relative_path() {
    Terminal::new().shows(
        r#"
        $ zkctl import - staging:/app 2>&1 </dev/null | head -1
        error: [..]: write --profile staging /app for the profile, or ./staging:/app for a node with this name
        $ (for path in zk://127.0.0.1/app 127.0.0.1:2181/app zk:/app; do zkctl set -c $path 1; zkctl export $path; done; echo 'rm old:/app' | zkctl batch; zkctl import - 127.0.0.1:1/app </dev/null) 2>&1 | grep -c 'for a node with this name'
        8
        $ zkctl set -c ./staging:/app 1; zkctl set -c web:8080/state 1; zkctl ls /
        staging:
        web:8080
        $ cd $TMP; mkdir backup; zkctl mirror /web:8080 backup/
        error: backup/: [..]; write backup if you mean that node, or @backup/ for a local directory
        [2]
        "#,
    );
}

#[test]
fn line_and_command_exclude_each_other() {
    Terminal::new().shows(
        r#"
        $ zkctl queue take -n /q -c true -- false 2>&1 | head -1
        error: the argument '--shell <LINE>' cannot be used with [..]
        "#,
    );
}

#[test]
fn forgotten_or_misplaced_prefix_is_pointed_out() {
    Terminal::new().shows(
        r#"
        $ zkctl set -c /a 1; mkdir $TMP/{1,2}; for to in 1 2/today; do zkctl mirror /a $TMP/$to 2>&1 | sed -n 1p; done
        zkctl: [..]/1: this is a node, so no file is written; write @[..]/1/ for the directory
        zkctl: [..]/2/today: this is a node, [..]
        $ zkctl export /a | zkctl import - @out
        zkctl: @out: only cp and mirror write to an @DIRECTORY/; write /@out for a node with this name
        [2]
        $ zkctl set -c zk:security.json 1; zkctl create @file
        zkctl: zk:security.json: a path needs no zk: before it; write /zk:security.json for a node with this name
        zkctl: @file: only cp and mirror [..]
        [2]
        "#,
    );
}

#[test]
fn acl_is_given_as_the_refusal_advises() {
    Terminal::new().shows(
        r#"
        $ zkctl create /a --acl=world:anyone:r
        error: --acl is not an option; write `create PATH DATA ACL`, or to store it, put -- before it
        [2]
        $ zkctl create /advised '' world:anyone:r && zkctl acl get /advised
        /advised
        world:anyone:r
        $ zkctl create /other --acl=public-read
        /other
        "#,
    );
}

#[test]
fn wildcard_gets_a_note() {
    Terminal::new().shows(
        r#"
        $ zkctl set -c /test 1; zkctl rm -rf '/test*' /other
        zkctl: /test*: no such node; rm takes no wildcards, but `find --name` does
        "#,
    );
}

#[test]
fn node_named_like_a_top_level_directory_gets_no_note() {
    Terminal::new().shows(
        r#"
        $ zkctl set -c /a 1; zkctl cp -q /a /dev/app; zkctl cp -q /a /etc; echo 'cp -q a new' | zkctl batch
        "#,
    );
}

#[test]
fn target_with_a_prefix_gets_no_note() {
    Terminal::new().shows(
        r#"
        $ zkctl set -c /a 1; zkctl mirror -q /a zk:/usr/lib/app; zkctl cp -q /a zk:$TMP
        $ zkctl mv -q zk:/usr/lib/app zk:/usr/lib/other; zkctl ls /usr/lib
        other
        "#,
    );
}
