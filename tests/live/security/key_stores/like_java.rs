//! `java_config` and Apache's Java client, with the same files and the same servers.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use zookeeper_blocking::Tls;

use super::{CLIENT, SOURCES, java, output, serving, store};
use crate::security::{builder, builder_at, identities, refused};
use crate::support::certificates::{certificates, run};
use crate::support::kerberos::{Kdc, with_kdc_and};
use crate::support::process::test_name;
use crate::support::server::{Options, Server, temporary_directory};

/// A name, the properties, the JAAS module with its options, and the identity or [`REFUSED`]. In the
/// files, `@` stands for the directory of the stores.
type Case = (&'static str, String, String, &'static str);

const REFUSED: &str = "refused";
const SECURE: &str = "zookeeper.client.secure=true";

fn ssl(settings: &str) -> String {
    settings.split(' ').fold(SECURE.into(), |lines, one| format!("{lines}\nzookeeper.ssl.{one}"))
}

/// For a server with passwords, whose certificate both clients trust by default.
fn with_passwords() -> Vec<Case> {
    let digest = "org.apache.zookeeper.server.auth.DigestLoginModule required";
    let plain = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    let bob = r#"username="bob" password="bob-secret""#;
    let login = |name, module| (name, String::new(), module, "sasl:bob");
    let beside = |name, line: &str| (name, line.into(), String::new(), "");
    let tls = |name, settings: &str, expected| (name, ssl(settings), String::new(), expected);
    let keys = |name, file: &str, more: &str, expected| {
        tls(name, &format!("keyStore.location=@{file} keyStore.password=tiger1{more}"), expected)
    };
    let ciphers = "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256";
    vec![
        login("DigestLoginModule", format!("{digest} {bob}")),
        login("Kafka's PlainLoginModule", format!("{plain} {bob}")),
        login("a comment right after a word", format!("{digest} debug=true// for now\n{bob}")),
        tls("an empty key store", "keyStore.location=", ""),
        tls("an empty trust store", "trustStore.location=", ""),
        tls("a setting of the quorum", "quorum.hostnameVerification=true", ""),
        beside("the server's section", "zookeeper.sasl.serverconfig=Server"),
        beside("no reverse lookup", "zookeeper.sasl.client.allowReverseDnsLookup=false"),
        beside("a surrogate pair", r"app.title=\ud83d\ude00"),
        beside("a host named zookeeper", "app.servers=zk1.example, zookeeper.example"),
        tls("JKS without its password", "trustStore.location=@trust.jks", REFUSED),
        tls("some unknown ciphers", &format!("ciphersuites={ciphers}"), ""),
        tls("JKS", "trustStore.location=@trust.jks trustStore.password=zebra1", ""),
        tls("PKCS12", "trustStore.location=@trust.p12 trustStore.password=zebra1", ""),
        tls("a wrong password", "trustStore.location=@trust.jks trustStore.password=no", REFUSED),
        tls("other CAs", "trustStore.location=@clients.jks trustStore.password=changeit", REFUSED),
        tls(
            "a key as a CA",
            "trustStore.location=@server.jks trustStore.password=changeit",
            REFUSED,
        ),
        keys("a key in JKS", "client.jks", "", CLIENT),
        keys("a key in PKCS12", "client.p12", "", CLIENT),
        keys("a key of Java 8", "java8.p12", "", CLIENT),
        keys("JKS said to be PKCS12", "client.jks", " keyStore.type=PKCS12", CLIENT),
        keys("PKCS12 said to be JKS", "client.p12", " keyStore.type=JKS", CLIENT),
        keys("an encrypted key", "encrypted.pem", "", CLIENT),
        keys("several keys in JKS", "several.jks", "", "x509:CN=suitable"),
        keys("several keys in PKCS12", "several.p12", "", "x509:CN=suitable"),
        keys("a password file", "client.jks", "0 keyStore.passwordPath=@password", CLIENT),
    ]
}

