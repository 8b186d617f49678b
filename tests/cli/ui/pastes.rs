//! Text that is pasted into `ui`, and into the programs that follow it.

use std::fs;

use crate::screen::Screen;
use crate::terminal::Terminal;

const IGNORED: &str = "pasted text is ignored here";

/// Waits for a line, and prints it with any marks of a paste made visible.
const ECHO_LINE: &str = "echo waiting; head -n 1 | cat -v | sed s/^/got:/";

fn terminal() -> Terminal {
    let terminal = Terminal::new();
    terminal.shows("$ zkctl set -c /app/db/host zk1");
    terminal
}

/// Opens `ui`, and waits until its key `d` would ask a question.
fn open<'a>(terminal: &'a Terminal, command: &str) -> Screen<'a> {
    let screen = Screen::open(terminal, 24, command);
    screen.shows_part("││children ");
    screen
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn pasted_text_is_not_taken_for_keys() {
    let terminal = terminal();
    let long = "study ".repeat(20_000);
    for (path, text) in [
        ("/", "body"),
        ("/app", "BodY"),
        ("/app/db/host", "study"),
        ("/app/db/host", "one\nstudy\n"),
        ("/app/db/host", &long),
    ] {
        let screen = open(&terminal, &format!("zkctl ui {path}"));
        screen.paste_text(text);
        screen.shows_part(IGNORED);
        screen.press("/ z");
        screen.shows_part("search for: z_");
        terminal.shows("$ zkctl get -n /app/db/host\nzk1");
    }
}

/// tmux 3.3 sends the first form if Esc is pressed less than 0.5 s before a paste.
#[test]
#[ignore = "needs tmux; use scripts/test"]
fn paste_directly_after_esc_is_not_taken_for_keys() {
    let terminal = terminal();
    for before in ["\x1b", "\x1b[", "\x1bO", "\x1b\x1b", "\x1b\x1b\x1b"] {
        let screen = open(&terminal, "zkctl ui /app/db/host");
        screen.type_text(&format!("{before}\x1b[200~body\x1b[201~"));
        screen.shows_part(IGNORED);
        terminal.shows("$ zkctl get -n /app/db/host\nzk1");
    }
}

/// Opens `ui`, and presses Esc. Returns when `ui` has read that byte alone.
fn open_and_press_esc(terminal: &Terminal) -> Screen<'_> {
    let screen = open(terminal, "zkctl ui /app/db/host");
    screen.press("d");
    screen.shows_part("delete /app/db/host?");
    screen.type_text("\x1b");
    screen.shows_part("nothing was written");
    screen
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn paste_whose_first_byte_comes_alone_is_not_taken_for_keys() {
    let terminal = terminal();
    for pieces in [&["[200~"][..], &["[2", "00~"], &["[", "2", "0", "0", "~"]] {
        let screen = open_and_press_esc(&terminal);
        for piece in pieces {
            screen.type_text(piece);
        }
        screen.type_text("body\x1b[201~");
        screen.shows_part(IGNORED);
        terminal.shows("$ zkctl get -n /app/db/host\nzk1");
    }
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn keys_after_esc_are_keys() {
    let terminal = terminal();
    for keys in ["/[200x", "[20/[200x"] {
        let screen = open_and_press_esc(&terminal);
        screen.type_text(keys);
        screen.shows_part("search for: [200x_");
    }
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn paste_answers_no_question() {
    let terminal = terminal();
    let screen = open(&terminal, "zkctl ui /app/db/host");
    screen.press("d");
    screen.shows_part("delete /app/db/host?");
    screen.paste_text("y");
    screen.press("n");
    screen.shows_part("nothing was written");
    terminal.shows("$ zkctl get -n /app/db/host\nzk1");
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn prompt_takes_the_first_line_of_a_paste() {
    let terminal = terminal();
    let screen = open(&terminal, "zkctl ui /app/db");
    screen.press("/ x");
    screen.paste_text("o\tné\ntwo\nstudy\n");
    screen.press("z");
    screen.shows_part("search for: xonéz_");

    let screen = open(&terminal, "zkctl ui /app/db");
    screen.press("n");
    screen.paste_text("port\ny");
    screen.press("s Enter");
    screen.shows_part("create /app/db/ports?");
    terminal.shows("$ zkctl ls /app/db\nhost");
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn prompt_takes_whole_characters_up_to_4096_bytes() {
    let terminal = terminal();
    let start = "a".repeat(4093);
    for (end, taken) in [("bcd", "abcd"), ("bcde", "abcd"), ("bé", "abé"), ("bcé", "abc")] {
        let screen = open(&terminal, "zkctl ui");
        screen.press("/");
        screen.paste_text(&format!("{start}{end}"));
        screen.press("z");
        screen.shows_part(&format!("{taken}z_"));
    }
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn ctrl_c_ends_a_paste_whose_end_never_comes() {
    let terminal = terminal();
    let screen = open(&terminal, "zkctl ui /app/db/host; echo code $?; sleep 600");
    screen.type_text("\x1b[200~study");
    screen.press("C-c");
    screen.shows("code 0");
    terminal.shows("$ zkctl get -n /app/db/host\nzk1");
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn bracketed_paste_is_off_after_ui() {
    let terminal = terminal();
    let command = format!("sh -c 'echo $$ >$TMP/pid; exec zkctl ui'; {ECHO_LINE}; sleep 600");
    for key in [Some("q"), Some("C-c"), None] {
        let screen = open(&terminal, &command);
        screen.paste_text("text");
        screen.shows_part(IGNORED);
        match key {
            Some(key) => screen.press(key),
            None => terminal.shows("$ kill $(<$TMP/pid)"),
        }
        screen.shows_part("waiting");
        screen.paste_text("plain\n");
        screen.shows_part("got:plain\n");
    }
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn bracketed_paste_is_off_in_the_editor_and_on_again_afterwards() {
    let terminal = terminal();
    fs::write(terminal.directory.join("editor"), format!("{ECHO_LINE} >\"$1\"")).expect("a file");
    let screen = open(&terminal, "EDITOR=\"sh $TMP/editor\" zkctl ui /app/db/host");
    screen.press("e");
    screen.shows_part("waiting");
    screen.paste_text("plain\n");
    screen.shows_part(" bytes to /app/db/host?");
    screen.press("C-y");
    screen.shows_part("has version 1 now");
    screen.paste_text("study");
    screen.shows_part(IGNORED);
    terminal.shows("$ zkctl get -n /app/db/host\ngot:plain");
}
