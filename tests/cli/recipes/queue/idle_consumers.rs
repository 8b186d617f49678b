//! The line in which the idle consumers of a queue wait.

use crate::terminal::Terminal;

#[test]
fn waiting_take_is_no_item_and_leaves_the_line_when_it_is_stopped() {
    for (options, holds, item, line) in [
        ("", "/q/taken", "entry-100-", "/q/idle"),
        ("--style curator --lock-path /q-held", "/q-held", "queue-", "/q-held/__idle__"),
    ] {
        // Each item is held before it is put, so the consumer loses it, and joins the line.
        Terminal::new().shows(&format!(
            r#"
            $ zkctl queue take {options} /q -- true >/dev/null 2>&1 & echo $! >$TMP/pid
            $ n=0; until zkctl ls {line} 2>/dev/null | grep -q __idle__; do zkctl create -p {holds}/$(printf {item}%010d $n) >/dev/null; zkctl queue put {options} /q held; n=$((n + 1)); done; echo $n >$TMP/count
            $ zkctl queue list {options} --json /q | wc -l | diff $TMP/count -
            $ zkctl export -q / | grep -c '__idle__[0-9]'
            0
            [1]
            $ kill -TERM $(cat $TMP/pid); while [ -s /proc/$(cat $TMP/pid)/exe ]; do sleep 0.05; done; zkctl ls {line} 2>/dev/null | wc -l
            0
            "#
        ));
    }
}
