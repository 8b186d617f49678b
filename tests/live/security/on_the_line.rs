//! What an eavesdropper can read on the connection, with and without TLS.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

use zookeeper_blocking::{Client, CreateMode, Sasl, Tls};

use crate::fixtures::clients::patience;
use crate::support::certificates::certificates;
use crate::support::ports;
use crate::support::server::{Options, Server};

type Heard = Arc<Mutex<Vec<u8>>>;

/// Passes one connection on to `target`, and keeps all of its bytes.
fn listen_in(target: SocketAddr) -> (String, Heard) {
    let (listener, heard) = (ports::listen(), Heard::default());
    let at = format!("localhost:{}", ports::port_of(&listener));
    let book = heard.clone();
    thread::spawn(move || {
        let (client, _) = listener.accept().expect("a client");
        let server = TcpStream::connect(target).expect("a server");
        let copy = |mut from: TcpStream, mut to: TcpStream, book: Heard| {
            thread::spawn(move || {
                let mut bytes = [0; 4096];
                while let Ok(n @ 1..) = from.read(&mut bytes) {
                    book.lock().expect("no panic").extend_from_slice(&bytes[..n]);
                    if to.write_all(&bytes[..n]).is_err() {
                        break;
                    }
                }
                let _ = to.shutdown(std::net::Shutdown::Both);
            })
        };
        let again = |stream: &TcpStream| stream.try_clone().expect("a descriptor");
        copy(again(&client), again(&server), book.clone());
        copy(server, client, book);
    });
    (at, heard)
}

fn contains(heard: &Heard, text: &str) -> bool {
    let heard = heard.lock().expect("no panic");
    heard.windows(text.len()).any(|part| part == text.as_bytes())
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn who_listens_reads_everything_but_the_login_without_tls_and_nothing_with_it() {
    let server = Server::with(&Options::new().tls().sasl());
    for is_secure in [false, true] {
        let (at, heard) = listen_in(server.address());
        let mut builder = Client::builder(&at).auth("digest", "me:own-secret");
        if is_secure {
            builder = builder.tls(Tls::new().ca_file(&certificates().ca));
        }
        let client = builder.sasl(Sasl::digest("alice", "alice-secret")).connect().expect("serves");
        client.create("/named-node", "its data", CreateMode::Ephemeral).expect("new");
        client.close_timeout(patience()).expect("serves");
        for text in ["/named-node", "its data", "own-secret"] {
            assert_eq!(contains(&heard, text), !is_secure, "{text}, over TLS: {is_secure}");
        }
        assert!(!contains(&heard, "alice-secret"), "over TLS: {is_secure}");
    }
}
