//! A `connect` line that cannot be parsed.

use std::fs;

use crate::screen::Screen;
use crate::terminal::Terminal;

const KINDS: [&str; 2] = ["batch -k", "shell"];

/// Returns a terminal whose `$TMP/script` has `line` between a create and the deletion of /victim.
fn terminal_with_script(line: &str) -> Terminal {
    let terminal = Terminal::new();
    terminal.shows("$ zkctl set -c /victim x");
    let script = format!("create /before\n{line}\nrm /victim\n");
    fs::write(terminal.directory.join("script"), script).expect("our own directory");
    terminal
}

#[test]
fn script_ends_at_a_connect_that_cannot_be_parsed() {
    for line in [
        "connect 127.0.0.1:1, 127.0.0.1:2",
        "connect 127.0.0.1:1 --timeout 5s",
        " \tconnect -z 127.0.0.1:1",
        r"connect 127.0.0.1:1\",
        "'connect' '127.0.0.1:1,' '127.0.0.1:2'",
        "--color never connect 127.0.0.1:1, 127.0.0.1:2",
    ] {
        for kind in KINDS {
            terminal_with_script(line).shows(&format!(
                "
                $ zkctl {kind} <$TMP/script
                /before
                zkctl: line 2: [..]
                [2]
                $ zkctl ls /
                before
                victim
                "
            ));
        }
    }
}

#[test]
fn exit_code_is_2_also_after_an_earlier_failure() {
    terminal_with_script("get /missing\nconnect 127.0.0.1:1, 127.0.0.1:2").shows(
        "
        $ zkctl batch -k $TMP/script
        /before
        zkctl: line 2: /missing: no such node
        zkctl: line 3: [..]
        [2]
        ",
    );
}

#[test]
fn script_goes_on_after_other_mistakes_and_after_the_help_of_connect() {
    for line in ["ls --wrong", "connect --help", "get connect a b --wrong"] {
        for kind in KINDS {
            terminal_with_script(line)
                .shows(&format!("$ zkctl {kind} <$TMP/script &>/dev/null; zkctl ls /\nbefore"));
        }
    }
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn typed_lines_go_on_after_a_connect_that_cannot_be_parsed() {
    let terminal = Terminal::new();
    terminal.shows("$ zkctl set -c /a 'old data'");
    for command in ["zkctl shell", "zkctl shell | cat"] {
        let screen = Screen::open(&terminal, 20, command);
        if command == "zkctl shell" {
            screen.shows("127.0.0.1:[..]/>");
            screen.run("connect 127.0.0.1:1, 127.0.0.1:2");
        } else {
            screen.type_line("connect 127.0.0.1:1, 127.0.0.1:2");
        }
        screen.shows_part("unexpected argument");
        screen.type_line("get /a");
        screen.shows_part("old data");
    }
}
