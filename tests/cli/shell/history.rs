//! What an interactive `shell` keeps for `history` and `redo`, and in its history file.

use crate::screen::Screen;
use crate::terminal::Terminal;

/// Opens a shell whose history file is `$TMP/zkctl/history`.
fn open(terminal: &Terminal) -> Screen<'_> {
    let screen = Screen::open(terminal, 50, "XDG_STATE_HOME=$TMP zkctl shell");
    screen.shows("127.0.0.1:[..]/>");
    screen
}

/// Checks the entries of the history file, which follow a line with the file's version.
#[track_caller]
fn file_has(terminal: &Terminal, entries: &[&str]) {
    terminal.shows(&format!("$ tail -n +2 $TMP/zkctl/history\n{}", entries.join("\n")));
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn typed_login_stays_out_however_it_is_written() {
    let terminal = Terminal::new();
    let screen = open(&terminal);
    for line in [
        "addauth digest me:plain",
        "# addauth digest me:comment",
        "pwd # addauth digest me:behind",
        "addAuth digest me:mistyped",
        "adauth digest me:misspelt",
        "--json addauth digest me:option",
        "add'auth' digest me:quoted",
        "addauth digest 'me:unclosed",
        "setAcl /missing auth:me:entry:cdrwa",
        "history",
    ] {
        screen.run(line);
    }
    screen.shows("...\n127.0.0.1:[..]/> history\n0  history\n127.0.0.1:[..]/>");
    file_has(&terminal, &["history"]);
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn pasted_block_with_a_login_runs_and_stays_out_of_the_file() {
    let terminal = Terminal::new();
    let screen = open(&terminal);
    screen.paste(&["cd /", "addauth digest first:secret"]);
    screen.paste(&["# a comment", "addauth digest second:secret"]);
    screen.paste(&["cd", "whoami"]);
    screen.shows_part("digest:first");
    screen.shows_part("digest:second");
    screen.run("history");
    screen.shows("...\n0  cd /\n1  cd\n2  whoami\n3  history\n127.0.0.1:[..]/>");
    file_has(&terminal, &[r"cd\nwhoami", "history"]);
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn redo_behind_an_option_does_not_repeat_itself() {
    let terminal = Terminal::new();
    let screen = open(&terminal);
    for line in ["--json redo 0", "--color never redo 0", "-0 'redo' 0", "redo 0"] {
        screen.run(line);
        screen.shows(&format!("...\n[..]> {line}\nzkctl: there is no line 0\n127.0.0.1:[..]/>"));
    }
    screen.run("pwd");
    file_has(&terminal, &["pwd"]);
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn line_with_a_node_named_redo_is_kept() {
    let terminal = Terminal::new();
    let screen = open(&terminal);
    screen.run("create redo data");
    screen.run("get redo");
    screen.run("redo 1");
    screen.shows("...\n[..]> redo 1\ndata\n127.0.0.1:[..]/>");
    file_has(&terminal, &["create redo data", "get redo"]);
}
