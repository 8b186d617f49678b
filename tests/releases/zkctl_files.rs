//! `zkctl` opens the files that its releases have stored.
//!
//! Each folder in `data` has the files of one release. They must never be written again.

use crate::terminal::Terminal;

/// Returns a terminal with a copy of a release's files in `$TMP`.
pub(crate) fn terminal(release: &str) -> Terminal {
    let terminal = Terminal::new();
    let files = format!("{}/tests/releases/data/{release}", env!("CARGO_MANIFEST_DIR"));
    terminal.shows(&format!("$ cp -R '{files}/.' $TMP"));
    terminal
}

#[test]
fn profiles_load() {
    terminal("31d90d2").shows(
        r#"
        $ mkdir -p $TMP/.config/zkctl; sed "s|SERVERS|$ZKCTL_CONNECT|" $TMP/config.toml > $TMP/.config/zkctl/config.toml
        $ echo digest:me:secret > $TMP/auth; unset ZKCTL_CONNECT; HOME=$TMP zkctl whoami | sort
        digest:me
        ip:127.0.0.1
        "#,
    );
}

#[test]
fn export_without_marks_is_read_whole() {
    terminal("31d90d2").shows(
        r#"
        $ zkctl create -p /app/old && zkctl mirror -y - /app < $TMP/export.jsonl
        /app/old
        zkctl: stdin: it cannot be checked whether this file is complete: it was written by hand or by an older zkctl
        zkctl: /app: 7 created, 1 changed, 1 deleted
        $ zkctl export /app | sed -E 's/,"(counter|format|has_acls|count)":\w+|,"data":null|,"inherit_acl":true|,"acl":"world:anyone:cdrwa"//g' | diff $TMP/export.jsonl -
        "#,
    );
}

#[test]
fn export_with_marks_is_read_whole() {
    let terminal = restored_from("export.jsonl");
    terminal.shows(
        r#"
        $ zkctl export /app/null | grep -o '"data":null'
        "data":null
        "#,
    );
}

#[test]
fn directory_is_read_whole() {
    restored_from("directory");
}

/// Mirrors a copy of e2ce83c5 over a tree that differs from it, and checks each node.
///
/// The copy leaves `cache` out, so that node stays. `/app/acl/open` is open in the copy.
fn restored_from(copy: &str) -> Terminal {
    let terminal = terminal("e2ce83c5");
    terminal.shows(&format!(
        r#"
        $ for node in old cache acl/open; do zkctl create -p /app/$node kept; done > /dev/null; zkctl acl set /app/acl/open ip:127.0.0.1:cdrwa
        $ zkctl mirror -y @$TMP/{copy} /app 2> $TMP/notes; tail -n 1 $TMP/notes
        zkctl: /app: 6 created, 3 changed, 1 deleted, 1 sequence counter advanced
        $ zkctl find /app | while read -r node; do echo "$node [$(zkctl get "$node" | od -An -c | tr -d ' \n')]" $(zkctl acl get "$node"); done
        /app [top] world:anyone:cdrwa
        /app/acl [secret] world:anyone:r ip:127.0.0.1:cdrwa
        /app/acl/inherits [same] world:anyone:r ip:127.0.0.1:cdrwa
        /app/acl/open [] world:anyone:cdrwa
        /app/bin [377\0] world:anyone:cdrwa
        /app/cache [kept] world:anyone:cdrwa
        /app/null [] world:anyone:cdrwa
        /app/q [] world:anyone:cdrwa
        /app/q/n-0000000001 [job2] world:anyone:cdrwa
        /app/é b [say"hi"\r\n303251\] world:anyone:cdrwa
        $ zkctl create -s /app/q/n-
        /app/q/n-0000000003
        "#
    ));
    terminal
}

#[test]
fn export_without_acls_leaves_existing_acls() {
    terminal("e2ce83c5").shows(
        r#"
        $ zkctl create -p /app/acl old && zkctl acl set /app/acl ip:127.0.0.1:cdrwa
        /app/acl
        $ zkctl mirror -y @$TMP/export-no-acl.jsonl /app 2>&1 | tail -n 1
        zkctl: /app: 8 created, 2 changed, 0 deleted, 1 sequence counter advanced
        $ zkctl get -n /app/acl; zkctl acl get /app/acl
        secret
        ip:127.0.0.1:cdrwa
        "#,
    );
}

