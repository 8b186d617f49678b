//! The exchange with servers that misbehave. The live tests have a real library, KDC and server.

use std::sync::Arc;

use super::Kerberos;
use super::exchange::{ExchangeStage, GssApi};
use super::known_server::KnownServer;
use super::library::scripted::{self, NEXT_RESULT, ScriptedResult, UNRELEASED};
use super::library::{Context, NameKind};
use crate::error::ConnectFailure;
use crate::proto::code::Code;
use crate::session::sasl::{Mechanism, Step};

/// An exchange whose ticket has been sent.
fn started() -> GssApi {
    let api = scripted::api();
    let name = api.name("zookeeper@host", NameKind::Service).unwrap().resolve().unwrap();
    let mut context = Context::new(api, api.credentials(None, &[]).unwrap(), name);
    let stage = ExchangeStage::Ticket(context.step(None).unwrap());
    let mut exchange = GssApi {
        context,
        server: "zookeeper@host".into(),
        stage,
        known: Arc::default(),
        cache: None,
    };
    assert_eq!(exchange.first().expose(), b"ticket");
    exchange
}

/// Returns the client's next token, `None` at the end, or the words of its refusal.
fn reply(exchange: &mut GssApi, token: Option<&[u8]>) -> Result<Option<Vec<u8>>, String> {
    match exchange.answer(Ok(token)) {
        Ok(Step::Send(token)) => Ok(Some(token.expose().to_vec())),
        Ok(Step::Done) => Ok(None),
        Err(reason) => Err(reason.why),
    }
}

#[test]
fn exchange_chooses_no_layer_and_releases_everything() {
    let mut exchange = started();
    for verdict in [ScriptedResult::NeedsMore, ScriptedResult::Proved] {
        NEXT_RESULT.set(verdict);
        assert_eq!(reply(&mut exchange, Some(b"proof")), Ok(Some(b"answer".into())));
    }
    assert_eq!(reply(&mut exchange, Some(&[7, 1, 0, 0])), Ok(Some([1, 0, 0, 0].into())));
    assert_eq!(reply(&mut exchange, None), Ok(None));
    drop(exchange);
    assert_eq!(UNRELEASED.get(), 0);
}

#[test]
fn server_that_does_not_prove_itself_is_refused() {
    NEXT_RESULT.set(ScriptedResult::NotProved);
    let why = reply(&mut started(), Some(b"proof")).unwrap_err();
    assert!(why.ends_with("the server did not prove who it is"), "{why}");
}

#[test]
fn server_that_requires_a_layer_or_offers_none_is_refused() {
    NEXT_RESULT.set(ScriptedResult::Proved);
    for offer in [Some(&[6, 1, 0, 0][..]), Some(&[]), None] {
        let mut exchange = started();
        reply(&mut exchange, Some(b"proof")).unwrap();
        assert!(reply(&mut exchange, offer).is_err(), "{offer:?}");
    }
}

#[test]
fn failure_has_the_text_of_the_mechanism_if_there_is_one() {
    let general = "general text";
    for (code, text) in
        [(0, general), (1, "text of the mechanism"), (2, general), (3, general), (4, general)]
    {
        NEXT_RESULT.set(ScriptedResult::Fails(code));
        let why = reply(&mut started(), Some(b"proof")).unwrap_err();
        assert!(why.ends_with(&format!("): {text}")), "{why}");
        assert_eq!(UNRELEASED.get(), 0);
    }
}

#[test]
fn user_is_known_if_an_option_names_it() {
    assert_eq!(Kerberos::new().user(), None);
    assert_eq!(Kerberos::new().keytab("alice", "file").user(), Some("alice"));
}

#[test]
fn only_a_second_rejection_in_a_row_is_final() {
    let known = Arc::<KnownServer>::default();
    let exchange = || GssApi { known: known.clone(), ..started() };
    let rejected = || exchange().answer(Err(Code::AuthFailed)).unwrap_err().failure;
    assert_eq!(rejected(), ConnectFailure::Unreachable);
    exchange().finish();
    assert_eq!(
        [rejected(), rejected()],
        [ConnectFailure::Unreachable, ConnectFailure::Credentials]
    );
}

#[test]
fn null_token_in_place_of_the_proof_may_be_a_rejection() {
    let known = Arc::<KnownServer>::default();
    let failure =
        || GssApi { known: known.clone(), ..started() }.answer(Ok(None)).unwrap_err().failure;
    assert_eq!(
        [failure(), failure()],
        [ConnectFailure::Unreachable, ConnectFailure::SaslUnavailable]
    );
}

#[test]
fn principal_is_resolved_again_only_after_a_rejection_or_if_it_is_unknown() {
    let known = KnownServer::default();
    let is_resolved = || {
        let mut is_resolved = false;
        let name = || {
            is_resolved = true;
            scripted::api().name("zookeeper@host", NameKind::Service)
        };
        assert!(known.principal(name).is_ok());
        is_resolved
    };
    assert_eq!([is_resolved(), is_resolved()], [true, false]);
    known.note_rejected(Some("cache"));
    assert!(
        is_resolved()
            && known.has_rejected_ticket_from("cache")
            && !known.has_rejected_ticket_from("next")
    );
    known.forget_principal();
    assert!(is_resolved());
}
