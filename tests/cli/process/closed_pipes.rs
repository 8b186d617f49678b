//! The reader of stdout has left, as `head` does.

use std::fs;

use crate::support::proxy::Proxy;
use crate::support::server::Server;
use crate::terminal::Terminal;

/// Runs its arguments with a pipe as stdout, whose reader has left before they start.
const UNREAD: &str = r#"
mkfifo pipe; exec 3<>pipe >pipe 3<&-; rm pipe
exec timeout 300 "$@"
"#;

/// Creates the node /n, with children whose paths fill zkctl's buffer twice.
const LARGE: &str = "(echo create /n; seq -f 'create /n/%0200.0f' 700) | zkctl txn >/dev/null";

/// The commands run in `$TMP`. In them, `unread COMMAND` runs a command without a reader.
#[track_caller]
fn shows(terminal: &Terminal, expected: &str) {
    fs::write(terminal.directory.join("unread"), UNREAD).expect("our own directory");
    let in_directory = "$ cd $TMP; unread() { bash unread \"$@\"; }; ";
    terminal.shows(&expected.replace("$ ", in_directory));
}

/// Lines that only print, if the nodes of [`NODES`] exist.
const PRINTING_LINES: &str = "\
ls /
ls -R /
get /a
stat /a
tree /
find /
grep x /
du /
export /a
acl get /a
getAcl /a
getAllChildrenNumber /
getEphemerals
whoami
config -s
sync
counter /c
env /a
lock --list /a
elect --list /a
elect --observe /a
party list /a
service find /a
shards /f
watch -i /a
man
completions bash
";

const NODES: &str =
    "zkctl set -c /a/b x; zkctl set /a x; zkctl set -c /f/members x; zkctl set -c /f/claims x";

#[test]
fn command_that_only_prints_ends_with_0() {
    let terminal = Terminal::new();
    fs::write(terminal.directory.join("lines"), PRINTING_LINES).expect("our own directory");
    shows(
        &terminal,
        &format!(
            "
            $ {NODES}
            $ while read line; do unread zkctl $line 2>/dev/null || echo $line: $?; done <lines
            "
        ),
    );
}

#[test]
fn listing_keeps_its_0_although_a_node_may_not_be_read() {
    shows(
        &Terminal::new(),
        &format!(
            "
            $ {LARGE}; zkctl create /a x world:anyone:a
            /a
            $ zkctl ls -R / >/dev/null 2>&1
            [7]
            $ for verb in 'ls -R' tree find; do unread zkctl $verb / 2>/dev/null; echo $?; done
            0
            0
            0
            "
        ),
    );
}

#[test]
fn diff_exits_with_1_only_if_the_sides_differ() {
    shows(
        &Terminal::new(),
        &format!(
            "
            $ {LARGE}; zkctl set -c /empty ''; zkctl set -c /small/x 1
            $ unread zkctl diff /n /empty
            [1]
            $ unread zkctl diff /empty /n
            [1]
            $ unread zkctl diff /small /empty
            [1]
            $ unread zkctl diff /n /n
            "
        ),
    );
}

#[test]
fn dead_server_is_reported_by_status_and_4lw() {
    let server = Server::start();
    let dead = Proxy::start(server.address());
    dead.refuse();
    shows(
        &Terminal::on(server.connect_string()),
        &format!(
            "
            $ unread zkctl status && unread zkctl 4lw ruok
            $ unread zkctl -z $ZKCTL_CONNECT,{dead} status
            zkctl: {dead}: [..]
            [1]
            $ unread zkctl -z $ZKCTL_CONNECT,{dead} 4lw ruok
            zkctl: {dead}: [..]
            [8]
            ",
            dead = dead.address(),
        ),
    );
}

#[test]
fn dry_run_reports_a_failure_behind_its_output() {
    shows(
        &Terminal::new(),
        &format!(
            "
            $ {LARGE}; zkctl set -c /n/z 1; zkctl set -c /to/z 2
            $ unread zkctl cp -rn /n /to
            zkctl: /to/z: the node exists, but differs (-f overwrites it)
            zkctl: /to: [..]
            [4]
            $ unread zkctl rm -rn /n /none
            zkctl: /none: no such node
            [3]
            $ unread zkctl mirror -n /n /to && unread zkctl rm -rn /n
            zkctl: /to: [..]
            "
        ),
    );
}

