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
fn root_of_the_view_and_subtrees_below_the_top_need_a_capital_y() {
    for (root, path, left) in [
        ("/", "/", "/\n"),
        ("/", "/app", "/\n/leaf\n"),
        ("/app", "/app", "/\n/leaf\n"),
        ("/app/db", "/app/db", "/\n/app\n/leaf\n"),
    ] {
        let terminal = terminal();
        let screen = select(&terminal, root, "Down", path);
        screen.press("b o d y");
        screen.shows_part("nothing was written; this needs a capital Y");
        terminal.shows("$ zkctl get -n /app/db/host\nzk1");

        screen.press("d");
        screen.shows_part("capital Y yes");
        screen.press("Y");
        await_nodes(&terminal, left);
    }
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn deeper_subtrees_and_nodes_without_children_take_a_small_y() {
    for (root, keys, path, left) in [
        ("/app", "Down", "/app/db", "/\n/app\n/leaf\n"),
        ("/", "End", "/leaf", "/\n/app\n/app/db\n/app/db/host\n"),
        ("/app/db/host", "", "/app/db/host", "/\n/app\n/app/db\n/leaf\n"),
    ] {
        let terminal = terminal();
        let screen = select(&terminal, root, keys, path);
        screen.press("d");
        screen.shows_part("\ny yes");
        screen.press("y");
        await_nodes(&terminal, left);
    }
}
