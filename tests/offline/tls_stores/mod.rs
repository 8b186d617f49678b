//! Stores that the client reads or refuses when it starts. `Write.java` has written the two files.

use std::fs;
use std::path::{Path, PathBuf};

use zookeeper_blocking::{Client, ClientBuilder, Tls};

use crate::support::certificates::{certificates, run};
use crate::support::ports;
use crate::support::server::temporary_directory;

fn stored(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/offline/tls_stores").join(name)
}

/// Returns the file `out` that a script makes.
fn made(script: &str) -> PathBuf {
    let home = temporary_directory();
    run(&home, script);
    home.join("out")
}

/// Returns a store of OpenSSL with the client's key, and with the empty password.
fn exported(options: &str) -> PathBuf {
    let pair = certificates().client.both.display();
    made(&format!("openssl pkcs12 -export -in {pair} -out out -passout pass: {options}"))
}

fn with_keys(file: &Path) -> Tls {
    Tls::new().ca_file(&certificates().ca).identity_files(file, file)
}

/// Starts a client for a port that never answers, so that it only reads the files.
fn start(configure: impl FnOnce(ClientBuilder) -> ClientBuilder) -> Result<(), String> {
    let listener = ports::listen();
    let builder = Client::builder(&format!("127.0.0.1:{}", ports::port_of(&listener)));
    configure(builder).start().map(drop).map_err(|error| error.to_string())
}

fn open(tls: Tls) -> Result<(), String> {
    start(|builder| builder.tls(tls))
}

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn empty_password_opens_stores_in_both_encodings() {
    assert_eq!(open(with_keys(&exported("-legacy"))), Ok(()));
    assert_eq!(open(with_keys(&stored("key.p12"))), Ok(()));
    assert_eq!(open(Tls::new().ca_file(stored("trust.p12"))), Ok(()));

    let why = open(with_keys(&stored("key.p12")).identity_password("tiger")).expect_err("wrong");
    assert!(why.contains("the password is wrong"), "{why}");
}

/// Only a Java configuration verifies the MAC of a store without a password.
#[cfg(all(feature = "sasl", feature = "gssapi"))]
#[test]
fn mac_is_verified_with_the_empty_password_that_has_no_bytes() {
    let home = temporary_directory();
    let store = home.join("trust.p12");
    let properties = home.join("client.properties");
    let text = format!(
        "zookeeper.client.secure=true\nzookeeper.ssl.trustStore.location={}",
        store.display()
    );
    fs::write(&properties, text).expect("our own directory");
    let open = |bytes: &[u8]| {
        fs::write(&store, bytes).expect("our own directory");
        start(|builder| builder.java_config(&properties, "").expect("a valid file"))
    };
    let mut bytes = fs::read(stored("trust.p12")).expect("a store");
    assert_eq!(open(&bytes), Ok(()));

    // The MAC's salt and its count of four bytes end the file.
    let in_salt = bytes.len() - 5;
    bytes[in_salt] ^= 1;
    let why = open(&bytes).expect_err("the MAC is wrong");
    assert!(why.contains("the store is protected"), "{why}");
}

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn error_for_pbmac1_names_it_and_another_mac() {
    const SHA_256: [u8; 9] = [0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2, 1];
    const PBMAC1: [u8; 9] = [0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 5, 14];
    // OpenSSL before 3.4 cannot write PBMAC1, so the test replaces the MAC's identifier.
    let file = exported("-macalg sha256");
    let mut bytes = fs::read(&file).expect("a store");
    let at = bytes.windows(9).rposition(|part| part == SHA_256).expect("a MAC");
    bytes[at..at + 9].copy_from_slice(&PBMAC1);
    fs::write(&file, bytes).expect("our own directory");
    let why = open(with_keys(&file).identity_password("tiger")).expect_err("not supported");
    assert!(why.contains("the MAC PBMAC1 is not supported") && why.contains("-macalg"), "{why}");
}

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn error_for_an_unsupported_key_names_the_supported_keys() {
    for kind in ["rsa:2560", "rsa-pss", "ec -pkeyopt ec_paramgen_curve:P-521"] {
        let file =
            made(&format!("openssl req -x509 -newkey {kind} -nodes -subj /CN=a -keyout - >out"));
        let why = open(with_keys(&file)).expect_err(kind);
        assert!(why.contains("2048, 3072 or 4096 bits") && !why.contains("unexpected"), "{why}");
    }
}