#[test]
fn command_that_could_not_do_its_work_exits_with_141() {
    shows(
        &Terminal::new(),
        "
        $ zkctl queue put /q item; unread zkctl queue take /q; echo $?; zkctl queue take -n /q
        141
        item
        $ head -c 200000 /dev/zero | zkctl queue put /q -; unread zkctl queue take /q; echo $?; zkctl queue take -n /q | wc -c
        141
        200000
        $ zkctl queue put --style kazoo-plain /p item; unread zkctl queue take --style kazoo-plain /p
        [141]
        $ unread zkctl create -e /a; echo $?; zkctl exists /a
        141
        [1]
        $ unread zkctl party join /party; echo $?; zkctl party list /party
        141
        $ unread zkctl service register /services web
        [141]
        $ unread zkctl serve --listen 127.0.0.1:0 2>/dev/null
        [141]
        ",
    );
}

#[test]
fn write_that_is_done_exits_with_0() {
    shows(
        &Terminal::new(),
        "
        $ unread zkctl create /a && unread zkctl counter /c 5 && echo create /b | unread zkctl txn
        $ zkctl ls /
        a
        b
        c
        ",
    );
}

const SKIPPED: &str = "stdout is closed, so the script has ended before this line";

#[test]
fn batch_runs_no_further_line_and_names_the_first_that_matters() {
    shows(
        &Terminal::new(),
        &format!(
            r"
            $ seq -f 'create /n%.0f' 300 >s; unread zkctl batch s; echo $?; zkctl ls /
            zkctl: line 2: {SKIPPED}
            141
            n1
            $ printf 'export /n1\n\nls /\ndeleteall /n1\n' >s; cat s | unread zkctl batch
            zkctl: line 4: {SKIPPED}
            [141]
            $ echo export /n1 >inner; printf 'batch inner\nrm /n1\n' | unread zkctl batch
            zkctl: line 2: {SKIPPED}
            [141]
            $ {LARGE}; printf 'rm -rn /n\nrm /n1\n' | unread zkctl batch
            zkctl: line 2: {SKIPPED}
            [141]
            $ for line in 'exists /n1' 'counter /c 1' 'lock /l -- true' 'acl set /n1 world:anyone:r'; do printf 'ls /\n%s\n' {line} | unread zkctl batch 2>/dev/null; echo -n $?,; done
            141,141,141,141,
            $ zkctl ls /
            n
            n1
            ",
            line = r#""$line""#,
        ),
    );
}

#[test]
fn batch_looks_at_the_whole_of_a_file() {
    for printing_lines in [2, 20_000] {
        let last = printing_lines + 1;
        shows(
            &Terminal::new(),
            &format!(
                "
                $ yes ls / | head -{printing_lines} >s; zkctl create /a; echo -n rm /a >>s
                /a
                $ unread zkctl batch s; echo $?; unread zkctl batch <s; echo $?; zkctl exists /a
                zkctl: line {last}: {SKIPPED}
                141
                zkctl: line {last}: {SKIPPED}
                141
                "
            ),
        );
    }
}

#[test]
fn batch_of_which_only_printing_lines_are_left_ends_with_0() {
    let terminal = Terminal::new();
    let others = "cd /a\npwd\nhelp get\naddauth digest a:b\nversion\nquit\nrm /a/b\n";
    fs::write(terminal.directory.join("s"), [PRINTING_LINES, others].concat())
        .expect("our own directory");
    shows(
        &terminal,
        &format!(
            "
            $ {NODES}; unread zkctl batch s && cat s | unread zkctl batch && zkctl exists /a/b
            $ yes ls / | unread zkctl batch
            [141]
            "
        ),
    );
}

#[test]
fn scripts_that_go_on_after_a_failure_run_all_lines() {
    shows(
        &Terminal::new(),
        r#"
        $ for how in 'batch -k' shell zkcli; do seq -f "create /${how:0:1}%.0f" 50 | unread zkctl $how; echo $?; done
        0
        0
        0
        $ zkctl ls / | wc -l
        150
        "#,
    );
}
