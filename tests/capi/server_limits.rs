//! Calls that would harm the servers, or publish a password.

use crate::programs::{case, case_with};
use crate::support::server::{Options, Server};

const PROGRAM: &str = "server_limits";

#[test]
fn too_many_ephemeral_nodes_are_refused_and_the_log_names_the_variable() {
    let server = Server::start();
    for merges in ["0", "1"] {
        let variables = [("ZOO_MERGE_READS", merges)];
        let said =
            case_with(&variables, PROGRAM, "creates_ephemerals", &server.connect_string(), "209");
        assert!(
            said.contains("too many ephemeral") && said.contains("ZOO_JUTE_MAXBUFFER"),
            "{said}"
        );
    }
    server.restart();
}

#[test]
fn variable_raises_the_limit() {
    let server = Server::with(&Options::new().flag("-Djute.maxbuffer=0x200000"));
    for bytes in ["2097152", "0x200000"] {
        let variables = [("ZOO_JUTE_MAXBUFFER", bytes)];
        case_with(&variables, PROGRAM, "creates_ephemerals", &server.connect_string(), "419");
    }
    let variables = [("ZOO_JUTE_MAXBUFFER", "2M")];
    let said = case_with(&variables, PROGRAM, "gets_no_handle", &server.connect_string(), "");
    assert!(said.contains("ZOO_JUTE_MAXBUFFER must be a number of bytes"), "{said}");
}

#[test]
fn transaction_whose_record_would_be_too_long_is_refused() {
    let server = Server::start();
    let said = case(PROGRAM, "long_record_is_refused", &server.connect_string(), "");
    assert!(said.contains("ZOO_JUTE_MAXBUFFER"), "{said}");
}

#[test]
fn credential_without_a_colon_reaches_no_acl() {
    let server = Server::start();
    case(PROGRAM, "credential_without_a_colon_reaches_no_acl", &server.connect_string(), "");
}
