//! What a command that waits without a deadline prints while it has no connection.

use std::collections::HashSet;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Stdio;
use std::time::{Duration, Instant};

use crate::screen::Screen;
use crate::support::kerberos::with_kdc;
use crate::support::process::test_name;
use crate::support::proxy::{Kind, Proxy, Seen};
use crate::support::server::{Options, Server, Ward, temporary_directory};
use crate::support::wait::{eventually, eventually_some};
use crate::support::wire::op;
use crate::terminal::Terminal;

const LOST: &str = "no connection for ";
const BACK: &str = "connected again after ";
const PATIENCE: Duration = Duration::from_secs(60);

/// A `zkctl` that runs in the background.
struct Waiting {
    line: String,
    zkctl: Ward,
    directory: PathBuf,
}

impl Waiting {
    fn start(terminal: &Terminal, line: &str) -> Self {
        let directory = temporary_directory();
        let file = |name| File::create(directory.join(name)).expect("our own directory");
        let mut command = terminal.command(&format!("exec {line}"));
        let zkctl =
            Ward::start(command.stdin(Stdio::null()).stdout(file("out")).stderr(file("err")));
        Self { line: line.to_owned(), zkctl, directory }
    }

    fn read(&self, stream: &str) -> String {
        fs::read_to_string(self.directory.join(stream)).expect("our own file")
    }

    #[track_caller]
    fn await_text(&self, stream: &str, text: &str) {
        let what = format!("{} prints {text:?}", self.line);
        eventually(&what, PATIENCE, || self.read(stream).contains(text));
    }

    /// Checks that stderr has the two lines about an outage with this cause, and nothing else.
    #[track_caller]
    fn has_reported(&self, cause: &str) {
        self.await_text("err", BACK);
        let expected = format!("zkctl: {LOST}[..] s: [..]{cause}[..]\nzkctl: {BACK}[..] s\n");
        snapbox::assert_data_eq!(self.read("err"), expected);
    }

    #[track_caller]
    fn exit_code(&mut self) -> Option<i32> {
        eventually_some(&self.line, PATIENCE, || self.zkctl.try_wait().expect("our own child"))
            .code()
    }
}

/// Returns the shell, and another shell for the same subtree through a proxy.
fn terminals() -> (Terminal, Proxy, Terminal) {
    let direct = Terminal::new();
    let proxy = Proxy::start(direct.chroot.server().address());
    let behind = Terminal::on(format!("{}{}", proxy.connect_string(), direct.chroot.path()));
    (direct, proxy, behind)
}

