//! `--kill-all`: no descendant of a command outlives its lock.

use std::thread;
use std::time::Duration;

use crate::job_scripts::{AS_NOBODY, Home, Stdin, check, check_without_terminal, unprivileged};
use crate::support::proxy::Proxy;
use crate::support::wait::eventually;
use crate::terminal::Terminal;

const LOCK: &str = "lock --kill-all --kill-after 100ms /l";

#[test]
fn nothing_is_left_after_a_loss_a_signal_or_an_exit() {
    let events = [
        ("zkctl rm $ZKCTL_LOCK_NODE", 124),
        ("kill -TERM $zkctl", 143),
        ("kill -HUP $zkctl", 129),
        ("kill -KILL $$", 137),
        ("exit 7", 7),
        // The last one, because the lock stays until its session expires.
        ("kill -KILL $zkctl", 137),
    ];
    let main = events.map(|(event, _)| format!("run '{event}' {LOCK}"));
    check(&main.join("\n"), &events.map(|(_, code)| format!("{code} ended")).join("\n"));
}

#[test]
fn nothing_is_left_after_sigkill_for_the_group_of_zkctl() {
    check(&format!("set -m; run 'kill -KILL -$zkctl' {LOCK}"), "137 ended");
}

#[test]
fn nothing_is_left_after_sigkill_for_each_process_that_names_the_command() {
    // As `pkill -9 -f` chooses, but only among the processes of this test.
    let named = "$(grep -lF ../job /proc/$PPID/cmdline /proc/$$/cmdline | cut -d/ -f3)";
    check(&format!("run 'env kill {named} -KILL $zkctl' {LOCK}"), "137 ended");
}

#[test]
fn arguments_arrive_unchanged_or_fail_with_their_line_of_a_batch() {
    let main = r#"
        long=$(printf %131071s | tr ' ' x); words=('' $'a\n"\xff' $long $long $long)
        zkctl lock --kill-all /l -- printf '%s,' "${words[@]}" | cmp - <(printf '%s,' "${words[@]}") && echo same
        for word in 'a\0b' $long$long; do
            printf "\nlock --kill-all /l -- echo $word\n" | zkctl batch 2>&1; echo $?
        done"#;
    let expected = "\
same
zkctl: stdin: line 2: this is neither UTF-8 nor UTF-16 with a byte order mark; save the file as UTF-8
2
zkctl: line 2: cannot start a process: Argument list too long (os error 7)
125";
    check_without_terminal(main, expected);
}

#[test]
fn elect_and_queue_take_have_the_flag_too() {
    let main = "
        zkctl queue put /q item
        run 'exit 7' elect --kill-all --kill-after 100ms /e
        run 'kill -TERM $zkctl' queue take --kill-all --kill-after 100ms /q
        zkctl queue take --kill-all /q -- cat; echo \" $?\"";
    check_without_terminal(main, "7 ended\n143 ended\nitem 0");
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn outage_ends_all_work_before_the_next_holder_begins_even_if_the_command_has_exited() {
    let check_outage = |event: &str| {
        let terminal = Terminal::new();
        let proxy = Proxy::start(terminal.chroot.server().address());
        let connect = proxy.connect_string() + terminal.chroot.path();
        let home = Home::new(&format!(
            "run '{event}' -z {connect} lock --kill-all --kill-after 1h /l &
            until [ -e ready ]; do sleep .1; done
            zkctl lock /l -- flock -n tmp.*/alive echo alone >next; wait; cat next"
        ));
        thread::scope(|scope| {
            scope.spawn(|| {
                let ready = home.0.join("ready");
                eventually("all work runs", Duration::from_secs(60), || ready.exists());
                proxy.black_hole();
            });
            home.shows(&terminal, unprivileged(), Stdin::Null, "124 ended\nalone");
        });
    };
    thread::scope(|scope| {
        for event in ["touch ../ready", "touch ../ready; exit"] {
            scope.spawn(move || check_outage(event));
        }
    });
}

/// Waits until the command's first process, `$$`, has been reaped.
const AFTER_EXIT: &str = "while kill -0 $$ 2>/dev/null; do sleep .05; done";

#[test]
fn work_that_is_left_may_end_by_itself_while_the_lock_is_held() {
    let main = format!(
        "zkctl lock --kill-all --kill-after 1h /l -c '({AFTER_EXIT}; zkctl ls /l | wc -l) & exit 3' 2>&1
        echo $?"
    );
    check(&main, "1\n3");
}

#[test]
fn work_that_does_not_end_gets_sigterm_and_is_named() {
    let main = "zkctl lock --kill-all --kill-after 100ms /l -c 'sleep 300 &
            until grep -q sleep /proc/$!/comm; do :; done; echo $! >pid' 2>&1 | sed s/$(
            until [ -s pid ]; do sleep .05; done; cat pid)/N/";
    check(main, "zkctl: the command has exited, so zkctl has signalled sleep (pid N)");
}

