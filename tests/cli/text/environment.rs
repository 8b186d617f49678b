//! The text of nodes in the environment and the arguments of other programs.

use super::create;
use crate::terminal::Terminal;

#[test]
fn command_never_runs_with_a_part_of_its_settings() {
    let terminal = Terminal::new();
    let large = "x".repeat(200_000);
    create(&terminal, &[("/c/db/host", "a"), ("/c/db-host", "b"), ("/u/a", "1"), ("/l/a", &large)]);
    terminal.shows(
        "
        $ zkctl create /u/password secret world:anyone:w && zkctl env /u -- echo ran
        /u/password
        zkctl: [..]/u/password: not authorized[..]
        [7]
        $ zkctl env /u 2>/dev/null
        [7]
        $ zkctl env /c -- echo ran
        zkctl: /c/db/host and /c/db-host give DB_HOST different values
        [2]
        $ zkctl set /c/db-host a && zkctl env /c -- printenv DB_HOST
        a
        $ zkctl env /l -- echo ran
        zkctl: the variables are too large for this system; /l/a has 200000 bytes
        zkctl: echo: Argument list too long (os error 7)
        [126]
        ",
    );
}

#[test]
fn nodes_choose_no_code_unless_allowed() {
    let terminal = Terminal::new();
    let text = "$(echo ran) `echo ran` 'a' \"b\" \\";
    let nodes = [("/a/env", "production"), ("/a/ld/preload", "/x.so"), ("/a/path", "/x")];
    create(&terminal, &nodes);
    create(&terminal, &[("/b/optind", "a[$(echo ran >&2)]"), ("/b/text", text)]);
    terminal.shows(
        r#"
        $ zkctl env /a -- printenv ENV LD_PRELOAD
        zkctl: /a/ld/preload: left out, because LD_PRELOAD can decide which code runs (--allow LD_PRELOAD sets it)
        zkctl: /a/path: left out, because PATH can decide which code runs (--allow PATH sets it)
        production
        [1]
        $ zkctl env /a --allow PATH,LD_PRELOAD
        ENV=production
        LD_PRELOAD=/x.so
        PATH=/x
        $ zkctl env /a -p APP_ -- printenv APP_PATH
        /x
        $ eval "$(zkctl env --export /b 2>/dev/null)"; printenv TEXT
        $(echo ran) `echo ran` 'a' "b" \
        "#,
    );
}

#[test]
fn editor_gets_only_a_plain_extension() {
    let terminal = Terminal::new();
    create(&terminal, &[("/a.json", ""), ("/a.$(b)", "")]);
    terminal.shows(
        "
        $ for node in /a.json '/a.$(b)'; do EDITOR=basename zkctl edit $node 2>/dev/null; done | sed 's/-[0-9a-f]*/-ID/'
        zkctl-ID.json
        zkctl-ID
        ",
    );
}
