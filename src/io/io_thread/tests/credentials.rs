//! Credentials that are added while there is no connection.

use super::*;

#[test]
fn only_kept_credentials_are_sent_after_their_call_has_failed() {
    for when in [WhenDisconnected::TryEachServer, WhenDisconnected::Fail] {
        for is_kept in [false, true] {
            let mut fixture = Fixture::with(|setup| setup.when_disconnected = when);
            let call = fixture.auth(is_kept);
            fixture.iterate();
            fixture.io.on_all_hosts_failed(fixture.now);
            fixture.iterate();
            assert_eq!(failure(&call), Some(UNSENT), "{when:?}");
            fixture.connect(7, false);
            assert_eq!(sent_credentials(&mut fixture), usize::from(is_kept), "{when:?}");
        }
    }
}

#[test]
fn kept_credentials_are_sent_once_and_acknowledged() {
    for is_connected in [false, true] {
        let mut fixture = if is_connected { Fixture::connected() } else { Fixture::new() };
        let call = fixture.auth(true);
        fixture.iterate();
        if !is_connected {
            fixture.connect(7, false);
        }
        assert_eq!(sent_credentials(&mut fixture), 1);
        assert!(!call.is_done());
        fixture.reply(XID_AUTH, 0, &[]);
        assert!(matches!(call.try_take(), Some(Outcome::Reply(_))));
    }
}

fn sent_credentials(fixture: &mut Fixture) -> usize {
    fixture.wrote().into_iter().filter(|op| *op == OpCode::Auth.raw()).count()
}
