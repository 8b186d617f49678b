//! Control characters of nodes reach pipes as they are, and terminals as text.

use std::fs;

use super::create;
use crate::terminal::Terminal;

const DATA: &str = "ok\x1b]0;TITLE\x07\u{9b}2J\rhidden";
const SHOWN: &str = r"ok\x1b]0;TITLE\x07\u009b2J\rhidden";

/// What a terminal receives from a script, with line ends as they were printed.
fn on_terminal(terminal: &Terminal, script: &str) -> String {
    fs::write(terminal.directory.join("script"), script).expect("our own directory");
    let mut command = terminal.command("script -qec 'bash $TMP/script' /dev/null </dev/null");
    let output = command.env("TERM", "xterm").output().expect("a shell");
    String::from_utf8(output.stdout).expect("text").replace("\r\n", "\n")
}

fn terminal() -> Terminal {
    let terminal = Terminal::new();
    create(&terminal, &[("/a/n", DATA), ("/cr", "one\r\ntwo\rthree")]);
    terminal
}

#[test]
fn terminal_obeys_no_data() {
    let terminal = terminal();
    for (script, shown) in [
        ("zkctl grep ok /a", format!("\x1b[35m/a/n\x1b[0m: {SHOWN}\n")),
        ("zkctl env /a", format!("N='{SHOWN}'\n")),
        (r"zkctl get /a/n --format $'\e[1m{data}\r'", format!("\x1b[1m{SHOWN}\r\n")),
        ("zkctl get /cr", "one\r\ntwo\\rthree".into()),
        ("zkctl get /a/n | zkctl queue put /q - >/dev/null; zkctl queue take /q", SHOWN.into()),
    ] {
        assert_eq!(on_terminal(&terminal, script), shown, "{script}");
    }
}

#[test]
fn terminal_obeys_no_message_and_no_json() {
    let terminal = terminal();
    for script in [
        "zkctl get --json /a/n",
        "zkctl export --no-progress /a",
        r#"zkctl lock /l --data "$(zkctl get /a/n)" -- zkctl lock -nv /l -- true"#,
        r#"zkctl lock /l --data "$(zkctl get /a/n)" -- zkctl lock --list /l"#,
        r#"zkctl lock /l -- "$(zkctl get /a/n)""#,
        r#"zkctl "$(zkctl get /a/n)""#,
    ] {
        let shown = on_terminal(&terminal, script);
        assert!(shown.contains("hidden"), "{script}: {shown:?}");
        assert!(!shown.contains(|ch: char| ch.is_control() && !"\t\n".contains(ch)), "{shown:?}");
    }
}

#[test]
fn pipes_get_the_bytes() {
    let terminal = terminal();
    let script = "zkctl get /a/n; zkctl grep ok /a; zkctl get /a/n --format {data}";
    let output = terminal.command(script).output().expect("a shell");
    assert_eq!(output.stdout, format!("{DATA}/a/n: {DATA}\n{DATA}\n").as_bytes());
}

#[test]
fn template_with_an_unknown_field_prints_nothing() {
    terminal().shows(
        r"
        $ zkctl ls /a --format '{path}\t{version}' 2>/dev/null
        [125]
        ",
    );
}
