//! zkctl ends the steps of a job, but no service that the job has started.

use crate::job_scripts::{check, check_without_terminal};

/// `job TEXT ARGUMENT...` runs a script of bash with these arguments of zkctl, by default `lock`.
/// It prints the exit code, and whether `./service` has survived zkctl. zkctl's stderr is the file
/// `errors`, and its pid is `$zkctl`. The script can use these functions:
///
/// * `started` waits until the service runs.
/// * `stopped COMMAND` runs the command, and works until it is stopped.
/// * `when PATTERN COMMAND` starts a daemon that runs the command once `errors` has that pattern.
const JOB: &str = r#"
cat >service <<'END'
#!/bin/sh
exec 9>alive; flock 9; echo $$ >pid
for _ in $(seq 1200); do
    [ ! -e go ] || exec touch finished
    [ -e alive ] || exit; echo serving; sleep .05
done
END
chmod +x service
started() { until [ -s pid ]; do sleep .05; done; }
stopped() { "$@"; for _ in $(seq 600); do sleep .1; done; }
when() {
    setsid -f timeout 60 sh -c "until grep -q '$1' errors; do sleep .05; done; $2" >/dev/null
}
export -f started stopped when
job() {
    cd $(mktemp -d -p $home); ln -s ../service .; echo "$1" >steps; shift
    $launcher bash -c 'zkctl=$$ exec zkctl "$@"' - ${@:-lock} $PWD -- bash steps >/dev/null 2>errors
    code=$?; touch go; flock alive true
    echo $code $([ -e finished ] && echo spared || echo ended)
}
is_named() { grep -q "$1.*(pid $(<pid))" errors && echo named; }
"#;

#[test]
fn service_that_a_clean_up_starts_survives() {
    let main = r#"
        clean_up() { job "trap '$1; started' EXIT; stopped kill \$zkctl" $2; }
        clean_up 'setsid -f ./service' lock
        clean_up 'setsid -f ./service' elect
        clean_up 'nohup ./service >log 2>&1 & :' lock"#;
    check(&[JOB, main].concat(), &"143 spared\n".repeat(3));
}

#[test]
fn service_under_nohup_ends_with_its_leader() {
    let main = r#"
        for event in 'zkctl rm $ZKCTL_LOCK_NODE' 'kill $zkctl'; do
            job "sh -c 'nohup ./service >log 2>&1 &'; started; stopped $event" elect
        done"#;
    check(&[JOB, main].concat(), "124 ended\n143 ended");
}

#[test]
fn service_under_nohup_ends_if_the_zkctl_of_its_leader_is_killed() {
    let main = r#"
        echo 'sh -c "nohup ./service >log 2>&1 &"; started; stopped kill -KILL $zkctl' >steps
        bash -c 'zkctl=$$ exec zkctl elect /l -- bash steps'
        flock -w 30 alive echo ended"#;
    check_without_terminal(&[JOB, main].concat(), "ended");
}

#[test]
fn leader_spares_a_service_under_setsid_and_one_whose_start_script_is_the_command() {
    let main = r#"
        job 'setsid -f ./service; started; stopped zkctl rm $ZKCTL_LOCK_NODE' elect
        job 'nohup ./service >log 2>&1 & started' elect"#;
    check(&[JOB, main].concat(), "124 spared\n0 spared");
}

#[test]
fn watch_ends_a_service_under_nohup_only_if_it_restarts_its_command() {
    let main = r#"
        start='sh -c "nohup ./service >log 2>&1 &"; started'
        job "$start"'; stopped kill $zkctl' watch --initial
        job 'if [ -s pid ]; then flock -w 30 alive true || exit 9; exit; fi
            '"$start"'; stopped zkctl set -c $PWD changed' watch --restart"#;
    check_without_terminal(&[JOB, main].concat(), "143 spared\n0 ended");
}

#[test]
fn step_of_a_clean_up_is_killed_and_named_and_kill_all_spares_no_daemon() {
    let main = r#"
        job 'trap "./service & started" EXIT; stopped kill $zkctl' lock --kill-after 100ms
        is_named 'has killed'
        job 'trap "setsid -f ./service; started" EXIT; stopped kill $zkctl' lock --kill-all --kill-after 100ms"#;
    check(&[JOB, main].concat(), "143 ended\nnamed\n143 ended");
}

