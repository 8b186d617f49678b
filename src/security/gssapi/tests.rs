//! The exchange with servers that misbehave. The live tests have a real library, KDC and server.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::Kerberos;
use super::cache::TicketCache;
use super::exchange::{ExchangeStage, GssApi};
use super::known_server::KnownServer;
use super::library::scripted::{self, NEXT_RESULT, ScriptedResult, UNRELEASED};
use super::library::{Context, NameKind};
use crate::error::ConnectFailure;
use crate::proto::code::Code;
use crate::session::sasl::{Mechanism, SaslStep};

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
        Ok(SaslStep::Send(token)) => Ok(Some(token.expose().to_vec())),
        Ok(SaslStep::Done) => Ok(None),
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
    known.note_rejected(None, Instant::now());
    assert!(is_resolved());
    known.forget_principal();
    assert!(is_resolved());
}

#[test]
fn rejected_tickets_are_replaced_with_a_backoff_that_all_servers_share() {
    let start = Instant::now();
    let at = |second| start + Duration::from_secs(second);
    let fetch = |second| {
        let mut cache = TicketCache::new(scripted::api());
        cache.created = at(second);
        cache
    };
    let servers = [(); 3].map(|()| KnownServer::default());
    let mut cache = fetch(0);
    for server in &servers {
        server.note_rejected(Some(&cache.name), at(1));
    }
    let mut fetched = Vec::new();
    for second in 1..300 {
        for server in &servers {
            if server.needs_new_ticket(&cache, at(second)) {
                cache = fetch(second);
                fetched.push(second - 1);
            }
            server.note_rejected(Some(&cache.name), at(second));
        }
    }
    assert_eq!(fetched, [0, 5, 10, 20, 40, 80, 140, 200, 260]);

    let [server, ..] = &servers;
    server.note_accepted();
    assert!(!server.needs_new_ticket(&cache, at(1000)), "the same ticket works now");
    server.note_rejected(Some(&cache.name), at(301));
    assert!(server.needs_new_ticket(&cache, at(301)), "a success resets the backoff");
}

#[test]
fn error_asks_for_kinit_only_without_a_keytab() {
    let why = |cache| GssApi { cache, ..started() }.answer(Err(Code::AuthFailed)).unwrap_err().why;
    assert!(why(None).contains("run `kinit` again"));
    assert!(!why(Some(Arc::new(TicketCache::new(scripted::api())))).contains("kinit"));
}
