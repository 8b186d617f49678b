//! How the client searches for a server while servers are gone, silent, behind, read-only, renamed
//! or no longer listed.

use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::Lock;
use zookeeper_blocking::{Applied, Code, CreateMode, Error, SessionState, Version};

use crate::fixtures::clients::patience;
use crate::fixtures::faults::{
    SESSION, await_connected, await_state, builder, connect, figure, gentle_ensemble, ms,
};
use crate::support::ports;
use crate::support::process::test_command;
use crate::support::proxy::Proxy;
use crate::support::raw::Raw;
use crate::support::scripted::Scripted;
use crate::support::server::{Ensemble, Files, Options, Server, shared};
use crate::support::wait::eventually;
use crate::support::wire::ConnectResponse;

#[test]
#[ignore = "takes long; use scripts/test"]
fn wiped_server_is_not_hammered_and_a_new_session_is_made_once_the_old_one_is_over() {
    let server = Server::start();
    let proxy = Proxy::start(server.address());
    let client = connect(&proxy.connect_string(), SESSION);
    for number in 0..20 {
        client.create(&format!("/{number}"), b"", CreateMode::Persistent).expect("an empty server");
    }
    let (old, states) = (client.session_id(), client.subscribe().expect("open"));
    let last_request = Instant::now();
    client.sync("/").expect("serves");
    server.kill();
    server.replace_files(&Files::new());
    await_state(&states, SessionState::Disconnected);
    server.launch();
    server.wait_ready();
    let counted = Instant::now();
    proxy.reset_counts();
    let expired = await_state(&states, SessionState::Expired);
    let connections = proxy.counts().connections;
    let seconds = counted.elapsed().as_secs_f64();
    await_state(&states, SessionState::Connected);
    assert_ne!(client.session_id(), old);
    assert_eq!(client.exists("/0").expect("a new world"), None);
    client.create("/0", b"", CreateMode::Persistent).expect("a new world");
    // Not before the session's time is over: a server that is merely behind may catch up.
    assert!(expired - last_request >= SESSION, "{:?}", expired - last_request);
    assert!(connections as f64 <= 5.0 * seconds + 3.0, "{connections} in {seconds} s");
    figure("connections to the wiped server, and seconds", (connections, seconds));
}

#[test]
fn cut_off_node_serves_reads_to_those_who_allow_it_and_is_left_when_writes_are_back() {
    let options = Options::new().config("localSessionsEnabled=true");
    let options = options.config("localSessionsUpgradingEnabled=true");
    let ensemble = Ensemble::with(3, &options);
    let at = ensemble.connect_string();
    let reader = || builder(&at, SESSION).read_only(true).connect().expect("serves");
    let owner = reader();
    owner.create("/a", b"x", CreateMode::Persistent).expect("an empty ensemble");
    // Makes the session a global one; a local one is known to its own server only.
    let own = owner.create("/a/own", b"", CreateMode::Ephemeral).expect("nothing is broken yet");
    let id = owner.session_id();
    let strict = connect(&at, SESSION);

    let nodes = ensemble.nodes();
    let mut witness = nodes[2].raw();
    eventually("the server that stays has the nodes", patience(), || witness.exists(&own).is_ok());
    nodes[0].kill();
    nodes[1].kill();
    eventually("the third is read-only", Duration::from_secs(30), || {
        nodes[2].four_letter("isro").is_ok_and(|text| text == "ro")
    });
    // One that has never seen the quorum has no session that others know, and so no id.
    let fresh = reader();
    assert_eq!((fresh.state(), fresh.session_id()), (SessionState::ReadOnly, 0));
    assert_eq!(fresh.get_data("/a").expect("a read").0, b"x");
    assert!(fresh.exists(&own).expect("a read").is_some());
    for _ in 0..3 {
        let error = fresh.set_data("/a", b"y", Version::Any).expect_err("read-only");
        assert_eq!(error.code(), Some(Code::NotReadOnly), "{error}");
        assert_eq!(error.applied(), Applied::No);
    }
    assert_eq!(fresh.state(), SessionState::ReadOnly, "a refusal is no fault");
    let states = fresh.subscribe().expect("open");
    // Since 3.7 a read-only server refuses a session of the quorum, by closing: the client keeps
    // the session, and has no server. One that wants writes has none either.
    for client in [&owner, &strict] {
        eventually("it has lost its server", ms(20_000), || !client.state().is_connected());
        let error = client.with_timeout(ms(300)).exists("/a").expect_err("nowhere");
        assert!(error.is_connection(), "{error}");
    }
    assert_eq!((owner.state(), owner.session_id()), (SessionState::Disconnected, id));

    nodes[0].launch();
    await_state(&states, SessionState::Connected);
    assert_ne!(fresh.session_id(), 0);
    fresh.set_data("/a", b"y", Version::Any).expect("read-write");
    await_connected(&owner);
    assert_eq!(owner.session_id(), id);
    let stat = owner.exists(&own).expect("back").expect("kept");
    assert_eq!(stat.ephemeral_owner, id);
    await_connected(&strict);
}

