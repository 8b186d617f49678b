//! `barrier` and `counter`: several processes at the same time.

use crate::terminal::Terminal;

#[test]
fn barrier_holds_up_all_until_it_is_removed() {
    Terminal::new().shows(
        "
        $ zkctl barrier wait /b
        $ zkctl barrier create /b; zkctl barrier wait --nonblock /b
        [1]
        $ zkctl barrier wait --within 5s -E 7 /b
        [7]
        $ (sleep .3; echo now; zkctl barrier remove /b) & zkctl barrier wait /b; echo through; wait
        now
        through
        ",
    );
}

#[test]
fn processes_enter_together_and_leave_together() {
    Terminal::new().shows(
        "
        $ zkctl barrier enter /b 2 -n -- echo alone
        [1]
        $ (zkctl barrier enter /b 2 -c 'echo in; touch $TMP/in'; echo out) & zkctl barrier enter /b 2 -c 'until [ -e $TMP/in ]; do sleep .1; done; sleep .5; echo late; exit 3'; echo $?; wait
        in
        late
        ...
        $ for n in 1 2 3; do zkctl barrier enter /b 3 && echo $? & done; wait; zkctl ls /b
        0
        0
        0
        $ zkctl barrier enter /b 0
        zkctl: double_barrier /b: the count is 0
        [2]
        ",
    );
}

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
