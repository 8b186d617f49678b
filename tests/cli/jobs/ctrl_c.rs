//! Ctrl-C on a real terminal, which sends SIGINT to each process in its foreground.

use std::fs::{self, File};
use std::io::Write;
use std::process::{Child, Stdio};
use std::time::Duration;

use crate::copies::proxy_for;
use crate::screen::Screen;
use crate::support::proxy::{Act, Kind, Pick, Seen, Way};
use crate::support::wait::eventually;
use crate::support::wire::op;
use crate::terminal::Terminal;

/// `sh job` prints "ready", and runs until a signal ends it.
const JOB: &str = "echo ready; exec sleep 300";
/// `sh handler` uses Ctrl-C itself, works on for a while, and then succeeds.
const HANDLER: &str =
    "trap 'sleep .5; exit 0' INT; echo ready; for _ in $(seq 3000); do sleep .1; done";

/// Only a failing test waits for all of it.
const PATIENCE: Duration = Duration::from_secs(60);

/// A script of bash on a terminal of its own.
struct Script<'a> {
    terminal: &'a Terminal,
    process: Child,
}

impl<'a> Script<'a> {
    fn start(terminal: &'a Terminal, main: &str) -> Self {
        for (name, text) in [("main", main), ("job", JOB), ("handler", HANDLER)] {
            fs::write(terminal.directory.join(name), text).expect("our own directory");
        }
        let shown = File::create(terminal.directory.join("shown")).expect("our own directory");
        let line = "cd $TMP; SHELL=/bin/bash exec env --default-signal script -qefc 'exec bash main' /dev/null";
        let process = terminal.command(line).stdin(Stdio::piped()).stdout(shown).spawn();
        Self { terminal, process: process.expect("a shell") }
    }

    fn text(&self) -> String {
        fs::read_to_string(self.terminal.directory.join("shown")).expect("text").replace('\r', "")
    }

    /// Presses Ctrl-C once the terminal shows `cue`. Returns when the signal is sent.
    #[track_caller]
    fn interrupt_at(&mut self, cue: &str) {
        eventually(&format!("it shows {cue:?}"), PATIENCE, || self.text().contains(cue));
        self.process.stdin.as_mut().expect("piped").write_all(b"\x03").expect("it reads");
        // The echo is lost if the terminal closes first.
        eventually("the key has arrived", PATIENCE, || {
            self.text().contains("^C") || self.has_ended()
        });
    }

    fn has_ended(&mut self) -> bool {
        self.process.try_wait().expect("our own child").is_some()
    }

    /// Waits for the end, and returns what the terminal shows.
    #[track_caller]
    fn end(mut self) -> String {
        eventually("the script ends", PATIENCE, || self.has_ended());
        self.text()
    }
}

