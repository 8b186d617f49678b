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

#[test]
fn sizes_may_have_a_unit() {
    Terminal::new().shows(
        "
        $ zkctl set -c /a $(printf %01024d 0) && zkctl set -c /a/b $(printf %01023d 0)
        $ zkctl find /a --size 1K
        /a
        $ zkctl bench -d 10ms -n 2 -s 10K --json | wc -l
        4
        $ zkctl bench -s 100000G
        error: invalid value '100000G' for '--size <BYTES>': expected a size [..]
        ...
        [2]
        $ zkctl find /a --size 2G
        error: invalid value '2G' for '--size <BYTES>': expected a size [..]
        ...
        [2]
        ",
    );
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn sizes_of_quotas_may_have_a_unit() {
    Terminal::new().shows(
        "
        $ zkctl set -c /a x && zkctl quota set /a -b 10K -B 3G
        $ zkctl quota get /a | tail -1
        bytes [..] 10240 [..] 3221225472
        $ zkctl quota set /a -b -1 && zkctl quota get /a | tail -1
        bytes [..] - [..] 3221225472
        $ zkctl quota rm /a
        ",
    );
}
