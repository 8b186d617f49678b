//! The units of times and sizes in options.

use crate::terminal::Terminal;

#[test]
fn times_may_have_days_and_weeks() {
    Terminal::new().shows(
        "
        $ zkctl set -c /a x && zkctl find /a --newer 7d
        /a
        $ zkctl --timeout 1d find /a --older 1w
        ",
    );
}
