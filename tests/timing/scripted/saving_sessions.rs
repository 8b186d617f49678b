//! Whose word ends a session: remembered addresses, and servers that are behind.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use zookeeper_blocking::Client;
use zookeeper_blocking::SessionState::{Connected, Disconnected, Expired};

use crate::fixtures::{States, hurried, serve_yes, soon, yes};
use crate::in_virtual_time;
use crate::support::ports;
use crate::support::scripted::{Peer, Scripted};
use crate::support::wait::eventually;
use crate::support::wire::{ConnectResponse, op};

const TIMEOUT: Duration = Duration::from_millis(600);

/// Serves a new session with zxid 0x100, and closes the connection at the first `set_data`.
fn serve_until_write(peer: &mut Peer, timeout_ms: i32) {
    peer.grant(&ConnectResponse::new(0x100, timeout_ms));
    while let Some(request) = peer.next().filter(|request| request.op != op::SET_DATA) {
        let (_, err, body) = yes(&request);
        peer.reply_with(request.xid, 0x100, err, &body);
    }
    peer.close();
}

fn cut(client: &Client) {
    client.get_data("/a").expect("zxid 0x100 was seen");
    client.set_data("/a", "", 0).expect_err("cut");
}

/// The first attempt after a lost connection goes to its address, without a lookup of the name.
#[test]
fn expiry_at_a_remembered_address_counts_only_after_a_lookup() {
    in_virtual_time(|_| {
        for (foreign, is_kept) in [(1, true), (2, false)] {
            let server = Scripted::start(move |number, peer| {
                if number > foreign {
                    return serve_yes(peer);
                }
                let request = peer.read_connect();
                if number == 0 {
                    return serve_until_write(peer, request.timeout_ms);
                }
                peer.grant(&ConnectResponse::expired());
                peer.hang();
            });
            let name = format!("localhost:{}", server.address().port());
            let (builder, mut states) = States::of(hurried(&name));
            let client = builder.connect().expect("connects");
            cut(&client);
            states.wait_for(Disconnected);
            states.wait_for(Connected);
            assert_eq!(client.session_id() == 0x100, is_kept, "{:?}", states.seen());
        }
    });
}

/// A server that closes the connection of a client that has seen a zxid.
struct Refusing {
    server: Scripted,
    srvr: Arc<Mutex<&'static str>>,
    asked: Arc<AtomicUsize>,
}

impl Refusing {
    fn start(srvr: &'static str) -> Self {
        let (srvr, asked) = (Arc::new(Mutex::new(srvr)), Arc::new(AtomicUsize::new(0)));
        let (answer, count) = (srvr.clone(), asked.clone());
        let server = Scripted::start(move |_, peer| {
            if peer.word().is_some() {
                let answer = *answer.lock().expect("no panic");
                count.fetch_add(1, Ordering::SeqCst);
                peer.raw(answer.as_bytes());
                return peer.close();
            }
            match peer.read_connect() {
                request if request.last_zxid == 0 => serve_until_write(peer, request.timeout_ms),
                _ => peer.close(),
            }
        });
        Self { server, srvr, asked }
    }

    fn wait_until_asked(&self, times: usize) {
        eventually("srvr", 4 * soon(), || self.asked.load(Ordering::SeqCst) >= times);
    }
}

/// Returns a client that has lost its connection. Its last host is down.
fn refused_by(servers: &[&Refusing]) -> (Client, States) {
    let mut hosts: Vec<_> = servers.iter().map(|it| it.server.connect_string()).collect();
    hosts.push(format!("127.0.0.1:{}", ports::free(1)[0]));
    let (builder, states) = States::of(hurried(&hosts.join(",")).session_timeout(TIMEOUT));
    let client = builder.connect().expect("connects");
    cut(&client);
    (client, states)
}

const LEADER: &str = "Zxid: 0x5\nMode: leader\n";
const ALONE: &str = "Zxid: 0x5\nMode: standalone\n";
const FOLLOWER: &str = "Zxid: 0x5\nMode: follower\n";
const NO_QUORUM: &str = "This ZooKeeper instance is not currently serving requests\n";

#[test]
fn leader_that_stays_behind_ends_the_session_although_a_host_is_down() {
    in_virtual_time(|_| {
        for answers in [&[LEADER, NO_QUORUM][..], &[FOLLOWER, LEADER], &[ALONE]] {
            let servers: Vec<_> = answers.iter().map(|srvr| Refusing::start(srvr)).collect();
            let start = Instant::now();
            let (_client, mut states) = refused_by(&servers.iter().collect::<Vec<_>>());
            let took = states.wait_for(Expired) - start;
            assert!(took >= 2 * TIMEOUT, "{took:?}");
            states.wait_for(Connected);
        }
    });
}

#[test]
fn server_that_lags_or_is_cut_off_ends_no_session() {
    in_virtual_time(|_| {
        let cases = [
            &[FOLLOWER][..],
            &["Zxid: 0x5\nMode: read-only\n"],
            &[LEADER, "Zxid: 0x100\nMode: follower\n"],
            &[ALONE, NO_QUORUM],
        ]
        .map(|answers| {
            let servers: Vec<_> = answers.iter().map(|srvr| Refusing::start(srvr)).collect();
            (refused_by(&servers.iter().collect::<Vec<_>>()), servers)
        });
        for ((_client, mut states), servers) in cases {
            // The pauses between these questions add up to several session timeouts.
            servers[0].wait_until_asked(8);
            assert_eq!(states.seen(), [Connected, Disconnected], "{:?}", servers[0].srvr);
        }
    });
}

#[test]
fn error_names_both_zxids_while_a_server_is_behind() {
    in_virtual_time(|_| {
        let server = Refusing::start(FOLLOWER);
        let (client, _) = refused_by(&[&server]);
        let says = |words: &str| {
            eventually(words, 2 * soon(), || {
                let error = client.wait_connected(TIMEOUT / 10).expect_err("refused");
                error.to_string().contains(words)
            });
        };
        says("has zxid 0x5, and this client has seen 0x100");
        *server.srvr.lock().expect("no panic") = NO_QUORUM;
        says("no quorum");
    });
}
