//! With default settings, no work of a job goes on beside the next holder, and no item is lost.

use crate::job_scripts::check;
use crate::terminal::Terminal;

/// `stop EVENT ARGUMENT...` runs a job with work that has left its process group in three ways, and
/// with a daemon. It prints the exit code, and the state of both.
const STOP: &str = r#"
cat >escapes <<'END'
sh ../work background &
bash -c 'set -m; sh ../work job-control &'
setsid -w sh ../work session &
setsid -f sh -c 'exec 9>daemon; flock 9; touch started/daemon; until [ -e go ] || [ ! -e daemon ]; do sleep .1; done'
until [ $(ls started | wc -l) = 4 ]; do sleep .05; done
eval "$event"
for _ in $(seq 300); do sleep 1; done
END
stop() {
    cd $(mktemp -d -p $home); mkdir started
    event=$1 bash -c 'zkctl=$$ exec zkctl "$@"' - "${@:2}" -- sh -c 'exec sh ../escapes </dev/null' >/dev/null 2>&1
    echo $? $(flock -n alive echo ended || echo left) $(flock -n daemon echo killed || echo spared)
    touch go
}
"#;

#[test]
fn loss_ends_all_work_and_spares_daemons() {
    let main = "
        zkctl queue put /q item
        for verb in 'lock /l' 'elect /e' 'queue take /q'; do stop 'zkctl rm $ZKCTL_LOCK_NODE' $verb; done";
    check(&format!("{STOP}{main}"), &"124 ended spared\n".repeat(3));
}

#[test]
fn signal_ends_all_work_of_a_barrier_and_of_a_watch() {
    let main = "
        zkctl create /w >/dev/null
        stop 'kill -TERM $zkctl' barrier enter /b 1
        stop 'kill -TERM $zkctl' watch --restart /w";
    check(&format!("{STOP}{main}"), &"143 ended spared\n".repeat(2));
}

#[test]
fn lock_is_held_while_work_of_a_successful_job_is_left() {
    let main = r#"
        zkctl lock /l -c '(while kill -0 $$; do sleep .05; done; zkctl lock -n /l -- true; echo $?) & exit 0'
        echo $?; zkctl lock -n /l -- echo free"#;
    check(main, "1\n0\nfree");
}

#[test]
fn work_of_a_failed_job_and_of_a_leader_is_ended() {
    let main = "
        job='sh work step & until [ -e started/step ]; do sleep .05; done; rm started/step'; mkdir started
        zkctl lock --kill-after 100ms /l -c \"$job; exit 3\"; echo $? $(flock -n alive echo ended)
        zkctl elect --kill-after 100ms /e -c \"$job\"; echo $? $(flock -n alive echo ended)";
    check(main, "3 ended\n0 ended");
}

#[test]
fn missing_command_is_refused_before_anything_is_taken_or_printed() {
    Terminal::new().shows(
        "
        $ zkctl queue put /q item; zkctl set -c /app/password secret
        $ for verb in 'queue take /q' 'env /app' 'lock /l' 'elect /e' 'watch /app' 'barrier enter /b 1'; do zkctl $verb -- 2>&1 | grep -c secret; echo $verb -- | zkctl batch 2>/dev/null; echo $?; done | sort -u
        0
        2
        $ zkctl queue take /q -c ' ' 2>/dev/null
        [2]
        $ zkctl queue put /q -- --; zkctl lock /l -- echo --; zkctl queue take --newline /q
        --
        item
        ",
    );
}

#[test]
fn job_that_fails_with_127_moves_its_item_back_but_a_mistyped_program_does_not() {
    Terminal::new().shows(
        "
        $ zkctl queue put /q one two; zkctl queue take /q -- ./missing 2>/dev/null
        [127]
        $ zkctl queue take /q -c 'cat; exit 127' 2>/dev/null
        one
        [127]
        $ zkctl queue take --newline /q
        two
        ",
    );
}