#[test]
fn incomplete_copies_delete_nothing() {
    terminal("e2ce83c5").shows(
        r#"
        $ zkctl create -p /app/old; sed -i 2,4d $TMP/export.jsonl; touch $TMP/directory/zknode.incomplete
        /app/old
        $ for copy in export.jsonl directory; do zkctl mirror -y @$TMP/$copy /app 2>&1 | grep -c -- --allow-incomplete; done
        1
        1
        $ zkctl exists /app/old
        "#,
    );
}

#[test]
fn data_of_serve_opens() {
    terminal("e2ce83c5").shows(
        r#"
        $ ZKCTL_AUTH=digest:a:b zkctl serve --data $TMP/serve -c 'for node in $(zkctl find /old; zkctl find /new); do echo $node $(zkctl get $node) $(zkctl stat $node --format {version}) $(zkctl acl get $node); done; zkctl create -s /old/item-'
        zkctl: serving on [..]
        /old third 2 world:anyone:cdrwa
        /old/container 0 world:anyone:cdrwa
        /old/ephemeral held 0 world:anyone:cdrwa
        /old/private secret 0 digest:a:3OptnM09ILoVSfbZtd3mB0IViII=:cdrwa
        /old/readable text 0 world:anyone:r
        /old/ttl days 0 world:anyone:cdrwa
        /new third 2 world:anyone:cdrwa
        /new/container 0 world:anyone:cdrwa
        /new/ephemeral held 0 world:anyone:cdrwa
        /new/private secret 0 digest:a:3OptnM09ILoVSfbZtd3mB0IViII=:cdrwa
        /new/readable text 0 world:anyone:r
        /new/ttl days 0 world:anyone:cdrwa
        /old/item-0000000006
        "#,
    );
}

#[test]
fn directory_with_git_patterns_and_named_acls_is_read_whole() {
    terminal("fddb9cf3").shows(
        r#"
        $ zkctl set -c /app/web/deep/secret kept; zkctl set -c /app/old 1; zkctl mirror -y @$TMP/directory /app
        zkctl: /app: 2 created, 0 changed, 1 deleted
        $ for node in $(zkctl find /app); do echo $node $(zkctl get $node) $(zkctl acl get $node); done
        /app world:anyone:cdrwa
        /app/only-here v-only-here ip:127.0.0.1:cdrwa
        /app/web world:anyone:cdrwa
        /app/web/deep world:anyone:cdrwa
        /app/web/deep/secret kept world:anyone:cdrwa
        /app/web/port v-web/port world:anyone:cdrwa
        "#,
    );
}

#[test]
fn export_with_an_unchecked_acl_is_read_whole() {
    terminal("fddb9cf3").shows(
        r#"
        $ zkctl set -c /app/web/deep/secret kept; zkctl mirror -y @$TMP/export.jsonl /app
        zkctl: /app: 2 created, 0 changed, 0 deleted, 1 sequence counter advanced
        $ zkctl export /app --exclude '**/secret' | sed 's/,"inherit_acl":true//' | diff $TMP/export.jsonl -
        "#,
    );
}

#[test]
fn profiles_with_max_buffer_load() {
    terminal("fddb9cf3").shows(
        r#"
        $ cd $TMP; mkdir zkctl; mv config.toml zkctl; head -c 4000000 /dev/zero >data
        $ cd $TMP; export XDG_CONFIG_HOME=$TMP; zkctl set /a @data; zkctl -z $ZKCTL_CONNECT --profile bytes set /a @data
        zkctl: [..] the limit is 2097152. [..]
        zkctl: [..] the limit is 3000000. [..]
        [2]
        "#,
    );
}

#[test]
fn data_of_serve_has_the_nodes_of_its_export() {
    terminal("fddb9cf3").shows(
        r#"
        $ zkctl serve --data $TMP/serve -c 'zkctl export /app --exclude "**/secret" | sed "s/,.inherit_acl.:true//" | diff $TMP/export.jsonl -; zkctl get /app/web/deep/secret'
        zkctl: serving on [..]
        v-web/deep/secret
        "#,
    );
}