#[test]
fn client_leaves_a_host_that_is_no_longer_listed_and_keeps_its_session() {
    let ensemble = gentle_ensemble();
    let client = connect(&ensemble.connect_string(), SESSION);
    let (id, states) = (client.session_id(), client.subscribe().expect("open"));
    let own = client
        .create("/unlisted-", b"", CreateMode::EphemeralSequential)
        .expect("nobody else's name");
    let first = client.connected_host().expect("connected");
    let rest: Vec<String> = ensemble
        .nodes()
        .iter()
        .map(|node| node.connect_string())
        .filter(|host| *host != first)
        .collect();
    client.set_hosts(&rest.join(",")).expect("hosts");
    await_state(&states, SessionState::Connected);
    let second = client.connected_host().expect("connected");
    assert!(rest.contains(&second), "{second} is not of {rest:?}");
    assert_eq!(client.session_id(), id);
    let stat = client.exists(&own).expect("connected").expect("kept");
    assert_eq!(stat.ephemeral_owner, id);

    // A list without a host is refused and changes nothing.
    assert!(matches!(client.set_hosts(""), Err(Error::Invalid { .. })));
    client.exists("/").expect("connected");

    // All new, while connected nowhere.
    let proxy = Proxy::start(ensemble.nodes()[0].address());
    client.set_hosts(&proxy.connect_string()).expect("hosts");
    await_state(&states, SessionState::Connected);
    assert_eq!(client.connected_host(), Some(proxy.connect_string()));
    proxy.refuse();
    proxy.cut();
    await_state(&states, SessionState::Disconnected);
    client.set_hosts(&rest.join(",")).expect("hosts");
    await_state(&states, SessionState::Connected);
    assert_eq!(client.session_id(), id);
}

/// Runs `body` in a process of its own that sees `hosts` instead of /etc/hosts, and asks no name
/// server.
fn with_hosts_file(name: &str, hosts: &std::path::Path, body: impl FnOnce()) {
    const INSIDE: &str = "ZK_TEST_HOSTS_FILE";
    if std::env::var_os(INSIDE).is_some() {
        return body();
    }
    fs::write(hosts, "").expect("our own file");
    let switch = hosts.with_extension("nsswitch");
    fs::write(&switch, "hosts: files\n").expect("our own file");
    let script = r#"mount --bind "$1" /etc/hosts && mount --bind "$2" /etc/nsswitch.conf &&
        shift 2 && exec "$@""#;
    let test = test_command(name);
    let output = Command::new("unshare")
        .args(["-rm", "bash", "-c", script, "bash"])
        .args([hosts, switch.as_path()])
        .arg(test.get_program())
        .args(test.get_args())
        .env(INSIDE, hosts)
        .env("ZK_TEST_TARGET", shared().address().to_string())
        .output()
        .expect("bash");
    let text = String::from_utf8_lossy(&output.stdout);
    let said = String::from_utf8_lossy(&output.stderr);
    let _ = (fs::remove_file(hosts), fs::remove_file(switch));
    assert!(output.status.success() && text.contains("1 passed"), "{text}{said}");
    for line in said.lines().filter(|line| line.starts_with("figure")) {
        eprintln!("{line}");
    }
}

