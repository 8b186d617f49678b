//! SASL with a server that refuses the client, or does not know the password.

use zookeeper_blocking::{Error, Sasl};

use crate::fixtures::{hurried, soon};
use crate::support::scripted::{DIGEST_CHALLENGE, Scripted};
use crate::support::wire::op;

#[test]
fn server_that_cannot_prove_that_it_knows_the_password_is_refused() {
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        peer.exchange_tokens(DIGEST_CHALLENGE);
        let answer = peer.exchange_tokens(b"rspauth=00000000000000000000000000000000");
        assert!(!String::from_utf8_lossy(&answer).contains("secret"));
        peer.hang();
    });
    let start = std::time::Instant::now();
    let builder = hurried(&server.connect_string()).sasl(Sasl::digest("bob", "secret"));
    let error = builder.connect().expect_err("refused");
    assert!(matches!(error, Error::AuthFailed { .. }), "{error:?}");
    assert!(error.to_string().contains("did not prove that it knows the password"), "{error}");
    assert!(start.elapsed() < soon(), "{:?}", start.elapsed());
}

#[test]
fn servers_that_refuse_good_credentials_are_passed_over() {
    let refuses = || {
        Scripted::start(|_, peer| {
            peer.handshake();
            peer.exchange_tokens(DIGEST_CHALLENGE);
            let second = peer.expect(op::SASL);
            peer.reply_error(&second, -115);
            peer.close();
        })
    };
    let accepts = Scripted::start(|_, peer| {
        peer.handshake();
        peer.expect(op::SASL);
        peer.hang();
    });
    let (one, two) = (refuses(), refuses());
    let hosts =
        format!("{},{},{}", one.connect_string(), two.connect_string(), accepts.connect_string());
    let client = hurried(&hosts).sasl(Sasl::digest("bob", "secret")).start().expect("starts");
    accepts.wait_for(op::SASL, 1);
    drop(client);

    let hosts = format!("{},{}", one.connect_string(), two.connect_string());
    let builder = hurried(&hosts).sasl(Sasl::digest("bob", "secret"));
    let error = builder.connect().expect_err("all of them refuse");
    assert!(matches!(error, Error::AuthFailed { .. }), "{error:?}");
    let words = error.to_string();
    assert!(words.matches("`bob`").count() == 2 && !words.contains("secret"), "{words}");
}
