//! The Tab key in a real bash and in `zkctl shell`.

use std::fs;

use super::create;
use crate::screen::Screen;
use crate::terminal::Terminal;

/// Nodes, and the keys that complete each.
const CASES: &[(&str, &str)] = &[
    ("/a/x$(touch ran)`touch ran`", "/a/x\t"),
    ("/b/it's; \"b\" !! * {a,b} #c\\d é&|<>", "/b/\t"),
    ("/c/two words/below", "/c/t\t\t"),
    ("/d/host:8080", "/d/host:8\t"),
    ("/e/a=b c:d", "/e/a=\t"),
    ("/f/';touch ran;'", "/f/'\t"),
    ("/g/\"$(touch ran)\\!!\"", "\"/g/\t"),
    // The first Tab inserts what both names have in common.
    ("/h/a b", "/h/\t b\t"),
    ("/h/a;b", "/h/\t;\t"),
];

/// The data of each node is its path.
fn terminal() -> Terminal {
    let terminal = Terminal::new();
    create(&terminal, &CASES.iter().map(|(path, _)| (*path, *path)).collect::<Vec<_>>());
    terminal
}

/// Types lines into an interactive bash, and returns what they have printed.
fn type_into_bash(terminal: &Terminal, lines: &[String]) -> String {
    let lines: String = lines.iter().map(|line| format!("{line} >>out\n")).collect();
    let keys = format!("source <(zkctl completions bash)\n{lines}exit\n");
    fs::write(terminal.directory.join("keys"), keys).expect("our own directory");
    let mut bash =
        terminal.command("cd $TMP; timeout 100 script -qec 'bash --norc' /dev/null <keys");
    // On a busy machine the second that it waits for a server is short.
    bash.env("ZKCTL_TIMEOUT", "30s").env("LC_ALL", "C.UTF-8").env("INPUTRC", "/dev/null");
    let screen = bash.output().expect("a shell").stdout;
    println!("{}", String::from_utf8_lossy(&screen));
    assert!(!terminal.directory.join("ran").exists(), "a name was run as a command");
    fs::read_to_string(terminal.directory.join("out")).expect("the output")
}

#[test]
fn bash_reads_what_it_has_inserted_as_the_name() {
    let lines: Vec<_> = CASES.iter().map(|(_, keys)| format!("zkctl get -n {keys}")).collect();
    let expected: String = CASES.iter().map(|(path, _)| format!("{path}\n")).collect();
    assert_eq!(type_into_bash(&terminal(), &lines), expected);
}

#[test]
fn bash_completes_files() {
    let terminal = Terminal::new();
    fs::write(terminal.directory.join("my value"), "from a file").expect("our own directory");
    fs::write(terminal.directory.join("some lines"), "get -n /a\n").expect("our own directory");
    let lines = ["zkctl create /a @my\t".into(), "zkctl batch so\t".into()];
    assert_eq!(type_into_bash(&terminal, &lines), "/a\nfrom a file\n");
}

#[test]
fn names_are_not_offered_where_they_would_be_syntax() {
    let terminal = Terminal::new();
    create(&terminal, &[("/-r", ""), ("/@file", ""), ("/a$(b)", ""), ("/a:1", "")]);
    terminal.shows(
        r#"
        $ ZKCTL_TIMEOUT=30s COMPLETE=fish zkctl -- zkctl rm '' | head -4
        /-r
        /@file
        a$(b)
        a:1
        $ ZKCTL_TIMEOUT=30s COMPLETE=powershell zkctl -- zkctl rm /a
        /a:1
        $ ZKCTL_TIMEOUT=30s COMPLETE=bash zkctl -- zkctl rm '"/a$'
        $ ZKCTL_TIMEOUT=30s COMPLETE=zsh _CLAP_COMPLETE_INDEX=2 zkctl -- zkctl rm '/a\$'
        /a$(b)
        $ ZKCTL_TIMEOUT=30s COMPLETE=bash zkctl -- zkctl rm /a
        /a\$\(b\)
        /a:1
        "#,
    );
}

#[test]
fn variable_that_names_no_shell_is_no_request_for_completions() {
    Terminal::new().shows(
        r#"
        $ for value in 1 true 0 /; do COMPLETE=$value zkctl lock /lock -- printenv COMPLETE; done
        1
        true
        0
        /
        $ for shell in fish /bin/fish; do COMPLETE=$shell zkctl --timeout 30s -- zkctl --timeout 30s get /lo | head -1; done
        /lock
        /lock
        "#,
    );
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn shell_reads_what_it_has_inserted_as_the_name() {
    let terminal = terminal();
    let screen = Screen::open(&terminal, 40, "zkctl shell");
    screen.shows("127.0.0.1:[..]/>");
    for (path, keys) in CASES {
        screen.type_line(&format!("get -n {keys}"));
        screen.shows_part(&format!("\n{path}\n127.0.0.1:"));
    }
}