/// Waits until this many clients are connected, and have sent a request of their command.
fn await_clients(proxy: &Proxy, count: usize) {
    let is_request = |frame: &&Seen| match frame.kind {
        Kind::Op(op) => op != op::MULTI,
        Kind::Merged { data, children } => data + children > 0,
        _ => false,
    };
    eventually("each command has begun", PATIENCE, || {
        HashSet::<_>::from_iter(proxy.seen().iter().filter(is_request).map(|it| it.link)).len()
            >= count
    });
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn each_command_that_waits_without_a_deadline_reports_an_outage_once() {
    let (direct, proxy, terminal) = terminals();
    direct.shows("$ zkctl barrier create /barrier; zkctl set -c /seen x");
    let holders = ["lock /lock", "elect /leader"]
        .map(|line| Waiting::start(&direct, &format!("zkctl {line} -c 'echo held; sleep 600'")));
    holders.iter().for_each(|holder| holder.await_text("out", "held"));

    let start = |line: &str| Waiting::start(&terminal, &format!("zkctl {line}"));
    let printing = [
        "watch -i /seen",
        "watch -i /seen -c 'echo ran'",
        "elect --observe /leader",
        "party join /party",
        "party join /party -c 'echo ran; sleep 600'",
        "service register /services web",
    ];
    let mut loud = Vec::from(printing.map(start));
    let mut create = start("create -e /ephemeral");
    let mut silent = Vec::from(printing.map(|line| start(&format!("{line} -q"))));
    loud.iter().chain(&silent).chain([&create]).for_each(|command| command.await_text("out", "\n"));
    for line in [
        "lock /lock -c true",
        "elect /leader -c true",
        "barrier wait /barrier",
        "barrier enter /double 9",
        "queue take /jobs",
    ] {
        loud.push(start(line));
        silent.extend(["-q", "--within 1h"].map(|flag| start(&format!("{line} {flag}"))));
    }
    await_clients(&proxy, loud.len() + silent.len() + 1);

    proxy.refuse();
    let lost_at = Instant::now();
    proxy.cut();
    loud[0].await_text("err", LOST);
    assert!(lost_at.elapsed() >= Duration::from_secs(10));
    loud.iter().chain([&create]).for_each(|command| command.await_text("err", LOST));
    direct.shows("$ zkctl wait /ephemeral --gone --within 60s");
    proxy.accept();
    // This command ends with its session.
    assert_eq!(create.exit_code(), Some(9));
    for command in &loud {
        command.await_text("err", BACK);
        let stderr = command.read("err");
        let counts = [LOST, BACK, "refused"].map(|words| stderr.matches(words).count());
        assert_eq!(counts, [1, 1, 1], "{}: {stderr}", command.line);
    }
    for command in &silent {
        let stderr = command.read("err");
        assert!(!stderr.contains(LOST) && !stderr.contains(BACK), "{}: {stderr}", command.line);
    }
    assert_eq!(loud[0].read("out"), "exists /seen\n");
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn wait_reports_both_lines_before_it_ends_and_the_log_repeats_neither() {
    let (direct, proxy, terminal) = terminals();
    let logs = |level| Waiting::start(&terminal, &format!("zkctl --log {level} watch -i /"));
    let logging = ["error", "warn", "info"].map(logs);
    logging.iter().for_each(|command| command.await_text("out", "exists"));
    let mut waits = ["", "-q", "--within 1h"]
        .map(|flag| Waiting::start(&terminal, &format!("zkctl wait /go {flag}")));
    let mut blocked = terminal.command("timeout 1 cat /dev/zero >&2; exec zkctl wait /go");
    let mut blocked = Ward::start(blocked.stdin(Stdio::null()).stderr(Stdio::piped()));
    await_clients(&proxy, logging.len() + waits.len() + 1);

    proxy.refuse();
    proxy.cut();
    logging.iter().chain(&waits[..1]).for_each(|command| command.await_text("err", LOST));
    direct.shows("$ zkctl create /go\n/go");
    proxy.accept();
    for wait in &mut waits {
        assert_eq!(wait.exit_code(), Some(0));
        assert_eq!(wait.read("out"), "");
    }
    let status = eventually_some("a full stderr blocks no command", PATIENCE, || {
        blocked.try_wait().expect("our own child")
    });
    assert!(status.success());
    waits[0].has_reported("refused");
    assert_eq!([waits[1].read("err"), waits[2].read("err")], ["", ""]);

    logging.iter().for_each(|command| command.await_text("out", "created /go"));
    let [error, warn, info] = logging;
    error.has_reported("refused");
    warn.await_text("err", BACK);
    assert!(!warn.read("err").contains(&format!("zkctl: {LOST}")));
    assert!(!info.read("err").contains("zkctl: "));
    assert_eq!(info.read("err").matches(": connected\n").count(), 2);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn lock_that_has_paused_its_command_reports_the_outage() {
    let server = Server::start();
    let terminal = Terminal::on(server.connect_string());
    let line = "zkctl lock --on-suspend pause /l -c 'echo held; sleep 600'";
    let lock = Waiting::start(&terminal, line);
    lock.await_text("out", "held");
    server.kill();
    lock.await_text("err", LOST);
    server.launch();
    lock.has_reported("127.0.0.1");
}

/// A stopped zkctl would neither reconnect nor pause its command.
#[test]
#[ignore = "takes long; use scripts/test"]
fn outage_is_reported_on_a_terminal_unless_that_would_stop_zkctl() {
    let (direct, proxy, terminal) = terminals();
    let open = |line: &str| {
        // The programs in tmux can inherit an ignored SIGTTOU.
        let shell = format!("env --default-signal=TTOU bash -mc '{line}; echo code $?; sleep 600'");
        Screen::open(&terminal, 10, &shell)
    };
    let silent = open("stty tostop; zkctl wait /go & wait $! 2>/dev/null");
    let loud = ["stty tostop; zkctl wait /go", "stty -tostop; zkctl wait /go & wait $!"].map(open);
    await_clients(&proxy, 1 + loud.len());

    proxy.refuse();
    proxy.cut();
    loud.iter().for_each(|screen| screen.shows_part(LOST));
    direct.shows("$ zkctl create /go\n/go");
    proxy.accept();
    loud.iter().for_each(|screen| screen.shows_part(BACK));
    silent.shows("code 0");
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn watch_says_that_the_servers_refuse_its_kerberos_login() {
    const NAME: &str = test_name!("watch_says_that_the_servers_refuse_its_kerberos_login");
    with_kdc(NAME, "1d", |kdc| {
        let server = Server::with(&Options::new().kerberos(kdc));
        let proxy = Proxy::start(server.address());
        let terminal = Terminal::on(format!("localhost:{}", proxy.address().port()));
        let variables = ["KRB5_CONFIG", "KRB5CCNAME"]
            .map(|name| format!("{name}={}", std::env::var(name).expect("set")))
            .join(" ");
        kdc.kinit("alice");
        let line = format!("env {variables} ZKCTL_AUTH=kerberos zkctl watch -i /zookeeper/quota");
        let watch = Waiting::start(&terminal, &line);
        watch.await_text("out", "exists");

        kdc.new_key("zookeeper/localhost", &kdc.keytab("server"));
        proxy.cut();
        watch.await_text("err", LOST);
        kdc.kinit("alice");
        watch.has_reported("Kerberos");
    });
}