/// Runs `body` with the address of a server, and a function that replaces all names of this
/// machine.
fn with_names(body: impl FnOnce(SocketAddr, &dyn Fn(&str))) {
    let own = std::env::var_os("ZK_TEST_HOSTS_FILE");
    let hosts = own.map_or_else(
        || std::env::temp_dir().join(format!("zk-hosts-{}", fastrand::u64(..))),
        Into::into,
    );
    let name = thread::current().name().expect("a test has one").to_owned();
    with_hosts_file(&name, &hosts, || {
        let target = std::env::var("ZK_TEST_TARGET").expect("given");
        // In place: the file itself is what is mounted.
        let say = |text: &str| fs::write(&hosts, text).expect("our own file");
        body(target.parse().expect("an address"), &say);
    });
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "needs user namespaces; use scripts/test"]
fn word_goes_to_the_server_that_the_client_is_connected_to_though_others_have_its_name() {
    with_names(|target, say| {
        let listener = ports::listen();
        let port = ports::port_of(&listener);
        let second = TcpListener::bind(("127.0.0.2", port)).expect("an address of its own");
        let both = [Proxy::on(listener, target), Proxy::on(second, target)];
        say("127.0.0.1 zk.test\n127.0.0.2 zk.test\n");
        for proxy in &both {
            // Each client chooses one of the two by chance.
            let client = loop {
                let client = connect(&format!("zk.test:{port}"), SESSION);
                if client.connected_address() == Some(proxy.address()) {
                    break client;
                }
            };
            both.iter().for_each(Proxy::reset_counts);
            client.server_version().expect("serves");
            assert_eq!(proxy.counts().connections, 1);
        }
    });
}

/// The name of a Kubernetes headless service has the address of each server.
#[test]
#[cfg(target_os = "linux")]
#[ignore = "needs user namespaces; use scripts/test"]
fn frozen_follower_costs_no_lock_behind_one_name_with_three_addresses() {
    const TIMEOUT: Duration = Duration::from_secs(20);
    with_names(|_, say| {
        let ensemble = Ensemble::with(3, &Options::new().config("maxSessionTimeout=20000"));
        let first = ports::listen();
        let port = ports::port_of(&first);
        let bind = |ip| TcpListener::bind((ip, port)).expect("an address of its own");
        let listeners = [first, bind("127.0.0.2"), bind("127.0.0.3")].into_iter();
        let routes = listeners.zip(ensemble.nodes()).map(|(on, to)| Proxy::on(on, to.address()));
        let routes = Vec::from_iter(routes);
        say("127.0.0.1 zk.test\n127.0.0.2 zk.test\n127.0.0.3 zk.test\n");

        let follower = ensemble.follower();
        let frozen_address = Some(routes[follower.id() - 1].address());
        let mut holders = Vec::new();
        // Each client chooses one of the three by chance.
        while holders.len() < 30 {
            let client = connect(&format!("zk.test:{port}"), TIMEOUT);
            if client.connected_address() == frozen_address {
                let lock = Lock::new(&client, &format!("/{}", holders.len())).expect("a path");
                holders.push((lock.acquire().expect("a free lock"), client));
            }
        }
        follower.pause();
        eventually("all holders have moved", 2 * TIMEOUT, || {
            let mut addresses = holders.iter().map(|(_, client)| client.connected_address());
            addresses.all(|address| address.is_some() && address != frozen_address)
        });
        for (guard, client) in &holders {
            client.sync("/").expect("connected");
            assert_eq!(guard.lost(), None);
        }
    });
}

