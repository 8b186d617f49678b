//! Copies, mirrors and imports that lose nothing.

mod acls;
mod basics;
mod counters;
mod directories;
mod excludes;
mod files;
mod mirrors;
mod moments;
mod moves;
mod overlaps;
mod parents;
mod privacy;
mod random_faults;
mod random_pairs;
mod random_sequences;
mod shared_directories;
mod snapshots;
pub(crate) mod trees;
mod unfit_nodes;

use crate::support::proxy::Proxy;
use crate::terminal::Terminal;

/// A terminal with the same few nodes below /from and /to, and with `$TMP/bob` for `--auth-file`.
fn terminal_with_twins() -> Terminal {
    let terminal = Terminal::new();
    terminal.shows(
        r#"
        $ for top in from to; do for n in a a/1 b b/1 c; do echo "set -c /$top/$n v-$n"; done; done | zkctl batch
        $ echo digest:bob:secret > $TMP/bob
        "#,
    );
    terminal
}

/// Returns a proxy before the terminal's server, and the connect string that leads through it.
pub(crate) fn proxy_for(terminal: &Terminal) -> (Proxy, String) {
    let proxy = Proxy::start(terminal.chroot.server().address());
    let connect = format!("{}{}", proxy.connect_string(), terminal.chroot.path());
    (proxy, connect)
}
