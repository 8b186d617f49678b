//! A job that asks on the terminal, although its stdin is a file or pipe.

use std::{fs, thread};

use crate::job_scripts::{Home, Stdin, unprivileged};
use crate::screen::Screen;
use crate::terminal::Terminal;

const CAUSE: &str = "zkctl: the command is stopped, because it cannot use the terminal";

/// `start ARGUMENT...` runs zkctl in the background, with a file as stdin and `notes` as stderr.
const FUNCTIONS: &str = r#"
await() { for _ in {1..600}; do eval "$1" && return; sleep .05; done; echo "never: $1"; }
start() { rm -f notes pid; zkctl "$@" <main 2>notes & zkctl=$!; }
end() { kill -$1 $zkctl; await "[ ! -e /proc/$zkctl ]"; kill -KILL $(jobs -pr); wait $zkctl; echo $?; }
is_stopped() { [ -s pid ] && grep -q ^State:.T /proc/$(<pid)/status; }
"#;

fn with_and_without_kill_all(test: impl Fn(&str) + Sync) {
    thread::scope(|scope| {
        scope.spawn(|| test("--kill-all"));
        test("");
    });
}

fn check(main: &str, expected: &str) {
    with_and_without_kill_all(|flags| {
        let home = Home::new(&format!("{FUNCTIONS}\n{main}"));
        let prefix = format!("env --default-signal flags={flags} {}", unprivileged());
        home.shows(&Terminal::new(), &prefix, Stdin::Terminal, expected);
    });
}

#[test]
fn prompt_is_reported_once_and_a_signal_ends_the_job_and_frees_the_lock() {
    let main = r#"
        for signal in TERM INT HUP; do
            start lock $flags /l -c "trap 'echo tidy; exit 3' $signal; read _ </dev/tty"
            await '[ -s notes ]'; echo $(wc -l <notes) line; end $signal
        done
        zkctl lock -n /l -- cat notes"#;
    check(main, &format!("{}{CAUSE}[..] </dev/tty", "1 line\ntidy\n3\n".repeat(3)));
}

#[test]
fn job_whose_clean_up_needs_the_terminal_is_killed_and_its_item_stays() {
    let main = r#"
        zkctl queue put /q item
        start queue take $flags /q -c "trap 'stty echo </dev/tty; exit' TERM; read _ </dev/tty"
        await '[ -s notes ]'; end TERM; cat notes; zkctl queue take -n /q"#;
    check(main, &format!("137\n{CAUSE}[..] a command that does not use the terminal\nitem"));
}

#[test]
#[ignore = "needs root; use scripts/test"]
fn prompt_behind_runuser_or_su_is_reported_and_ended_by_one_signal() {
    let main = r#"
        # The wrapper blocks its signals only after it has started the child.
        echo 'until grep -q "^SigBlk:.*f.....$" /proc/$PPID/status; do sleep .05; done' >asks
        echo "trap 'read _ </dev/tty; exit' INT; read _ </dev/tty" >>asks
        for wrapper in '/sbin/runuser -u nobody -- sh' 'su -s /bin/sh root'; do
            start lock $flags /l -- $wrapper asks
            await '[ -s notes ]'; end INT; head -n 1 notes
        done"#;
    with_and_without_kill_all(|flags| {
        let home = Home::new(&format!("{FUNCTIONS}\n{main}"));
        let prefix = format!("env --default-signal flags={flags}");
        home.shows(
            &Terminal::new(),
            &prefix,
            Stdin::Terminal,
            &format!("137\n{CAUSE}[..]\n").repeat(2),
        );
    });
}

#[test]
fn prompt_under_timeout_is_not_reported_but_can_be_ended() {
    let main = r#"
        echo 'echo $$ >pid; read _ </dev/tty' >asks
        start lock $flags /l -c 'timeout 300 sh asks; :'
        await is_stopped; end TERM; cat notes; await '! is_stopped'"#;
    check(main, "143");
}

#[test]
fn sighup_does_not_resume_a_job_that_was_stopped_on_purpose() {
    let main = r#"
        start lock $flags /l -c 'trap "echo reloads" HUP; echo $$ >pid; kill -STOP $$; exit 3'
        await is_stopped; kill -HUP $zkctl; await 'grep -q ^ShdPnd:.*1$ /proc/$(<pid)/status'
        sleep .5; is_stopped && echo stopped
        kill -CONT $(<pid); wait $zkctl; echo $?; cat notes"#;
    check(main, "stopped\nreloads\n3");
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn ctrl_c_ends_a_password_prompt_and_the_printed_remedy_works() {
    with_and_without_kill_all(|flags| {
        let terminal = Terminal::new();
        let main = format!(
            r#"cd $TMP; PATH=$TMP:$PATH; trap : INT; echo data >file
            echo '#!/bin/bash
                read -rs -p Password: word </dev/tty && echo "got $word and $(cat)"' >job; chmod +x job
            zkctl lock {flags} /l -- job <file 2>&1 | tee -i notes
            for shell in bash dash; do
                echo -n "$shell "
                $shell -c "zkctl lock -n {flags} /l $(sed -n 's/^zkctl: .*: //p' notes)"; echo "$shell exits with $?"; read
            done"#
        );
        fs::write(terminal.directory.join("main"), main).expect("our own directory");
        // tmux ignores SIGTTIN, which an interactive shell would undo.
        let screen = Screen::open(&terminal, 24, "exec env --default-signal bash $TMP/main");
        screen.shows_part(CAUSE);
        screen.press("C-c");
        for shell in ["bash", "dash"] {
            screen.shows_part(&format!("{shell} Password:"));
            screen.type_line("word");
            screen.shows_part(&format!("got word and data\n{shell} exits with 0"));
            screen.press("Enter");
        }
    });
}
