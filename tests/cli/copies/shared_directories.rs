//! Directories with several owners, and with several writers.

use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::sync::mpsc;

use super::proxy_for;
use crate::support::proxy::{Pick, Way};
use crate::support::wire::op;
use crate::terminal::Terminal;

#[test]
#[ignore = "needs root; use scripts/test"]
fn files_of_another_owner_are_obeyed_or_named() {
    let terminal = Terminal::new();
    terminal.shows(
        r#"
        $ cd $TMP; zkctl set -c /web/secret 1; mkdir -p all/web; touch all/web/new; echo secret >all/zknode.exclude; echo ip:127.0.0.1:cdrwa >all/zknode.acl; chown 1001 all; chown 1002 all/zknode.*
        $ cd $TMP; zkctl mirror -y @all/web /web; zkctl acl get /web/new
        zkctl: /web: 1 created, 1 changed, 0 deleted
        ip:127.0.0.1:cdrwa
        $ cd $TMP; chmod 1777 all; zkctl mirror -y @all/web /web
        zkctl: [..]/all/zknode.exclude: this would apply, but belongs to another user [..]
        [2]
        "#,
    );
}

#[test]
fn copy_waits_for_another_copy_to_the_same_files() {
    let terminal = Terminal::new();
    terminal.shows("$ zkctl set -c /a/x 1; mkdir -p $TMP/out/a/part");
    for (target, waits) in [
        ("out/a", true),
        ("out/a/part", true),
        ("out/a/new", true),
        ("out", true),
        ("out/b", false),
    ] {
        let (proxy, connect) = proxy_for(&terminal);
        let mut second = terminal.command(&format!("zkctl cp -r /a @$TMP/{target}/"));
        let place = terminal.directory.join(target);
        let (sender, started) = mpsc::channel();
        proxy.before(Way::ToServer, Pick::Op(op::GET_ACL), 1, move || {
            let mut second = second.stderr(Stdio::piped()).spawn().expect("a shell");
            let mut line = String::new();
            BufReader::new(second.stderr.as_mut().expect("a pipe"))
                .read_line(&mut line)
                .expect("text");
            sender.send((second, line, place.exists())).expect("the test waits");
        });
        terminal.shows(&format!("$ zkctl -z {connect} cp -r /a @$TMP/out/a 2>/dev/null"));
        let (mut second, line, existed) = started.recv().expect("a second copy");
        assert!(second.wait().expect("it ends").success());
        assert_eq!(line.contains("waiting for another process"), waits, "{target}: {line}");
        assert_eq!(existed, target != "out/a/new", "a copy creates nothing while it waits");
    }
}

#[test]
fn copy_does_not_wait_for_the_flock_that_runs_it() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; zkctl set -c /a/x 1; mkdir out; exec 9<.; flock 9; flock -o out zkctl mirror /a @out
        zkctl: out: 2 created, 0 changed, 0 deleted
        $ cd $TMP; exec 9<out; flock 9; zkctl mirror /a @out 9<&- && true
        zkctl: out: 0 created, 0 changed, 0 deleted
        "#,
    );
}

