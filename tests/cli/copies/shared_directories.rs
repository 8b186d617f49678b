//! Directories with several owners, and with several writers.

use crate::terminal::Terminal;

/// Returns `None` unless the tests run as root, who alone can give a file away.
fn terminal_of_root() -> Option<Terminal> {
    if rustix::process::geteuid().is_root() {
        return Some(Terminal::new());
    }
    eprintln!("skipped: only root can change the owner of a file");
    None
}

#[test]
fn files_of_another_owner_are_obeyed_or_named() {
    let Some(terminal) = terminal_of_root() else { return };
    terminal.shows(
        r#"
        $ cd $TMP; zkctl set -c /web/secret 1; mkdir -p all/web; touch all/web/new; echo secret >all/zknode.exclude; echo ip:127.0.0.1:cdrwa >all/zknode.acl; chown 1001 all; chown 1002 all/zknode.*
        $ cd $TMP; zkctl mirror -y @all/web /web; zkctl acl get /web/new
        zkctl: /web: 1 created, 1 changed, 0 deleted
        ip:127.0.0.1:cdrwa
        $ cd $TMP; chmod 1777 all; zkctl mirror -y @all/web /web
        zkctl: [..]/all/zknode.exclude: this would apply, but belongs to another user [..]
        [2]
        "#,
    );
}
