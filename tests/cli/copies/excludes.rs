//! What the patterns of `--exclude` mean, on the command line and where a copy has stored them.

use super::proxy_for;
use crate::support::wire::op;
use crate::terminal::Terminal;

fn terminal_with_secrets() -> Terminal {
    let terminal = Terminal::new();
    terminal
        .shows("$ printf 'set -c /t/%s 1\\n' secret a/secret a/b/secret a/keep keep | zkctl batch");
    terminal
}

#[test]
fn wildcards_are_those_of_git() {
    terminal_with_secrets().shows(
        r#"
        $ zkctl cp -r --exclude '**/secret' --exclude 'no*' /t /u; zkctl ls -R /u
        zkctl: --exclude 'no*' matches no node
        zkctl: /u: 5 created, [..]
        /u
        /u/a
        /u/a/b
        /u/a/keep
        /u/keep
        $ zkctl export --exclude '[^k]*' /t
        {"path":"/t",[..]"excluded":[":(glob)[^k]*"]}
        {"path":"/t/keep","data":"1","count":2}
        "#,
    );
}

#[test]
fn patterns_of_a_directory_hold_for_later_copies_to_it() {
    terminal_with_secrets().shows(
        r#"
        $ cd $TMP; zkctl set -c /other/x 1; (zkctl mirror /t @out/ --exclude secret; zkctl cp -r /other @out --exclude y) 2>/dev/null; cat out/zknode.exclude
        secret
        y
        $ cd $TMP; zkctl mirror -y /t @out; find out -name secret
        zkctl: out: 3 nodes left out by zknode.exclude
        zkctl: out: 0 created, 0 changed, 1 deleted
        $ cd $TMP; echo ' secret ' >out/zknode.exclude; zkctl mirror -y @out/a /t/a
        zkctl: /t/a: 0 created, 0 changed, 0 deleted
        $ cd $TMP; rm out/zknode.exclude; zkctl mirror /t @out
        zkctl: out: 3 created, 0 changed, 0 deleted
        $ cd $TMP; zkctl mirror /t @out --exclude ./secret
        zkctl: out/secret: excluded, but still in the directory
        zkctl: out: 0 created, 0 changed, 0 deleted
        $ cd $TMP; for run in 1 2; do zkctl mirror /t @out --exclude 'a ' 2>/dev/null; done; cat out/zknode.exclude
        ./secret
        a[ ]
        $ cd $TMP; seq 10001 >out/zknode.exclude; zkctl mirror @out /t
        zkctl: out/zknode.exclude: there may be at most 10000 patterns
        [2]
        "#,
    );
}

/// The release e2ce83c5 wrote these lines. Its `**` matched one level, and its `[^` was literal.
#[test]
fn stored_pattern_without_a_prefix_hides_no_node_that_the_export_has() {
    terminal_with_secrets().shows(
        r#"
        $ printf '{"path":"/t","format":1,"excluded":["**/secret","[^k]*"]}\n{"path":"/t/secret","data":"2"}\n{"path":"/t/a","count":3}\n' >$TMP/old
        $ zkctl mirror -y @$TMP/old /t; zkctl get /t/secret; zkctl exists /t/keep; zkctl exists /t/a/secret
        zkctl: /t: 0 created, 1 changed, 0 deleted
        2
        "#,
    );
}

#[test]
fn pattern_that_a_person_has_added_protects_what_it_matches_in_git() {
    terminal_with_secrets().shows(
        r#"
        $ cd $TMP; zkctl mirror /t @out/ 2>/dev/null; find out -name secret -delete; echo '**/secret' >out/zknode.exclude
        $ cd $TMP; zkctl mirror -y @out /t; zkctl mirror -y /t @out 2>/dev/null; find out -name secret
        zkctl: /t: 0 created, 0 changed, 0 deleted
        "#,
    );
}