#[test]
#[ignore = "needs root; use scripts/test"]
fn updated_file_keeps_its_owner_and_group() {
    let terminal = Terminal::new();
    terminal.shows(
        r#"
        $ cd $TMP; mkdir out; touch out/{leaf,parent}; chown 1001:1002 out/*; zkctl set -c /a/leaf 1; zkctl set -c /a/parent/x 1
        $ cd $TMP; zkctl mirror /a @out 2>/dev/null; stat -c '%u:%g %F' out/*
        1001:1002 regular file
        1001:1002 directory
        $ cd $TMP; chmod 640 out/leaf; zkctl set /a/leaf 2; setpriv --bounding-set -fowner --inh-caps -fowner zkctl mirror /a @out 2>/dev/null && stat -c '%u %a' out/leaf
        1001 640
        "#,
    );
}

#[test]
fn two_copies_may_create_one_directory_at_once() {
    let terminal = Terminal::new();
    terminal.shows("$ zkctl set -c /a/x 1");
    let (proxy, connect) = proxy_for(&terminal);
    let mut second = terminal.command("zkctl cp -r /a @$TMP/out/part/");
    proxy.before(Way::ToServer, Pick::Op(op::GET_ACL), 1, move || {
        second.output().expect("a shell");
    });
    terminal.shows(&format!("$ zkctl -z {connect} cp -r /a @$TMP/out/ 2>/dev/null"));
    terminal.shows("$ ls $TMP/out\npart\nx");
}

#[test]
fn copy_does_not_wait_for_the_flocks_of_other_jobs() {
    let terminal = Terminal::new();
    terminal.shows("$ zkctl set -c /a/x 1; mkdir $TMP/out");
    let mut job = terminal.command("flock $TMP flock $TMP/out sh -c 'echo; cat'");
    let mut job = job.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("a shell");
    let mut output = BufReader::new(job.stdout.take().expect("a pipe"));
    output.read_line(&mut String::new()).expect("it has the locks");
    terminal.shows("$ cd $TMP; timeout 120 zkctl mirror /a @out\nzkctl: out: 2 created, [..]");
    assert!(job.wait().expect("it ends with its stdin").success());
}

#[test]
fn other_jobs_get_their_flocks_during_a_copy() {
    let terminal = Terminal::new();
    terminal.shows("$ zkctl set -c /a/x 1; mkdir $TMP/out");
    let (proxy, connect) = proxy_for(&terminal);
    let mut job = terminal.command("flock -n $TMP flock -n $TMP/out touch $TMP/ran");
    proxy.before(Way::ToServer, Pick::Op(op::GET_ACL), 1, move || {
        job.status().expect("a shell");
    });
    terminal.shows(&format!("$ zkctl -z {connect} cp -r /a @$TMP/out 2>/dev/null && rm $TMP/ran"));
}

#[test]
fn leftover_of_a_killed_copy_is_no_lock() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; zkctl set -c /a/x 1; mkdir -p 1/zknode.tmp 2 3 other; touch 1/zknode.tmp/half 2/zknode.tmp other/kept; ln -s ../other 3/zknode.tmp
        $ cd $TMP; for out in 1 2 3; do zkctl mirror /a @$out; done 2>&1 | grep -v '2 created'; echo */*
        1/x 1/zknode.acl 2/x 2/zknode.acl 3/x 3/zknode.acl other/kept
        "#,
    );
}

#[test]
#[ignore = "needs root; use scripts/test"]
fn lock_has_the_owner_of_its_directory_and_is_readable_under_any_umask() {
    let terminal = Terminal::new();
    terminal
        .shows("$ cd $TMP; zkctl set -c /a/x 1; mkdir out; chown 1001:1002 out; chmod 2770 out");
    let (proxy, connect) = proxy_for(&terminal);
    let mut stat = terminal.command("stat -c '%u:%g %a' $TMP/out/zknode.tmp >$TMP/lock");
    proxy.before(Way::ToServer, Pick::Op(op::GET_ACL), 1, move || {
        stat.status().expect("a shell");
    });
    terminal.shows(&format!("$ umask 077; zkctl -z {connect} cp -qr /a @$TMP/out"));
    terminal.shows("$ cd $TMP; cat lock; stat -c '%g %a' out/x\n1001:1002 2775\n1002 600");
}

#[test]
#[ignore = "needs root; use scripts/test"]
fn copy_that_cannot_create_its_lock_writes_nothing() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; zkctl set -c /a/part/x old; zkctl mirror -q /a @out/; zkctl set /a/part/x new; chmod 555 out
        $ cd $TMP; setpriv --bounding-set -dac_override --inh-caps -dac_override zkctl mirror /a @out || cat out/part/x
        zkctl: out/[..]: Permission denied [..]
        old
        "#,
    );
}
