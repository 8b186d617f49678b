//! `ui`: what is on the screen, and what its keys do.

use std::time::Duration;

use crate::screen::Screen;
use crate::support::server::{Ensemble, Server};
use crate::support::wait::eventually;
use crate::terminal::Terminal;

/// The code for a yellow background.
const YELLOW: &str = "^[48;5;3m";

/// A terminal whose servers have a few nodes.
fn terminal() -> Terminal {
    let terminal = Terminal::new();
    terminal.shows(
        r#"
        $ zkctl create /app '{"name": "app", "sizes": [1, 2]}' && zkctl create -p /app/db/host zk1 && zkctl create /app/motd
        /app
        /app/db/host
        /app/motd
        "#,
    );
    terminal
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn nodes_are_walked_and_read() {
    let terminal = terminal();
    let screen = Screen::open(&terminal, 24, "zkctl ui; echo code $?; sleep 600");
    screen.shows_part("▸ app 2");
    screen.press("Down Right");
    screen.shows(
        r#"
        ┌ 127.0.0.1:[..]
        │▾ /                                   ││{                                                         │
        │  ▾ app                               ││  "name": "app",                                          │
        │    ▸ db 1                            ││  "sizes": [                                              │
        │      motd                            ││    1,                                                    │
        │                                      ││    2                                                     │
        │                                      ││  ]                                                       │
        │                                      ││}                                                         │
        │                                      ││                                                          │
        │                                      ││                                                          │
        │                                      │└──────────────────────────────────────────────────────────┘
        │                                      │┌ metadata ────────────────────────────────────────────────┐
        │                                      ││version  0, 32 bytes                                      │
        │                                      ││children 2, version 2                                     │
        │                                      ││created  20[..]Z by 0x[..]
        │                                      ││changed  20[..]Z by 0x[..]
        │                                      ││acl      world:anyone:cdrwa                               │
        └──────────────────────────────────────┘└──────────────────────────────────────────────────────────┘
        ┌ servers ─────────────────────────────────────────────────────────────────────────────────────────┐
        │127.0.0.1:[..]/s [..] ms [..] client[..]
        └──────────────────────────────────────────────────────────────────────────────────────────────────┘

        ↑↓ PgUp PgDn Home End move  → open  ← close  / search  Tab data  v view  r refresh  q quit  e edit
        n new  d delete
        "#,
    );
    screen.press("v");
    screen.shows_part(r#"││{"name": "app", "sizes": [1, 2]}"#);
    screen.press("v");
    screen.shows_part("││00000000  7b 22 6e 61");
    screen.press("v Tab Down");
    screen.shows_part("│▾ /                                   ││  \"name\": \"app\",");
    screen.press("Tab Left");
    screen.shows_part("▸ app 2");
    screen.press("q");
    screen.shows("code 0");
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn changes_are_shown_when_they_happen() {
    let terminal = terminal();
    let screen = Screen::open(&terminal, 24, "zkctl ui /app");
    screen.shows_part("▸ db 1");
    let is_lit_by = |name: &str, change: &str| {
        let shown = format!("{YELLOW}{name}");
        // A change is lit for only 2 s, so the changes go on until the test has seen one.
        eventually(&format!("{name} is lit"), Duration::from_secs(60), || {
            terminal.shows(change);
            (0..20).any(|_| screen.colors().contains(&shown))
        });
        eventually(&format!("{name} is not lit"), Duration::from_secs(10), || {
            !screen.colors().contains(YELLOW)
        });
    };
    is_lit_by("motd", "$ zkctl set /app/motd hello");
    is_lit_by("db", "$ zkctl set /app/db/host zk2");
    is_lit_by("new", "$ zkctl rm /app/new 2> /dev/null; zkctl create /app/new x\n/app/new");
    screen.press("Down");
    screen.shows_part("┌ /app/db ─");
    terminal.shows("$ zkctl rm -r /app/db && zkctl set /app now");
    screen.shows(
        r#"
        ┌ 127.0.0.1:[..]
        │▾ /app                                ││now                                                       │
        │    motd                              ││                                                          │
        │    new                               ││                                                          │
        ...
        "#,
    );
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn search_finds_nodes_in_the_whole_tree() {
    let terminal = terminal();
    let screen = Screen::open(&terminal, 24, "zkctl ui");
    screen.shows_part("▸ app 2");
    screen.press("/ O T Enter");
    screen.shows_part("┌ 1 with \"OT\" ─");
    screen.press("Escape");
    screen.shows_part("▸ app 2");
    screen.press("/ o Enter");
    screen.shows_part("with \"o\" ─");
    screen.press("Down Down Enter");
    screen.shows_part("┌ /app/motd ─");
    screen.shows_part("▾ app");
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn search_says_when_it_has_stopped_at_its_limit() {
    let terminal = Terminal::new();
    terminal.shows("$ seq -f 'create /n%g' 10001 | split -l 1000 --filter 'zkctl txn' >/dev/null");
    let screen = Screen::open(&terminal, 24, "zkctl ui");
    screen.shows_part("children 10001");
    screen.press("/ n Enter");
    screen.shows_part("the search has stopped at 10000 results");
    screen.press("Enter / n1000 Enter");
    screen.shows_part("3 with \"n1000\" ");
    assert!(!screen.colors().contains("has stopped"));
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn edited_data_is_written_after_a_question() {
    let terminal = terminal();
    let edit = "EDITOR='sed -i s/zk/server-/' zkctl ui /app/db/host";
    let screen = Screen::open(&terminal, 24, edit);
    screen.shows_part("││zk1 ");
    screen.press("e");
    screen.shows_part("write 8 bytes to /app/db/host?");
    screen.press("n");
    screen.shows_part("nothing was written");
    terminal.shows("$ zkctl get -n /app/db/host\nzk1");

    screen.press("e");
    screen.shows_part("write 8 bytes to /app/db/host?");
    screen.press("C-y");
    screen.shows_part("/app/db/host has version 1 now");
    screen.shows_part("││server-1 ");
    terminal.shows("$ zkctl get -n /app/db/host\nserver-1");

    terminal.shows("$ zkctl set /app/db/host zk3");
    screen.shows_part("││zk3 ");
    screen.press("e");
    screen.shows_part("write 8 bytes to /app/db/host?");
    terminal.shows("$ zkctl set /app/db/host zk4");
    screen.press("C-y");
    screen.shows_part("somebody else has changed the node: its version differs; your text is in");
    terminal.shows("$ zkctl get -n /app/db/host; cat $TMP/zkctl-*\nzk4\nserver-3");
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn editor_spares_a_node_that_was_deleted_and_created_again() {
    let terminal = Terminal::new();
    terminal.shows("$ zkctl create /a one\n/a");
    let screen = Screen::open(&terminal, 24, "EDITOR='echo mine >' zkctl ui /a");
    screen.shows_part("││one ");
    screen.press("e");
    screen.shows_part("write 4 bytes to /a?");
    terminal.shows("$ zkctl rm /a; zkctl create /a theirs\n/a");
    screen.press("C-y");
    screen.shows_part("somebody else has deleted the node and created it again; your text is in");
    terminal.shows("$ zkctl get -n /a; cat $TMP/zkctl-*\ntheirs\nmine");
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn editor_gets_all_keys() {
    let terminal = terminal();
    let editor = terminal.directory.join("editor");
    std::fs::write(&editor, "echo type a word; read word; echo \"$word\" > \"$1\"")
        .expect("a file");
    let screen = Screen::open(&terminal, 24, "EDITOR=\"sh $TMP/editor\" zkctl ui /app/db/host");
    // Long enough for the servers' states to come several times.
    std::thread::sleep(Duration::from_secs(3));
    screen.press("e");
    screen.shows("type a word");
    screen.press("a b c Enter");
    screen.shows_part("write 3 bytes to /app/db/host?");
    screen.press("C-y");
    screen.shows_part("││abc ");
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn nodes_are_created_and_deleted_after_a_question() {
    let terminal = terminal();
    let screen = Screen::open(&terminal, 24, "zkctl ui /app");
    screen.shows_part("▸ db 1");
    screen.press("n x Enter");
    screen.shows_part("create /app/x?");
    screen.press("C-y");
    screen.shows_part("created /app/x");
    screen.shows_part("    x ");
    screen.press("Down d");
    screen.shows_part("delete /app/db, its 1 child, and all below them?");
    screen.press("C-y");
    screen.shows_part("deleted 2 nodes");
    screen.press("Down d");
    screen.shows_part("delete /app/motd?");
    screen.press("Escape");
    screen.shows_part("nothing was written");
    terminal.shows("$ zkctl ls /app\nmotd\nx");
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn question_shows_that_a_delete_is_recursive_however_long_the_path_is() {
    let terminal = Terminal::new();
    let path = format!("/{}/end", "x".repeat(120));
    terminal.shows(&format!("$ zkctl create -p {path}/leaf >/dev/null"));
    for (columns, question) in [
        (100, "xxx/end, its 1 child, and all below them?"),
        (40, "recursively delete …xxxxxxxxxxxxxxx/end?"),
    ] {
        let screen = Screen::open(&terminal, 40, &format!("stty cols {columns}; zkctl ui {path}"));
        screen.shows_part("children 1");
        screen.press("d");
        screen.shows_part(question);
    }
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn read_only_screen_writes_nothing() {
    writes_nothing("--read-only");
    writes_nothing("--no-writes");
}

fn writes_nothing(option: &str) {
    let terminal = terminal();
    let screen = Screen::open(
        &terminal,
        24,
        &format!("EDITOR='sed -i s/zk/x/' zkctl ui /app/db/host {option}"),
    );
    screen.shows_part("││zk1 ");
    screen.press("e C-y d C-y n x Enter C-y v");
    screen.shows(
        "
        ...
        │[..]││zk1 [..]
        ...

        ↑↓ PgUp PgDn Home End move  → open  ← close  / search  Tab data  v view  r refresh  q quit
        ",
    );
    terminal.shows("$ zkctl ls -R /app\n/app\n/app/db\n/app/db/host\n/app/motd");
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn owner_and_servers_are_shown() {
    let ensemble = Ensemble::start(3);
    let terminal = Terminal::on(ensemble.leader().connect_string());
    let screen = Screen::open(&terminal, 24, "zkctl lock /l -- zkctl --timeout 10s ui /l");
    // The root is drawn before its children are read, so wait for the name of the lock's node.
    screen.shows_part("__");
    screen.press("Down");
    screen.shows_part("││owner    0x");
    screen.shows_part(" at 127.0.0.1:");
    ensemble.follower().pause();
    screen.shows_part("timed out");
    screen.shows_part("leader");
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn search_shows_the_ends_of_results_and_the_selected_node() {
    let terminal = Terminal::new();
    terminal.shows("$ zkctl set / top-data; for n in 1 2; do zkctl set -c /$(printf %060d 0)/q$n data-$n; done");
    let screen = Screen::open(&terminal, 24, "zkctl ui");
    screen.shows_part("top-data");
    screen.press("/ q Enter");
    screen.shows_part("000/q2│");
    screen.shows_part("data-1");
    screen.press("Down");
    screen.shows_part("data-2");
    screen.press("Escape");
    screen.shows_part("top-data");
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn pane_counts_new_children_and_an_edit_still_fails_after_another_write() {
    let terminal = terminal();
    let screen = Screen::open(&terminal, 24, "EDITOR='sed -i s/zk/server-/' zkctl ui /app/db");
    screen.shows_part("    host ");
    screen.press("Down");
    screen.shows_part("││children 0,");
    terminal.shows("$ zkctl set -c /app/db/host/a x");
    screen.shows_part("││children 1,");

    screen.press("e");
    screen.shows_part("write 8 bytes to /app/db/host?");
    terminal.shows("$ zkctl set /app/db/host zk2 && zkctl set -c /app/db/host/b x");
    screen.shows_part("││children 2,");
    screen.press("C-y");
    screen.shows_part("somebody else has changed the node: its version differs");
    terminal.shows("$ zkctl get -n /app/db/host\nzk2");
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn pane_counts_new_children_of_a_search_result() {
    let terminal = terminal();
    let screen = Screen::open(&terminal, 24, "zkctl ui");
    screen.shows_part("▸ app 2");
    screen.press("/ h o s t Enter");
    screen.shows_part("││children 0,");
    terminal.shows("$ zkctl set -c /app/db/host/a x");
    screen.shows_part("││children 1,");
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn servers_that_are_not_asked_are_counted() {
    let server = Server::start();
    let terminal = Terminal::on(server.connect_string());
    terminal.shows(r"$ printf 'server.%s=zk:2888:3888\n' 1 2 3 | ZKCTL_AUTH=digest:super:test zkctl set /zookeeper/config -");
    let screen = Screen::open(&terminal, 24, "zkctl ui");
    screen.shows_part("standalone");
    screen.shows_part("│only 1 of 3 servers asked: the configuration has no client address");
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn contenders_stand_in_the_order_of_their_turns_and_other_nodes_by_name() {
    let terminal = Terminal::new();
    terminal.shows("$ for name in z__lock__ y-latch- x__READ__ entry-900- entry-100-; do zkctl create -p -s /l/$name; done >/dev/null");
    let screen = Screen::open(&terminal, 24, "zkctl ui /l");
    screen.shows(
        "
        ...
        │    entry-100-0000000004 [..]
        │    entry-900-0000000003 [..]
        │    z__lock__0000000000 [..]
        │    y-latch-0000000001 [..]
        │    x__READ__0000000002 [..]
        ...
        ",
    );
    screen.press("End Up");
    screen.shows_part("┌ /l/y-latch-0000000001 ─");
    terminal.shows("$ zkctl rm /l/z__lock__0000000000 && zkctl create -s /l/a__lock__ >/dev/null");
    screen.shows(
        "
        ┌ [..]┌ /l/y-latch-0000000001 ─[..]
        ...
        │    entry-900-0000000003 [..]
        │    y-latch-0000000001 [..]
        │    x__READ__0000000002 [..]
        │    a__lock__0000000005 [..]
        ...
        ",
    );
}
