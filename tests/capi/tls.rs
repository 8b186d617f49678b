//! `zookeeper_init_ssl`, which Debian's build of Apache's library does not have.

use std::path::Path;

use crate::programs;
use crate::support::certificates::{Identity, certificates, run};
use crate::support::ports;
use crate::support::server::{Options, Server, temporary_directory};

/// Returns the argument of the function.
fn files(ca: &Path, client: Option<&Identity>) -> String {
    let ca = ca.display();
    match client {
        None => ca.to_string(),
        Some(Identity { certificate, key, .. }) => {
            format!("{ca},{},{}", certificate.display(), key.display())
        }
    }
}

fn connects(server: &Options, files: &str) {
    let server = Server::with(server);
    programs::case("tls", "connects", &server.connect_string(), files);
}

#[test]
fn handle_connects_over_tls() {
    connects(&Options::new().tls(), &files(&certificates().ca, None));
}

#[test]
fn server_gets_the_certificate_of_the_program() {
    let (server, all) = (Server::with(&Options::new().mtls()), certificates());
    for client in [&all.client, &all.client_version_1] {
        let files = format!("{},password", files(&all.ca, Some(client)));
        programs::case("tls", "connects", &server.connect_string(), &files);
    }
}

#[test]
fn passwords_open_encrypted_keys_and_stores() {
    let (home, all) = (temporary_directory(), certificates());
    let (ca, client) = (all.ca.display(), all.client.both.display());
    let script = format!(
        "cp {ca} ca.crt; cp {client} client.crt
        openssl pkey -in client.crt -aes256 -passout pass:tiger -out client.key
        openssl pkcs12 -export -nokeys -in ca.crt -passout pass:zebra -out trust.p12
        openssl pkcs12 -export -in client.crt -name me -passout pass:tiger -out client.p12
        ${{JAVA_HOME:+$JAVA_HOME/bin/}}keytool -importkeystore -srckeystore client.p12 -srcstorepass tiger \
            -alias me -destkeystore client.jks -deststoretype JKS -deststorepass tigers -destkeypass pandas"
    );
    run(&home, &script);
    let server = Server::with(&Options::new().mtls().client_auth("want"));
    let case = |name, files: &str| {
        let files = files.replace('@', &format!("{}/", home.display()));
        programs::case("tls", name, &server.connect_string(), &files)
    };
    for files in [
        "@ca.crt,@client.crt,@client.key,tiger",
        "@trust.p12,@client.p12,@client.p12,tiger,zebra",
        "@trust.p12,@client.jks,@client.jks,tigers,zebra,pandas",
        "@trust.p12,zebra",
    ] {
        case("connects", files);
    }
    for (files, expected) in [
        ("@ca.crt,@client.crt,@client.key,tigress", "client.key: line 1: the password of the"),
        ("@ca.crt,@client.jks,@client.jks,tigers", "alias \"me\": the password of the"),
        ("@trust.p12,tiger", "trust.p12: the password is wrong"),
        ("@ca.crt,@client.p12,tiger", "client.p12: a store has both"),
    ] {
        let said = case("gets_no_handle", files);
        assert!(
            said.contains(expected) && !said.contains("tiger") && !said.contains("tigress"),
            "{files}:\n{said}"
        );
    }
}

#[test]
fn log_says_what_to_do_about_a_server_certificate_of_version_1() {
    let server = Server::with(&Options::new().tls().identity(&certificates().server_version_1));
    let files = files(&certificates().ca, None);
    let said = programs::case("tls", "never_connects", &server.connect_string(), &files);
    assert!(said.contains("X.509 version 1") && said.contains("-extfile"), "{said}");
}

#[test]
fn certificate_for_another_name_is_refused_unless_the_variable_allows_it() {
    let server = Server::with(&Options::new().tls().identity(&certificates().server_wrong_name));
    let at = server.connect_string();
    let files = files(&certificates().ca, None);
    let said = programs::case("tls", "never_connects", &at, &files);
    let first_line = said.lines().next().unwrap_or_default();
    assert!(first_line.contains("is only valid for"), "{said}");
    assert!(first_line.contains("set ZOO_VERIFY_HOSTNAME=0"), "{said}");
    programs::case_with(&[("ZOO_VERIFY_HOSTNAME", "0")], "tls", "connects", &at, &files);
}

#[test]
fn certificate_with_only_a_common_name_is_accepted_for_that_name() {
    let server = Server::with(&Options::new().tls().identity(&certificates().server_common_name));
    let files = files(&certificates().ca, None);
    programs::case("tls", "connects", &format!("localhost:{}", server.port()), &files);
    let said = programs::case("tls", "never_connects", &server.connect_string(), &files);
    assert!(said.contains("localhost") && said.contains("ZOO_VERIFY_HOSTNAME"), "{said}");
}

#[test]
fn self_signed_server_is_accepted_only_if_its_certificate_is_given() {
    let all = certificates();
    let server = Server::with(&Options::new().tls().identity(&all.server_self_signed));
    let at = format!("localhost:{}", server.port());
    programs::case("tls", "connects", &at, &files(&all.server_self_signed.certificate, None));
    let said = programs::case("tls", "never_connects", &at, &files(&all.ca, None));
    assert!(said.contains("itself in the file of the trusted CAs"), "{said}");
}

#[test]
fn certificate_of_another_ca_is_refused_and_the_log_says_why() {
    let server = Server::with(&Options::new().tls());
    let files = files(&certificates().other_ca, None);
    let said = programs::case("tls", "never_connects", &server.connect_string(), &files);
    assert!(said.contains("certificate"), "not in the log:\n{said}");
}

#[test]
fn missing_file_is_an_error_and_named_in_the_log() {
    let client = &certificates().client;
    let client = Identity { key: "/no/such/client.key".into(), ..client.clone() };
    let no_key = files(&certificates().ca, Some(&client));
    let listener = ports::listen();
    let at = format!("127.0.0.1:{}", ports::port_of(&listener));
    for (files, missing) in [("/no/such/ca.crt", "ca.crt"), (&no_key, "client.key")] {
        let said = programs::case("tls", "gets_no_handle", &at, files);
        assert!(said.contains(&format!("/no/such/{missing}")), "not in the log:\n{said}");
    }
}

#[test]
fn wrong_arguments_are_errors() {
    let listener = ports::listen();
    let at = format!("127.0.0.1:{}", ports::port_of(&listener));
    programs::case("tls", "wrong_arguments_are_errors", &at, "");
}
