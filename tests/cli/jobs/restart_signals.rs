//! `watch --restart` gets signals that its service survives, and then a change.

use crate::job_scripts::check_without_terminal;

/// The service logs its start and each signal. Only the SIGTERM of a change ends it, or `finish`.
///
/// `begin ARGUMENT...` starts zkctl, `send NAME...` waits until the service has got each signal, and
/// `change` prints what a change does. `finish` ends the service, and prints zkctl's exit code.
const STEPS: &str = r#"
ulimit -c 0; zkctl create /w >/dev/null
cat >service <<'END'
for my $name (qw(HUP INT QUIT TERM)) {
    $SIG{$name} = sub { my $ends = $name eq "TERM" && -e "changed"; print "$name\n"; exit if $ends };
}
$| = 1; print "start\n";
select undef, undef, undef, 0.02 while -e "service" && !-e "stop";
END
watch='watch --restart /w -- perl service'
logs() {
    for _ in $(seq 1200); do
        [ $(grep -cx $1 log) -le $2 ] || return 0
        kill -0 $pid || return; sleep .05
    done
    echo "no $1"; false
}
begin() { rm -f stop; : >log; env --default-signal zkctl "$@" >>log & pid=$!; logs start 0; }
send() { for name; do count=$(grep -cx $name log); kill -$name $pid; logs $name $count; done; }
change() {
    count=$(grep -cx start log); touch changed; zkctl set /w x
    if logs start $count; then echo -n 'restarts '; else echo -n 'ends '; fi; rm changed
}
finish() { touch stop; wait $pid; echo $?; }
"#;

#[track_caller]
fn check(main: &str, expected: &str) {
    check_without_terminal(&[STEPS, main].concat(), expected);
}

#[test]
fn service_that_has_survived_sigquit_is_restarted() {
    let main = "
        for names in QUIT 'QUIT QUIT' 'QUIT HUP'; do
            begin $watch; send $names; change; finish; xargs <log
        done";
    let expected = "restarts 0\nstart QUIT TERM start\n\
        restarts 0\nstart QUIT QUIT TERM start\n\
        restarts 0\nstart QUIT HUP TERM start";
    check(main, expected);
}

#[test]
fn sigterm_and_sigint_prevent_the_restart_before_and_after_sigquit() {
    let main = "
        for names in TERM INT 'QUIT TERM' 'QUIT INT' 'TERM QUIT' 'INT QUIT'; do
            begin $watch; send $names; change; finish
        done";
    check(main, "ends 143\nends 130\nends 143\nends 130\nends 131\nends 131");
}

#[test]
fn each_sigquit_is_forgotten_and_a_later_sigterm_is_not() {
    let main =
        "begin $watch; for names in QUIT QUIT 'TERM QUIT'; do send $names; change; done; finish";
    check(main, "restarts restarts ends 131");
}

#[test]
fn service_that_dies_of_sigquit_ends_zkctl() {
    let main = "begin watch --restart /w -c 'echo start; exec sleep 300'; kill -QUIT $pid; finish";
    check(main, "131");
}

#[test]
fn batch_goes_on_after_a_restart_but_not_after_sigterm() {
    let main = r#"
        printf '%s\n' "$watch" 'create /next' >script
        for names in 'TERM QUIT' QUIT; do
            begin batch script; send $names; change; finish; zkctl exists /next; echo $?
        done"#;
    check(main, "ends 131\n1\nrestarts 0\n0");
}
