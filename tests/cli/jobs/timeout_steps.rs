//! The steps that a command runs under `timeout`, which moves them to another process group.

use std::time::Duration;
use std::{fs, thread};

use crate::support::proxy::Proxy;
use crate::support::wait::eventually;
use crate::terminal::Terminal;

/// `sh work NAME [GROUP]` waits until the lock on `gate` is released, and then reports that it has
/// survived. While it lives, it has shared locks on the files `all` and GROUP.
const WORK: &str = r#"
exec 7>all 9>${2:-all}
flock -s 7; flock -s 9
[ $1 != ignores-term ] || trap '' TERM
touch started/$1
flock -s -w 300 gate true && touch survivors/$1
"#;

/// Starts steps and daemons, and then runs the line `$event`. A second run ends at once.
const JOB: &str = r#"
mkdir first-run || exit 0
(setsid sh work daemon &)
(setsid timeout 300 sh work daemon-under-timeout &)
bash -c 'set -m; sh work group-daemon & sh -c "timeout 300 sh work step-of-daemon; :" &'
timeout 300 sh work ignores-term steps &
timeout 300 sh -c 'timeout 300 sh work nested steps; :' &
(./gtimeout 300 sh work orphan steps &)
(until [ $(ls started | wc -l) = 9 ]; do sleep .1; done; eval "$event") &
timeout 300 sh work foreground steps | cat
"#;

/// `run EVENT ARGUMENT...` runs the job with these arguments of zkctl, and prints the exit code and
/// the survivors.
const RUN: &str = r#"
run() {
    cd $(mktemp -d); mkdir started survivors; cp ../work .; ln -s $(type -p timeout) gtimeout
    exec 8>gate; flock 8
    timeout 300 sh work unrelated &
    event=$1 bash -c 'zkctl=$$ exec zkctl "$@"' - "${@:2}" -- sh ../job >/dev/null
    code=$?
    # Only the helper process may end the steps after zkctl has ended.
    [ "$1" != 'kill -KILL $zkctl' ] || flock -w 30 steps true
    flock -u 8; flock all true
    echo $code $(ls survivors)
}
"#;

/// With /proc, a process group of its own makes no daemon.
fn survivors(launcher: &str) -> String {
    let in_groups =
        if launcher.contains("ZKCTL_TEST_PS") { "group-daemon step-of-daemon " } else { "" };
    format!("daemon daemon-under-timeout {in_groups}unrelated")
}

const WITHOUT_TERMINAL: &str = "setsid -w bash $TMP/main";
const ON_TERMINAL: &str = r"script -qec 'bash $TMP/main' /dev/null </dev/null | tr -d '\r'";

/// Runs the script `main` by the command line `launcher`, and compares its stdout.
#[track_caller]
fn check(terminal: &Terminal, launcher: &str, main: &str, expected: &str) {
    let main = format!("cd $TMP; exec 2>/dev/null\n{RUN}\n{main}\n");
    for (name, text) in [("work", WORK), ("job", JOB), ("main", &main)] {
        fs::write(terminal.directory.join(name), text).expect("our own directory");
    }
    terminal.shows(&format!("$ {launcher}\n{expected}"));
}

/// Calls `test` with and without a terminal, and with /proc and `ps`.
fn with_each_launcher(test: impl Fn(&str) + Sync) {
    let test = &test;
    thread::scope(|scope| {
        for launcher in [WITHOUT_TERMINAL, ON_TERMINAL] {
            scope.spawn(move || test(launcher));
            scope.spawn(move || test(&format!("ZKCTL_TEST_PS=/bin/ps {launcher}")));
        }
    });
}

fn check_everywhere(main: &str, expected: &str) {
    with_each_launcher(|launcher| check(&Terminal::new(), launcher, main, expected));
}

fn check_event(event: &str, exit_code: u8) {
    let main = format!("run '{event}' lock --kill-after 100ms /l");
    with_each_launcher(|launcher| {
        check(&Terminal::new(), launcher, &main, &format!("{exit_code} {}", survivors(launcher)));
    });
}

#[test]
fn only_steps_end_when_the_node_is_deleted() {
    check_event("zkctl rm $ZKCTL_LOCK_NODE", 124);
}

