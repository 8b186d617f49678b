//! The messages of errors, and what they answer about the call.

use super::*;

#[test]
fn error_is_small_shared_and_cloned() {
    fn check<T: Send + Sync + Clone + 'static>() {}
    check::<Error>();
    assert!(size_of::<Error>() <= 48, "{} bytes", size_of::<Error>());
}

#[test]
fn message_names_operation_and_path_first() {
    let error = Error::Refused { code: Code::BadVersion, at: At::new("set_data", "/app/a") };
    assert_eq!(error.to_string(), "set_data /app/a: bad version");
}

#[test]
fn missing_parent_and_missing_chroot_are_named() {
    let refused = |op, path: &str, chroot| {
        Error::Refused { code: Code::NoNode, at: At::new(op, path).with_chroot(chroot) }.to_string()
    };
    let parent = "no node: the parent does not exist, see `create_with_parents`";
    assert_eq!(refused("create", "/a/b", ""), format!("create /a/b: {parent}"));
    assert_eq!(refused("create", "/a/b", "/app"), format!("create /a/b: {parent}"));
    let chroot = "no node: the chroot /app does not exist, see `ensure_chroot`";
    assert_eq!(refused("create", "/a", "/app"), format!("create /a: {chroot}"));
    assert_eq!(refused("get_children", "/", "/app"), format!("get_children /: {chroot}"));
    assert_eq!(refused("get_data", "/a", "/app"), "get_data /a: no node (below /app)");
    assert_eq!(refused("set_data", "/a/b", ""), "set_data /a/b: no node");
}

#[test]
fn refusal_says_what_the_server_lacks_or_requires() {
    for (op, code, words) in [
        ("add_watch", Code::Unimplemented, "no persistent watches"),
        ("get_data", Code::SessionClosedRequireSaslAuth, "authenticate first"),
    ] {
        let said = Error::Refused { code, at: At::new(op, "/a") }.to_string();
        assert!(said.contains(words), "{said}");
    }
}

#[test]
fn time_out_of_a_recipe_says_what_was_waited_for_and_is_no_matter_of_the_connection() {
    let why = RecipeError::TimedOut { awaited: "the lock" };
    let busy = Error::Recipe { why, at: At::new("acquire", "/app/lock") };
    assert_eq!(busy.to_string(), "acquire /app/lock: timed out waiting for the lock");
    assert!(!busy.is_connection() && busy.applied() == Applied::No);
    assert!(Error::Timeout { sent: false, at: At::new("acquire", "/a") }.is_connection());
}

#[test]
fn only_what_was_sent_may_have_been_applied() {
    for sent in [false, true] {
        let error = Error::ConnectionLoss { sent, at: At::new("create", "/a") };
        assert_eq!(error.applied() == Applied::Unknown, sent);
    }
}

#[test]
fn temporary_refusals_differ_from_final_ones() {
    let refused = |code| Error::Refused { code, at: At::new("delete", "/a") };
    for code in [Code::NotReadOnly, Code::SessionMoved, Code::ThrottledOp] {
        assert!(refused(code).is_transient(), "{code:?}");
        assert_eq!(refused(code).applied(), Applied::No, "{code:?}");
    }
    for code in [Code::ConnectionLoss, Code::OperationTimeout, Code::RequestTimeout] {
        assert!(refused(code).is_transient(), "{code:?}");
        assert_eq!(refused(code).applied(), Applied::Unknown, "{code:?}");
    }
    for code in [Code::NoNode, Code::NoAuth, Code::SessionExpired, Code::Unimplemented] {
        assert!(!refused(code).is_transient(), "{code:?}");
    }
}

#[test]
fn message_says_whether_the_request_was_sent() {
    let text = |sent| {
        let at = || At::new("create", "/a");
        [
            Error::ConnectionLoss { sent, at: at() }.to_string(),
            Error::Timeout { sent, at: at() }.to_string(),
            Error::SessionExpired { sent, at: at() }.to_string(),
        ]
    };
    for (before, after) in text(false).iter().zip(text(true)) {
        assert!(before.ends_with("before the request was sent"), "{before}");
        assert!(after.ends_with("after the request was sent"), "{after}");
    }
}

#[test]
fn failed_connect_names_each_host_and_its_reason() {
    let connect = |tried: &[(&str, &str)]| {
        let failure = ConnectFailure::Unreachable;
        let failed = |(host, why): &(&str, &str)| FailedHost {
            host: host.to_string(),
            failure,
            why: why.to_string(),
        };
        Error::Connect { tried: tried.iter().map(failed).collect() }.to_string()
    };
    assert_eq!(connect(&[]), "cannot connect: no host answered in time");
    let two = connect(&[("a:1", "refused"), ("b:2", "no such name")]);
    assert_eq!(two, "cannot connect: a:1 (refused), b:2 (no such name)");
}

#[test]
fn operation_and_path_of_the_call_can_be_asked() {
    let lost = Error::ConnectionLoss { sent: true, at: At::new("create", "/a") };
    assert_eq!(lost.at().map(ToString::to_string).as_deref(), Some("create /a"));
    assert!(Error::Connect { tried: [].into() }.at().is_none());
}

