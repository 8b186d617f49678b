//! Credentials that are added while there is no connection.

use super::*;

#[test]
fn only_kept_credentials_are_sent_after_their_call_has_failed() {
    for when in [WhenDisconnected::TryEachServer, WhenDisconnected::Fail] {
        for is_kept in [false, true] {
            let mut bench = Bench::with(|setup| setup.when_disconnected = when);
            let call = bench.auth(is_kept);
            bench.turn();
            bench.io.on_each_failed();
            bench.turn();
            assert_eq!(failure(&call), Some(UNSENT), "{when:?}");
            bench.connect(7, false);
            assert_eq!(sent_credentials(&mut bench), usize::from(is_kept), "{when:?}");
        }
    }
}

#[test]
fn kept_credentials_are_sent_once_and_acknowledged() {
    for is_connected in [false, true] {
        let mut bench = if is_connected { Bench::connected() } else { Bench::new() };
        let call = bench.auth(true);
        bench.turn();
        if !is_connected {
            bench.connect(7, false);
        }
        assert_eq!(sent_credentials(&mut bench), 1);
        assert!(!call.is_done());
        bench.reply(XID_AUTH, 0, &[]);
        assert!(matches!(call.try_take(), Some(Outcome::Reply(_))));
    }
}

fn sent_credentials(bench: &mut Bench) -> usize {
    bench.wrote().into_iter().filter(|op| *op == OpCode::Auth.raw()).count()
}
