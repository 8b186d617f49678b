//! PKCS12 and JKS stores, and encrypted keys.
#![cfg(feature = "keystore")]

mod damaged;
mod like_java;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use zookeeper_blocking::{Client, Tls, TlsPassword};

use super::{at_port, builder, identities, reconnected, refused};
use crate::support::certificates::{certificates, run};
use crate::support::ports;
use crate::support::proxy::Proxy;
use crate::support::server::{Options, Server, temporary_directory};

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/live/security/key_stores");

/// Returns a file of `keytool.txt`, or `client.pem`, which has the content of `client.p12`.
fn store(name: &str) -> PathBuf {
    static HOME: OnceLock<PathBuf> = OnceLock::new();
    let home = HOME.get_or_init(|| {
        let (home, mut command) = (temporary_directory(), java());
        command.arg("--add-exports=java.base/sun.security.tools.keytool=ALL-UNNAMED");
        command.args(["Keytool.java", "keytool.txt"].map(|name| format!("{SOURCES}/{name}")));
        output(command.current_dir(&home));
        run(&home, "openssl pkcs12 -in client.p12 -passin pass:tiger1 -nodes -out client.pem");
        home
    });
    home.join(name)
}

fn java() -> Command {
    let home = std::env::var("JAVA_HOME").ok().filter(|home| !home.is_empty());
    let mut command = Command::new(home.map_or_else(|| "java".into(), |home| home + "/bin/java"));
    command.args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx256m"]);
    command
}

#[track_caller]
fn output(command: &mut Command) -> String {
    let output = command.output().expect("it starts");
    let [out, errors] = [&output.stdout, &output.stderr].map(|said| String::from_utf8_lossy(said));
    assert!(output.status.success(), "{out}\n{errors}");
    out.into()
}

/// Options for a server with this store in `home`. It asks for a certificate, but requires none.
fn serving(home: &Path, key_store: &str) -> Options {
    // Some files allow only TLS 1.2, which newer servers do not speak by default.
    let ciphers = "ssl.ciphersuites=TLS_AES_256_GCM_SHA384,TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,\
        TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384";
    let mut options = Options::new().mtls().client_auth("want").both_tls_versions().config(ciphers);
    for (kind, file) in [("keyStore", key_store), ("trustStore", "clients.jks")] {
        options = options
            .config(&format!("ssl.{kind}.location={}", home.join(file).display()))
            .config(&format!("ssl.{kind}.type=JKS"))
            .config(&format!("ssl.{kind}.password=changeit"));
    }
    options
}

fn server() -> &'static Server {
    static SERVER: OnceLock<Server> = OnceLock::new();
    SERVER.get_or_init(|| Server::with(&serving(&store(""), "server.jks")))
}

fn with_keys(file: &Path) -> Tls {
    Tls::new().ca_file(store("trust.jks")).identity_files(file, file).identity_password("tiger1")
}

#[track_caller]
fn known_as(tls: Tls) -> String {
    let shown = format!("{tls:?}");
    assert!(!shown.contains("tiger"), "{shown}");
    identities(&builder(server()).tls(tls).connect().expect(&shown)).concat()
}

/// Starts a client for a port that never answers, which only reads the files.
fn start(tls: Tls) -> Result<(), String> {
    let listener = ports::listen();
    let builder = Client::builder(&format!("127.0.0.1:{}", ports::port_of(&listener)));
    builder.tls(tls).start().map(drop).map_err(|error| error.to_string())
}

/// Returns the file `out` that a script makes from `in`, which is `client.pem`.
fn made(script: &str) -> PathBuf {
    let home = temporary_directory();
    fs::copy(store("client.pem"), home.join("in")).expect("our own directory");
    run(&home, script);
    home.join("out")
}

fn exported(options: &str) -> PathBuf {
    made(&format!("openssl pkcs12 -export -in in -out out -passout pass:tiger1 {options}"))
}

/// Returns the certificates, and the key as this command of `openssl` encrypts it.
fn encrypted(command: &str) -> PathBuf {
    let certificates = "sed -n '/BEGIN CERT/,/END CERT/p' in";
    made(&format!("(openssl {command} -in in -passout pass:tiger1; {certificates}) >out"))
}

