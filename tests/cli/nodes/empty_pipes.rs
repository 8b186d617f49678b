//! The empty output of a command that has failed erases no data, and becomes no item.

use crate::terminal::Terminal;

#[test]
fn empty_pipe_does_not_erase_data() {
    Terminal::new().shows(
        r#"
        $ zkctl set -c /a kept; false | zkctl set /a -
        zkctl: /a: the pipe is empty, as after a command that has failed; write '' as the data to erase the node's data
        [2]
        $ for words in '/a @/dev/stdin' '-c /a -' '-b /a -' '-v 0 /a -'; do false | zkctl set $words 2>/dev/null; echo $?; done | xargs
        2 2 2 2
        $ zkctl set /a @<(false) 2>/dev/null
        [2]
        $ echo set /a - >$TMP/line; for command in batch txn; do false | zkctl $command $TMP/line 2>/dev/null; echo $?; done | xargs
        2 2
        $ zkctl get /a
        kept
        "#,
    );
}

#[test]
fn empty_pipe_does_not_erase_data_that_may_not_be_read() {
    Terminal::new().shows(
        "
        $ zkctl create /a kept world:anyone:wa; false | zkctl set /a - 2>/dev/null
        /a
        [2]
        $ zkctl acl set /a world:anyone:r; zkctl get /a
        kept
        ",
    );
}

#[test]
fn empty_argument_and_empty_file_erase_data() {
    Terminal::new().shows(
        r#"
        $ : >$TMP/empty; for data in '' @$TMP/empty -; do echo x | zkctl set -c /a -; zkctl set /a "$data" <$TMP/empty; zkctl get /a | wc -c; done | xargs
        0 0 0
        "#,
    );
}

#[test]
fn empty_node_can_be_piped_where_it_erases_nothing() {
    Terminal::new().shows(
        "
        $ zkctl create /a; zkctl get /a | zkctl create /b -
        /a
        /b
        $ zkctl get /a | zkctl set /b - && zkctl get /a | zkctl set -c /c -
        zkctl: /b: the pipe is empty, and so is the new data
        zkctl: /c: the pipe is empty, and so is the new data
        ",
    );
}

#[test]
fn empty_pipe_is_no_item() {
    Terminal::new().shows(
        "
        $ false | zkctl queue put /q first -
        zkctl: /q: the pipe is empty, as after a command that has failed; write '' to put an empty item
        [2]
        $ zkctl queue put /q ''; zkctl queue take -n /q && zkctl queue take -n /q
        [1]
        ",
    );
}
