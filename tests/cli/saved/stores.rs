//! PKCS12 and JKS stores, encrypted keys, and where their passwords come from.

use super::{CONFIG, identities, run, secured, write};
use crate::support::certificates::{self, certificates};
use crate::terminal::Terminal;

const CLIENT: &str = "x509:CN=client";

/// `$TMP` also has `trust.p12`, `client.p12`, `encrypted`, and a file for each password.
fn with_stores() -> Terminal {
    let terminal = secured();
    let script = "echo zebra >zebra; echo 'tiger 1' >tiger
        openssl pkcs12 -export -nokeys -in ca -passout file:zebra -out trust.p12
        openssl pkcs12 -export -in both -name me -passout file:tiger -out client.p12
        openssl pkey -in key -aes256 -passout file:tiger -out encrypted";
    certificates::run(&terminal.directory, script);
    terminal
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn passwords_come_from_files_pipes_or_the_environment() {
    let terminal = with_stores();
    write(&terminal, "windows", "\u{feff}tiger 1\r\n");
    for line in [
        "zkctl --ca trust.p12 --ca-password-file zebra --cert client.p12 --cert-password-file=~/tiger",
        "zkctl --ca ca --cert client.p12 --cert-password-file windows",
        "ZKCTL_CA_PASSWORD=zebra ZKCTL_CERT_PASSWORD='tiger 1' zkctl --ca trust.p12 --cert client.p12",
        "ZKCTL_CERT_PASSWORD=old zkctl --ca ca --cert client.p12 --cert-password-file tiger",
        "ZKCTL_KEY_PASSWORD='tiger 1' zkctl --ca ca --cert cert --key encrypted",
        "cat tiger | zkctl --ca ca --cert cert --key encrypted --key-password-file /dev/stdin",
    ] {
        assert_eq!(identities(&terminal, &format!("{line} whoami")), CLIENT, "{line}");
    }
    // Two clients, and one pipe.
    let line = r#"mkfifo pipe; cat tiger >pipe & printf "connect $OTHER\nwhoami\n" |
        timeout 100 zkctl --ca ca --cert client.p12 --cert-password-file pipe shell"#;
    assert_eq!(identities(&terminal, line), CLIENT);
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn passwords_and_alias_of_a_profile_belong_to_its_files() {
    let terminal = with_stores();
    let profile = "default = 'p'\n[profile.p]\nca = 'trust.p12'\nca_password_file = 'zebra'\n\
        cert = 'client.p12'\ncert-password-file = '~/tiger'\ncert_alias = 'me'";
    write(&terminal, CONFIG, profile);
    assert_eq!(identities(&terminal, "ZKCTL_CERT_PASSWORD=old zkctl whoami"), CLIENT);
    let renewed = certificates().client_renewed.both.display();
    assert_eq!(identities(&terminal, &format!("zkctl --cert {renewed} whoami")), "x509:CN=renewed");
    let said = run(&terminal, "zkctl --cert-alias you whoami");
    assert!(said.contains(r#"no key with the alias "you", only ["me"]"#), "{said}");
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn message_names_the_file_and_the_option() {
    let terminal = with_stores();
    for (options, expected) in [
        (
            "--ca trust.p12",
            "trust.p12: the store is protected, and no password is given (see --ca-p",
        ),
        ("--ca trust.p12 --ca-password-file tiger", "trust.p12: the password is wrong"),
        ("--ca trust.p12 --ca-password-file none", "none: No such file"),
        ("--ca cert", "not signed by a trusted CA: see --ca"),
    ] {
        let said = run(&terminal, &format!("zkctl {options} whoami"));
        assert!(said.contains(expected) && !said.contains("tiger"), "{options}: {said}");
    }
}