#[test]
fn service_of_a_start_script_survives_a_later_stop_but_a_step_under_nohup_does_not() {
    let main = r#"
        job 'sh -c "nohup ./service >log 2>&1 &"; started; stopped kill $zkctl'
        job 'nohup ./service >log 2>&1 & started; kill $zkctl; wait'
        job 'trap "" HUP; (./service >log 2>&1 &); started; stopped kill $zkctl'"#;
    check(&[JOB, main].concat(), "143 spared\n143 ended\n143 ended");
}

#[test]
fn daemon_that_starts_after_sigquit_survives() {
    let main = r#"
        job 'trap "quit=1" QUIT; kill -QUIT $zkctl; until [ $quit ]; do sleep .05; done
            setsid -f ./service; started'"#;
    check_without_terminal(&[JOB, main].concat(), "0 spared");
}

#[test]
fn wrapper_and_logger_of_a_daemon_keep_no_lock() {
    let main = r#"
        job 'cd . && nohup ./service >log 2>&1 & started'
        job 'nohup ./service 2>&1 | cat >log & started'
        job 'exec > >(tee log) 2>&1; setsid -f ./service; started'
        job 'cd . && nohup ./service >log 2>&1 & started; exit 3'"#;
    check(&[JOB, main].concat(), "0 spared\n0 spared\n0 spared\n3 spared");
}

#[test]
fn service_under_nohup_is_a_daemon_also_if_zkctl_runs_under_nohup() {
    let main = "launcher=nohup job 'nohup ./service >log 2>&1 & started'";
    check_without_terminal(&[JOB, main].concat(), "0 spared");
}

#[test]
fn lock_is_held_for_a_step_that_only_resembles_a_daemon() {
    let main = r#"
        step='(while kill -0 $$; do sleep .05; done; sleep .5; zkctl lock -n $PWD -- true; echo $? >answer) &'
        for before in 'trap "" HUP' 'exec > >(tee log) 2>&1; setsid -f ./service; started'; do
            job "$before; $step" >/dev/null; cat answer
        done"#;
    check(&[JOB, main].concat(), "1\n1");
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn what_may_be_a_service_is_awaited_and_named_but_not_ended() {
    let main = r#"
        doubt() {
            job "./service >log 2>&1 & started; when 'waits for' \"$1\"; exit $2"
            is_named 'waits for'; is_named 'still running'
        }
        doubt 'kill $zkctl' 0 | xargs >1 &
        doubt 'kill $zkctl' 3 | xargs >2 &
        doubt 'zkctl rm $ZKCTL_LOCK_NODE' 0 | xargs >3 &
        wait; cat 1 2 3"#;
    let expected = "143 spared named named\n3 spared named named\n124 spared named named";
    check_without_terminal(&[JOB, main].concat(), expected);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn step_with_the_stderr_of_zkctl_ends_although_its_programs_are_short() {
    let main = r#"
        loop='(exec 9>alive; flock 9; echo $$ >pid; while [ -e alive ] && [ ! -e go ]; do /bin/true; done; touch finished) &'
        for run in 1 2 3; do
            job "$loop started; when 'waits for' 'zkctl rm \$ZKCTL_LOCK_NODE'" >$run &
        done
        wait; cat 1 2 3"#;
    check_without_terminal(&[JOB, main].concat(), &"124 ended\n".repeat(3));
}

#[test]
fn leader_and_kill_all_end_work_with_another_stderr() {
    let main = "
        for verb in elect 'lock --kill-all'; do
            job './service >log 2>&1 & started' $verb --kill-after 100ms
        done";
    check(&[JOB, main].concat(), "0 ended\n0 ended");
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn job_that_waits_for_its_own_lock_gets_a_warning() {
    let main = r#"
        job 'when "still waiting" "kill $zkctl"; timeout 60 zkctl lock $ZKCTL_LOCK_PATH -- true' >/dev/null
        grep -c 'still waiting, within a job that was started with this lock$' errors"#;
    check_without_terminal(&[JOB, main].concat(), "1");
}