const CLIENT: &str = "x509:CN=client";

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn stores_and_keys_of_openssl_are_read_with_each_cipher() {
    let stores = [
        "",
        "-legacy",
        "-legacy -certpbe PBE-SHA1-RC2-128 -macalg sha384",
        "-certpbe AES-128-CBC -keypbe AES-192-CBC -macalg sha512",
        "-certpbe NONE -keypbe NONE -nomac",
        "-noiter -nomaciter",
    ];
    let keys = [
        "pkcs8 -topk8",
        "pkcs8 -topk8 -v2 des3 -v2prf hmacWithSHA1",
        "pkcs8 -topk8 -v2 aes128 -v2prf hmacWithSHA384",
        "pkcs8 -topk8 -v2 aes256 -v2prf hmacWithSHA512",
        "pkcs8 -topk8 -v1 PBE-SHA1-3DES",
        "pkcs8 -topk8 -v1 PBE-MD5-DES -provider legacy -provider default",
        "ec -aes128",
        "ec -aes192",
        "ec -aes256",
        "ec -des3",
    ];
    for file in stores.map(exported).iter().chain(&keys.map(encrypted)) {
        assert_eq!(known_as(with_keys(file)), CLIENT);
    }
    for password in ["", "tigér 😀"] {
        let file = exported(&format!("-passout 'pass:{password}'"));
        assert_eq!(known_as(with_keys(&file).identity_password(password)), CLIENT, "{password}");
    }
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn rsa_keys_are_read() {
    let server = store("server.jks");
    start(with_keys(&server).identity_password("changeit")).expect("of keytool");
    let both = certificates().server.both.display();
    let script =
        format!("openssl rsa -traditional -aes256 -in {both} -passout pass:tiger1 -out out");
    let tls = with_keys(&server).identity_files(&certificates().server.certificate, made(&script));
    start(tls).expect("of OpenSSL");
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn key_may_have_a_password_of_its_own() {
    assert_eq!(known_as(with_keys(&store("keypass.jks")).key_password("tigér2")), CLIENT);
    assert_eq!(known_as(with_keys(&store("client.jks")).key_password("tigér2")), CLIENT);
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn alias_overrides_the_choice_of_the_key() {
    for file in ["several.jks", "several.p12"].map(store) {
        assert_eq!(known_as(with_keys(&file).identity_alias("Suitable")), "x509:CN=suitable");
        let builder = builder(server()).tls(with_keys(&file).identity_alias("expired"));
        let error = refused(builder).to_string();
        assert!(error.contains("does not accept the client's certificate"), "{error}");
    }
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn store_and_its_password_file_are_renewed_together() {
    let home = temporary_directory();
    let (file, password) = (home.join("store"), home.join("password"));
    let write = |file: &Path, bytes: &[u8]| fs::write(file, bytes).expect("our own directory");
    write(&file, &fs::read(exported("-passout pass:old")).expect("a store"));
    write(&password, b"old\n");
    let proxy = Proxy::start(server().address());
    let tls = with_keys(&file).identity_password(TlsPassword::file(&password));
    let client = at_port(proxy.address().port()).tls(tls).connect().expect("a good store");
    let states = client.subscribe().expect("open");
    let new = fs::read(store("several.p12")).expect("a store");
    let steps: [(&Path, &[u8], &str); 3] = [
        (&file, &new[..new.len() / 2], CLIENT),
        (&file, &new, CLIENT),
        (&password, b"tiger1", "x509:CN=suitable"),
    ];
    for (step, (file, bytes, expected)) in steps.into_iter().enumerate() {
        write(file, bytes);
        reconnected(&states, || proxy.cut());
        assert_eq!(identities(&client), [expected], "step {step}");
    }
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn whole_server_properties_of_kafka_are_taken() {
    let file = temporary_directory().join("server.properties");
    let (trust, keys) = (store("trust.p12"), store("keypass.jks"));
    let (trust, keys) = (trust.display(), keys.display());
    let properties = format!(
        "broker.id=0
        listeners=SSL://:9093
        ssl.keystore.location=/no/such/listener.jks
        listener.name.ssl.plain.sasl.jaas.config=a.PlainLoginModule required \\
            username=\"admin\" password=\"other\";
        zookeeper.connect=zk1.example:2281, zookeeper.example:2281/kafka
        zookeeper.connection.timeout.ms=18000
        zookeeper.set.acl=true
        zookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty
        zookeeper.ssl.client.enable=true
        zookeeper.ssl.protocol=TLSv1.2
        zookeeper.ssl.endpoint.identification.algorithm=HTTPS
        zookeeper.ssl.crl.enable=false
        zookeeper.ssl.ocsp.enable=false
        zookeeper.ssl.truststore.location={trust}
        zookeeper.ssl.truststore.password=zebra1
        zookeeper.ssl.truststore.type=PKCS12
        zookeeper.ssl.keystore.location={keys}
        zookeeper.ssl.keystore.password=tiger1
        zookeeper.ssl.key.password=tig\\u00e9r2"
    );
    fs::write(&file, properties).expect("our own directory");
    let client = builder(server()).java_config(file, "").expect("a valid file").connect();
    assert_eq!(identities(&client.expect("good stores")), [CLIENT]);
}
