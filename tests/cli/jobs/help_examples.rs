//! The lines of shell that the help of `lock`, `elect` and `queue take` advises, in bash and dash.

use crate::job_scripts::{Home, Stdin};
use crate::terminal::Terminal;

/// `sh` is each shell in turn, also for `-c`. `script NAME TEXT` writes a script for that shell.
fn check(stdin: Stdin, main: &str, expected: &str) {
    for shell in ["bash", "dash"] {
        let home = Home::new(&format!(
            r#"ln -s $(type -p {shell}) sh
            script() {{ printf '#!/bin/{shell}\n%s\n' "$2" >$1; chmod +x $1; }}
            signal() {{ until rm ready; do sleep .05; done; kill -$1 $!; wait $!; echo $?; }}
            {main}"#
        ));
        home.shows(&Terminal::new(), &format!("env shell={shell}"), stdin, expected);
    }
}

#[test]
fn trap_for_a_second_sigterm_finishes_the_clean_up_and_reports_no_success() {
    let main = r#"
        zkctl queue put /q item
        script step ': >ready; exec sleep 300'
        for verb in lock elect 'queue take'; do for work in ./step './step & wait'; do
            script job "$(zkctl $verb --help | grep -o "trap '.*' TERM")
                trap 'kill \$\$; echo -n tidy\ ' EXIT; $work"
            zkctl $verb --kill-all --kill-after 1h /q -- timeout 300 ./job & signal TERM
        done; done
        zkctl queue take -n /q"#;
    check(Stdin::Null, main, &format!("{}item", "tidy 143\n".repeat(6)));
}

#[test]
fn exit_code_0_after_a_signal_keeps_the_item() {
    let main = r#"
        zkctl queue put /q item
        zkctl queue take /q -c "trap 'exit 0' TERM; sh -c ': >ready; exec sleep 300'" & signal TERM
        zkctl queue take -n /q; echo $?"#;
    check(Stdin::Null, main, "143\nitem0");
}

#[test]
fn examples_run_as_printed_and_exit_as_their_jobs_do() {
    let main = r#"
        script backup.sh 'echo backup; exit 3'; script a 'echo piped'; script b 'cat; exit 4'
        echo data >dump; gzip -k dump; script restore 'stty sane </dev/tty && cat; exit 5'
        zkctl lock --help | sed -n '/^  zkctl lock/{s/   .*//;p}' | while read -r line; do
            sh -c "$line"; echo $?
        done
        zkctl lock /l -c 'timeout --foreground 60 ./restore <dump; exit' </dev/tty; echo $?"#;
    check(Stdin::Terminal, main, "backup\n3\npiped\n4\ndata\n5\ndata\n5\ndata\n5");
}

#[test]
fn exit_trap_waits_for_background_jobs_and_keeps_the_failure() {
    let main = r#"
        script job 'set -e; trap "touch exits; wait \$pid" EXIT
            (until [ -e exits ]; do sleep .05; done; zkctl ls /l | wc -l) & pid=$!
            sh -c "exit 3"; echo next step'
        zkctl lock /l -- ./job; echo $?"#;
    check(Stdin::Null, main, "1\n3");
}

#[test]
fn sighup_reaches_a_service_that_is_the_first_process() {
    let main = r#"
        script service "trap 'echo reloads; exit 3' HUP; touch ready; for _ in \$(seq 600); do sleep .1; done"
        zkctl elect /e -- ./service & signal HUP
        zkctl elect /e -c 'exec ./service' & signal HUP"#;
    check(Stdin::Null, main, "reloads\n3\nreloads\n3");
}
