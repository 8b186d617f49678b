//! Lines that arrive together, and Ctrl-C while the shell reads, on a real terminal.

use crate::screen::Screen;
use crate::terminal::Terminal;

fn open(terminal: &Terminal) -> Screen<'_> {
    terminal.shows("$ zkctl set -c /keep/a x");
    let screen = Screen::open(terminal, 50, "zkctl shell");
    screen.shows("127.0.0.1:[..]/>");
    screen
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn lines_without_brackets_all_run_whole() {
    let terminal = Terminal::new();
    let screen = open(&terminal);
    let lines: String = (0..20).map(|n| format!("set -c /n/{n} {}\r", "x".repeat(150))).collect();
    screen.type_text(&(lines + "create /last\r"));
    terminal.shows("$ zkctl wait /last >/dev/null; zkctl find /n --size 150 | wc -l\n20");
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn paste_ends_where_a_script_would() {
    for first in ["txn", "conect other", "cd /missing", "set /keep 'a quote"] {
        let terminal = Terminal::new();
        let screen = open(&terminal);
        screen.paste_text(&format!("{first}\nrm /keep/a"));
        screen.press("Enter");
        screen.shows_part("zkctl: 1 further line dropped");
        terminal.shows("$ zkctl ls /keep\na");
    }
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn ctrl_c_ends_a_question() {
    let terminal = Terminal::new();
    let screen = open(&terminal);
    screen.type_line("rm -r --max-nodes 1 /keep");
    screen.shows_part("[y/N]");
    screen.press("C-c");
    screen.shows_part("zkctl: stdin: interrupted");
    screen.run("pwd");
    terminal.shows("$ zkctl ls /keep\na");
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn shell_goes_on_after_ctrl_z() {
    let terminal = Terminal::new();
    let screen = Screen::open(&terminal, 50, "PS1='sh> ' bash --norc -i");
    screen.shows_part("sh>");
    screen.type_line("zkctl shell");
    screen.shows_part("/>");
    screen.press("C-z");
    screen.shows_part("Stopped");
    screen.type_line("echo $((6 * 7)); fg");
    screen.shows_part("42\nzkctl shell\n");
    screen.type_line("create /after");
    terminal.shows("$ zkctl wait /after >/dev/null");
}