#[test]
fn code_is_what_the_server_said_and_nothing_else_has_one() {
    let at = || At::new("create", "/a");
    let transaction = Error::Transaction { index: 1, code: Code::NoNode, at: at() };
    let expired = Error::SessionExpired { sent: true, at: at() };
    let refused = Error::auth_failed(true, at());
    assert_eq!(transaction.code(), Some(Code::NoNode));
    assert_eq!(expired.code(), Some(Code::SessionExpired));
    assert_eq!(refused.code(), Some(Code::AuthFailed));
    assert_eq!(Error::Timeout { sent: true, at: at() }.code(), None);
}

#[test]
fn only_a_client_that_can_never_work_again_is_terminal() {
    let at = || At::new("create", "/a");
    let ended = [
        Error::Closed { sent: false, at: at() },
        Error::auth_failed(false, at()),
        Error::Forked { at: at() },
    ];
    assert!(ended.iter().all(Error::is_terminal));
    let others = [
        Error::SessionExpired { sent: false, at: at() },
        Error::ConnectionLoss { sent: true, at: at() },
        Error::Refused { code: Code::NoNode, at: at() },
    ];
    assert!(!others.iter().any(Error::is_terminal));
}

fn at() -> Box<At> {
    At::new("create", "/a/b")
}

fn refused(code: Code) -> Error {
    Error::Refused { code, at: at() }
}

#[test]
fn advice_in_the_message_depends_on_the_code() {
    assert!(refused(Code::InvalidAcl).to_string().ends_with(advice::INVALID_ACL_HINT));
    assert_eq!(refused(Code::NodeExists).to_string(), "create /a/b: node exists");
}

#[test]
fn missing_and_existing_nodes_are_told_apart() {
    let answers = |code| (refused(code).is_no_node(), refused(code).is_node_exists());
    assert_eq!(answers(Code::NoNode), (true, false));
    assert_eq!(answers(Code::NodeExists), (false, true));
}

#[test]
fn last_attempt_does_not_hide_that_an_earlier_one_was_sent() {
    let after = |last: Error| {
        last.with_earlier_attempt(Some(Error::ConnectionLoss { sent: true, at: at() }))
    };
    let closed = after(Error::Closed { sent: false, at: at() });
    assert!(matches!(closed, Error::Closed { sent: true, .. }), "{closed:?}");
    let throttled = after(refused(Code::ThrottledOp));
    assert!(matches!(throttled, Error::ConnectionLoss { sent: true, .. }), "{throttled:?}");
    for code in [Code::OperationTimeout, Code::NoNode] {
        assert_eq!(after(refused(code)).code(), Some(code));
    }
}

#[test]
fn recipe_says_why_it_gave_up() {
    let cancelled = Error::Recipe { why: RecipeError::Cancelled, at: at() };
    assert_eq!(cancelled.recipe(), Some(&RecipeError::Cancelled));
    assert_eq!(refused(Code::NoNode).recipe(), None);
}

#[test]
fn only_what_is_no_longer_held_is_lost() {
    assert!(Error::Recipe { why: RecipeError::NotHeld, at: at() }.is_lost());
    assert!(!Error::Recipe { why: RecipeError::Cancelled, at: at() }.is_lost());
    for is_lost in [false, true] {
        let error =
            Error::Transaction { index: 0, code: Code::NoNode, at: at().with_hold_lost(is_lost) };
        assert_eq!(error.is_lost(), is_lost);
    }
}

#[test]
fn call_continues_in_the_background_unless_its_session_or_client_has_ended() {
    let applied = |error: Error| error.continued_in_background().applied();
    assert_eq!(applied(Error::Timeout { sent: false, at: at() }), Applied::Unknown);
    assert_eq!(applied(Error::SessionExpired { sent: false, at: at() }), Applied::No);
    assert_eq!(applied(Error::Closed { sent: false, at: at() }), Applied::No);
}

#[test]
fn error_that_is_moved_to_another_call_stays_unsure() {
    let moved = refused(Code::NoNode).mark_maybe_applied().with_at(At::new("acquire", "/lock"));
    assert_eq!(moved.to_string(), "acquire /lock: no node");
    assert_eq!(moved.applied(), Applied::Unknown);
}

#[test]
fn both_timeouts_and_nothing_else_count_as_a_timeout() {
    let at = || At::new("acquire", "/lock");
    let recipe = |why| Error::Recipe { why, at: at() };
    assert!(Error::Timeout { sent: false, at: at() }.is_timeout());
    assert!(recipe(RecipeError::TimedOut { awaited: "the lock" }).is_timeout());
    assert!(!recipe(RecipeError::Cancelled).is_timeout());
    assert!(!Error::ConnectionLoss { sent: false, at: at() }.is_timeout());
}

#[test]
fn refusal_keeps_the_identities_under_the_name_of_a_recipes_call() {
    let at = At::new("get_data", "/a").with_identities(" as digest:ann".into());
    let error = Error::Refused { code: Code::NoAuth, at }.with_at(At::new("open", "/a"));
    assert_eq!(error.to_string(), "open /a: not authorized as digest:ann");
}