#[test]
fn only_steps_end_when_zkctl_gets_sigterm() {
    check_event("kill -TERM $PPID", 143);
}

#[test]
fn only_steps_end_when_zkctl_is_killed() {
    check_event("kill -KILL $zkctl", 137);
}

#[test]
fn only_steps_end_when_the_script_is_killed() {
    check_event("kill -KILL $$", 137);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn only_steps_end_in_an_outage() {
    with_each_launcher(|launcher| {
        let terminal = Terminal::new();
        let proxy = Proxy::start(terminal.chroot.server().address());
        let connect = proxy.connect_string() + terminal.chroot.path();
        let main = format!("run 'touch $TMP/ready' -z {connect} lock --kill-after 100ms /l");
        let ready = terminal.directory.join("ready");
        thread::scope(|scope| {
            scope.spawn(|| {
                eventually("all steps run", Duration::from_secs(60), || ready.exists());
                proxy.black_hole();
            });
            check(&terminal, launcher, &main, &format!("124 {}", survivors(launcher)));
        });
    });
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn elect_queue_take_and_watch_end_the_steps_too() {
    let main = "
        { zkctl queue put /q item; zkctl create /w; } >/dev/null
        run 'zkctl rm $ZKCTL_LOCK_NODE' elect /e
        run 'kill -TERM $PPID' queue take --kill-after 100ms /q
        run 'zkctl set /w new' watch --restart /w";
    let survivors = survivors(WITHOUT_TERMINAL);
    let expected = format!("124 {survivors}\n143 {survivors}\n0 {survivors}");
    check(&Terminal::new(), WITHOUT_TERMINAL, main, &expected);
}

#[test]
fn step_handles_sigterm_while_the_lock_is_held() {
    let main = r#"
        step='on_term() { trap "" TERM; sleep .3; setsid -w zkctl ls /l | wc -l; exit; }
            # timeout passes a signal on only once it waits for its child.
            until grep -q ") S " /proc/$PPID/stat; do :; done
            trap on_term TERM; kill -TERM $1
            for _ in $(seq 300); do sleep .1; done'
        zkctl lock --kill-after 60s /l -- sh -c 'timeout 300 sh -c "$0" - $PPID; :' "$step"
        echo $?"#;
    check_everywhere(main, "1\n143");
}

#[test]
fn background_step_survives_a_normal_exit_without_proc() {
    let main = "
        mkdir started survivors; exec 8>gate; flock 8
        zkctl lock /l -c 'timeout 300 sh work step & until [ -e started/step ]; do sleep .1; done'
        flock -u 8; flock all ls survivors";
    for launcher in [WITHOUT_TERMINAL, ON_TERMINAL] {
        check(&Terminal::new(), &format!("ZKCTL_TEST_PS=/bin/ps {launcher}"), main, "step");
    }
}

#[test]
fn clean_up_under_timeout_runs_to_its_end() {
    let main = r#"
        echo 'touch $1; sleep .3; echo $1' >clean-up
        await_end='kill -TERM $zkctl; for _ in {1..600}; do sleep .1; done'
        echo "trap 'timeout 60 sh clean-up on-exit' EXIT; $await_end" >called
        zkctl lock --kill-after 60s /l -c 'zkctl=$PPID bash called; :'
        echo $?
        handler='timeout 60 sh clean-up background & until [ -e background ]; do sleep .1; done'
        zkctl lock --kill-after 60s /l -- bash -c "trap '$handler; exit 3' TERM; zkctl=\$PPID; $await_end"
        echo $?"#;
    check_everywhere(main, "on-exit\n143\nbackground\n3");
}

/// This `ps` answers only after the command has ended. If zkctl gives up on it, it logs no answer.
#[test]
fn slow_ps_does_not_delay_the_end_of_the_process_group() {
    let main = r#"
        printf '%s\n' '#!/bin/sh' 'echo asked >>log; flock held true; echo answered >>log' \
            'exec /bin/ps "$@"' >ps
        chmod +x ps
        ZKCTL_TEST_PS=./ps zkctl lock /l -- flock held sh -c 'zkctl rm $ZKCTL_LOCK_NODE; sleep 60'
        echo $? $(head -2 log)"#;
    check(&Terminal::new(), WITHOUT_TERMINAL, main, "124 asked answered");
}