#[test]
fn signal_or_loss_ends_the_wait_for_the_work_that_is_left() {
    let main = format!(
        r#"for event in 'kill -'{{TERM,INT,HUP}}' $zkctl' 'zkctl rm $ZKCTL_LOCK_NODE'; do
            # A signal can have no effect until zkctl knows of the exit, so the event is repeated.
            job='setsid -f sleep 3000; ({AFTER_EXIT}
                exec env --default-signal=INT sh -c "while sleep .2; do $0; sleep 1; done") & exit 3'
            bash -c 'zkctl=$$ exec zkctl "$@"' - lock --kill-all --kill-after 1h /l -- sh -c "$job" "$event"
            echo $?
        done"#
    );
    check(&main, "3\n3\n3\n124");
}

#[test]
fn daemon_gets_sigterm_and_its_clean_up_only_the_final_sigkill() {
    let main = r#"
        cat >daemon <<'END'
        trap 'timeout 60 sh -c "sleep .3; zkctl ls /l | wc -l" & exit' TERM
        sleep 300 & until grep -q sleep /proc/$!/comm; do :; done
        kill -TERM $1; wait
END
        zkctl lock --kill-all --kill-after 1h /l -c 'setsid -f sh daemon $PPID; exec sleep 300'
        echo $?"#;
    check(main, "1\n143");
}

#[test]
fn signals_for_the_parent_of_the_command_reach_the_command() {
    let main = r#"
        for signal in HUP TERM USR1; do
            zkctl lock --kill-all /l -- bash -c "trap 'echo $signal; exit 3' $signal
                kill -$signal \$PPID; for _ in {1..600}; do sleep .1; done"
            echo $?
        done"#;
    check(main, "HUP\n3\nTERM\n3\nUSR1\n3");
}

#[test]
fn command_has_the_same_streams_and_ignored_signals_as_without_the_flag() {
    let main = r#"
        show='ls /proc/$$/fd/; readlink /proc/$$/fd/[027]; grep -E "^Sig(Ign|Blk)" /proc/self/status
            set -- $(cat /proc/$$/stat); [ $5 = $$ ] && echo own group; echo terminal $7 $8'
        trap '' HUP; exec 7<work
        zkctl lock /l -c "$show" >plain; zkctl lock --kill-all /l -c "$show" >all
        diff plain all && grep -c SigIgn all
        zkctl lock --kill-all /l -- ./missing 2>&1; echo $?"#;
    check(main, "1\nzkctl: ./missing: No such file or directory (os error 2)\n127");
}

#[test]
fn orphans_are_reaped_while_the_command_runs() {
    let main = "zkctl lock --kill-all /l -c 'pid=$(true & echo $!)
        for _ in $(seq 600); do [ -e /proc/$pid ] || exec echo reaped; sleep .1; done'";
    check_without_terminal(main, "reaped");
}

#[test]
fn zkctl_ends_what_it_can_find_if_the_subreaper_is_killed() {
    let main = "
        mkdir started
        zkctl lock --kill-all /l -c 'setsid -f sh work daemon; env -i sh work cleared & sh work last &
            until [ $(ls started | wc -l) = 3 ]; do sleep .05; done; kill -KILL $PPID; sleep 300' 2>&1
        echo $? $(flock -n alive echo ended)";
    let note = "zkctl: the helper process was killed, [..] may have missed [..]";
    check_without_terminal(main, &format!("{note}\n137 ended"));
}