/// For a server with Kerberos, whose certificate has only a common name.
fn with_kerberos(kdc: &Kdc) -> Vec<Case> {
    let login = |name, options: &str, user, expected| {
        let module = "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true";
        (name, String::new(), format!("{module} {options} principal={user}"), expected)
    };
    let alice = kdc.keytab("alice").display().to_string();
    let trust = ssl("trustStore.location=@trust.jks trustStore.password=zebra1");
    vec![
        login("keyTab with FILE:", &format!("keyTab=\"FILE:{alice}\""), "alice", "sasl:alice"),
        login("a ticket, no keytab", "useTicketCache=true keyTab=\"/no/such\"", "bob", "sasl:bob"),
        login(
            "a keytab, no ticket",
            &format!("useTicketCache=true keyTab=\"{alice}\""),
            "alice",
            "sasl:alice",
        ),
        ("a common name", trust, String::new(), ""),
    ]
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn same_files_give_the_same_identity() {
    const NAME: &str = test_name!("same_files_give_the_same_identity");
    let system = || vec![("SSL_CERT_FILE", OsString::from(store("server.crt")))];
    with_kdc_and(NAME, "1d", system, |kdc| {
        let system = PathBuf::from(std::env::var_os("SSL_CERT_FILE").expect("as set above"));
        let stores = system.parent().expect("a directory");
        let script = "echo tiger1 >password; sed -n '/BEGIN CERT/,/END CERT/p' client.pem >encrypted.pem
            openssl pkcs8 -topk8 -v1 PBE-SHA1-3DES -in client.pem -passout file:password >>encrypted.pem";
        run(stores, script);
        kdc.kinit("bob");
        let first = Server::with(&serving(stores, "server.jks").sasl());
        let second = Server::with(&serving(stores, "named.jks").kerberos(kdc));
        let cases = with_passwords().into_iter().map(|case| (first.port(), case));
        let cases = cases.chain(with_kerberos(kdc).into_iter().map(|case| (second.port(), case)));

        let (home, mut java) = (temporary_directory(), java_client(&first, stores));
        let mut results = Vec::new();
        for (number, (port, (name, properties, module, expected))) in cases.enumerate() {
            let write = |kind: &str, text: String| {
                let file = home.join(format!("{number}.{kind}"));
                fs::write(&file, text).expect("our own directory");
                file
            };
            let properties =
                write("properties", properties.replace('@', &format!("{}/", stores.display())));
            let jaas = match module.as_str() {
                "" => PathBuf::new(),
                _ => write("jaas", format!("Client {{\n{module};\n}};\n")),
            };
            let hosts = format!("localhost:{port}");
            java.arg(&hosts).arg(&properties).arg(&jaas);
            let client = builder_at(&hosts).java_config(properties, jaas).expect(name).connect();
            let ours =
                client.as_ref().map_or_else(|_| REFUSED.into(), |zk| identities(zk).join(" "));
            assert_eq!(ours, expected, "{name}: {:?}", client.err());
            results.push((name, ours));
        }
        let said = output(&mut java);
        let of_java: Vec<_> = said.lines().filter_map(|line| line.strip_prefix("=> ")).collect();
        assert_eq!(of_java.len(), results.len(), "{said}");
        let differences: Vec<_> =
            results.iter().zip(of_java).filter(|((_, ours), theirs)| ours != theirs).collect();
        assert!(differences.is_empty(), "ours and Java's: {differences:#?}");
    });
}

/// Returns the command for `JavaClient.java`, with the client of the server's release.
fn java_client(server: &Server, stores: &Path) -> std::process::Command {
    let command = fs::read_to_string(server.log_path().with_file_name("command")).expect("a file");
    let jars = command.lines().skip_while(|word| *word != "-cp").nth(1).expect("a class path");
    let classes = temporary_directory();
    // Like Kafka's, it has a user name and a password, and no principal.
    let module = "package org.apache.kafka.common.security.plain;
        public class PlainLoginModule extends org.apache.zookeeper.server.auth.DigestLoginModule {}";
    let source = classes.join("PlainLoginModule.java");
    fs::write(&source, module).expect("our own directory");
    let mut javac = java();
    javac.args(["-m", "jdk.compiler/com.sun.tools.javac.Main", "-cp", jars, "-d"]).arg(&classes);
    output(javac.arg(source).arg(format!("{SOURCES}/JavaClient.java")));
    let mut java = java();
    java.args([
        "-Dzookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty",
        "-Dzookeeper.fips-mode=false",
        // As here. By default, 3.9.5 has only TLS 1.3, and refuses a list of ciphers of TLS 1.2.
        "-Dzookeeper.ssl.enabledProtocols=TLSv1.3,TLSv1.2",
        "-Djava.net.preferIPv4Stack=true",
        "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
        &format!("-Djava.security.krb5.conf={}", std::env::var("KRB5_CONFIG").expect("a KDC")),
        &format!("-Djavax.net.ssl.trustStore={}", stores.join("trust.jks").display()),
    ]);
    java.args(["-cp", &format!("{jars}:{}", classes.display()), "JavaClient"]);
    java
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn common_name_counts_only_with_java_config_and_for_the_right_host() {
    let (all, home) = (certificates(), temporary_directory());
    let (ca, key) = (all.ca.display(), all.ca.with_extension("key"));
    // The same CA, with a constraint that excludes the server.
    let script = format!(
        "echo 'nameConstraints=permitted;DNS:example.com' >extensions
        openssl x509 -in {ca} -signkey {} -extfile extensions -out constrained.crt",
        key.display()
    );
    run(&home, &script);
    let server = Server::with(&Options::new().tls().identity(&all.server_common_name));
    let with = |host: &str, ca: &Path| {
        let file = home.join("properties");
        let lines = format!("{SECURE}\nzookeeper.ssl.trustStore.location={}", ca.display());
        fs::write(&file, lines).expect("our own directory");
        builder_at(&format!("{host}:{}", server.port()))
            .java_config(file, "")
            .expect("a valid file")
    };
    with("LOCALHOST", &all.ca).connect().expect("its common name");
    for (builder, cause) in [
        (builder(&server).tls(Tls::new().ca_file(&all.ca)), "common name"),
        (with("127.0.0.1", &all.ca), "common name"),
        (with("localhost", &home.join("constrained.crt")), "common name"),
        (with("localhost", &all.other_ca), "not signed by a trusted CA"),
    ] {
        let error = refused(builder).to_string();
        assert!(error.contains(cause), "{error}");
    }
}
