//! Which key answers a question of `ui`.

use std::time::Duration;

use crate::screen::Screen;
use crate::support::wait::eventually;
use crate::terminal::Terminal;

fn terminal() -> Terminal {
    let terminal = Terminal::new();
    terminal.shows("$ zkctl set -c /app/db/host zk1; zkctl set -c /leaf x");
    terminal
}

/// Opens `ui` at `root`, and selects `path` with these keys.
fn select<'a>(terminal: &'a Terminal, root: &str, keys: &str, path: &str) -> Screen<'a> {
    let screen = Screen::open(terminal, 24, &format!("zkctl ui {root}"));
    if path != root {
        // The root is drawn before its children are read.
        screen.shows_part("  ▸ ");
        screen.press(keys);
    }
    screen.shows_part(&format!("┌ {path} ─"));
    screen.shows_part("││children ");
    screen
}

/// Waits until only these nodes are left. The screen cannot show that, because a failed read of a
/// deleted root replaces the message about the deletion.
#[track_caller]
fn await_nodes(terminal: &Terminal, nodes: &str) {
    eventually(&format!("only {nodes:?} is left"), Duration::from_secs(60), || {
        terminal.command("zkctl ls -R /").output().expect("a shell").stdout == nodes.as_bytes()
    });
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn only_ctrl_y_answers_with_yes() {
    for (root, path, left) in [
        ("/", "/", "/\n"),
        ("/", "/app", "/\n/leaf\n"),
        ("/app", "/app", "/\n/leaf\n"),
        ("/app/db", "/app/db", "/\n/app\n/leaf\n"),
    ] {
        let terminal = terminal();
        let screen = select(&terminal, root, "Down", path);
        screen.press("b o d y");
        screen.shows_part("Ctrl-Y yes, not y alone");
        terminal.shows("$ zkctl get -n /app/db/host\nzk1");
        screen.press("C-y");
        await_nodes(&terminal, left);
    }
}
