//! zkctl under the limits for `multiRead` that Apache documents for 3.9.7. A proxy imitates them.

use std::time::Duration;

use crate::support::proxy::Proxy;
use crate::support::wait::eventually;
use crate::support::wire::code;
use crate::terminal::Terminal;

#[test]
fn export_is_whole_if_the_servers_refuse_merged_reads() {
    let terminal = Terminal::new();
    terminal.shows(
        "$ printf \"set -c /app/n%s $(printf %01000d 0)\\n\" {1..300} | zkctl batch -k; zkctl export -q /app >$TMP/all",
    );
    for (max_reads, max_bytes) in [(2, usize::MAX), (usize::MAX, 3000)] {
        for server_count in [1, 7] {
            let start = |_| Proxy::start(terminal.chroot.server().address());
            let proxies: Vec<_> = (0..server_count).map(start).collect();
            proxies.iter().for_each(|proxy| proxy.limit_multi_reads(max_reads, max_bytes));
            let hosts: Vec<_> = proxies.iter().map(Proxy::connect_string).collect();
            let connect = hosts.join(",") + terminal.chroot.path();
            eventually("merged reads are refused", Duration::from_secs(60), || {
                terminal.shows(&format!("$ zkctl -z {connect} export -q /app | cmp - $TMP/all"));
                proxies.iter().flat_map(Proxy::seen).any(|seen| seen.err == code::BAD_ARGUMENTS)
            });
        }
    }
}

#[test]
fn export_merges_the_reads_of_small_nodes_only() {
    let terminal = Terminal::new();
    terminal.shows(
        "
        $ printf 'set -c /app/a/%s small\\n' {1..400} | zkctl batch -k; head -c 200000 /dev/zero >$TMP/large
        $ printf \"set -c /app/b/%s @$TMP/large\\n\" {1..64} | zkctl batch -k",
    );
    let proxy = Proxy::start(terminal.chroot.server().address());
    let connect = proxy.connect_string() + terminal.chroot.path();
    terminal.shows(&format!("$ zkctl -z {connect} export -q /app | grep -c '\"path\"'\n467"));
    // The batch in which the large nodes begin can miss seven of them.
    let merged = proxy.merged_reply_bytes();
    assert!((10_000..8 * 200_000).contains(&merged), "{merged}");
}