#[test]
fn patterns_of_a_deleted_part_hold_when_it_comes_back() {
    terminal_with_secrets().shows(
        r#"
        $ cd $TMP; (zkctl cp -r /t/a @out/a/ --exclude secret; zkctl mv /t/a /away; zkctl mirror -y /t @out) 2>/dev/null; cat out/zknode.exclude
        :(glob)./a/**/secret
        $ cd $TMP; (zkctl mv /away /t/a; zkctl mirror -y /t @out) 2>/dev/null; find out -name secret
        out/secret
        "#,
    );
}

#[test]
fn pattern_of_an_export_hides_no_line_of_its_file() {
    terminal_with_secrets().shows(
        r#"
        $ (zkctl export /t --exclude ./a; zkctl export /t/a) | zkctl import - /u 2>/dev/null; zkctl diff /t /u
        "#,
    );
}

#[test]
fn file_that_a_stored_pattern_keeps_outdated_is_named() {
    let mut terminal = terminal_with_secrets();
    // The usual directory may be inside the checkout of this crate.
    std::fs::remove_dir_all(&terminal.directory).expect("removed");
    terminal.directory = std::env::temp_dir().join(terminal.directory.file_name().expect("a name"));
    std::fs::create_dir(&terminal.directory).expect("a new directory");
    terminal.shows(
        r#"
        $ cd $TMP; (zkctl mirror /t @out/; zkctl mirror /t @out --exclude a) 2>/dev/null; zkctl mirror /t @out
        zkctl: out: 1 node left out by zknode.exclude
        zkctl: out: 0 created, 0 changed, 0 deleted
        $ cd $TMP; zkctl set /t/a/b/secret 2; zkctl set /t/keep 2; zkctl mirror /t @out
        zkctl: out/a/b/secret: outdated, since zknode.exclude leaves it out; [..]
        zkctl: out: 1 node left out by zknode.exclude
        zkctl: out: 0 created, 1 changed, 0 deleted
        [4]
        $ cd $TMP; zkctl diff /t @out
        ~ /t/a/b/secret (data)
        [1]
        $ cd $TMP; (zkctl cp -r @out /restored && zkctl diff @out /restored) 2>&1 | grep -c 'out: 1 node left out'
        2
        $ cd $TMP; mkdir .git; zkctl mirror /t @out && zkctl diff /t @out && rmdir .git
        zkctl: out/a/b/secret: outdated or a placeholder; [..]
        zkctl: out: 1 node left out by zknode.exclude
        zkctl: out: 0 created, 0 changed, 0 deleted
        zkctl: out/a/b/secret: outdated or a placeholder; [..]
        $ cd $TMP; zkctl mirror /t @out --exclude a 2>/dev/null && cat out/a/b/secret
        1
        "#,
    );
}

#[test]
fn excluded_subtree_is_not_read_whole() {
    let terminal = Terminal::new();
    terminal.shows(
        r#"$ (echo '{"path":"/t"}'; seq -f '{"path":"/t/big/%g"}' 6000; echo '{"path":"/t/z"}') | zkctl import - 2>/dev/null"#,
    );
    // The second run has only the stored pattern.
    for options in ["--exclude big", ""] {
        let (proxy, connect) = proxy_for(&terminal);
        terminal.shows(&format!(
            "$ zkctl -z {connect} cp -r /t @$TMP/out/ {options} 2>/dev/null && rm $TMP/out/z"
        ));
        let reads = proxy.counts().to_server.ops[&op::GET_ACL];
        assert_eq!(reads, 3, "{options}");
    }
}

#[test]
fn quiet_copy_prints_nothing_about_expected_exclusions() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; zkctl set -c /app/a 1; zkctl set -c /app/locks 2; zkctl mirror -q --exclude locks /app @backup/
        $ cd $TMP; zkctl mirror -qy /app @backup/
        $ cd $TMP; mkdir -p config/..2026; ln -s ..2026 config/..data; echo 1 >config/..data/a; echo '.*' >config/..data/zknode.exclude
        $ cd $TMP; ln -s ..data/a ..data/zknode.exclude config; zkctl mirror -qy @config/..data /config; zkctl ls /config
        a
        "#,
    );
}