#[test]
#[ignore = "needs Python; use scripts/test"]
fn process_whose_main_thread_has_exited_is_ended_too() {
    let main = r#"
        cat >threads.py <<'END'
import ctypes, threading, time
threading.Thread(target=time.sleep, args=[300]).start()
ctypes.CDLL(None).pthread_exit(None)
END
        zkctl lock --kill-all --kill-after 100ms /l -c 'exec 9>alive; flock 9; setsid python3 threads.py &
            until grep -q "^State:.Z" /proc/$!/status; do sleep .05; done' 2>&1
        echo $? $(flock -n alive echo ended)"#;
    let note = "zkctl: the command has exited, so zkctl has signalled python3 (pid [..])";
    Home::new(main).shows(&Terminal::new(), "", Stdin::Null, &format!("{note}\n0 ended"));
}

/// Without the capability `kill`, root may signal only its own processes.
#[test]
#[ignore = "needs root; use scripts/test"]
fn process_that_zkctl_may_not_signal_is_named_and_awaited_only_if_it_is_the_first() {
    let main = format!(
        r#"
        without_kill='setpriv --bounding-set -kill --inh-caps -kill'
        $without_kill zkctl lock --kill-all --kill-after 1h /l -c '{AS_NOBODY} sleep 300 >/dev/null 2>&1 &
            until grep -q sleep /proc/$!/comm; do :; done; echo $! >pid; exit 3' 2>&1
        echo $?; kill $(cat pid)
        $without_kill zkctl lock --kill-all /l -- {AS_NOBODY} sh -c 'zkctl rm $ZKCTL_LOCK_NODE
            until [ -s notes ]; do sleep .05; done; echo last' 2>notes
        echo $?; cat notes"#
    );
    let expected = "\
zkctl: could not end sleep (pid [..]), which zkctl may not signal
3
last
124
zkctl: could not end sh (pid [..], which zkctl may not signal
zkctl: /l: lost[..]";
    Home::new(&main).shows(&Terminal::new(), "", Stdin::Null, expected);
}

/// `pipeline COMMAND` runs `sh pipeline` by this command, and loses the lock in the middle of the
/// input. strace stands for a scheduler that takes the CPU from zkctl after each signal.
const PIPELINE: &str = r#"
echo 'sh -c "echo half; exec sleep 300" | { trap "" HUP; read _; : >ready; read _; echo commit; }' >pipeline
pipeline() {
    rm -f ready
    (until [ -e ready ]; do sleep .05; done; zkctl rm /l/$(zkctl ls /l)) &
    timeout --foreground -s KILL 100 strace -o /dev/null -e trace=kill -e inject=kill:delay_exit=50000 \
        $launcher zkctl lock --kill-all /l -c "$1"
    echo $?
}"#;

#[test]
#[ignore = "needs strace; use scripts/test"]
fn reader_of_a_pipe_does_not_see_the_end_of_its_writer() {
    let main = format!(
        "{PIPELINE}
        pipeline 'sh pipeline'; pipeline 'timeout 300 sh pipeline; :'
        sed -i 's/^/setsid /' pipeline; pipeline 'sh pipeline'"
    );
    check(&main, "124\n124\n124");
}

/// The wrapper is another user's, and stops when its child stops, as runuser does.
#[test]
#[ignore = "needs root; use scripts/test"]
fn pipeline_ends_as_one_beside_and_behind_a_process_that_zkctl_may_not_signal() {
    let main = format!(
        r#"{PIPELINE}
        cat >wrapper <<'END'
        pipe R, W; fork or do {{ close W; <R>; exec @ARGV }};
        POSIX::setuid(65534); close W; waitpid -1, WUNTRACED;
        print "the wrapper would stop\n" if WIFSTOPPED(${{^CHILD_ERROR_NATIVE}});
END
        launcher='setpriv --bounding-set -kill --inh-caps -kill'
        pipeline '{AS_NOBODY} sleep 300 >/dev/null & echo $! >pid
            until grep -q sleep /proc/$!/comm; do :; done; sh pipeline'; kill $(cat pid)
        pipeline 'exec perl -MPOSIX wrapper sh pipeline'"#
    );
    for stdin in [Stdin::Null, Stdin::Terminal] {
        Home::new(&main).shows(&Terminal::new(), "", stdin, "124\n124");
    }
}

#[test]
#[ignore = "needs root; use scripts/test"]
fn work_behind_su_ends_without_a_terminal() {
    let main = r#"
        mkdir -m 777 started; touch alive; chmod 666 alive
        zkctl lock --kill-all /l -c '(until [ -e started/su ]; do sleep .05; done; zkctl rm $ZKCTL_LOCK_NODE) &
            su -s /bin/sh nobody -c "sh work su | cat"; echo next step'
        echo $? $(flock -n alive echo ended)"#;
    Home::new(main).shows(&Terminal::new(), "", Stdin::Null, "124 ended");
}

/// /proc hides a program that its user may not read, as it hides one with file capabilities.
#[test]
#[ignore = "needs root with mounts; use scripts/test"]
fn process_that_proc_hides_gets_each_signal() {
    let main = format!(
        r#"
        mount -t proc -o hidepid=2 proc /proc
        install -m 111 $(type -p perl) hidden
        cat >waits <<'END'
        $SIG{{TERM}} = $SIG{{HUP}} = sub {{ print "@_ "; exit 3 }};
        system "[ ! -e /proc/$$/stat ] || echo shown; $ENV{{event}}"; sleep 1 for 1..30; print "left ";
END
        hidden() {{
            event=$1 {AS_NOBODY} bash -c 'zkctl=$$ exec zkctl lock --kill-all --kill-after 1h /l -c "$0"' "$2" | cat
            echo $PIPESTATUS
        }}
        echo 'import os, threading; threading.Thread(target=os.system, args=["exec setsid ./hidden waits"]).start()' >thread.py
        hidden 'kill -HUP $zkctl' 'exec ./hidden waits'
        for line in 'exec ./hidden waits' 'setsid ./hidden waits; :' 'exec python3 thread.py'; do
            hidden 'kill -TERM $zkctl' "$line"
            hidden 'zkctl rm $ZKCTL_LOCK_NODE' "$line"
        done"#
    );
    let expected = "HUP 3\nTERM 3\n124\nTERM 143\n124\nTERM 143\n124";
    for stdin in [Stdin::Null, Stdin::Terminal] {
        Home::new(&main).shows(&Terminal::new(), "unshare -m", stdin, expected);
    }
}

/// Nobody could resume a stopped zkctl that leads its session, so the terminal must not stop it.
#[test]
fn ctrl_z_does_not_stop_a_zkctl_that_leads_its_session() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; echo 'touch ready; read -r line; echo "got $line"' >job
        $ cd $TMP; (until [ -e ready ]; do sleep .05; done; printf '\032line\n') | timeout -s KILL 60 script -qec 'exec zkctl lock --kill-all /l -- sh job' /dev/null | grep -o 'got line'
        got line
        "#,
    );
}

