//! Wrong passwords, unknown ciphers and damaged files.

use std::fs;
use std::path::PathBuf;

use zookeeper_blocking::{Tls, TlsPassword, Verify};

use super::{encrypted, exported, made, start, store, with_keys};

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn error_names_the_file_and_the_cause_but_no_password() {
    let check = |file: &PathBuf, tls: Tls, cause: &str| {
        let why = start(tls).expect_err(cause);
        assert!(why.contains(&format!("{}: ", file.display())) && why.contains(cause), "{why}");
        assert!(!why.contains("tiger"), "{why}");
    };
    let legacy = "-provider legacy -provider default";
    for (file, password, cause) in [
        (store("client.jks"), "tiger3", "the password is wrong"),
        (store("client.jks"), "", "the private key is encrypted, and no password is given"),
        (store("several.p12"), "tiger3", "the password is wrong"),
        (store("several.p12"), "", "the store is protected, and no password is given"),
        (
            store("keypass.jks"),
            "tiger1",
            "alias \"client\": the password of the private key is wrong",
        ),
        (store("trust.jks"), "zebra1", "the store has no private key"),
        (store("client.jceks"), "tiger1", "JCEKS is not supported"),
        (store("client.jks"), &"tiger".repeat(205), "more than 1024 bytes"),
        (exported("-nomac -certpbe AES-256-CBC"), "tiger3", "the password is wrong"),
        (exported("-nocerts"), "tiger1", "the private key has no certificate"),
        (exported("-macalg sha224"), "tiger1", "the MAC 2.16.840.1.101.3.4.2.4 is not"),
        (exported(&format!("-keypbe PBE-SHA1-RC4-128 {legacy}")), "tiger1", "the cipher 1.2."),
        (encrypted("pkcs8 -topk8"), "tiger3", "line 1: the password of the private key is wrong"),
        (encrypted("ec -aes128"), "tiger3", "line 1: the password of the private key is wrong"),
        (encrypted("ec -camellia128"), "tiger1", "the cipher CAMELLIA-128-CBC is not supported"),
        (encrypted("pkcs8 -topk8 -scrypt"), "tiger1", "the key derivation 1.3.6.1.4.1.11591.4.11"),
        (made("printf '\\376\\355\\376\\355\\0\\0\\0\\2\\177\\377\\377\\377' >out"), "", "cut off"),
    ] {
        check(&file, with_keys(&file).identity_password(password), cause);
    }
    // The certificate of a key is not trusted.
    for file in [store("client.jks"), exported("")] {
        check(&file, Tls::new().ca_file(&file).ca_password("tiger1"), "no trusted certificate");
    }
    let file = store("client.jks");
    let missing = TlsPassword::file("/no/such/password");
    check(&file, with_keys(&file).identity_password(missing), "password file /no/such/password");
    check(&file, with_keys(&file).identity_alias("you"), "alias \"you\", only [\"client\"]");
    check(&file, with_keys(&file).identity_files(store("client.pem"), &file), "named for both");
    let file = store("client.pem");
    check(&file, with_keys(&file).identity_alias("client"), "the file is no store");
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn huge_iteration_count_is_refused_before_the_work() {
    let mut bytes = fs::read(exported("-iter 40000")).expect("a store");
    // The count of the MAC ends the file, and has three bytes.
    let at = bytes.len() - 3;
    assert_eq!(bytes[at..], 40_000_u32.to_be_bytes()[1..]);
    bytes[at] = 0x7f;
    let why = start(of_bytes(&bytes)).expect_err("too many");
    assert!(why.contains("more than 5000000 iterations"), "{why}");
}

fn of_bytes(bytes: &[u8]) -> Tls {
    Tls::new().verify(Verify::Pinned(Vec::new())).identity_pem(bytes).identity_password("tiger1")
}

/// Returns the bytes cut off at each length, and with each byte changed.
fn damaged(bytes: &[u8]) -> impl Iterator<Item = (usize, Vec<u8>)> {
    (0..bytes.len()).flat_map(|at| {
        let mut changed = bytes.to_vec();
        changed[at] ^= [0x01, 0x80, 0xff, 0x20, 0x04][at % 5];
        [(at, bytes[..at].to_vec()), (at, changed)]
    })
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn store_with_a_checksum_is_refused_after_any_damage() {
    let leaf = "(openssl pkey -in in; openssl x509 -in in) >leaf";
    let export = "openssl pkcs12 -export -in leaf -out out -passout pass:tiger1 -iter 2";
    for file in [store("client.jks"), made(&format!("{leaf}; {export}"))] {
        let bytes = fs::read(&file).expect("a store");
        start(of_bytes(&bytes)).expect("whole");
        let taken = damaged(&bytes).filter(|(_, bytes)| start(of_bytes(bytes)).is_ok());
        // The MAC of PKCS12 does not cover the tags and the parameters around the content.
        let is_covered = |at: &usize| bytes[0] == 0xfe || (30..bytes.len() - 70).contains(at);
        let taken: Vec<_> = taken.map(|(at, _)| at).filter(is_covered).collect();
        assert_eq!(taken, [0; 0], "{}", file.display());
    }
}

/// No checksum stops these bytes before they reach the ciphers and the certificates.
#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn damage_without_a_checksum_causes_no_panic() {
    let leaf = "(openssl pkey -in in; openssl x509 -in in) >leaf";
    let export = "openssl pkcs12 -export -in leaf -out out -passout pass:tiger1 -iter 2 -nomac";
    let pem = |command| {
        format!("(openssl {command} -in in -passout pass:tiger1; openssl x509 -in in) >out")
    };
    let mut causes = String::new();
    for script in [
        format!("{export} -certpbe NONE -keypbe NONE"),
        format!("{export} -certpbe AES-256-CBC"),
        format!("{export} -legacy -certpbe PBE-SHA1-RC2-40"),
        pem("ec -des3"),
        pem("pkcs8 -topk8 -iter 2"),
    ] {
        let bytes = fs::read(made(&format!("{leaf}; {script}"))).expect("a file");
        start(of_bytes(&bytes)).expect("whole");
        causes.extend(damaged(&bytes).filter_map(|(_, bytes)| start(of_bytes(&bytes)).err()));
    }
    let bytes = fs::read(store("clients.jks")).expect("a store");
    causes.extend(damaged(&bytes).filter_map(|(_, bytes)| start(Tls::new().ca_pem(bytes)).err()));
    for cause in ["cut off", "is not supported", "password", "cannot be used"] {
        assert!(causes.contains(cause), "{cause}");
    }
    assert!(!causes.contains("tiger"));
}
