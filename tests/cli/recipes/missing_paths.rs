//! A recipe's path that does not exist gives an empty answer, and a note at a terminal.

use crate::terminal::Terminal;

/// Each command with its exit code, and the node that it misses.
const COMMANDS: &[(&str, i32, &str)] = &[
    ("queue list /a", 0, "/a"),
    ("queue list /a --count", 0, "/a"),
    ("queue move /a /b", 0, "/a"),
    ("party list /a", 0, "/a"),
    ("party list /a --style curator", 0, "/a"),
    ("party list /a --style kazoo-shallow", 0, "/a"),
    ("lock --list /a", 0, "/a"),
    ("elect --list /a", 0, "/a"),
    ("service find /a", 0, "/a"),
    ("service find /a web", 1, "/a/web"),
    ("counter /a", 0, "/a"),
    ("barrier remove /a", 0, "/a"),
];

/// Returns a line that prints the stderr and the exit code of a command at a terminal.
fn at_terminal(command: &str) -> String {
    format!(r"script -qc 'zkctl {command} >/dev/null; echo $?' /dev/null </dev/null | tr -d '\r'")
}

#[test]
fn person_is_told_that_the_path_does_not_exist() {
    let terminal = Terminal::new();
    for (command, code, node) in COMMANDS {
        let note = format!("zkctl: {node}: no such node, so the path is unused or mistyped");
        terminal.shows(&format!("$ {}\n{note}\n{code}", at_terminal(command)));
    }
}

#[test]
fn script_gets_the_same_exit_code_and_no_note() {
    let terminal = Terminal::new();
    for (command, code, _) in COMMANDS {
        terminal.shows(&format!("$ zkctl {command} >/dev/null; echo $?\n{code}"));
    }
}

#[test]
fn empty_recipe_gets_no_note() {
    for (command, code, node) in COMMANDS {
        let create = format!("zkctl create -p {node} >/dev/null");
        Terminal::new().shows(&format!("$ {create}; {}\n{code}", at_terminal(command)));
    }
}
