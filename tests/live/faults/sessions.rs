//! Sessions that end: reported by a server, or noticed by the client alone.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Instant;

use zookeeper_blocking::{
    Applied, Client, CreateMode, Error, EventKind, ExpiryPolicy, Session, SessionCredentials,
    SessionState, Version,
};

use crate::fixtures::clients::{self, patience};
use crate::fixtures::faults::{
    SESSION, await_state, builder, connect, gentle_ensemble, ms, next_state,
};
use crate::fixtures::replay::committed;
use crate::support::process::{signal, test_command};
use crate::support::proxy::Proxy;
use crate::support::raw::Raw;
use crate::support::server::{Ensemble, Options, Server, fresh_chroot};
use crate::support::txnlog;
use crate::support::wait::{eventually, eventually_some};
use crate::support::wire::{ConnectRequest, code, op};

/// A client whose session's password is known to the test: it was another client's before.
fn with_password(at: &str) -> (Client, SessionCredentials) {
    let (client, credentials) = clients::doomed(|| builder(at, SESSION));
    assert_eq!(client.session_id(), credentials.id());
    (client, credentials)
}

#[test]
fn session_that_somebody_else_closed_expires_loudly_and_is_renewed() {
    let chroot = fresh_chroot();
    let proxy = Proxy::start(chroot.server().address());
    let at = format!("{}{}", proxy.connect_string(), chroot.path());
    let (client, old) = with_password(&at);
    let states = client.subscribe().expect("open");
    let pinned = client.session().expect("connected");
    client.create("/mine", b"", CreateMode::Ephemeral).expect("our chroot");
    let (_, watch) = client.watch_exists("/later").expect("connected");
    let lost = Arc::new(AtomicUsize::new(0));
    let heard = Arc::clone(&lost);
    client
        .add_watch_with("/", zookeeper_blocking::WatchMode::Recursive, move |event| {
            heard.fetch_add(usize::from(event.is_end()), Ordering::Relaxed);
        })
        .expect("connected");

    // Not back before it is gone: on a busy machine, and among several servers, that takes a
    // moment.
    clients::expire(&proxy, chroot.server(), &old);
    next_state(&states, SessionState::Disconnected);
    next_state(&states, SessionState::Expired);
    next_state(&states, SessionState::Connecting);
    next_state(&states, SessionState::Connected);

    assert!(!pinned.is_alive() && pinned.deadline().is_none());
    let error = pinned.exists("/").expect_err("another session's");
    assert!(matches!(error, Error::SessionExpired { sent: false, .. }));
    let last = watch.recv_timeout(patience()).expect("one last event");
    assert_eq!(last.kind, EventKind::Ended);
    assert!(watch.recv().is_none());
    eventually("the callback hears its end", ms(5_000), || lost.load(Ordering::Relaxed) == 1);
    assert_ne!(client.session_id(), old.id());
    assert_eq!(client.exists("/mine").expect("connected"), None);
    assert_eq!(client.watch_count(), 0);
}

#[test]
fn expired_session_closes_the_client_if_that_is_its_policy() {
    let chroot = fresh_chroot();
    let proxy = Proxy::start(chroot.server().address());
    let first = connect(&proxy.connect_string(), SESSION);
    let old = first.detach().expect("open");
    let client = builder(&proxy.connect_string(), SESSION)
        .attach(old.clone())
        .expiry_policy(ExpiryPolicy::Close);
    let client = client.connect().expect("the session lives");
    let states = client.subscribe().expect("open");
    clients::expire(&proxy, chroot.server(), &old);
    await_state(&states, SessionState::Expired);
    next_state(&states, SessionState::Closed);
    assert_eq!(states.recv(), None);
    assert!(matches!(client.exists("/"), Err(Error::Closed { .. })));
}

#[test]
fn wrong_password_and_unknown_session_are_expiries_and_no_server_is_asked_twice() {
    let chroot = fresh_chroot();
    let proxy = Proxy::start(chroot.server().address());
    // No client, which would reconnect: the server would then close the other connection with that
    // id, perhaps before it has answered.
    let request = ConnectRequest { timeout_ms: 30_000, ..ConnectRequest::new() };
    let victim = Raw::handshake(chroot.server().address(), &request).expect("a session").session;
    for credentials in [
        SessionCredentials::new(victim.session_id, vec![7; 16]),
        SessionCredentials::new(0x1234_5678_9abc, vec![0; 16]),
    ] {
        let handshakes = || proxy.counts().to_server.handshakes;
        let before = handshakes();
        // So long that the client does not leave a server that is slow to answer.
        let attempt = builder(&proxy.connect_string(), ms(30_000)).attach(credentials);
        let error = attempt.connect().expect_err("not ours");
        assert!(matches!(error, Error::SessionExpired { .. }), "{error}");
        assert_eq!(handshakes(), before + 1);
    }
    let own = SessionCredentials::new(victim.session_id, victim.password);
    let unharmed = builder(&chroot.connect_string(), ms(30_000)).attach(own).connect();
    assert_eq!(unharmed.expect("the session is valid").session_id(), victim.session_id);
}

