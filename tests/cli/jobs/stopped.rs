//! A zkctl that is stopped, as by Ctrl-Z: its helper process acts at the session's deadline, and
//! never before.

use std::thread;
use std::time::Duration;

use crate::job_scripts::{Home, Stdin};
use crate::support::server::Server;
use crate::support::wait::eventually;
use crate::terminal::Terminal;

/// `hold LINE ARGUMENT...` runs zkctl in the background, and returns when the line has started
/// `sh loop`. It sets `$zkctl` and `$helper` to their pids. The loop ends when the file `go` exists.
const FUNCTIONS: &str = r#"
echo 'exec 9>alive; flock -s 9; echo $$ >pid; until [ -e go ] || [ ! -e pid ]; do sleep .1 & wait; done' >loop
await() { for _ in {1..1200}; do eval "$1" && return; sleep .05; done; echo "never: $1"; }
has_state() { grep -q "^State:.$2" /proc/$1/status; }
hold() {
    # The signal comes back once zkctl has finished the start.
    local first='trap "ready=1" USR1; echo $$ >first; kill -USR1 $PPID; until [ $ready ]; do sleep .05; done'
    zkctl "${@:2}" -- bash -c "$first; $1" <&0 >/dev/null & zkctl=$!
    await '[ -s pid ]'
    helper=$(pgrep -P $zkctl -f '__(watchdog|subreaper)')
}
stop() { for pid; do kill -STOP $pid; await "has_state $pid T"; done; }
state() { flock -n alive echo ended || { has_state $(<pid) T && echo paused || echo works; }; }
export -f has_state state
next_holder() { zkctl ${1:-lock} -w 100s /l -- bash -c state; }
resume() { kill -CONT $zkctl; wait $zkctl; echo $?; }
"#;

/// Each sets `$flags`.
const DEFAULT: &str = "flags=";
const KILL_ALL: &str = "flags=--kill-all";
const PAUSE: &str = "flags='--on-suspend pause'";
const AS_ON_MACOS: &str = "export ZKCTL_TEST_PS=/bin/ps; flags=";

