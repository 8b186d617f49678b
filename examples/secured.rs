//! Connects by TLS with a client certificate, logs in with a password, and creates a node for itself.
//!
//! Run it: `cargo run --features tls,sasl --example secured -- "$(scripts/zk-server start --mtls --sasl)"`

use zookeeper_blocking::{Acl, Client, CreateMode, Result, Sasl, Tls, op};

fn main() -> Result<()> {
    env_logger::init();
    let servers = std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:2181".into());
    // Where scripts/zk-server puts the certificates.
    let files = std::env::var("ZK_CERTIFICATES").unwrap_or_else(|_| ".zk/certificates".into());
    let tls = Tls::new()
        .ca_file(format!("{files}/ca.crt"))
        .identity_files(format!("{files}/client.crt"), format!("{files}/client.key"));
    let alice = Sasl::digest("alice", "alice-secret");
    let zk = Client::builder(&servers).tls(tls).sasl(alice).connect()?;

    for identity in zk.who_am_i()? {
        println!("the server knows me as {}:{}", identity.scheme, identity.user);
    }
    let mine = op::Create::new("/mine-").mode(CreateMode::EphemeralSequential);
    let mine = zk.call(mine.acl([Acl::creator_all()]))?;

    let stranger = Client::connect(&servers)?;
    println!("a stranger gets: {}", stranger.get_data(&mine.path).unwrap_err());
    zk.close()
}
// Output:
// the server knows me as x509:CN=client
// the server knows me as sasl:alice
// the server knows me as ip:127.0.0.1
// a stranger gets: get_data /mine-000000000…: not authorized without credentials
