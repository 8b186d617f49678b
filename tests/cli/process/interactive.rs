//! Questions, progress and colours, which appear only on a terminal. `script` provides the
//! terminal. This file also runs the commands in the README.

use std::thread;
use std::time::Duration;

use crate::screen::Screen;
use crate::terminal::Terminal;

#[test]
fn large_subtrees_are_deleted_only_if_the_user_agrees() {
    Terminal::new().shows(
        "
        $ zkctl create -p /a/b/c
        /a/b/c
        $ echo n | script -qec 'zkctl --no-progress rm -r --max-nodes 1 /a/b' /dev/null | tr -d '\\r'; echo ${PIPESTATUS[1]}
        n
        zkctl: delete /a/b and 1 node below it? [y/N] zkctl: /a/b: nothing was done
        1
        $ echo y | script -qec 'zkctl --no-progress rm -r --max-nodes 1 /a/b' /dev/null | tr -d '\\r'; echo
        y
        zkctl: delete /a/b and 1 node below it? [y/N] 
        $ zkctl ls -R /a
        /a
        ",
    );
}

#[test]
fn binary_data_does_not_reach_a_terminal() {
    Terminal::new().shows(
        r"
        $ printf 'a\0\xff' | zkctl create /a - && zkctl create /b 'täxt' && printf '\33[2J' | zkctl create /c -
        /a
        /b
        /c
        $ script -qec 'zkctl get /a; zkctl get -n /b; zkctl get /c' /dev/null < /dev/null | tr -d '\r'
        00000000  61 00 ff                                          |a..|
        täxt
        00000000  1b 5b 32 4a                                       |.[2J|
        ",
    );
}

#[test]
fn progress_is_on_a_terminal_only() {
    Terminal::new().shows(
        "
        $ zkctl create /a && zkctl cp -r /a /b 2>/dev/null
        /a
        $ TERM=xterm script -qec 'stty cols 80; zkctl cp -r /a /c' /dev/null < /dev/null | grep -o 'writing /c' | head -1
        writing /c
        $ script -qec 'zkctl cp -r --no-progress /a /d' /dev/null < /dev/null | tr -d '\\r'
        zkctl: /d: 1 created, 0 changed, 0 deleted
        $ zkctl export /a > $TMP/a; TERM=xterm timeout 60 script -qfec 'stty cols 80; (cat $TMP/a; until grep -q node,.[0-9] $TMP/shown; do sleep .1; done) | zkctl import - /e' $TMP/shown < /dev/null | grep -o 'stdin: 1 node, [0-9,]* a second' | head -1
        stdin: 1 node, [..] a second
        ",
    );
}

#[test]
fn colours_can_be_chosen() {
    Terminal::new().shows(
        r"
        $ zkctl create /a x && zkctl create /a/b y && zkctl tree -d --color always | sed 's/\x1b/E/g'
        /a
        /a/b
        E[34m/E[0m
        └── E[34maE[0mE[90m = E[0mx
            └── bE[90m = E[0my
        $ zkctl grep y --color always | sed 's/\x1b/E/g'; zkctl diff /a / --color always | sed 's/\x1b/E/g'
        E[35m/a/bE[0m: y
        E[33m~ /aE[0m (data)
        E[32m+ /a/aE[0m
        E[32m+ /a/a/bE[0m
        E[31m- /a/bE[0m
        $ TERM=xterm script -qec 'zkctl grep y; NO_COLOR=1 zkctl grep y' /dev/null < /dev/null | sed 's/\x1b/E/g' | tr -d '\r'
        E[35m/a/bE[0m: y
        /a/b: y
        ",
    );
}

#[test]
fn readme_shows_what_happens() {
    let readme = include_str!("../../../README.md");
    let blocks: Vec<_> = readme.split("```console").skip(1).collect();
    assert!(!blocks.is_empty());
    let terminal = Terminal::new();
    for block in blocks {
        terminal.shows(block.split("```").next().unwrap_or_default());
    }
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn progress_does_not_hide_a_question() {
    let terminal = Terminal::new();
    terminal.shows(
        "
        $ zkctl create /a && zkctl create -p /b/old
        /a
        /b/old
        ",
    );
    let screen = Screen::open(&terminal, 10, "zkctl mirror /a /b; zkctl ls /b; sleep 600");
    let question = "zkctl: overwrite 0 nodes and delete 1 node of /b? [y/N]";
    screen.shows_part(question);
    // Long enough for the line to be drawn again.
    thread::sleep(Duration::from_millis(600));
    screen.shows(question);
    screen.type_line("n");
    screen.shows_part("old");
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn mirror_asks_nothing_if_it_deletes_nothing() {
    let terminal = Terminal::new();
    terminal.shows("$ zkctl set -c /a new; zkctl set -c /b old");
    let screen = Screen::open(&terminal, 10, "zkctl mirror /a /b; sleep 600");
    screen.shows_part("0 created, 1 changed, 0 deleted");
}

#[test]
fn yes_means_yes() {
    Terminal::new().shows(
        r#"
        $ for answer in yes YES yesterday ''; do zkctl set -c /a/b 1; echo $answer | script -qec 'zkctl rm -r --max-nodes 1 /a' /dev/null >/dev/null; echo $? $(zkctl ls /); done
        0
        0
        1 a
        1 a
        "#,
    );
}