#[test]
fn client_takes_a_session_back_that_another_connection_took() {
    let chroot = fresh_chroot();
    let proxy = Proxy::start(chroot.server().address());
    let (client, own) = with_password(&format!("{}{}", proxy.connect_string(), chroot.path()));
    let states = client.subscribe().expect("open");
    let request = ConnectRequest {
        session_id: own.id(),
        password: own.password().to_vec(),
        ..ConnectRequest::new()
    };
    // Apache's server closes the old connection before it registers the new one. If the client
    // came back between the two steps, both connections would stay open.
    proxy.refuse();
    let mut thief = Raw::handshake(chroot.server().address(), &request).expect("serves");
    assert_eq!(thief.session.session_id, own.id());
    next_state(&states, SessionState::Disconnected);
    proxy.accept();
    next_state(&states, SessionState::Connected);
    eventually("back", ms(10_000), || client.exists("/").is_ok());
    assert_eq!(client.session_id(), own.id());
    assert!(thief.call(op::PING, &[]).is_err(), "the server cut it");
}

#[test]
fn write_at_the_server_that_the_session_left_is_not_applied_and_the_client_goes_on() {
    let ensemble = gentle_ensemble();
    let (here, there) = (&ensemble.nodes()[0], &ensemble.nodes()[1]);
    let (client, own) = with_password(&here.connect_string());
    client.create("/a8", b"", CreateMode::Persistent).expect("nobody else's name");
    let states = client.subscribe().expect("open");
    let request = ConnectRequest {
        session_id: own.id(),
        password: own.password().to_vec(),
        ..ConnectRequest::new()
    };
    let thief = Raw::handshake(there.address(), &request).expect("serves");
    assert_eq!(thief.session.session_id, own.id());
    // The first server does not know yet; the leader does, as soon as it is asked to write. To the
    // first server -118 is a matter of the connection: it closes it and answers nothing.
    let error = client.set_data("/a8", b"lost", Version::Any).expect_err("moved");
    assert!(matches!(error, Error::ConnectionLoss { sent: true, .. }), "{error}");
    assert_eq!(error.applied(), Applied::Unknown);
    await_state(&states, SessionState::Connected);
    client.set_data("/a8", b"done", Version::Any).expect("moved back");
    assert_eq!(client.session_id(), own.id());
    let log = committed(ensemble.nodes());
    let values: Vec<_> = txnlog::of_path(&log, "/a8")
        .into_iter()
        .filter_map(|txn| txn.changes[0].data.clone())
        .collect();
    // Nor was it applied.
    assert_eq!(values, [b"".to_vec(), b"done".to_vec()]);
}

