//! The servers of an ensemble: their status, their clients, and the ensemble's membership.

use std::sync::OnceLock;

use crate::support::certificates::certificates;
use crate::support::ports;
use crate::support::scripted::Scripted;
use crate::support::server::{Ensemble, Options, Server};
use crate::terminal::Terminal;

/// Three servers that all tests here leave in peace.
fn ensemble() -> &'static Ensemble {
    static ENSEMBLE: OnceLock<Ensemble> = OnceLock::new();
    ENSEMBLE.get_or_init(|| Ensemble::start(3))
}

#[test]
fn status_shows_each_server() {
    Terminal::on(ensemble().connect_string()).shows(
        r#"
        $ zkctl status
        SERVER  [..]  MODE[..]VERSION[..]ZXID[..]BEHIND[..]LATENCY[..]CLIENTS[..]WAITING[..]NODES
        127.0.0.1:[..]  [..]  3.[..]  0x[..]  [..]
        127.0.0.1:[..]  [..]  3.[..]  0x[..]  [..]
        127.0.0.1:[..]  [..]  3.[..]  0x[..]  [..]
        $ zkctl status --json | sort -t, -k2 | head -1
        {"server":"127.0.0.1:[..]","mode":"follower","version":"3.[..]","zxid":"0x[..]","latency_avg_ms":[..],"latency_max_ms":[..],"connections":[..],"outstanding":[..],"nodes":[..],"received":[..],"sent":[..],"behind":[..],"answer_ms":[..],"answer_max_ms":[..],"problem":null}
        $ zkctl -z ${ZKCTL_CONNECT%%,*} status --all --format '{mode}' | sort | uniq -c
              2 follower
              1 leader
        "#,
    );
}

#[test]
fn members_without_a_client_address_are_named() {
    let server = Server::start();
    // This is what an ensemble publishes if its servers have `clientPort=`.
    let lines = "server.1=zk1:2888:3888:participant\\nserver.2=[fd00::2]:2888:3888:observer";
    let missing = "the configuration has no client address for server.1 (zk1), server.2 \
        ([fd00::2]); add ;PORT to each server's line in zoo.cfg (;ADDRESS:PORT if it has \
        clientPortAddress)";
    Terminal::on(server.connect_string()).shows(&format!(
        r#"
        $ zkctl config -c
        127.0.0.1:[..]
        $ zkctl status --all --format '{{mode}}'
        standalone
        $ printf '{lines}' | ZKCTL_AUTH=digest:super:test zkctl set /zookeeper/config -
        $ zkctl config -c
        zkctl: {missing}
        [10]
        $ zkctl status --all --format '{{mode}}'
        standalone
        zkctl: only 1 of 2 servers asked: {missing}, or name all servers with -z and leave out --all
        [10]
        $ zkctl owner 0x12 --format '{{session_id}}'
        0x12
        zkctl: only 1 of 2 servers asked: {missing}, or name all servers with -z
        $ printf 'server.1=zk1:2888:3888' | ZKCTL_AUTH=digest:super:test zkctl set /zookeeper/config -
        $ zkctl status --all --format '{{mode}}'
        standalone
        $ printf '{lines};%s' $ZKCTL_CONNECT | ZKCTL_AUTH=digest:super:test zkctl set /zookeeper/config -
        $ zkctl config -c
        zkctl: the configuration has no client address for server.1 (zk1); add [..]
        [10]
        "#,
    ));
}

#[test]
fn status_says_what_is_wrong() {
    let ensemble = Ensemble::start(3);
    // Its port stays taken, unlike that of a server that was killed.
    ensemble.follower().pause();
    Terminal::on(ensemble.connect_string()).shows(
        r#"
        $ zkctl --timeout 10s status --format 'mode:{mode}' 2> $TMP/problems | sort; echo ${PIPESTATUS[0]}; cat $TMP/problems
        mode:
        mode:follower
        mode:leader
        1
        zkctl: 127.0.0.1:[..]: timed out
        "#,
    );
    let other = Server::start();
    let both = format!("{},{}", ensemble.leader().connect_string(), other.connect_string());
    Terminal::on(both).shows(
        "
        $ zkctl status > /dev/null
        zkctl: these servers belong to 2 different ensembles
        [1]
        ",
    );
}

