//! `zkctl serve`. What the server answers is tested in `kit`, and by `tests/kazoo/run`.

mod config;
mod control;
mod data;

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use zookeeper_blocking::{Client, CreateMode};

use crate::support::{ports, process};
use crate::terminal::Terminal;

/// Only a test that fails waits so long.
const PATIENCE: Duration = Duration::from_secs(60);

/// A `zkctl serve` on free ports. Dropping it is `kill -9`.
struct Served {
    process: Child,
    connect: String,
    control: String,
}

impl Served {
    fn start(terminal: &Terminal, options: &str) -> Self {
        let print = "--format '{connect} {control}'";
        Self::by(terminal, &format!("exec zkctl serve --listen 0 --control 0 {print} {options}"))
    }

    /// Runs a line that prints the connect string and the control port.
    fn by(terminal: &Terminal, line: &str) -> Self {
        let mut command = terminal.command(line);
        command.stdin(Stdio::null()).stdout(Stdio::piped());
        let mut process = command.spawn().expect("a shell");
        let stdout = BufReader::new(process.stdout.take().expect("piped"));
        let mut served = Self { process, connect: String::new(), control: String::new() };
        let (sender, first) = mpsc::channel();
        thread::spawn(move || sender.send(stdout.lines().next()));
        let line = first.recv_timeout(PATIENCE).expect("in time").expect("a line").expect("text");
        let (connect, control) = line.split_once(' ').expect("two words");
        (served.connect, served.control) = (connect.into(), control.into());
        served
    }

    fn client(&self) -> Client {
        client(&self.connect)
    }

    /// Sends a line to the control port, and returns the reply.
    fn control(&self, line: &str) -> String {
        let mut stream = TcpStream::connect(&self.control).expect("it listens");
        stream.set_read_timeout(Some(PATIENCE)).expect("not zero");
        stream.write_all(format!("{line}\n").as_bytes()).expect("it reads");
        let mut reply = String::new();
        stream.read_to_string(&mut reply).expect("a reply");
        reply.trim_end().to_owned()
    }
}

