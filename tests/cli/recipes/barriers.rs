//! `barrier`: several processes at the same time.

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
