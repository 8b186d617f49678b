//! A command meets the nodes of another kind of recipe, or of another style.

use crate::terminal::Terminal;

#[test]
fn lock_and_leases_do_not_hold_together() {
    Terminal::new().shows(
        "
        $ zkctl lock /l -c 'zkctl lock -n --max-leases 2 /l -- echo together 2>/dev/null || echo apart'
        apart
        $ zkctl lock --max-leases 2 /s -c 'zkctl lock -n /s -- echo together 2>/dev/null || echo apart'
        apart
        $ zkctl lock --max-leases 2 /s -c 'zkctl lock -n --max-leases 2 /s -- echo together'
        together
        ",
    );
}

#[test]
fn listing_names_another_layout_instead_of_nobody() {
    Terminal::new().shows(
        "
        $ zkctl queue put --style curator /q item; zkctl queue take -n /q 2>&1 | grep -c -- --style; echo ${PIPESTATUS[0]}
        1
        2
        $ zkctl queue take -n /empty
        [1]
        ",
    );
}
