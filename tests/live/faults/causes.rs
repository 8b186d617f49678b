//! What errors say about the settings and the state of real servers.

use zookeeper_blocking::{Error, SessionState, Version, op};

use crate::fixtures::clients::patience;
use crate::fixtures::faults::{SESSION, await_state, builder, connect, ms};
use crate::support::server::{Ensemble, Files, Options, Server};
use crate::support::wait::eventually;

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
