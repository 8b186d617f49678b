//! zkctl gives no answer that it has not established.

use crate::terminal::Terminal;

#[test]
fn service_with_only_unreadable_records_is_not_nowhere() {
    Terminal::new().shows(
        "
        $ zkctl create -p /services/web/empty >/dev/null; zkctl service find /services web 2>/dev/null
        [1]
        $ zkctl set -c /services/web/broken '{'; zkctl service find /services web 2>$TMP/said; [ $? -gt 1 ] && grep -c broken $TMP/said
        1
        ",
    );
}

#[test]
fn batch_fails_if_a_conflict_with_the_code_0_skips_lines() {
    Terminal::new().shows(
        r#"
        $ zkctl lock /l -c "printf 'lock -n -E 0 /l -- true\ncreate /later\n' | zkctl batch"
        zkctl: line 1: others were first, so the further lines have not run; -k runs them
        [1]
        $ zkctl lock /l -c "echo 'lock -n -E 0 /l -- true' | zkctl batch"
        "#,
    );
}

#[test]
fn observer_refuses_the_options_that_it_would_ignore() {
    Terminal::new().shows(
        "
        $ for option in -n '-w 1s'; do zkctl elect --observe $option /e 2>/dev/null; echo $?; done
        2
        2
        ",
    );
}

#[test]
fn watch_names_an_unreadable_node() {
    Terminal::new().shows(
        "
        $ ZKCTL_AUTH=digest:bob:word zkctl create -p /w/private x auth::cdrwa
        /w/private
        $ cd $TMP; zkctl watch /w >/dev/null 2>said & for _ in {1..600}; do grep -q /w/private said && break; sleep .1; done; kill $!; grep -c /w/private said
        1
        ",
    );
}
