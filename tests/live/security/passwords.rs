//! Logins with a password: SASL with DIGEST-MD5.

use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::Lock;
use zookeeper_blocking::{Acl, Code, Error, Permissions, Sasl, SessionState, Version};

use super::{builder, builder_at, identities, reconnected, refused};
use crate::fixtures::clients::{await_state, patience};
use crate::support::proxy::{Act, Pick, Proxy, Way};
use crate::support::scripted::Scripted;
use crate::support::server::{Ensemble, Options, Server};
use crate::support::wait::eventually_some;
use crate::support::wire::{Out, code, op};

fn alice() -> Sasl {
    Sasl::digest("alice", "alice-secret")
}

/// Why each server refused the client.
#[track_caller]
fn auth_failed(error: &Error) -> &str {
    match error {
        Error::AuthFailed { why, .. } => why,
        other => panic!("{other}"),
    }
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn server_that_would_serve_the_client_as_nobody_is_not_used() {
    let lenient = Server::with(&Options::new().sasl().failed_logins_allowed());
    let error = refused(builder(&lenient).sasl(Sasl::digest("alice", "wrong")));
    assert!(auth_failed(&error).contains("`alice`"), "{error}");
    assert!(!error.to_string().contains("wrong"), "the password: {error}");
    let client = builder(&lenient).sasl(alice()).connect().expect("a good password");
    assert_eq!(identities(&client), ["sasl:alice"]);

    let without = Server::start();
    let error = refused(builder(&without).sasl(alice()));
    assert!(auth_failed(&error).contains("no SASL configured"), "{error}");
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn server_without_digest_md5_is_named() {
    // What servers answer from 3.9.6 on, unless their FIPS mode is off.
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        let first = peer.expect(op::SASL);
        peer.reply_error(&first, code::AUTH_FAILED);
        peer.close();
    });
    let error = refused(builder_at(&server.connect_string()).sasl(alice()));
    assert!(auth_failed(&error).contains("zookeeper.fips-mode=false"), "{error}");
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn names_and_passwords_are_hashed_as_the_server_does() {
    let users = [("zoë", "pässwörd€"), ("pässwörd", "zoë"), ("αβγ", "δ"), ("bob", "bob's")];
    let server = Server::with(&Options::new().users(&users));
    for (user, password) in users {
        let client = builder(&server).sasl(Sasl::digest(user, password)).connect();
        assert_eq!(identities(&client.expect(user)), [format!("sasl:{user}")]);
    }
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn hostile_challenges_are_refused() {
    let long = format!("realm=\"zk\",nonce=\"{}\",algorithm=md5-sess", "n".repeat(1 << 20));
    let challenges = [
        "",
        "realm=\"zk-sasl-md5\",charset=utf-8,algorithm=md5-sess",
        "nonce=\"a\",nonce=\"b\",algorithm=md5-sess",
        "realm=\"zk-sasl-md5\",nonce=\"a,algorithm=md5-sess",
        "realm=\"zk\",nonce=\"a\",qop=\"auth-int\",algorithm=md5-sess",
        "realm=\"z\\\"k\",nonce=\"a\",algorithm=md5-sess",
        "nonce",
        "\u{0}=,,,=\"",
        long.as_str(),
    ];
    for challenge in challenges {
        let token = Out::new().buffer(challenge.as_bytes()).0;
        let server = Scripted::start(move |_, peer| {
            peer.handshake();
            let first = peer.expect(op::SASL);
            peer.reply(&first, 0, &token);
            peer.hang();
        });
        let error = refused(builder_at(&server.connect_string()).sasl(alice()));
        let challenge = &challenge[..challenge.len().min(80)];
        assert!(auth_failed(&error).contains("challenge is not valid"), "{challenge}: {error}");
        assert!(error.to_string().len() < 1000, "{challenge}");
        assert_eq!(server.received_of(op::SASL).len(), 1, "no hash for {challenge}");
    }
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn cut_during_the_exchange_is_no_refusal() {
    let server = Server::with(&Options::new().sasl().login_required());
    let proxy = Proxy::start(server.address());
    let client = builder_at(&proxy.connect_string()).sasl(alice()).connect().expect("serves");
    let (id, states) = (client.session_id(), client.subscribe().expect("open"));
    for (way, nth) in
        [Way::ToServer, Way::ToClient].into_iter().flat_map(|way| [(way, 1), (way, 2)])
    {
        proxy.once(way, Pick::Op(op::SASL), nth, Act::LoseAndCut);
        reconnected(&states, || proxy.cut());
        assert_eq!(client.session_id(), id, "{way:?} {nth}");
        assert_eq!(identities(&client), ["sasl:alice"], "{way:?} {nth}");
    }
    assert_eq!(proxy.caught().len(), 4);
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn each_connection_has_an_exchange_of_its_own() {
    let server = Server::with(&Options::new().sasl());
    let proxy = Proxy::start(server.address());
    let client = builder_at(&proxy.connect_string()).sasl(alice()).connect().expect("serves");
    let states = client.subscribe().expect("open");
    for cut in 0..50 {
        reconnected(&states, || proxy.cut());
        assert_eq!(identities(&client), ["sasl:alice"], "after cut {cut}");
    }
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn client_without_a_login_where_one_is_required_says_so_and_ends() {
    let server = Server::with(&Options::new().sasl().login_required());
    let error = refused(builder(&server).auth("digest", "alice:no use here"));
    assert!(auth_failed(&error).contains("the server requires authentication"), "{error}");

    // Without any credentials, the program may still add some, until its first call.
    let client = builder(&server).connect().expect("the login may follow");
    let states = client.subscribe().expect("open");
    let first = client.exists("/").expect_err("refused");
    assert_eq!(first.code(), Some(Code::SessionClosedRequireSaslAuth), "{first}");
    await_state(&states, SessionState::AuthFailed);
    assert!(matches!(client.exists("/"), Err(Error::AuthFailed { .. })));
    let start = Instant::now();
    let _ = client.close_timeout(3 * patience());
    assert!(start.elapsed() < patience(), "it has waited for the close timeout");
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn one_refusal_ends_no_client_as_long_as_another_server_may_accept_it() {
    let ensemble = Ensemble::with(3, &Options::new().sasl().config("maxSessionTimeout=60000"));
    let nodes = ensemble.nodes();
    let change_password = |node: usize| {
        nodes[node].users(&[("alice", "new")]);
        nodes[node].restart();
    };
    change_password(0);
    change_password(1);
    let builder = || {
        let builder = builder_at(&ensemble.connect_string()).shuffle(false).sasl(alice());
        builder.session_timeout(Duration::from_secs(60))
    };
    let client = builder().connect().expect("the third accepts it");
    let (id, states) = (client.session_id(), client.subscribe().expect("open"));
    reconnected(&states, || nodes[2].restart());
    assert_eq!((client.session_id(), identities(&client)), (id, vec!["sasl:alice".to_owned()]));

    change_password(2);
    await_state(&states, SessionState::AuthFailed);
    let error = refused(builder());
    assert_eq!(auth_failed(&error).matches("rejected the user `alice`").count(), 3, "{error}");
}

/// The steps of `guide::security`.
#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn password_is_changed_through_a_second_user() {
    let server = Server::with(&Options::new().users(&[("bob", "old")]));
    let old = builder(&server).sasl(Sasl::digest("bob", "old")).connect().expect("serves");
    let old =
        old.with_default_acl([Acl::sasl("bob", Permissions::ALL)]).with_timeout(3 * patience());
    old.ensure_path("/private").expect("created");
    let states = old.subscribe().expect("open");

    server.users(&[("bob", "old"), ("bob2", "new")]);
    reconnected(&states, || server.restart());
    let new = builder(&server).sasl(Sasl::digest("bob2", "new")).connect().expect("serves");
    let error = new.get_children("/private").expect_err("the ACL names only the old user");
    assert_eq!(error.code(), Some(Code::NoAuth));
    let both = ["bob", "bob2"].map(|user| Acl::sasl(user, Permissions::ALL));
    old.set_acl("/private", both, Version::Any).expect("its own node");
    for client in [&old, &new] {
        client.get_children("/private").expect("both have access");
    }

    old.close().expect("connected");
    let states = new.subscribe().expect("open");
    server.users(&[("bob2", "new")]);
    reconnected(&states, || server.restart());
    new.get_children("/private").expect("the new user remains");
}

/// The other host might accept the client, so it keeps trying, and each handshake renews its
/// session.
#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn client_that_can_no_longer_log_in_does_not_keep_its_lock() {
    let server = Server::with(&Options::new().sasl());
    let hosts = format!("{},127.0.0.1:1", server.connect_string());
    let builder = builder_at(&hosts).sasl(alice()).session_timeout(Duration::from_secs(3));
    let client = builder.connect().expect("serves");
    let lock = Lock::new(&client, "/lock").expect("legal");
    // A busy machine can end a session that is so short.
    let guard = eventually_some("the lock is held", patience(), || lock.acquire().ok());
    let states = client.subscribe().expect("open");
    server.users(&[("alice", "new")]);
    server.restart();
    await_state(&states, SessionState::Expired);
    assert!(!guard.is_held());
    let other = builder_at(&server.connect_string()).connect().expect("serves anybody");
    let _next = Lock::new(&other, "/lock").expect("legal").acquire().expect("free in the end");
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn client_whose_login_is_not_the_required_one_is_never_connected() {
    let required = "enforce.auth.enabled=true\nenforce.auth.schemes=digest";
    let server = Server::with(&Options::new().sasl().config(required));
    for merge_reads in [true, false] {
        let error = refused(builder(&server).sasl(alice()).merge_reads(merge_reads));
        assert!(auth_failed(&error).contains("the server requires authentication"), "{error}");
    }
}
