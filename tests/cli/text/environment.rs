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
        zkctl: [..]/u/password: not authorized[..]; --exclude leaves the node out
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
fn settings_of_the_command_are_passed() {
    let terminal = Terminal::new();
    create(&terminal, &[("/a/classpath", "/x.jar"), ("/a/env", "eu/staging"), ("/a/lines", "all")]);
    create(&terminal, &[("/a/java_tool_options", "-Xmx4g"), ("/a/ld/sdk_key", "key")]);
    create(&terminal, &[("/a/random", "yes"), ("/a/seconds", "30")]);
    terminal.shows(
        "
        $ zkctl env -i /a -- /usr/bin/env
        CLASSPATH=/x.jar
        ENV=eu/staging
        JAVA_TOOL_OPTIONS=-Xmx4g
        LD_SDK_KEY=key
        LINES=all
        RANDOM=yes
        SECONDS=30
        $ zkctl env /a
        zkctl: /a/random: left out, because RANDOM can decide which code runs (--allow RANDOM sets it)
        CLASSPATH=/x.jar
        ENV=eu/staging
        JAVA_TOOL_OPTIONS=-Xmx4g
        LD_SDK_KEY=key
        LINES=all
        SECONDS=30
        ",
    );
}

#[test]
fn variables_that_are_left_out_are_those_of_the_help() {
    Terminal::new().shows(
        r"
        $ zkctl env --help | sed -n '/^PATH HOME/,/^$/p' | xargs -n 1 > $TMP/names; wc -l < $TMP/names
        15
        $ sed 's:.*:create /& 1:' $TMP/names | zkctl batch > /dev/null; zkctl env -i / -- /usr/bin/env 2> $TMP/notes; grep -c 'left out' $TMP/notes
        15
        ",
    );
}

#[test]
fn excluded_nodes_give_no_variables_and_need_not_be_readable() {
    let terminal = Terminal::new();
    create(&terminal, &[("/a/db/host", "1"), ("/a/db-host", "2"), ("/a/tmp/b/c", "3")]);
    terminal.shows(
        "
        $ zkctl create /a/tmp/b/key secret world:anyone:w && zkctl env /a --exclude 'db-*' -- echo ran
        /a/tmp/b/key
        zkctl: [..]/a/tmp/b/key[..]: not authorized[..]; --exclude leaves the node out
        [7]
        $ zkctl env /a --exclude 'db-*' --exclude key
        DB_HOST=1
        TMP_B_C=3
        $ zkctl env /a --exclude db/host --exclude /a/tmp -- printenv DB_HOST TMP_B_C
        2
        [1]
        $ zkctl env / --exclude 'a/**/b' --exclude a/db --exclude typo
        zkctl: --exclude 'typo' matches no node
        A_DB_HOST=2
        $ zkctl env /a/tmp/b/key --exclude key -- echo ran 2> $TMP/notes; echo $?; grep -c exclude $TMP/notes
        7
        0
        [1]
        ",
    );
}

#[test]
fn editor_gets_only_a_plain_extension() {
    let terminal = Terminal::new();
    create(&terminal, &[("/a.json", ""), ("/a.$(b)", "")]);
    terminal.shows(
        "
        $ for node in /a.json '/a.$(b)'; do EDITOR=basename zkctl edit $node 2>/dev/null; done | sed 's/-[0-9a-zA-Z]*/-ID/'
        zkctl-ID.json
        zkctl-ID
        ",
    );
}
