//! Exports: whether they are whole, what they do not say, and the forms in which people save them.

use super::{proxy_for, terminal_with_twins};
use crate::support::proxy::{Pick, Way};
use crate::terminal::Terminal;

#[test]
fn nothing_is_deleted_by_an_incomplete_export() {
    terminal_with_twins().shows(
        "
        $ zkctl export /from > $TMP/all; head -3 $TMP/all | zkctl mirror -y - /to
        zkctl: stdin: the export is incomplete: it has failed, or was cut off or filtered
        zkctl: this would delete 3 nodes of /to by an incomplete source; --allow-incomplete does it, and `cp -rf` copies without deleting
        [2]
        $ grep -v /b/1 $TMP/all | zkctl mirror -y - /to
        zkctl: stdin: the export is incomplete or was edited: it has 5 nodes, but its count is 6
        zkctl: this would delete 1 node of /to [..]
        [2]
        $ head -c -9 $TMP/all | zkctl mirror -y - /to
        zkctl: stdin: line 6: the line is cut off, [..]
        [2]
        $ gzip < $TMP/all | head -c -9 | zkctl mirror -y - /to
        zkctl: stdin: the compressed file is cut off
        [2]
        $ zkctl acl set /from/b world:anyone:a; zkctl export /from 2> /dev/null | zkctl mirror -y - /to 2>&1 | head -1; zkctl diff @$TMP/all /to
        zkctl: stdin: the export is incomplete: it has failed, or was cut off or filtered
        $ head -3 $TMP/all | zkctl import - /new
        zkctl: stdin: the export is incomplete: it has failed, or was cut off or filtered
        zkctl: /new: 3 created, 0 changed, 0 deleted, 1 sequence counter advanced
        zkctl: /new: nodes may be missing, since the source is incomplete; --allow-incomplete accepts that
        [2]
        $ head -3 $TMP/all | zkctl mirror -y --allow-incomplete - /to 2>&1 | tail -1
        zkctl: /to: 0 created, 0 changed, 3 deleted
        ",
    );
}

#[test]
fn what_a_file_does_not_say_is_left_as_it_is() {
    terminal_with_twins().shows(
        r#"
        $ echo '{"path":"/to/a","value":"new"}' | zkctl import -f -
        zkctl: stdin: line 1: unknown field `value`, expected one of `path`, `data`, [..]
        [2]
        $ zkctl acl set -R /to world:anyone:rwa; zkctl export /to > $TMP/before; zkctl ls -R --json /to | zkctl import -f -
        zkctl: stdin: it cannot be checked whether this file is complete: it was written by hand or by an older zkctl
        zkctl: /to: stays different (acl)
        zkctl: /to/a: stays different (data, acl)
        zkctl: /to/a/1: stays different (data, acl)
        zkctl: /to/b: stays different (data, acl)
        zkctl: /to/b/1: stays different (data, acl)
        zkctl: /to/c: stays different (data, acl)
        zkctl: /to: data or an ACL that the source does not give is left as it is, in 6 nodes; --exact [..]
        zkctl: /to: 0 created, 0 changed, 0 deleted
        $ zkctl export --no-acl /to | sed s/v-c/new/ | zkctl import -f - && zkctl diff @$TMP/before /to
        zkctl: /to: 0 created, 1 changed, 0 deleted
        ~ /to/c (data)
        [1]
        $ zkctl export /from/c | zkctl import -f --no-acl - /to/c && zkctl diff @$TMP/before /to
        zkctl: /to/c: 0 created, 1 changed, 0 deleted
        $ zkctl export /from/c | sed 's/"v-c"/null/' | zkctl import -f - /to/c && zkctl export /to/c
        zkctl: /to/c: 0 created, 1 changed, 0 deleted
        {"path":"/to/c","data":null,"format":1,"has_acls":true,"count":1}
        "#,
    );
}

#[test]
fn saved_forms_give_the_same_nodes() {
    terminal_with_twins().shows(
        r#"
        $ zkctl export /from > $TMP/all; cd $TMP; (printf '\xef\xbb\xbf'; cat all) > 1; sed 's/$/\r/' all > 2; tr '\n' '\r' < all > 3; gzip < all > 4
        $ cd $TMP; (echo '# nightly'; sed 's/^/  /; G' all; echo '// end') > 5; tac all > 6; iconv -t UTF-16 all > 7; tac all | gzip > 8
        $ for form in 1 2 3 4 5 6 7 8; do zkctl diff @$TMP/$form /from && zkctl diff - /from < $TMP/$form || echo $form; done
        $ HOME=$TMP zkctl import '~/8' /new && zkctl diff @<(cat $TMP/6) /new
        zkctl: /new: 6 created, 0 changed, 0 deleted
        "#,
    );
}