impl Drop for Served {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn client(connect: &str) -> Client {
    let builder = Client::builder(connect).connect_timeout(PATIENCE).call_timeout(PATIENCE);
    builder.session_timeout(PATIENCE).connect().expect("it serves")
}

#[test]
fn command_gets_a_new_server_on_loopback_and_decides_the_exit_code() {
    Terminal::new().shows(
        r#"
        $ zkctl serve -c 'echo $ZKCTL_CONNECT; zkctl create /a; zkctl ls /; exit 42'
        zkctl: serving on 127.0.0.1:[..] for tests and development, not for production
        127.0.0.1:[..]
        /a
        a
        zookeeper
        [42]
        $ zkctl serve --members 3 -- zkctl ls /
        zkctl: serving on 127.0.0.1:[..],127.0.0.1:[..],127.0.0.1:[..] for tests and development, not for production
        zookeeper
        $ zkctl serve -- no-such-program
        zkctl: serving on [..]
        zkctl: no-such-program: No such file or directory (os error 2)
        [127]
        "#,
    );
}

#[test]
fn command_gets_signals_and_can_still_use_the_server() {
    let terminal = Terminal::new();
    let script = r#"trap "zkctl create /bye >/dev/null && exit 7" USR1
        echo $ZKCTL_CONNECT $ZKCTL_CONTROL; for i in $(seq 600); do sleep 0.1; done"#;
    let mut served = Served::by(&terminal, &format!("exec zkctl serve -c '{script}'"));
    process::signal(served.process.id(), "USR1");
    assert_eq!(served.process.wait().expect("a child").code(), Some(7));
}

#[test]
fn options_reach_the_server() {
    Terminal::new().shows(
        r#"
        $ for release in 3.4 3.8.0 3.9; do zkctl serve --release $release -- zkctl 4lw srvr 2>&1 | grep -o 'version: [0-9.]*'; done
        version: 3.4.[..]
        version: 3.8.0
        version: 3.9.[..]
        $ zkctl serve --tick 3s -- zkctl 4lw conf 2>&1 | grep -E 'tickTime|SessionTimeout'
        tickTime=3000
        minSessionTimeout=6000
        maxSessionTimeout=60000
        $ zkctl serve --super-user super:D/InIHSb7yEEbrWz8b9l71RjZJU= -c 'zkctl create /a secret world:anyone:c; zkctl get /a; ZKCTL_AUTH=digest:super:test zkctl get /a'
        zkctl: serving on [..]
        /a
        zkctl: [..]
        secret
        $ zkctl serve --sweep-interval 10ms -c 'zkctl create /a --ttl 1 && zkctl wait --gone /a --within 60s && echo swept'
        zkctl: serving on [..]
        /a
        swept
        "#,
    );
}

#[test]
fn order_of_children_depends_only_on_the_seed() {
    let terminal = Terminal::new();
    let order = |options| {
        let served = Served::start(&terminal, options);
        let zk = served.client();
        for number in 0..20 {
            zk.create(&format!("/{number}"), "", CreateMode::Persistent).expect("a new node");
        }
        zk.get_children("/").expect("the root")
    };
    assert_eq!(order(""), order(""));
    assert_eq!(order("--seed 1"), order("--seed 1"));
    assert_ne!(order("--seed 1"), order("--seed 2"));
}

#[test]
fn wrong_options_are_refused_before_the_command_runs() {
    let listener = ports::listen();
    let taken = ports::port_of(&listener);
    Terminal::new().shows(&format!(
        "
        $ zkctl serve --listen {taken} -- echo ran
        zkctl: serve: cannot listen on 127.0.0.1:{taken}: Address already in use (os error [..])
        [125]
        $ zkctl serve --control {taken} -- echo ran
        zkctl: cannot listen on 127.0.0.1:{taken}: Address already in use (os error [..])
        [125]
        $ zkctl serve --listen 0,0 --members 3 -- echo ran
        zkctl: --listen has 2 addresses, but --members is 3
        [2]
        $ zkctl serve --listen {taken},{taken} -- echo ran
        zkctl: --listen gives the port {taken} to two members
        [2]
        $ zkctl serve --listen 65535 --members 2 -- echo ran
        zkctl: the members' ports would exceed 65535
        [2]
        $ zkctl serve --tick 0 -- echo ran
        zkctl: a tick must last 1 ms to 1 hour
        [2]
        $ zkctl serve --super-user super:tiger -- echo ran
        zkctl: the super user must be USER:DIGEST, where DIGEST is what this prints: printf USER:PASSWORD | openssl sha1 -binary | base64
        [2]
        $ mkdir -p $TMP/.config/zkctl; echo [profile.live] >$TMP/.config/zkctl/config.toml; HOME=$TMP ZKCTL_PROFILE=live zkctl serve -- echo ran
        zkctl: unset ZKCTL_PROFILE: a zkctl in the command would use the servers of that profile
        [2]
        $ echo 'serve -- echo ran' | zkctl batch
        zkctl: line 1: serve cannot be a line of a script or of the shell
        [2]
        "
    ));
}

#[test]
fn exports_are_imported_once_and_not_at_all_if_one_fails() {
    Terminal::new().shows(
        r#"
        $ export ZKCTL_AUTH=digest:a:b; zkctl create /app && zkctl create /app/own one auth::cdrwa && zkctl create /app/own/key two && zkctl export /app >$TMP/all 2>/dev/null
        /app
        /app/own
        /app/own/key
        $ echo broken >$TMP/bad; zkctl serve --data $TMP/data --import $TMP/all --import $TMP/bad -- echo ran; ls $TMP/data
        zkctl: /app: 3 created[..]
        zkctl: [..]/bad[..]
        $ zkctl serve --data $TMP/data --import $TMP/all -c 'zkctl get /app/own; zkctl set /app/own/key three'
        zkctl: /app: [..]
        zkctl: serving on [..]
        zkctl: [..]/app/own: not authorized[..]
        $ ZKCTL_AUTH=digest:a:b zkctl serve --data $TMP/data --import $TMP/all -c 'zkctl get /app/own; echo; zkctl get /app/own/key'
        zkctl: nothing is imported, because --data has stored a tree
        zkctl: serving on [..]
        one
        three
        "#,
    );
}

#[test]
fn later_export_overwrites_an_earlier_one_and_counters_have_their_option() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; for data in one two; do echo '{"path":"/a","data":"'$data'"}' >$data; done; zkctl serve --import one --import two -- zkctl get /a
        ...
        zkctl: serving on [..]
        two
        $ cd $TMP; echo '{"path":"/q","counter":20}' >q; zkctl serve --import q --counter-steps 5 -- true 2>&1 | grep -o -e '--counter-steps [0-9]*'
        --counter-steps 20
        $ cd $TMP; zkctl serve --import q --counter-steps 20 -- zkctl create -s /q/ 2>/dev/null
        /q/0000000020
        "#,
    );
}

#[test]
fn import_has_the_option_that_its_refusal_of_an_acl_recommends() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; echo '{"path":"/a","acl":"digest:ops:pw:r"}' >a; zkctl serve --import a -- echo ran
        zkctl: [..]; --exact takes it as it is
        [2]
        $ cd $TMP; zkctl serve --import a --exact -- echo ran 2>/dev/null
        ran
        "#,
    );
}

#[test]
fn empty_variable_for_the_command_is_refused() {
    Terminal::new().shows(
        "
        $ timeout 60 zkctl serve --listen 0 -- $EMPTY
        error: no command follows --; to run none, leave out the --
        [2]
        $ zkctl serve -- echo --
        zkctl: serving on [..]
        --
        ",
    );
}

#[test]
fn options_of_clients_get_a_note_and_their_variables_do_not() {
    Terminal::new().shows(
        "
        $ zkctl -z $ZKCTL_CONNECT serve --cert none --auth-file none -- echo ran
        zkctl: serve ignores the options of clients: --connect, --auth-file, --cert (--listen sets its address; it has no TLS)
        zkctl: serving on [..]
        ran
        $ ZKCTL_JAAS=none ZKCTL_TIMEOUT=1m ZKCTL_AUTH=digest:a:b zkctl serve --max-buffer 2M -- echo ran
        zkctl: serving on [..]
        ran
        ",
    );
}