/// Runs the script after each variant, with and without a terminal. The sessions last 10 s.
fn check(variants: &[&str], main: &str, expected: &str) {
    thread::scope(|scope| {
        for (number, variant) in variants.iter().enumerate() {
            for stdin in [Stdin::Null, Stdin::Terminal] {
                let home = Home::new(&format!("{FUNCTIONS}\n{variant}\n{main}"));
                // A failure shows this prefix.
                let prefix = format!("env variant={number}");
                scope.spawn(move || home.shows(&Terminal::new(), &prefix, stdin, expected));
            }
        }
    });
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn job_and_its_step_under_timeout_end_before_the_next_holder_begins() {
    let main = "
        hold 'flock -s alive sleep 100 & timeout 300 sh loop; :' lock $flags /l
        stop $zkctl; next_holder; resume";
    check(&[DEFAULT, KILL_ALL, AS_ON_MACOS], main, "ended\n124");
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn jobs_of_elect_and_queue_take_end_too() {
    let main = r#"hold 'sh loop' $verb /l; stop $zkctl; next_holder "$verb"; resume"#;
    check(&["verb=elect", "verb='queue take'; zkctl queue put /l item"], main, "ended\n124");
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn job_is_paused_before_the_next_holder_begins() {
    let main = "hold 'sh loop; :' lock $flags /l; stop $zkctl; next_holder; resume
        flock -w 60 alive echo ended";
    check(&[PAUSE], main, "paused\n124\nended");
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn job_that_ignores_the_deadline_works_on() {
    let main =
        "hold 'sh loop' lock --on-suspend ignore $flags /l; stop $zkctl; next_holder; resume";
    check(&[DEFAULT, KILL_ALL], main, "works\n124");
}

/// The script calls `server down` and `server up`. A session survives that, however long it takes.
fn check_with_restart(main: &str, expected: &str) {
    let server = Server::start();
    let function = r#"server() { touch $1; await "[ ! -e $1 ]"; }"#;
    let home = Home::new(&format!("{FUNCTIONS}\n{function}\n{main}"));
    let on_request = |name, action: &dyn Fn()| {
        eventually(name, Duration::from_secs(90), || home.0.join(name).exists());
        action();
        std::fs::remove_file(home.0.join(name)).expect("our own directory");
    };
    thread::scope(|scope| {
        scope.spawn(|| {
            on_request("down", &|| server.kill());
            on_request("up", &|| server.launch());
        });
        home.shows(&Terminal::on(server.connect_string()), "", Stdin::Null, expected);
    });
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn paused_job_goes_on_if_the_lock_has_survived_and_is_paused_at_the_next_stop_too() {
    let main = "
        hold 'sh loop; :' lock --on-suspend pause /l
        server down; stop $zkctl; await '[ $(state) = paused ]'
        kill -CONT $zkctl; sleep 1; state; server up; await '[ $(state) = works ]'
        stop $zkctl; next_holder; resume";
    check_with_restart(main, "paused\npaused\n124");
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn job_that_has_exited_before_its_pause_counts_if_the_lock_has_survived() {
    let main = "
        hold 'setsid -f sh loop; until [ -e exit ]; do sleep .05; done; exit 3' lock --on-suspend pause /l
        stop $zkctl; touch exit; server down; sleep 9; server up; resume; state";
    check_with_restart(main, "3\nworks");
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn rest_of_a_script_that_a_signal_has_ended_is_killed() {
    let main = r#"
        hold '(trap "" TERM; sh loop) & trap "exit 3" TERM; wait' lock --kill-after 1h /l
        end; next_holder; resume"#;
    let variants = [
        "end() { stop $zkctl; kill -KILL $(<first); }",
        "end() { stop $(<first); kill $zkctl; await 'grep -q ^ShdPnd:.*4000$ /proc/$(<first)/status'
            sleep 1; stop $zkctl; kill -CONT $(<first); }",
    ];
    check(&variants, main, "ended\n124");
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn daemon_of_a_script_that_has_exited_is_spared_unless_all_must_end() {
    let main = "
        hold 'setsid -f sh loop; until [ -e exit ]; do sleep .05; done' lock --kill-after 1h $flags /l
        stop $zkctl; touch exit; next_holder; resume; sleep .5; state";
    thread::scope(|scope| {
        scope.spawn(|| check(&[KILL_ALL], main, "ended\n124\nended"));
        check(&[DEFAULT, PAUSE, AS_ON_MACOS], main, "works\n124\nworks");
    });
}

/// zkctl learns of the exit and of the deletion at once, in either order.
#[test]
#[ignore = "takes long; use scripts/test"]
fn daemon_is_spared_if_the_node_is_deleted_after_the_exit() {
    let main = "
        for round in {1..10}; do
            rm -f pid exit go
            hold 'setsid -f sh loop; until [ -e exit ]; do sleep .05; done' lock /l
            stop $zkctl; touch exit; await '[ ! -e /proc/$(<first) ]'; zkctl rm /l/$(zkctl ls /l)
            resume >/dev/null; sleep .1; state; touch go; flock alive true
        done | uniq";
    check(&[DEFAULT], main, "works");
}

/// Each stop is longer than the helper's margin of 1.25 s.
#[test]
#[ignore = "takes long; use scripts/test"]
fn short_stops_do_no_harm_even_without_time_for_a_clean_up() {
    let main = "
        hold 'sh loop' lock --kill-after 0 $flags /l
        for _ in 1 2 3; do kill -STOP $zkctl; sleep 1.5; kill -CONT $zkctl; sleep 2; done
        state; touch go; resume";
    check(&[DEFAULT, KILL_ALL, PAUSE], main, "works\n0");
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn helper_that_was_itself_stopped_leaves_the_job_alone() {
    let main = "
        hold 'sh loop' lock $flags /l
        stop $helper; sleep 10; kill -CONT $helper; sleep 1; state; touch go; resume";
    check(&[DEFAULT, KILL_ALL, PAUSE], main, "works\n0");
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn long_clean_up_is_left_alone() {
    let main = r#"
        hold '(trap "" TERM; sh loop); :' lock --kill-after 1h $flags /l
        kill $zkctl; sleep 11; state; touch go; resume"#;
    check(&[DEFAULT, KILL_ALL, PAUSE], main, "works\n143");
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn blocked_stderr_neither_ends_the_job_nor_hinders_the_helper() {
    let main = "
        mkfifo full; exec 8<>full
        zkctl() { exec zkctl \"$@\" 2>&8; }
        hold 'yes >&2 & sh loop' lock $flags /l; unset -f zkctl
        sleep 11; state; stop $zkctl; next_holder; cat <&8 >/dev/null & resume; kill $!";
    check(&[DEFAULT, KILL_ALL], main, "works\nended\n124");
}
