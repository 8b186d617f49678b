//! What errors say about the settings and the state of real servers.

use zookeeper_blocking::{Error, SessionState, Version, op};

use crate::fixtures::clients::patience;
use crate::fixtures::faults::{SESSION, await_state, builder, connect, ms};
use crate::fixtures::locks::TestEnv;
use crate::support::proxy::Way;
use crate::support::server::{Ensemble, Files, Options, Server};
use crate::support::wait::eventually;
use crate::support::wire::op::MULTI;

#[test]
fn client_returns_after_a_loss_of_data_while_one_server_stays_away() {
    let ensemble = Ensemble::with(3, &Options::new().flag("-Dreadonlymode.enabled=false"));
    let client = connect(&ensemble.connect_string(), SESSION).with_timeout(patience());
    client.ensure_path("/a/b/c").expect("an empty server");
    let (old, states) = (client.session_id(), client.subscribe().expect("open"));
    for node in ensemble.nodes() {
        node.kill();
    }
    for node in ensemble.nodes() {
        node.replace_files(&Files::new());
    }
    await_state(&states, SessionState::Disconnected);

    ensemble.nodes()[0].launch();
    eventually("the error names the cause", 3 * patience(), || {
        client.wait_connected(ms(100)).expect_err("one of three").to_string().contains("no quorum")
    });

    ensemble.nodes()[1].launch();
    ensemble.nodes()[1].wait_ready();
    await_state(&states, SessionState::Expired);
    await_state(&states, SessionState::Connected);
    assert_ne!(client.session_id(), old);
    assert_eq!(client.exists("/a").expect("connected"), None);
}

#[test]
fn errors_name_the_settings_that_the_server_lacks() {
    let server = Server::with(&Options::new().flag("-Dzookeeper.extendedTypesEnabled=false"));
    let client = builder(&server.connect_string(), SESSION).max_request(10 << 20).connect();
    let client = client.expect("connects");
    let error = client.call(op::Create::new("/ttl").ttl(ms(1_000))).expect_err("TTLs are off");
    assert!(error.to_string().contains("extendedTypesEnabled"), "{error}");
    for len in [1_100_000, 8 << 20] {
        let error = client.set_data("/", vec![0; len], Version::Any).expect_err("too large");
        assert!(matches!(error, Error::ConnectionLoss { .. }), "{error}");
        let words = format!("the request has {} bytes", len + 21);
        let said = error.to_string();
        assert!(said.contains(&words) && said.contains("jute.maxbuffer"), "{said}");
    }
}

/// The server also closes the connection for the request before the large one.
#[test]
fn bulk_write_names_the_request_that_may_be_too_large() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).max_request(10 << 20).connect().expect("connects");
    let create = |path, len| op::Create::new(path).data(vec![0; len]);
    let messages = |ops: &[op::Create<'_>]| -> Vec<String> {
        let results = client.write_many(ops.to_vec()).into_iter();
        results.map(|result| result.expect_err("no reply").to_string()).collect()
    };
    proxy.drop_reply_to(MULTI);
    let said = messages(&[create("/fits", 1_000_000)]);
    assert!(!said[0].contains("jute.maxbuffer"), "{said:?}");

    client.sync("/").expect("connected again");
    proxy.lose(Way::ToClient);
    let said = messages(&[create("/small", 1), create("/large", 2_000_000)]);
    proxy.heal();
    assert!(said[0].contains("the request for /large has 2000"), "{said:?}");
    assert!(said[1].contains("the request has 2000"), "{said:?}");
    assert!(said.iter().all(|it| it.contains("jute.maxbuffer")), "{said:?}");
}