#[test]
fn copies_with_open_nodes_below_protected_ones_are_read_whole() {
    for copy in ["export.jsonl", "directory"] {
        terminal("5c48fe0c").shows(&format!(
            r#"
            $ for node in old cache; do zkctl set -c /app/$node kept; done; zkctl mirror -qy @$TMP/{copy} /app
            $ for node in $(zkctl find /app); do echo $node $(zkctl get $node) $(zkctl acl get $node); done
            /app top world:anyone:cdrwa
            /app/acl secret ip:127.0.0.1:cdrwa
            /app/acl/deep ip:127.0.0.1:cdrwa
            /app/acl/deep/inherits same ip:127.0.0.1:cdrwa
            /app/acl/open world:anyone:cdrwa
            /app/acl/open/below public world:anyone:cdrwa
            /app/cache kept world:anyone:cdrwa
            /app/q world:anyone:cdrwa
            /app/q/n-0000000001 job2 world:anyone:cdrwa
            /app/web world:anyone:cdrwa
            /app/web/port 80 world:anyone:cdrwa
            $ zkctl create -s /app/q/n-
            /app/q/n-0000000003
            "#
        ));
    }
}

#[test]
fn line_that_is_added_below_inherit_acl_is_protected() {
    terminal("5c48fe0c").shows(
        r#"
        $ sed -e 's/"count":10/"count":11/' -e '4a {"path":"/app/acl/deep/new","data":"x"}' $TMP/export.jsonl | zkctl import -q -
        $ zkctl acl get /app/acl/deep/new
        ip:127.0.0.1:cdrwa
        "#,
    );
}

#[test]
fn export_in_doubt_is_read_whole_and_names_its_doubts() {
    terminal("5c48fe0c").shows(
        r#"
        $ zkctl import -q $TMP/export-in-doubt.jsonl
        zkctl: /app: this is not one moment, because 1 node changed during the read: /app/done[..]
        $ for node in $(zkctl find /app); do echo $node $(zkctl get $node); done
        /app
        /app/done
        /app/setting new
        /app/todo
        /app/todo/job 1
        "#,
    );
}

/// This release marks a directory in doubt like a copy that was killed.
#[test]
fn copies_in_doubt_delete_only_on_request() {
    for copy in ["export-in-doubt.jsonl", "directory-in-doubt"] {
        terminal("5c48fe0c").shows(&format!(
            r#"
            $ zkctl set -c /app/done/job 1; zkctl mirror -qy @$TMP/{copy} /app 2>/dev/null
            [2]
            $ zkctl exists /app/done/job
            $ zkctl mirror -qy --allow-incomplete @$TMP/{copy} /app 2>/dev/null
            $ for node in $(zkctl find /app); do echo $node $(zkctl get $node); done
            /app
            /app/done
            /app/setting new
            /app/todo
            /app/todo/job 1
            "#
        ));
    }
}

#[test]
fn profiles_with_every_key_and_relative_files_load() {
    terminal("5c48fe0c").shows(
        r#"
        $ cd $TMP; mkdir zkctl; echo digest:me:secret >zkctl/auth
        $ sed "/^timeout/i connect = '$ZKCTL_CONNECT'" $TMP/config.toml >$TMP/zkctl/config.toml
        $ unset ZKCTL_CONNECT; XDG_CONFIG_HOME=$TMP zkctl whoami | sort
        digest:me
        ip:127.0.0.1
        $ unset ZKCTL_CONNECT; XDG_CONFIG_HOME=$TMP zkctl create /a 2>&1 | grep -c no.writes
        1
        "#,
    );
}

#[test]
fn data_of_serve_has_the_nodes_and_acls_of_its_export() {
    terminal("5c48fe0c").shows(
        r#"
        $ zkctl serve --data $TMP/serve -c 'zkctl export /app --exclude cache | diff $TMP/export.jsonl -; zkctl get /app/cache'
        zkctl: serving on [..]
        left-out
        "#,
    );
}