impl Drop for Script<'_> {
    fn drop(&mut self) {
        // The terminal closes, and its processes get SIGHUP.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Returns what the terminal shows at the end.
#[track_caller]
fn interrupted(terminal: &Terminal, main: &str, cue: &str) -> String {
    let mut script = Script::start(terminal, main);
    script.interrupt_at(cue);
    script.end()
}

const SCRIPT_COMMANDS: [&str; 4] = ["batch s", "batch -k s", "shell <s", "batch -k outer"];

/// Runs the job in a script `s` of zkctl, whose next line creates the node /next.
fn in_script(job: &str, command: &str) -> String {
    format!(
        "printf 'lock /l -- sh {job}\\ncreate /next\\n' >s; echo batch -k s >outer
        zkctl {command}"
    )
}

#[test]
fn script_of_zkctl_ends_with_its_job() {
    for command in SCRIPT_COMMANDS {
        let terminal = Terminal::new();
        interrupted(&terminal, &in_script("job", command), "ready");
        terminal.shows("$ zkctl ls /\nl");
    }
}

#[test]
fn ctrl_c_that_a_job_uses_ends_nothing() {
    for command in SCRIPT_COMMANDS.into_iter().chain(["lock /l -- sh handler && echo /next"]) {
        let main = format!("{}\necho bash goes on after $?", in_script("handler", command));
        let shown = interrupted(&Terminal::new(), &main, "ready");
        assert!(shown.ends_with("/next\nbash goes on after 0\n"), "{command}: {shown}");
    }
}

/// strace holds the thread for signals until the job has ended.
#[test]
#[ignore = "needs strace and tmux; use scripts/test"]
fn shell_keeps_its_session_if_a_job_ends_before_zkctl_has_handled_ctrl_c() {
    let terminal = Terminal::new();
    let screen = Screen::open(&terminal, 20, "cd $TMP; echo $$ >pid; exec zkctl shell");
    screen.shows_part(">");
    screen.run("create -e /mine");
    terminal.shows(
        r#"
        $ cd $TMP; thread=$(dirname $(grep -lx signals /proc/$(<pid)/task/*/comm)); strace -p ${thread##*/} -e inject=read,recvfrom:delay_exit=100s >trace 2>&1 & echo $! >tracer; for _ in $(seq 1200); do grep -qs '(' trace && break; sleep .05; done
        "#,
    );
    screen.type_line("lock /l -c 'echo job$((1 + 1)); exec sleep 300'");
    screen.shows_part("job2");
    screen.press("C-c");
    terminal.shows("$ zkctl wait -w 1m /l --no-children; kill -KILL $(<$TMP/tracer)");
    screen.run("lock /l -- sleep 1");
    terminal.shows("$ zkctl ls /\nl\nmine");
}

/// `sh service` has the file `alive` locked, and creates `finished` when the file `go` exists.
const SERVICE: &str = "echo 'exec 9>alive; flock 9; touch started
    until [ -e go ]; do [ -e alive ] || exit; sleep .05; done; touch finished' >service
    echo 'until [ -e started ]; do sleep .05; done' >await";

/// Interrupts a script of bash under a lock. Returns whether its service has survived.
fn survives_ctrl_c(job: &str) -> bool {
    let main = format!(
        "{SERVICE}; trap : INT; cat >steps <<'END'\n{job}\nEND
        zkctl lock /l -- bash steps; touch go; flock alive true"
    );
    let terminal = Terminal::new();
    interrupted(&terminal, &main, "ready");
    assert!(terminal.directory.join("started").exists());
    terminal.directory.join("finished").exists()
}

#[test]
fn service_that_a_clean_up_starts_after_ctrl_c_survives() {
    assert!(survives_ctrl_c("trap 'nohup sh service >log 2>&1 & sh await' EXIT; sh job"));
}

#[test]
fn step_with_a_log_ends_although_a_trap_for_ctrl_c_exits_with_a_code() {
    assert!(!survives_ctrl_c("trap 'exit 1' INT; sh service >log 2>&1 & sh await; sh job"));
}

/// As `su -c` does, the script gives a shell a session of its own, and ends only that shell.
#[test]
fn work_that_reads_a_file_ends_although_its_session_has_lost_its_leader() {
    assert!(!survives_ctrl_c(
        "setsid sh -c 'sh service; :' <steps &
        trap 'kill $!; wait $!; trap - INT; kill -INT $$' INT; sh await; sh job"
    ));
}

#[test]
fn job_does_not_start_after_ctrl_c() {
    for command in ["lock", "lock --kill-all", "elect"] {
        let terminal = Terminal::new();
        terminal.shows("$ zkctl create /l\n/l");
        let (proxy, connect) = proxy_for(&terminal);
        // The first listing finds the contenders. The second sets the watch on the job's node, when
        // zkctl already takes the signals for the job.
        proxy.once(Way::ToClient, Pick::Op(op::GET_CHILDREN), 2, Act::Hold);
        let main = format!("zkctl -z {connect} {command} /l -- echo job runs");
        let mut script = Script::start(&terminal, &main);
        proxy.wait_caught(1);
        script.interrupt_at("");
        proxy.release(Way::ToClient);
        assert_eq!(script.end(), "^C", "{command}");
        terminal.shows("$ zkctl ls /l");
    }
}

/// Runs a command in perl, which tells a death by a signal from an exit code, unlike a shell.
const ENDING: &str = r#"trap : INT; ending() { perl -e 'system @ARGV; print "signal ", $? & 127, ", code ", $? >> 8' "$@"; }"#;

#[test]
fn loop_in_bash_ends() {
    for wrapper in ["flock file", "zkctl lock /l --", "</dev/null zkctl lock --kill-all /l --"] {
        let main = format!("for job in 'sh job' 'echo next'; do {wrapper} $job; done");
        let shown = interrupted(&Terminal::new(), &main, "ready");
        assert!(!shown.contains("next"), "{wrapper}: {shown}");
    }
}

#[test]
fn loop_in_bash_ends_although_the_interrupted_line_succeeds() {
    let mut goes_on = Vec::new();
    for (command, line, request) in [
        ("batch s", "set /a 2", op::SET_DATA),
        ("batch s", "set -c /a 2", op::SET_DATA),
        ("batch s", "queue put /q item", op::CREATE),
        ("batch -k s", "exists /a", op::EXISTS),
        ("shell <s", "create -p /a/b", op::CREATE),
    ] {
        let terminal = Terminal::new();
        terminal
            .shows(&format!("$ zkctl set -c /a 1; zkctl queue put /q item; echo {line} >$TMP/s"));
        let (proxy, connect) = proxy_for(&terminal);
        proxy.once(Way::ToClient, Pick::Op(request), 1, Act::Hold);
        // Without the reply to its close, zkctl lives long enough to finish the line.
        proxy.once(Way::ToClient, Pick::Op(op::CLOSE_SESSION), 1, Act::Lose);
        let main =
            format!("for run in 'zkctl -z {connect} {command}' 'echo next'; do eval $run; done");
        let mut script = Script::start(&terminal, &main);
        proxy.wait_caught(1);
        script.interrupt_at("");
        eventually("it closes its session", PATIENCE, || {
            let is_close = |seen: &Seen| seen.kind == Kind::Op(op::CLOSE_SESSION);
            proxy.seen().iter().any(is_close) || script.has_ended()
        });
        proxy.release(Way::ToClient);
        if script.end().contains("next") {
            goes_on.push(line);
        }
    }
    assert!(goes_on.is_empty(), "{goes_on:?}");
}

#[test]
fn each_kind_of_command_dies_of_sigint() {
    for (command, cue) in [
        ("lock /l -- sh job", "ready"),
        ("lock /l -- sh job </dev/null", "ready"),
        ("lock --kill-all /l -- sh job", "ready"),
        ("lock /l -c \"trap 'exit 130' INT; sh job\"", "ready"),
        ("elect --repeat /e -- sh job", "ready"),
        ("barrier enter /b 1 -- sh job", "ready"),
        ("queue take /q -- sh job", "ready"),
        ("party join /p -- sh job", "ready"),
        ("watch -i /q -- sh job", "ready"),
        ("serve -- sh job", "ready"),
        ("batch -k script", "ready"),
        ("watch -i /q", "exists"),
        ("create -e /node", "/node"),
        ("rm -r --max-nodes 1 /q", "[y/N]"),
    ] {
        let terminal = Terminal::new();
        terminal.shows("$ zkctl queue put /q item; echo lock /l -- sh job >$TMP/script");
        let shown = interrupted(&terminal, &format!("{ENDING}; ending zkctl {command}"), cue);
        assert!(shown.ends_with("signal 2, code 0"), "{command}: {shown}");
    }
}

#[test]
fn waiter_leaves_the_lock_before_it_dies() {
    let main = format!(
        "{ENDING}; (setsid zkctl lock /l -- zkctl wait -w 5m /end </dev/null &)
        zkctl wait /l --children 1; ending zkctl lock -v /l -- true"
    );
    let terminal = Terminal::new();
    let mut script = Script::start(&terminal, &main);
    eventually("it waits", PATIENCE, || script.text().contains("waiting for"));
    terminal.shows("$ zkctl wait -w 1m /l --children 2");
    script.interrupt_at("");
    assert!(script.end().ends_with("signal 2, code 0"));
    terminal.shows("$ zkctl ls /l | wc -l; zkctl create /end\n1\n/end");
}

#[test]
fn job_that_handles_ctrl_c_decides_the_exit_code() {
    let main = format!("{ENDING}; ending zkctl lock /l -c \"trap 'sleep .5; exit 3' INT; sh job\"");
    let shown = interrupted(&Terminal::new(), &main, "ready");
    assert!(shown.ends_with("signal 0, code 3"), "{shown}");
}

#[test]
fn signal_from_a_program_gives_an_exit_code_also_on_a_terminal() {
    for (signal, code) in [("INT", 130), ("TERM", 143)] {
        for command in ["create -e /node", "lock /l -- sh job"] {
            let main = format!(
                "{ENDING}; ending sh -c 'echo $$ >pid; exec zkctl {command} >out </dev/null'"
            );
            let terminal = Terminal::new();
            let script = Script::start(&terminal, &main);
            let out = terminal.directory.join("out");
            eventually("it runs", PATIENCE, || out.metadata().is_ok_and(|out| out.len() > 0));
            terminal.shows(&format!("$ kill -{signal} $(<$TMP/pid)"));
            assert_eq!(script.end(), format!("signal 0, code {code}"), "{command}");
        }
    }
}
