//! `zookeeper_init_sasl`, and the lists of callbacks for it.

use crate::programs;
use crate::support::kerberos::with_kdc;
use crate::support::process::test_name;
use crate::support::server::{Options, Server, temporary_directory};

/// One test, so that the cases share a server.
#[test]
fn password_logs_in() {
    let server = Server::with(&Options::new().sasl());
    let directory = temporary_directory();
    let case = |case| {
        programs::case("sasl", case, &server.connect_string(), &directory.display().to_string())
    };
    case("password_is_the_first_line_of_a_file");
    case("password_file_is_decrypted_by_the_program");
    case("program_has_callbacks_of_its_own");
    case("without_parameters_nobody_logs_in");
    case("wrong_arguments_are_errors");

    let log = case("wrong_password_ends_the_handle");
    assert!(log.contains("rejected the user `bob` or the password"), "not in the log:\n{log}");
    let log = case("other_logins_are_unimplemented");
    for reason in ["SCRAM-SHA-256", "cannot act as", "SASL_CB_PASS", "SASL_CB_AUTHNAME"] {
        assert!(log.contains(reason), "{reason} is not in the log:\n{log}");
    }
    std::fs::remove_dir_all(directory).expect("our own directory");
}

#[test]
fn kerberos_ticket_logs_in() {
    with_kdc(test_name!("kerberos_ticket_logs_in"), "1d", |kdc| {
        let server = Server::with(&Options::new().kerberos(kdc));
        kdc.kinit("alice");
        programs::case("sasl", "kerberos_ticket_logs_in", &server.connect_string(), "");
    });
}
