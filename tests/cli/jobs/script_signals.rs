//! A script of zkctl whose line runs a job gets a signal from a program.

use crate::job_scripts::check_without_terminal;

/// `signal NAME JOB COMMAND` runs the job in a script that then creates a node. It prints the exit
/// code of the command, and the node if that line has run.
const SIGNAL: &str = r#"
signal() {
    echo "$2; touch ready; for _ in \$(seq 600); do sleep .1; done" >steps
    printf 'lock /l -- sh steps\ncreate /next\n' >script; echo batch -k script >outer
    env --default-signal zkctl $3 <script >out &
    until rm ready; do sleep .05; done; kill -$1 $!; wait $!; echo $? $(<out); zkctl rm -f /next
}
"#;

#[test]
fn script_ends_with_the_job_that_a_signal_has_killed() {
    let main = "
        for command in 'batch -k' shell 'batch -k outer'; do
            for name in TERM INT HUP USR1; do signal $name : \"$command\"; done | xargs
        done";
    check_without_terminal(&[SIGNAL, main].concat(), &"143 130 129 138\n".repeat(3));
}

#[test]
fn sigterm_ends_a_script_although_its_job_succeeds() {
    let main = r#"
        for command in batch 'batch -k' shell; do signal TERM "trap 'exit 0' TERM" "$command"; done"#;
    check_without_terminal(&[SIGNAL, main].concat(), "143\n143\n143");
}

#[test]
fn script_goes_on_after_a_reload_and_after_a_signal_that_only_its_job_got() {
    let main = r#"
        signal HUP "trap 'exit 3' HUP" 'batch -k'
        printf '%s\n' "lock /l -c 'kill \$\$'" 'create /next' | zkctl batch -k; echo $?"#;
    check_without_terminal(&[SIGNAL, main].concat(), "3 /next\n/next\n143");
}