#[test]
fn parents_without_a_line_are_kept_or_created() {
    terminal_with_twins().shows(
        r#"
        $ printf '{"path":"/to/x/y/z"}\n{"path":"/to/b/1"}\n{"path":"/to/"}\n' | zkctl mirror -y - /to 2> /dev/null; zkctl ls -R /to; zkctl get -n /to/b
        /to
        /to/b
        /to/b/1
        /to/x
        /to/x/y
        /to/x/y/z
        v-b
        "#,
    );
}

#[test]
fn file_is_checked_before_the_first_write() {
    Terminal::new().shows(
        r#"
        $ for bad in 'not JSON' '{"path":"/a/b"}' '{"path":"/a"}' '{"path":"/a//c"}' '{"path":"/a/\u0001"}' '{"path":"/b"}' '{"path":"/a/c","format":2,"new":1}' '{"path":"/a/c","acl":"digest:me:secret:r"}' '{"path":"/a/c","counter":2147483648}' '{"path":"/a/c","data_b64":"?"}' '{'; do printf '{"path":"/a","format":1}\n\n{"path":"/a/b"}\n%s\n' "$bad" | zkctl import -; done; zkctl ls /
        zkctl: stdin: line 4: each line must be one JSON object, as `jq -c` prints them
        zkctl: stdin: line 4: the same path is in line 3
        zkctl: stdin: line 4: the same path is in line 1
        zkctl: stdin: line 4: a name in the path is empty
        zkctl: stdin: line 4: the path contains a character that ZooKeeper forbids
        zkctl: stdin: line 4: /b is not below /a, and no line has a node above both
        zkctl: stdin: line 4: this zkctl reads the format 1, not 2
        zkctl: stdin: line 4: a digest entry needs the hash of a password; [..]; --exact takes it as it is
        zkctl: stdin: line 4: a counter is at most 2147483647
        zkctl: stdin: line 4: data_b64: [..]
        zkctl: stdin: line 4: the line is cut off, or continues on the next; [..]
        $ printf '{"path":"%s"}\n' $(printf '/a%.0s' {0..10000}) | zkctl import -
        zkctl: stdin: line 1: a path may have at most 10000 names
        [2]
        $ yes '' | zkctl import -
        zkctl: stdin: line 1000001: more than 1000000 lines in a row have no node
        [2]
        "#,
    );
}

#[test]
fn long_pipe_is_kept_in_a_temporary_file() {
    Terminal::new().shows(
        r#"
        $ (echo '{"path":"/a"}'; for n in $(seq 10 21); do printf '{"path":"/a/%s","data":"%0500000d"}\n' $n $n; done) > $TMP/a
        $ cat $TMP/a | zkctl diff - @$TMP/a 2> /dev/null; ls $TMP
        a
        $ cat $TMP/a | TMPDIR=$TMP/none zkctl import -
        zkctl: a temporary file in [..]/none ($TMPDIR): No such file or directory (os error 2)
        [125]
        "#,
    );
}

#[test]
fn file_that_shrinks_after_its_check_deletes_nothing() {
    let terminal = terminal_with_twins();
    terminal.shows("$ zkctl export /from > $TMP/all; head -3 $TMP/all > $TMP/part");
    let (proxy, connect) = proxy_for(&terminal);
    let directory = terminal.directory.clone();
    proxy.before(Way::ToServer, Pick::Handshake, 1, move || {
        std::fs::copy(directory.join("part"), directory.join("all")).expect("a copy");
    });
    terminal.shows(&format!(
        "
        $ zkctl -z {connect} mirror -y @$TMP/all /to; zkctl diff /from /to
        zkctl: [..]/all: the file has changed since it was checked
        "
    ));
}

