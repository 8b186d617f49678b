//! A program with its own rustls, and only the feature `tls-no-provider`. `run` builds it.
//!
//! Arguments: the connect string, and the directory of `scripts/zk-certificates`.

use rustls::crypto::CryptoProvider;
use zookeeper_blocking::{Client, Tls};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<_> = std::env::args().collect();
    let [_, hosts, files] = arguments.as_slice() else { return Err("two arguments".into()) };
    let tls = Tls::new()
        .ca_file(format!("{files}/ca.crt"))
        .identity_files(format!("{files}/client.crt"), format!("{files}/client.key"));
    let connect = || Client::builder(hosts).tls(tls.clone()).connect();

    let error = connect().expect_err("no provider is installed yet").to_string();
    assert!(error.contains("install_default()"), "{error}");
    println!("ok  without a provider: {error}");

    // This panics if ring is enabled too. Otherwise it installs aws-lc-rs.
    #[allow(deprecated)]
    let _ = rustls::ClientConfig::builder();
    let is_fips = CryptoProvider::get_default().ok_or("no provider")?.fips();
    assert_eq!(is_fips, cfg!(feature = "fips"));
    println!("ok  the program's own rustls works; FIPS: {is_fips}");

    let known = connect()?.who_am_i()?;
    assert!(known.iter().any(|id| id.scheme == "x509" && id.user == "CN=client"), "{known:?}");
    println!("ok  the server knows the client by its certificate");
    Ok(())
}
