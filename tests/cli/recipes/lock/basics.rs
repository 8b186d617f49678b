//! `lock`: the holder, the command's environment, and how zkctl and the command end.

use std::fs;
use std::process::Stdio;
use std::time::Duration;

use crate::lines::ClosedPort;
use crate::support::server::{Server, Ward};
use crate::support::wait::eventually;
use crate::terminal::Terminal;

#[test]
fn command_runs_under_the_lock_and_gives_the_exit_code() {
    let closed_port = ClosedPort::new();
    let closed = closed_port.address();
    Terminal::new().shows(&format!(
        "
        $ zkctl lock /l -- sh -c 'env | grep ^ZKCTL_LOCK_ | sort'
        ZKCTL_LOCK_NODE=/l/[..]__lock__0000000000
        ZKCTL_LOCK_PATH=/l
        ZKCTL_LOCK_TOKEN=[..]
        $ echo input | zkctl lock /l -- cat
        input
        $ zkctl lock /l -c 'echo a shell; exit 4'
        a shell
        [4]
        $ zkctl lock /l -- sh -c 'exit 3'
        [3]
        $ zkctl lock /l -- sh -c 'kill -KILL $$'
        [137]
        $ zkctl lock /l -- no-such-command
        zkctl: no-such-command: No such file or directory (os error 2)
        [127]
        $ zkctl lock /l -- /etc/passwd
        zkctl: /etc/passwd: Permission denied (os error 13)
        [126]
        $ zkctl -z {closed} --timeout 100ms lock /l -- true
        zkctl: [..]
        [125]
        $ zkctl ls /l
        ",
    ));
}

#[test]
fn lock_that_somebody_holds_is_awaited_or_not() {
    Terminal::new().shows(
        "
        $ zkctl lock /l -- zkctl lock -n /l -- echo two at once
        [1]
        $ zkctl lock /l -- zkctl lock -w 5s -E 75 /l -- echo two at once
        [75]
        $ zkctl lock -w 0 /l -- zkctl lock -w 0 /l -- echo two at once
        [1]
        $ zkctl lock --data me /l -- zkctl lock --verbose -w 5s /l -- true
        zkctl: waiting for me
        [1]
        $ zkctl lock --verbose /l -- true
        $ (zkctl lock --data me /l -- sh -c 'until grep -qs waiting $TMP/notes; do sleep .1; done') & until zkctl lock --list /l | grep -q me; do :; done; zkctl lock -v /l -- true 2> $TMP/notes; cat $TMP/notes
        zkctl: waiting for me
        zkctl: waited [..] s
        $ (zkctl lock /l -- sh -c 'zkctl create /held; sleep 1; echo first') & until zkctl exists /held; do :; done; zkctl lock /l -- echo second; wait
        /held
        first
        second
        $ zkctl lock --data me /l -- zkctl lock --list /l
        me	0x[..]	[..]__lock__[..]
        $ zkctl lock --data me /l -- zkctl lock --list /l --format '{data} {token}'
        me [..]
        ",
    );
}

#[test]
fn lock_is_shared_or_has_several_leases() {
    Terminal::new().shows(
        "
        $ zkctl lock -s /l -- zkctl lock -s -n /l -- echo two readers
        two readers
        $ zkctl lock -s /l -- zkctl lock -n /l -- echo a reader and a writer
        [1]
        $ zkctl lock /l -- zkctl lock -s -n /l -- echo a writer and a reader
        [1]
        $ zkctl lock --max-leases 2 /s -- zkctl lock --max-leases 2 -n /s -- zkctl lock --max-leases 2 -n /s -- echo three
        [1]
        $ zkctl lock --max-leases 2 /s -- zkctl lock --max-leases 2 -n /s -- echo two
        two
        ",
    );
}

#[test]
fn nodes_are_those_of_kazoo_or_curator() {
    Terminal::new().shows(
        "
        $ zkctl lock --style curator /l -- zkctl ls /l
        _c_[..]-lock-0000000000
        $ zkctl lock --style curator /l -- zkctl lock -n /l -- echo two at once
        [1]
        $ zkctl lock --style curator-rw /l -- zkctl ls /l
        _c_[..]-__WRIT__0000000002
        $ zkctl lock --style curator-rw -s /l -- zkctl ls /l
        _c_[..]-__READ__0000000003
        $ zkctl lock --style curator -s /l -- true
        zkctl: an InterProcessMutex cannot be shared; see --style curator-rw
        [2]
        $ zkctl lock --style curator --max-leases 1 /s -- zkctl ls /s/leases
        _c_[..]-lease-0000000000
        ",
    );
}

/// etcdctl ignores SIGTERM while the command runs; consul loses the exit code.
#[test]
fn signals_reach_the_command_and_its_exit_code_comes_back() {
    Terminal::new().shows(
        r#"
        $ zkctl lock /l -- sh -c 'trap "echo cleaned up; exit 3" TERM; kill -TERM $PPID; sleep 99 & wait'
        cleaned up
        [3]
        $ zkctl lock /l -- sh -c 'trap "echo read again; got=1" USR1; kill -USR1 $PPID; until [ "$got" ]; do sleep .1; done'
        read again
        $ zkctl lock /l -- sh -c 'kill -INT $PPID; sleep 99'
        [130]
        $ zkctl ls /l
        "#,
    );
}