/// Returns a session that has created the ephemeral `/lease`, and the zxid of that write.
///
/// It may take several sessions, because a busy machine can end one that is short.
fn hold_lease(client: &Client) -> (Session, i64) {
    eventually_some("a session holds the lease", patience(), || {
        let session = client.session().ok()?;
        // An earlier attempt may have left it.
        let _ = session.delete("/lease", Version::Any);
        let create = zookeeper_blocking::op::Create::new("/lease").mode(CreateMode::Ephemeral);
        let zxid = session.call(create).ok()?.zxid;
        Some((session, zxid))
    })
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn deadline_passes_before_the_leader_gives_up_an_idle_session_whose_server_died() {
    // The longest timeout that the servers grant, so that their rounding makes the least
    // difference.
    let ensemble = Ensemble::with(3, &Options::new().config("syncLimit=60"));
    let server = ensemble.follower();
    let client = connect(&server.connect_string(), SESSION);
    assert_eq!(client.session_timeout(), SESSION);
    let session = client.session().expect("connected");
    session.create("/lease", b"", CreateMode::Ephemeral).expect("an empty ensemble");
    let mut witness = Raw::connect(ensemble.leader().address());
    let mut deadline = session.deadline();
    // The leader learns of the first pings, and not of the last one.
    for _ in 0..3 {
        let before = deadline;
        eventually("a ping is answered", patience(), || {
            deadline = session.deadline();
            deadline != before
        });
    }
    server.kill();
    let deadline = deadline.expect("a ping was answered");
    eventually("the leader gives the session up", 2 * patience(), || {
        witness.exists("/lease") == Err(code::NO_NODE)
    });
    let early = deadline.saturating_duration_since(Instant::now());
    assert!(early.is_zero(), "it was given up {early:?} before our deadline");
    witness.close();
}

/// Set for the child of the next test, to where it shall connect.
const CHILD: &str = "ZK_TEST_PAUSED_CLIENT";

#[test]
#[cfg(unix)]
fn client_paused_longer_than_its_session_knows_so_before_it_has_asked_anybody() {
    if let Ok(at) = std::env::var(CHILD) {
        return paused_client(&at);
    }
    let chroot = fresh_chroot();
    let name = thread::current().name().expect("a test has one").to_owned();
    // It knows no certificates of this process.
    let child = test_command(&name)
        .env_remove("ZK_TEST_SECURED")
        .env(CHILD, chroot.connect_string())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn();
    let mut child = Ours(child.expect("starts"));
    let mut lines = BufReader::new(child.0.stdout.take().expect("piped")).lines();
    let mut said = || {
        let mut lines = lines.by_ref().map_while(Result::ok);
        let line = lines.find_map(|line| Some(line.split_once("child: ")?.1.to_owned()));
        line.unwrap_or_default()
    };
    let ready = said();
    let token = ready.strip_prefix("holds ").and_then(|token| token.parse().ok());
    signal(child.0.id(), "STOP");
    let mut witness = Raw::connect(chroot.server().address());
    let node = format!("{}/lease", chroot.path());
    eventually("the session expires on the server", ms(10_000), || {
        witness.exists(&node) == Err(code::NO_NODE)
    });
    // Another takes over, and its token is the larger.
    witness.create(&node, b"next holder", 0).expect("free now");
    let next = witness.exists(&node).expect("just created").czxid;
    assert!(token < Some(next) && token.is_some(), "{ready}");
    writeln!(child.0.stdin.as_mut().expect("piped"), "go on").expect("a pipe with room");
    signal(child.0.id(), "CONT");
    assert_eq!(said(), "first check: lost");
    assert_eq!(said(), "fenced write: session expired");
    assert!(child.0.wait().expect("our own child").success());
}

/// A process that goes with the test, even if the test fails while it is stopped.
struct Ours(Child);

impl Drop for Ours {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Holds a lease, and looks at it first of all when the test lets it go on.
fn paused_client(at: &str) {
    let client = connect(at, ms(1_000));
    let (session, token) = hold_lease(&client);
    println!("\nchild: holds {token}");
    std::io::stdin().read_line(&mut String::new()).expect("a pipe");
    // One look at the clock, one at two words in memory: no network could answer so fast.
    let is_held = session.deadline().is_some_and(|deadline| Instant::now() < deadline);
    println!("\nchild: first check: {}", if is_held { "held" } else { "lost" });
    let fenced = || {
        let transaction = session.transaction().check("/lease", 0);
        transaction.create("/written", b"too late").commit()
    };
    // The first may go into a socket that the server has closed: then it is unknown, and tried
    // again, which is safe because it is fenced.
    let refused = loop {
        match fenced() {
            Err(Error::ConnectionLoss { .. }) => {}
            other => break other,
        }
    };
    match refused {
        Err(Error::SessionExpired { .. }) => println!("\nchild: fenced write: session expired"),
        other => println!("\nchild: fenced write: {other:?}"),
    }
    let written = eventually_some("a new session", patience(), || client.exists("/written").ok());
    assert_eq!(written, None);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn session_that_is_attached_with_a_longer_timeout_is_lost_before_a_restarted_server_ends_it() {
    let server = Server::start();
    let proxy = Proxy::start(server.address());
    // A busy machine can end the short session before it is attached.
    let next = eventually_some("the session is attached", patience(), || {
        let first = connect(&server.connect_string(), ms(3_000));
        let (held, _) = hold_lease(&first);
        builder(&proxy.connect_string(), SESSION).attach(held.detach().ok()?).connect().ok()
    });
    let session = next.session().expect("a session");
    proxy.refuse();
    proxy.cut();
    server.restart();
    let mut witness = server.raw();
    eventually("the session expires", ms(20_000), || witness.get("/lease").is_err());
    assert!(!session.is_sure());
}