/// As in Kubernetes, where one name stands for all servers.
#[test]
#[cfg(target_os = "linux")]
#[ignore = "needs user namespaces; use scripts/test"]
fn server_that_accepts_writes_is_found_though_a_read_only_one_has_the_same_name() {
    with_names(|_, say| {
        let listener = ports::listen();
        let port = ports::port_of(&listener);
        let serve = |listener, read_only: bool| {
            Scripted::on(listener, move |_, peer| {
                if peer.word().is_some() {
                    peer.raw(if read_only { b"ro" } else { b"rw" });
                    return peer.close();
                }
                let request = peer.read_connect();
                let grant = ConnectResponse::new(0x55, request.timeout_ms);
                peer.grant(&ConnectResponse { read_only: Some(read_only), ..grant });
                peer.idle();
            })
        };
        let _minority = serve(listener, true);
        say("127.0.0.1 zk.test\n");
        let client = builder(&format!("zk.test:{port}"), ms(60_000)).read_only(true);
        let client = client.connect().expect("serves");
        assert_eq!(client.state(), SessionState::ReadOnly);

        let quorum = TcpListener::bind(("127.0.0.2", port)).expect("an address of its own");
        let _quorum = serve(quorum, false);
        say("127.0.0.1 zk.test\n127.0.0.2 zk.test\n");
        let start = Instant::now();
        eventually("it is found", ms(6_000), || client.state() == SessionState::Connected);
        figure("quorum behind the same name: back to connected", start.elapsed());
    });
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "needs user namespaces; use scripts/test"]
fn names_are_looked_up_anew_and_all_their_addresses_tried() {
    with_names(|target, say| {
        // Two addresses, one of which nobody listens at.
        let listener = ports::listen();
        let port = ports::port_of(&listener);
        let proxy = Proxy::on(listener, target);
        say("127.0.0.1 zk.test\n127.0.0.2 zk.test\n127.0.0.3 zk.test\n");
        for _ in 0..5 {
            let client = connect(&format!("zk.test:{port}"), SESSION);
            client.exists("/").expect("connected");
        }
        // The other family too.
        say("::1 zk.test\n127.0.0.1 zk.test\n");
        connect(&format!("zk.test:{port}"), SESSION);
        // A name that nobody knows spoils nothing.
        let at = format!("unknown.test:{port},zk.test:{port}");
        connect(&at, SESSION);

        // The name moves while the client is connected, and the old address dies.
        let elsewhere = TcpListener::bind(("127.0.0.9", port)).expect("an address of its own");
        let elsewhere = Proxy::on(elsewhere, target);
        say("127.0.0.1 zk.test\n");
        let client = connect(&format!("zk.test:{port}"), SESSION);
        let id = client.session_id();
        assert_eq!(elsewhere.counts().connections, 0);
        say("127.0.0.9 zk.test\n");
        proxy.refuse();
        let start = Instant::now();
        proxy.cut();
        eventually("the client follows the name", ms(6_000), || elsewhere.counts().connections > 0);
        await_connected(&client);
        figure("name moved and connection cut to connected", start.elapsed());
        assert_eq!(client.session_id(), id);
        // A name that vanishes keeps nobody from the address that it had last: at once, and later.
        say("\n");
        let states = client.subscribe().expect("open");
        elsewhere.cut();
        await_state(&states, SessionState::Connected);
        elsewhere.refuse();
        elsewhere.cut();
        await_state(&states, SessionState::Disconnected);
        thread::sleep(ms(300));
        elsewhere.accept();
        await_state(&states, SessionState::Connected);
        assert_eq!(client.session_id(), id);
        let mut raw = Raw::connect(target);
        assert!(raw.exists("/").is_ok());
        raw.close();
    });
}