#[test]
fn flag_is_refused_before_the_lock_is_taken_where_it_cannot_work() {
    Terminal::new().shows(
        "
        $ zkctl lock --kill-all --on-suspend pause /l -- echo ran
        zkctl: --kill-all cannot be used: --on-suspend pause cannot pause all descendants
        [2]
        $ ZKCTL_TEST_PS=/bin/ps zkctl elect --kill-all /l -- echo ran
        zkctl: --kill-all cannot be used: it needs Linux
        [2]
        $ ZKCTL_TEST_PS=/bin/ps zkctl queue take --kill-all /l -- echo ran
        zkctl: --kill-all cannot be used: it needs Linux
        [2]
        $ zkctl exists /l
        [1]
        ",
    );
}

#[test]
#[ignore = "needs user namespaces; use scripts/test"]
fn flag_is_refused_without_its_own_proc() {
    Terminal::new().shows(
        "
        $ unshare -rm sh -c 'mount -t tmpfs none /proc; zkctl lock --kill-all /l -- echo ran'
        zkctl: --kill-all cannot be used: it needs a /proc that lists zkctl's own processes
        [2]
        $ unshare -rpf zkctl lock --kill-all /l -- echo ran
        zkctl: --kill-all cannot be used: it needs a /proc that lists zkctl's own processes
        [2]
        ",
    );
}
