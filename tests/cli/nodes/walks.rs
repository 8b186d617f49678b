//! The commands that walk a subtree download only what they print.

use crate::support::proxy::Proxy;
use crate::terminal::Terminal;

#[test]
fn only_commands_that_need_data_download_large_nodes() {
    let terminal = Terminal::new();
    terminal.shows(
        "
        $ head -c 200000 /dev/zero | tr '\\0' x >$TMP/data
        $ for name in a b c; do zkctl create -p /files/$name @$TMP/data >/dev/null; done
        ",
    );
    let proxy = Proxy::start(terminal.chroot.server().address());
    let servers = format!("{}{}", proxy.connect_string(), terminal.chroot.path());
    for (command, line_count, needs_data) in [
        ("find /files --name a", 1, false),
        ("find /files -L 1", 4, false),
        ("find /files --size 1000", 3, false),
        ("find /files --older 1h", 0, false),
        ("ls -R /files", 4, false),
        ("rm -r --dry-run /files", 4, false),
        ("du /files", 5, false),
        ("tree /files", 4, false),
        ("tree -L 1 /files", 4, false),
        ("tree --data /files", 4, true),
    ] {
        proxy.reset_counts();
        let line = format!("zkctl -z {servers} {command}");
        let output = terminal.command(&line).output().expect("a shell");
        let printed = String::from_utf8_lossy(&output.stdout);
        assert_eq!(printed.lines().count(), line_count, "{command}: {output:?}");
        assert_eq!(proxy.counts().to_client.bytes > 10_000, needs_data, "{command}");
    }
}
