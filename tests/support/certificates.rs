//! Certificates for TLS: good ones, and one for each reason to refuse one.
//!
//! `scripts/zk-certificates` creates the good ones, `certificates.sh` the others, which takes two
//! seconds. They are kept in `target/tmp` until one of the scripts changes, and each process gets a
//! copy.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use super::server::temporary_directory;

/// A certificate and its key, in PEM.
#[derive(Clone, Debug)]
pub struct Identity {
    pub certificate: PathBuf,
    pub key: PathBuf,
    /// Both in one file, as servers read them.
    pub both: PathBuf,
}

/// Servers' certificates are for `localhost` where nothing else is said, and not for `127.0.0.1`.
#[derive(Debug)]
pub struct Certificates {
    /// Signed all certificates that do not say otherwise.
    pub ca: PathBuf,
    pub other_ca: PathBuf,
    /// The revocation list of `ca`, with `server_revoked` in it.
    pub crl: PathBuf,

    /// For `localhost`, `127.0.0.1`, `::1`, `zk.test` and `zk_1`.
    pub server: Identity,
    /// `localhost` is its common name; it has no alternative names.
    pub server_common_name: Identity,
    pub server_expired: Identity,
    /// Names `ca` as its issuer, but another key signed it.
    pub server_forged: Identity,
    pub server_other_ca: Identity,
    pub server_revoked: Identity,
    /// By `openssl req -x509`, which marks it as a CA.
    pub server_self_signed: Identity,
    /// For `zk_1` only.
    pub server_underscore: Identity,
    /// Of X.509 version 1.
    pub server_version_1: Identity,
    /// For `elsewhere.test` only.
    pub server_wrong_name: Identity,

    /// `x509:CN=client`, like all others except `client_renewed`.
    pub client: Identity,
    pub client_expired: Identity,
    /// Its extended key usage is that of a server.
    pub client_for_servers: Identity,
    pub client_other_ca: Identity,
    /// `x509:CN=renewed`
    pub client_renewed: Identity,
    /// Of X.509 version 1.
    pub client_version_1: Identity,
}

/// The certificates of this process.
pub fn certificates() -> &'static Certificates {
    static CERTIFICATES: OnceLock<Certificates> = OnceLock::new();
    CERTIFICATES.get_or_init(|| {
        let home = home();
        let identity = |name: &str| Identity::at(home, name);
        Certificates {
            ca: home.join("ca.crt"),
            other_ca: home.join("other_ca.crt"),
            crl: home.join("crl.pem"),
            server: identity("server"),
            server_common_name: identity("server_common_name"),
            server_expired: identity("server_expired"),
            server_forged: identity("server_forged"),
            server_other_ca: identity("server_other_ca"),
            server_revoked: identity("server_revoked"),
            server_self_signed: identity("server_self_signed"),
            server_underscore: identity("server_underscore"),
            server_version_1: identity("server_version_1"),
            server_wrong_name: identity("server_wrong_name"),
            client: identity("client"),
            client_expired: identity("client_expired"),
            client_for_servers: identity("client_for_servers"),
            client_other_ca: identity("client_other_ca"),
            client_renewed: identity("client_renewed"),
            client_version_1: identity("client_version_1"),
        }
    })
}

/// A server's certificate made by Java's `keytool`: self-signed, but not marked as a CA. Takes a
/// second, and few tests need it.
pub fn keytool_certificate() -> &'static Identity {
    static IDENTITY: OnceLock<Identity> = OnceLock::new();
    IDENTITY.get_or_init(|| {
        run(
            home(),
            r"
            keytool=${JAVA_HOME:+$JAVA_HOME/bin/}keytool
            $keytool -genkeypair -keystore keytool.p12 -storetype PKCS12 -storepass changeit -alias zk \
                -keyalg EC -groupname secp256r1 -dname CN=localhost -ext san=dns:localhost,ip:127.0.0.1
            openssl pkcs12 -in keytool.p12 -passin pass:changeit -nokeys -out keytool.crt
            openssl pkcs12 -in keytool.p12 -passin pass:changeit -nocerts -nodes -out keytool.key
            cat keytool.crt keytool.key >keytool.pem
            ",
        );
        Identity::at(home(), "keytool")
    })
}

/// Returns a new CA, and its certificate for a server at `localhost` and 127.0.0.1. The arguments
/// are further options of `openssl req` for each of the two.
pub fn chain_with(ca_options: &str, server_options: &str) -> (PathBuf, Identity) {
    let home = temporary_directory();
    let script = format!(
        r"
        new='openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256'
        $new -subj /CN=ca -keyout ca.key -out ca.crt {ca_options}
        $new -subj /CN=server -keyout server.key -out server.crt -CA ca.crt -CAkey ca.key \
            -addext basicConstraints=CA:false -addext subjectAltName=DNS:localhost,IP:127.0.0.1 \
            {server_options}
        cat server.crt server.key >server.pem
        "
    );
    run(&home, &script);
    (home.join("ca.crt"), Identity::at(&home, "server"))
}

impl Identity {
    /// The SHA-256 of the certificate, as `openssl` prints it.
    pub fn fingerprint(&self) -> String {
        let mut command = Command::new("openssl");
        command.args(["x509", "-noout", "-fingerprint", "-sha256", "-in"]).arg(&self.certificate);
        let output = command.output().expect("openssl");
        String::from_utf8(output.stdout).expect("text")
    }

    /// The files `NAME.crt`, `NAME.key` and `NAME.pem` in a directory.
    pub fn at(home: &Path, name: &str) -> Self {
        let file = |ending| home.join(format!("{name}.{ending}"));
        Self { certificate: file("crt"), key: file("key"), both: file("pem") }
    }
}

/// The directory with everything; also what `scripts/zk-server` calls `ZK_CERTIFICATES`.
pub(super) fn home() -> &'static Path {
    static HOME: OnceLock<PathBuf> = OnceLock::new();
    HOME.get_or_init(|| {
        let home = temporary_directory();
        let script = format!(
            r#"
            sum=$(cat scripts/zk-certificates tests/support/certificates.sh | cksum | cut -d' ' -f1)
            kept=target/tmp/certificates-$sum
            mkdir -p "$(dirname "$kept")"
            exec 9>"$kept.lock"
            flock 9
            if [ ! -e "$kept" ]; then
                rm -rf "$kept.new"
                bash tests/support/certificates.sh "$kept.new"
                mv "$kept.new" "$kept"
            fi
            cp "$kept"/* '{}'
            "#,
            home.display()
        );
        run(crate::repository(), &script);
        home
    })
}

/// Runs a script in a directory.
pub fn run(directory: &Path, script: &str) {
    let mut command = Command::new("bash");
    command.args(["-ec", script]).current_dir(directory).stdin(Stdio::null());
    let output = command.output().expect("bash");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "no certificates to test with\n{said}");
}