#[test]
fn standalone_server_beside_a_follower_is_reported() {
    let other = Server::start();
    let followers: Vec<_> = ensemble().followers().iter().map(|it| it.connect_string()).collect();
    Terminal::on(followers.join(",")).shows(&format!(
        "
        $ zkctl status --format '{{mode}}'
        follower
        follower
        $ zkctl -z $ZKCTL_CONNECT,{} status > /dev/null
        zkctl: these servers belong to 2 different ensembles
        [1]
        ",
        other.connect_string()
    ));
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn servers_of_the_ensemble_are_shown_and_changed() {
    let ensemble = Ensemble::start(1);
    // The server dials a new member.
    let listeners = [(); 3].map(|()| ports::listen());
    let [quorum, election, client] = listeners.each_ref().map(ports::port_of);
    let observer = format!("127.0.0.1:{quorum}:{election}:observer");
    Terminal::on(ensemble.connect_string()).shows(&format!(
        r#"
        $ zkctl config
        server.1=127.0.0.1:[..]:participant;127.0.0.1:[..]
        version=100000000
        $ zkctl config -c
        127.0.0.1:[..]
        $ zkctl config --json
        {{"id":1,"address":"127.0.0.1:[..]:[..]","role":"participant","client":"127.0.0.1:[..]"}}
        $ zkctl reconfig -a '2={observer};{client}'
        zkctl: reconfig: not authorized without credentials
        [7]
        $ echo digest:super:test > $TMP/super
        $ zkctl --auth-file $TMP/super reconfig -add '2={observer};{client}' -s | grep -v server.1
        server.2={observer};0.0.0.0:{client}
        version=10000000[..]
        cZxid = 0x0
        ...
        $ zkctl --auth-file $TMP/super reconfig -v 100000000 --remove 2
        zkctl: reconfig: [..]
        [6]
        $ zkctl config > $TMP/config; grep -v server.2 $TMP/config > $TMP/without; zkctl --auth-file $TMP/super reconfig --file $TMP/without --format '{{id}} {{role}}'
        1 participant
        $ (sed 's/$/ # ours/' $TMP/config; echo tickTime=2000) | sed 's/$/\r/' | iconv -t UTF-16 > $TMP/saved; HOME=$TMP zkctl --auth-file=~/super reconfig --file=~/saved --format '{{id}} {{role}}'
        1 participant
        2 observer
        $ cd $TMP; sed s/server.2/Server.2/ config > slip; zkctl --auth-file super reconfig --file slip
        zkctl: slip: line 2: expected server.ID=HOST:PORT:PORT[:observer];CLIENTPORT
        [2]
        $ cd $TMP; sed s/server.2/server.1/ config > slip; zkctl --auth-file super reconfig --file slip
        zkctl: slip: line 2: line 1 has server.1 already
        [2]
        $ zkctl --auth-file $TMP/super reconfig -a $'3=127.0.0.1\nx:{quorum}:{election}:observer;{client}'
        zkctl: reconfig: [..]a backslash or a line end[..]
        [2]
        $ zkctl --auth-file $TMP/super --no-writes reconfig --remove 2
        zkctl: reconfig: [..]writes are forbidden[..]
        [2]
        $ zkctl reconfig
        zkctl: there is no change; see --add, --remove and --members
        [2]
        "#,
    ));
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn list_of_members_may_have_groups_and_weights() {
    let ensemble = Ensemble::start(1);
    Terminal::on(ensemble.connect_string()).shows(
        r#"
        $ ZKCTL_AUTH=digest:super:test zkctl reconfig -members "$(zkctl config | grep ^server),group.1=1,weight.1=2" >/dev/null
        $ zkctl config | sort
        group.1=1
        server.1=127.0.0.1:[..]
        version=[..]
        weight.1=2
        "#,
    );
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn owners_of_ephemeral_nodes_are_found() {
    let admin = ports::free(1)[0];
    let server = Server::with(
        &Options::new()
            .config("4lw.commands.whitelist=srvr,conf")
            .config(&format!("admin.enableServer=true\nadmin.serverPort={admin}")),
    );
    let terminal = Terminal::on(server.connect_string());
    // The first answer of the admin server loads its classes, which can take longer than a timeout.
    terminal.shows(&format!("$ zkctl --timeout 60s 4lw cons --admin --admin-port {admin} >$TMP/a"));
    terminal.shows(&format!(
        r#"
        $ zkctl lock /l -- sh -c 'zkctl owner /l --admin-port {admin} && zkctl owner $ZKCTL_SESSION_ID --admin-port {admin} --json'
        PATH  [..]  SESSION            ADDRESS          SERVER           DATA
        /l/[..]__lock__0000000000  0x[..]  127.0.0.1:[..]  127.0.0.1:[..]  [..]:[..]:[..]
        {{"path":null,"session_id":"0x[..]","address":"127.0.0.1:[..]","server":"127.0.0.1:[..]","data":null}}
        $ zkctl owner /l --admin-port {admin}
        zkctl: /l: nobody: there is no ephemeral node
        [1]
        $ zkctl owner 0x12 --admin-port ${{ZKCTL_CONNECT##*:}}
        PATH  SESSION  ADDRESS  SERVER  DATA
        -     0x12     -        -       -
        zkctl: 127.0.0.1:[..]: its 4lw.commands.whitelist does not allow cons; 127.0.0.1:[..]: admin port [..]: [..]
        [10]
        $ zkctl owner 0x12 --admin-port {admin}
        PATH  SESSION  ADDRESS  SERVER  DATA
        -     0x12     -        -       -
        "#,
    ));
    terminal.shows(&format!(
        r#"
        $ zkctl 4lw srvr | head -1
        Zookeeper version: 3.[..]
        $ zkctl 4lw mntr
        zkctl: 127.0.0.1:[..]: its 4lw.commands.whitelist does not allow mntr
        [10]
        $ zkctl 4lw ruok --admin --admin-port {admin}
        {{
          "command": "ruok",
          "error": null
        }}
        $ zkctl --no-writes 4lw stat_reset --admin --admin-port {admin}
        zkctl: 127.0.0.1:[..]: stat_reset may change the server, and writes are forbidden
        [2]
        $ zkctl 4lw nothing --admin --admin-port {admin}
        zkctl: 127.0.0.1:[..]: Unknown command: nothing
        [10]
        $ zkctl 4lw ruok --admin --admin-port ${{ZKCTL_CONNECT##*:}}
        zkctl: 127.0.0.1:[..]: admin port [..]: [..]
        [8]
        $ zkctl 4lw ../x
        zkctl: "../x" is not a word
        [2]
        "#
    ));
}

#[test]
fn holder_of_a_lock_comes_before_those_who_wait() {
    // The names of a lock's nodes begin with random text.
    Terminal::new().shows(
        r#"
        $ printf 'create -p /l\ncreate -e /l/z first\ncreate -e /l/a second\nowner --format "{path} {data}" /l\n' | zkctl batch
        /l
        /l/z
        /l/a
        /l/z first
        /l/a second
        "#,
    );
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn owners_are_found_at_servers_that_the_connect_string_does_not_name() {
    let [one, two, _] = ensemble().nodes() else { panic!("three servers") };
    Terminal::on(one.connect_string()).shows(&format!(
        "
        $ zkctl -z {two} lock /l -- zkctl owner /l --format '{{server}}'
        {two}
        ",
        two = two.connect_string(),
    ));
}

#[test]
fn each_server_answers_to_its_four_letter_words() {
    Terminal::on(ensemble().connect_string()).shows(
        r#"
        $ zkctl 4lw ruok
        == 127.0.0.1:[..]
        imok
        == 127.0.0.1:[..]
        imok
        == 127.0.0.1:[..]
        imok
        $ zkctl 4lw ruok --format '{answer}' | sort -u
        imok
        $ zkctl -z ${ZKCTL_CONNECT%%,*} 4lw abcd
        zkctl: 127.0.0.1:[..]: it does not know the word abcd
        [10]
        "#,
    );
}

#[test]
fn known_word_without_an_answer_may_be_the_limit_of_connections() {
    let server = Scripted::start(|_, peer| {
        peer.word();
        peer.close();
    });
    Terminal::on(server.connect_string()).shows(
        "
        $ zkctl status >/dev/null
        zkctl: 127.0.0.1:[..]: no answer to srvr: this host may have too many connections to it (maxClientCnxns), the port may require TLS, or it may not know the word
        [1]
        $ zkctl 4lw srst
        zkctl: 127.0.0.1:[..]: no answer to srst: [..]maxClientCnxns[..]
        [10]
        ",
    );
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn servers_are_asked_by_tls_too() {
    let server = Server::with(&Options::new().mtls().tls_port());
    let client = &certificates().client;
    let options = format!(
        "--ca {} --cert {} --key {}",
        certificates().ca.display(),
        client.certificate.display(),
        client.key.display()
    );
    Terminal::on(server.connect_string()).shows(&format!(
        "
        $ zkctl {options} whoami | grep x509
        x509:CN=client
        $ zkctl {options} --timeout 30s status --format '{{mode}}'
        standalone
        $ zkctl -z zks://$ZKCTL_CONNECT status --format '{{mode}}' 2>&1 | cut -c1-40
        
        zkctl: [..]
        "
    ));
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn one_server_says_who_i_am_and_how_fast_it_is() {
    Terminal::new().shows(
        r#"
        $ zkctl whoami
        ip:127.0.0.1
        $ ZKCTL_AUTH=digest:me:secret zkctl whoami --json
        {"scheme":"digest","user":"me"}
        {"scheme":"ip","user":"127.0.0.1"}
        $ zkctl sync / && zkctl sync
        $ zkctl bench -d 100ms
        SERVER  [..]  OPERATION[..]IN FLIGHT[..]PER SECOND[..]P50[..]P90[..]P99[..]MAX[..]TIMES
        127.0.0.1:[..]  get  [..]  1  [..]
        127.0.0.1:[..]  set  [..]  1  [..]
        127.0.0.1:[..]  get  [..]  1000  [..]
        127.0.0.1:[..]  set  [..]  1000  [..]
        $ zkctl bench -e -d 10ms -s 9 --json -n 5 | head -1
        {"server":"127.0.0.1:[..]","operation":"get","in_flight":1,"count":[..],"per_second":[..],"p50_ms":[..],"p90_ms":[..],"p99_ms":[..],"max_ms":[..]}
        $ zkctl ls
        "#,
    );
}