/// A shell that gets SIGTERM dies at once, and what it has started goes on.
#[test]
fn all_processes_of_the_command_end_before_the_lock_is_released() {
    Terminal::new().shows(
        r#"
        $ zkctl lock --kill-after 60s /l -- sh -c '(trap "sleep .3; echo last; exit" TERM; kill -TERM $PPID; sleep 99 & wait); true'; zkctl lock /l -- echo next
        last
        next
        $ zkctl lock --kill-after 300ms /l -- sh -c '(trap "" TERM; kill -TERM $PPID; sleep 99; echo too late); true'; zkctl lock /l -- echo next
        next
        "#,
    );
}

/// consul handles no signals while it waits.
#[test]
fn signal_ends_the_wait_for_a_lock() {
    Terminal::new().shows(
        "
        $ zkctl lock /l -- sh -c 'zkctl lock /l -- echo never & until [ $(zkctl ls /l | wc -l) = 2 ]; do :; done; kill -TERM $!; wait $!; echo $?; zkctl ls /l | wc -l'
        143
        1
        ",
    );
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn zkctl_ends_soon_after_its_command_even_if_no_server_answers() {
    let server = Server::start();
    Terminal::on(server.connect_string()).shows(&format!(
        "
        $ timeout -s KILL 20 zkctl lock /l -c 'kill -KILL {}; exit 3'
        [3]
        ",
        server.pid().expect("it runs")
    ));
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn silence_of_all_servers_ends_the_command_or_is_ignored() {
    // The session timeout is 10 s. A command that is to be stopped does not end by itself.
    for (mode, seconds, ending) in [
        (
            "stop",
            99,
            "zkctl: /l: lost, and the command was stopped: no server replied within the session timeout\n[124]",
        ),
        ("ignore", 11, "done"),
    ] {
        let server = Server::start();
        let pid = server.pid().expect("it runs");
        Terminal::on(server.connect_string()).shows(&format!(
            "$ zkctl lock --on-suspend {mode} /l -c 'kill -KILL {pid}; sleep {seconds}; echo done'\n{ending}",
        ));
    }
}

#[test]
fn paused_command_goes_on_if_the_lock_has_survived() {
    let server = Server::start();
    let terminal = Terminal::on(server.connect_string());
    // dash starts a command in the foreground by vfork. If the child is stopped before its exec,
    // the shell waits for it in the state D, and never shows the state T.
    let command = "exec zkctl lock --on-suspend pause /l -c \
                   'echo $$ > $TMP/pid; until [ -e $TMP/end ]; do sleep .1 & wait; done; exit 3'";
    let mut zkctl = Ward::start(terminal.command(command).stdin(Stdio::null()));
    let file = terminal.directory.join("pid");
    let is_paused = || {
        let pid: u32 = fs::read_to_string(&file).ok()?.trim().parse().ok()?;
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok();
        stat.map(|stat| stat.contains(") T "))
    };
    eventually("the command runs", Duration::ZERO, || is_paused() == Some(false));
    server.kill();
    eventually("the command is paused", Duration::ZERO, || is_paused() == Some(true));
    server.launch();
    eventually("the command goes on", Duration::ZERO, || is_paused() == Some(false));
    terminal.shows("$ zkctl lock -n /l -- true || echo held; touch $TMP/end\nheld");
    assert_eq!(zkctl.wait().expect("our own child").code(), Some(3));
}

/// Ends a command in each way. Its processes ignore SIGTERM; one has lost its parent, and one its
/// environment. The kernel releases what `flock` holds when the last of them has ended.
const ENDINGS: &str = r#"
cd $TMP
work='exec 9>held >/dev/null; flock 9; rm -f orphan ready
    (trap "" TERM; sh -c "touch orphan; sleep 60; true" &)
    (trap "" TERM; env -i sleep 60 & touch ready; wait) &
    until [ -e orphan ] && [ -e ready ]; do sleep .01; done
    eval "$0"; wait'
sleep 600 >/dev/null & bystander=$!
for ending in 'zkctl rm $ZKCTL_LOCK_NODE' 'kill -TERM $PPID' 'kill -KILL $PPID'; do
    zkctl lock --kill-after 100ms /$$-$((++number)) -- bash -c "$work" "$ending"
    echo -n "$? $(flock -w 20 held echo ended), "
done 2>/dev/null
kill $bystander; wait $bystander; echo $?
"#;

/// With `ZKCTL_TEST_PS`, zkctl does as on macOS: no /proc, and no signal when a parent ends.
#[test]
fn no_process_of_the_command_survives_with_or_without_proc_and_terminal() {
    let terminal = Terminal::new();
    fs::write(terminal.directory.join("endings"), ENDINGS).expect("our own directory");
    terminal.shows(
        r"
        $ script -qec 'bash $TMP/endings' /dev/null </dev/null | tr -d '\r'
        124 ended, 143 ended, 137 ended, 143
        $ ZKCTL_TEST_PS=/bin/ps script -qec 'bash $TMP/endings' /dev/null </dev/null | tr -d '\r'
        124 ended, 143 ended, 137 ended, 143
        $ ZKCTL_TEST_PS=/bin/ps bash $TMP/endings
        124 ended, 143 ended, 137 ended, 143
        ",
    );
}

#[test]
fn command_that_could_not_be_stopped_does_not_run() {
    Terminal::new().shows(
        r"
        $ ZKCTL_TEST_PS=/bin/true script -qec 'zkctl lock /l -- echo ran; echo $?' /dev/null </dev/null | tr -d '\r'
        zkctl: the command was not started, since it could not be stopped: /bin/true: it does not list zkctl itself
        125
        $ ZKCTL_TEST_PS=/bin/true zkctl lock /l -- echo a group needs no list
        a group needs no list
        ",
    );
}
