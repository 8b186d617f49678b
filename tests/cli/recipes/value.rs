//! `counter`: several processes at the same time.

use crate::terminal::Terminal;

#[test]
fn each_addition_is_made_once() {
    Terminal::new().shows(
        r#"
        $ zkctl counter /n; zkctl exists /n
        0
        [1]
        $ zkctl counter /n 5; zkctl counter /n -7; zkctl counter /n --json
        5
        -2
        {"number":-2}
        $ zkctl counter /n --set 0; for n in $(seq 8); do zkctl counter /n 1 > $TMP/$n & done; wait; sort $TMP/* | uniq | wc -l; zkctl counter /n
        0
        8
        8
        $ zkctl counter --style curator /c 258; zkctl get --hex /c
        258
        00000000  00 00 00 00 00 00 01 02                           |........|
        $ zkctl counter /c 1
        zkctl: add /c: the node's data is not in this recipe's format
        [125]
        "#,
    );
}