#[test]
fn exact_erases_data_but_opens_no_node_by_a_file_without_acls() {
    Terminal::new().shows(
        r#"
        $ printf '{"path":"/a","data":""}\n{"path":"/a/null"}\n{"path":"/a/open","data":"x"}\n' > $TMP/old
        $ for restore in "import -f $TMP/old" "cp -rf @$TMP/old /a" "mirror @$TMP/old /a"; do zkctl set -c /a/null later; zkctl set -c /a/open x; zkctl acl set /a/open world:anyone:rwa; zkctl $restore --exact 2>&1 | tail -1; done
        zkctl: /a: 0 created, 1 changed, 0 deleted
        zkctl: /a: 0 created, 1 changed, 0 deleted
        zkctl: /a: 0 created, 1 changed, 0 deleted
        $ zkctl export /a | tail -2
        {"path":"/a/null","data":null}
        {"path":"/a/open","data":"x","acl":"world:anyone:rwa","count":3,"inherit_acl":true}
        $ echo '{"path":"/a/z","acl":"world:anyone:r"}' >>$TMP/old; zkctl import -qf --exact $TMP/old 2>/dev/null; zkctl acl get /a/open
        world:anyone:cdrwa
        "#,
    );
}

#[test]
fn further_fields_added_lines_and_joined_exports_are_accepted() {
    terminal_with_twins().shows(
        r#"
        $ zkctl --json tree -d /from | zkctl import - /tree 2> /dev/null; zkctl diff /from /tree
        $ (zkctl export /from/a; echo '{"path":"/from/a/added","comment":"by hand"}') | zkctl mirror -y - /to; zkctl ls /to
        zkctl: /to: 2 created, 1 changed, 5 deleted
        1
        added
        $ (echo '{"path":"/from"}'; zkctl export /from/b; zkctl export --exclude 1 /from/a) > $TMP/joined
        $ grep -v '"/from/b/1"' $TMP/joined | zkctl mirror -y - /tree 2>&1 | tail -1
        zkctl: this would delete 2 nodes of /tree by an incomplete source; [..]
        $ zkctl mirror -y @$TMP/joined /tree; zkctl ls -R /tree
        zkctl: /tree: 0 created, 0 changed, 1 deleted
        /tree
        /tree/a
        /tree/a/1
        /tree/b
        /tree/b/1
        "#,
    );
}

#[test]
fn empty_acl_from_clickhouse_keeper_is_open() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; echo '{"path":"/a","data":"","acl":"","format":1,"has_acls":true,"count":1}' >file; mkdir in; echo >in/zknode.acl
        $ cd $TMP; for copy in file in; do zkctl cp @$copy /$copy 2>/dev/null; zkctl diff @$copy /$copy && zkctl acl get /$copy; done
        world:anyone:cdrwa
        world:anyone:cdrwa
        $ cd $TMP; echo '"excluded": world:anyone:r' >>in/zknode.acl; zkctl diff @in /in
        $ cd $TMP; : >in/zknode.acl; zkctl cp @in /b
        zkctl: in/zknode.acl: the file has no ACL [..]
        [2]
        "#,
    );
}

/// Runs a command with a terminal for stdout and stderr, as `docker exec -t` does.
const ON_TERMINAL: &str =
    r#"tty() { TERM=xterm script -qec "stty cols 80; zkctl $*" /dev/null </dev/null; }; cd $TMP"#;

#[test]
fn records_that_pass_through_a_terminal_have_no_progress_line() {
    Terminal::new().shows(&format!(
        r#"
        $ {ON_TERMINAL}; zkctl set -c /a/b x; tty export -q /a >a; zkctl import -q a /copy && zkctl diff /a /copy
        $ {ON_TERMINAL}; zkctl set /a/b y; zkctl set -c /a/c z
        $ {ON_TERMINAL}; for line in 'diff @a /a' 'import -nf a' 'cp -nrf @a /a' 'mirror -n @a /a' 'bench --duration 10ms'; do tty --json $line | head -c1; done
        {{{{{{{{{{
        $ {ON_TERMINAL}; tty 'export /a >b' | grep -o 'reading /a' | head -1
        reading /a
        "#
    ));
}

#[test]
fn messages_in_an_export_are_skipped_but_a_failure_still_shows() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; zkctl set -c /a/b x; zkctl lock /a/lock -- zkctl export /a &>a; tail -1 a; zkctl import -q a /copy && zkctl get /copy/b
        zkctl: /a: 1 ephemeral node left out
        x
        $ cd $TMP; zkctl acl set /a/b world:anyone:a; zkctl export /a &>a; zkctl import -q a /part
        zkctl: a: the export is incomplete: [..]
        zkctl: /part: nodes may be missing[..]
        [2]
        "#,
    );
}
