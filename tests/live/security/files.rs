//! Certificate files that are replaced while the client runs.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use zookeeper_blocking::{Client, StateEvents, Tls};

use super::{at_port, identities, reconnected};
use crate::support::certificates::{Identity, certificates};
use crate::support::log_lines::log_to;
use crate::support::process::{alone, test_name};
use crate::support::proxy::Proxy;
use crate::support::server::{Options, Server, temporary_directory};

/// A client with files of its own, which it reads again after each cut.
struct Renewing {
    home: PathBuf,
    _server: Server,
    proxy: Proxy,
    client: Client,
    states: StateEvents,
}

impl Renewing {
    /// `place` puts the first certificate and its key where `client.crt` and `client.key` lead to.
    fn start(place: impl Fn(&Path, &Identity)) -> Self {
        let home = temporary_directory();
        place(&home, &certificates().client);
        let server = Server::with(&Options::new().mtls());
        let proxy = Proxy::start(server.address());
        let tls = Tls::new().ca_file(&certificates().ca);
        let tls = tls.identity_files(home.join("client.crt"), home.join("client.key"));
        let builder = at_port(proxy.address().port());
        let client = builder.tls(tls).connect().expect("a good certificate");
        let states = client.subscribe().expect("open");
        let new = Self { home, _server: server, proxy, client, states };
        assert_eq!(identities(&new.client), ["x509:CN=client"]);
        new
    }

    /// Whom the server takes the client for on its next connection.
    #[track_caller]
    fn identity_after_cut(&self) -> String {
        reconnected(&self.states, || self.proxy.cut());
        identities(&self.client).concat()
    }
}

fn copy(home: &Path, identity: &Identity) {
    fs::copy(&identity.certificate, home.join("client.crt")).expect("our own directory");
    fs::copy(&identity.key, home.join("client.key")).expect("our own directory");
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn files_are_used_again_once_they_fit_together() {
    alone(test_name!("files_are_used_again_once_they_fit_together"), || {
        let warnings = Arc::new(Mutex::new(0));
        let count = Arc::clone(&warnings);
        log_to(move |line| {
            let is_one = line.contains("the old certificates are still used");
            *count.lock().expect("no panic in here") += usize::from(is_one);
        });
        let renewing = Renewing::start(copy);
        let renewed = &certificates().client_renewed;
        let certificate = fs::read(&renewed.certificate).expect("ours");
        let steps: [(&str, &[u8], &str); 4] = [
            ("client.crt", &certificate[..certificate.len() / 2], "x509:CN=client"),
            ("client.crt", b"", "x509:CN=client"),
            // Whole, but of another generation than the key.
            ("client.crt", &certificate, "x509:CN=client"),
            ("client.key", &fs::read(&renewed.key).expect("ours"), "x509:CN=renewed"),
        ];
        for (step, (file, bytes, expected)) in steps.into_iter().enumerate() {
            fs::write(renewing.home.join(file), bytes).expect("our own directory");
            assert_eq!(renewing.identity_after_cut(), expected, "step {step}");
        }
        assert_eq!(*warnings.lock().expect("no panic in there"), 3, "one for each bad file");
    });
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn files_are_replaced_together_by_a_link() {
    // As Kubernetes does: client.crt is a link to ..data/client.crt, and ..data one to a directory.
    let generation = |home: &Path, name: &str, identity: &Identity| {
        fs::create_dir(home.join(name)).expect("our own directory");
        copy(&home.join(name), identity);
        symlink(name, home.join("..new")).expect("our own directory");
        fs::rename(home.join("..new"), home.join("..data")).expect("our own directory");
    };
    let renewing = Renewing::start(|home, identity| {
        generation(home, "..1", identity);
        for file in ["client.crt", "client.key"] {
            symlink(format!("..data/{file}"), home.join(file)).expect("our own directory");
        }
    });
    generation(&renewing.home, "..2", &certificates().client_renewed);
    assert_eq!(renewing.identity_after_cut(), "x509:CN=renewed");
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn old_identity_does_not_live_on_in_resumed_sessions() {
    let renewing = Renewing::start(copy);
    assert_eq!(renewing.identity_after_cut(), "x509:CN=client");
    copy(&renewing.home, &certificates().client_renewed);
    assert_eq!(renewing.identity_after_cut(), "x509:CN=renewed");
    assert_eq!(renewing.identity_after_cut(), "x509:CN=renewed");
}
