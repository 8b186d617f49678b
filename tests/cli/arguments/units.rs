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
fn negative_or_huge_time_gets_a_plain_message() {
    Terminal::new().shows(
        "
        $ for time in -7 -7s 1e30 inf nan 99999999999d; do zkctl wait / -w=$time 2>&1 | grep error; done
        error: invalid value '-7' for '--within <TIME>': a time cannot be negative
        error: invalid value '-7s' for '--within <TIME>': a time cannot be negative
        error: invalid value '1e30' for '--within <TIME>': expected a time such as 500ms, 10s, 1m30s or 1d12h
        error: invalid value 'inf' for '--within <TIME>': expected a time such as [..]
        error: invalid value 'nan' for '--within <TIME>': expected a time such as [..]
        error: invalid value '99999999999d' for '--within <TIME>': expected a time such as [..]
        $ zkctl wait / -w 1d12h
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
        $ zkctl find /a --size 4G
        error: invalid value '4G' for '--size <BYTES>': expected a size [..]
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
