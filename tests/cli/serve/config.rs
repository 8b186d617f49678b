//! `--config`.

use std::fs;

use zookeeper_blocking::{Client, SessionState};

use super::{PATIENCE, Served};
use crate::support::ports;
use crate::support::wait::eventually;
use crate::terminal::Terminal;

#[test]
fn settings_are_read_as_java_reads_them_and_options_take_precedence() {
    let terminal = Terminal::new();
    let config = format!(
        "\u{feff}# Gr\u{fc}\u{df}e\r\ntickTime = 3000\r\ninitLimit=10\r\nclientPort: 0\r\n\
         dataDir={}/d\\\r\n  ata\r\nminSessionTimeout=-1\r\nmaxSessionTimeout 90000\r\n\
         admin.enableServer=false\r\nextendedTypesEnabled=false\r\n\
         zookeeper.DigestAuthenticationProvider.superDigest=super\\:D/InIHSb7yEEbrWz8b9l71RjZJU\\=\r\n",
        terminal.directory.display()
    );
    fs::write(terminal.directory.join("zoo.cfg"), config).unwrap();
    terminal.shows(
        r#"
        $ cd $TMP; zkctl serve --config zoo.cfg -c 'zkctl 4lw conf | grep -E "tickTime|SessionTimeout"; ZKCTL_AUTH=digest:super:test zkctl whoami | grep -c ^super; zkctl create /a --ttl 1m'
        zkctl: zoo.cfg: ignored: admin.enableServer, initLimit
        zkctl: serving on 127.0.0.1:[..]
        tickTime=3000
        minSessionTimeout=6000
        maxSessionTimeout=90000
        1
        zkctl: [..]
        [10]
        $ cd $TMP; zkctl serve --config zoo.cfg --tick 1s --data other -- zkctl 4lw conf 2>&1 | grep tickTime; ls */*
        tickTime=1000
        data/zkctl.data
        other/zkctl.data
        "#,
    );
}

#[test]
fn port_comes_from_either_setting() {
    let listener = ports::listen();
    let taken = ports::port_of(&listener);
    Terminal::new().shows(&format!(
        "
        $ zkctl serve --config <(echo clientPort={taken}) -- true
        zkctl: serve: cannot listen on 127.0.0.1:{taken}: [..]
        [125]
        $ zkctl serve --config <(echo 'server.1=localhost:2888:3888;{taken}') -- true
        zkctl: serve: cannot listen on 127.0.0.1:{taken}: [..]
        [125]
        $ zkctl serve --config <(echo clientPort={taken}) --listen 0 -- true
        zkctl: serving on [..]
        "
    ));
}

#[test]
fn read_only_mode_of_a_file_needs_local_sessions() {
    let terminal = Terminal::new();
    for (options, grants) in [
        ("--config <(echo readonlymode.enabled=true)", false),
        ("--config <(echo readonlymode.enabled=true; echo localSessionsEnabled=true)", true),
        ("--config <(echo readonlymode.enabled=true) --read-only-mode", true),
    ] {
        let served = Served::start(&terminal, &format!("--members 2 {options}"));
        assert_eq!(served.control("stop 2"), "ok");
        let first = served.connect.split(',').next().unwrap();
        let client = Client::builder(first).read_only(true).start().unwrap();
        eventually("the member answers the handshake", PATIENCE, || {
            if grants {
                client.state() == SessionState::ReadOnly
            } else {
                client.health().to_string().contains("localSessionsEnabled")
            }
        });
    }
    terminal.shows(
        "
        $ zkctl serve --config <(echo readonlymode.enabled=true) -- true
        zkctl: [..]: a read-only member grants no session without localSessionsEnabled=true
        zkctl: serving on [..]
        ",
    );
}

#[test]
fn wrong_files_are_refused() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; printf 'clientPort=0\ntickTime=2000 # ms\n' >a; zkctl serve --config a -- echo ran
        zkctl: a: line 2: tickTime: expected a whole number, and nothing after it
        [2]
        $ cd $TMP; printf 'clientPort=0\nserver.1=a:1:2\nserver.2=b:1:2\n' >a; zkctl serve --config a -- echo ran
        zkctl: a: it names 2 servers, but zkctl serve cannot join other processes; --members 2 runs all of them in this one
        [2]
        $ cd $TMP; zkctl serve --config a --members 2 -- echo ran
        zkctl: serving on 127.0.0.1:[..],127.0.0.1:[..]
        ran
        $ cd $TMP; echo log4j.rootLogger=INFO >a; zkctl serve --config a -- echo ran
        zkctl: a: it has no setting of a ZooKeeper server, such as clientPort
        [2]
        $ cd $TMP; zkctl serve --config none -- echo ran
        zkctl: none: No such file or directory (os error 2)
        [125]
        "#,
    );
}

#[test]
fn servers_with_one_client_port_get_the_next_ports() {
    // Which ports are free is a matter of luck, so the unit tests check the choice itself.
    Terminal::new().shows(
        r"
        $ zkctl serve --config <(printf 'server.%s=zoo:2888:3888;65534\n' 1 2 3) --members 3 -- true
        zkctl: [..]: the client address of a server: the members' ports would exceed 65535 (--listen replaces it)
        [2]
        ",
    );
}
