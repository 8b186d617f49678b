//! Sends requests, damaged requests and other bytes to the server of the feature `testing`.

mod input;

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use super::BASE_ALLOCATION;
use super::script::FuzzInput;
use crate::path;
use crate::server::{ConnectionId, Effect, Ensemble, Release, Settings};

const CLIENT_COUNT: usize = 3;
const PEER: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 40_000);

/// The bytes that the server may allocate for each byte that it has received.
const MAX_BYTES_PER_INPUT_BYTE: usize = 1024;

/// Fuzzes the server with three clients, which send bytes, disconnect or let time pass.
///
/// The first bytes select the release, the number of members and a read size. Two servers get the
/// same bytes: one gets them whole, the other in pieces of the read size. Both must have the same
/// effects. A request must not close a connection of another session. At the end, the tree must be
/// consistent, and replaying the journal must give the same tree.
pub fn server(data: &[u8], allow: &dyn Fn(usize)) {
    let mut script = FuzzInput(data);
    let release = script.pick(&[Release::V3_9, Release::V3_8_0, Release::V3_4]);
    let members = script.pick(&[1, 3]);
    let settings = Settings { release, members, report_commits: true, ..Settings::default() };
    let start = Instant::now();
    let mut whole = ServerHarness::new(&settings, start, usize::MAX);
    let mut pieces = ServerHarness::new(&settings, start, script.pick(&[1, 3, 7, 20]));

    let mut received = 0;
    while !script.is_over() {
        let client = usize::from(script.byte()) % CLIENT_COUNT;
        let step = match script.byte() {
            ..250 => {
                ClientStep::Send(input::client_bytes(&mut script, whole.session(client).is_some()))
            }
            250..253 => ClientStep::HangUp,
            _ => ClientStep::Wait(Duration::from_millis(100) * script.byte().into()),
        };
        if let ClientStep::Send(bytes) = &step {
            received += bytes.len();
        }
        allow(BASE_ALLOCATION + MAX_BYTES_PER_INPUT_BYTE * received);
        let effects = whole.perform(client, &step);
        assert!(effects == pieces.perform(client, &step), "the size of reads changes the effects");
    }
    allow(usize::MAX);
    whole.check_state();
}

enum ClientStep {
    Send(Vec<u8>),
    HangUp,
    Wait(Duration),
}

struct ServerHarness {
    ensemble: Ensemble,
    now: Instant,
    read_size: usize,
    /// The last connection of each client.
    last_connections: [Option<ConnectionId>; CLIENT_COUNT],
    open_connections: BTreeSet<ConnectionId>,
    journal: Vec<Vec<u8>>,
}

impl ServerHarness {
    fn new(settings: &Settings, now: Instant, read_size: usize) -> Self {
        let ensemble = new_ensemble(settings, now);
        let last_connections = [None; CLIENT_COUNT];
        Self {
            ensemble,
            now,
            read_size,
            last_connections,
            open_connections: BTreeSet::new(),
            journal: Vec::new(),
        }
    }

    fn connection(&self, client: usize) -> Option<ConnectionId> {
        self.last_connections
            .get(client)
            .copied()
            .flatten()
            .filter(|id| self.open_connections.contains(id))
    }

    fn session(&self, client: usize) -> Option<i64> {
        self.ensemble.session_of(self.connection(client)?)
    }

    fn connect(&mut self, client: usize) -> ConnectionId {
        let member = client % self.ensemble.settings().members + 1;
        let id = self.ensemble.accept(member, PEER, self.now);
        self.open_connections.insert(id);
        if let Some(last) = self.last_connections.get_mut(client) {
            *last = Some(id);
        }
        id
    }

    /// Performs one step of a client, and returns the server's effects.
    fn perform(&mut self, client: usize, step: &ClientStep) -> Vec<Effect> {
        let id = self.connection(client).unwrap_or_else(|| self.connect(client));
        let session = self.session(client);
        let sessions = [0, 1, 2].map(|each| (self.connection(each), self.session(each)));
        match step {
            ClientStep::Send(bytes) => {
                for read in bytes.chunks(self.read_size) {
                    self.ensemble.receive(id, read, self.now);
                }
            }
            ClientStep::HangUp => {
                self.ensemble.disconnected(id, self.now);
                self.open_connections.remove(&id);
            }
            ClientStep::Wait(time) => {
                self.now += *time;
                self.ensemble.tick(self.now);
            }
        }
        let effects: Vec<_> = std::iter::from_fn(|| self.ensemble.next_effect()).collect();
        for effect in &effects {
            match effect {
                Effect::Send(to, frame) => {
                    assert!(self.open_connections.contains(to), "bytes for a closed connection");
                    // Without a session, the bytes may be the answer to a four-letter word.
                    assert!(session.is_none() || is_frame(frame), "no frame: {frame:02x?}");
                }
                Effect::Close(closed) => {
                    assert!(self.open_connections.remove(closed), "a connection is closed twice");
                    // Only a handshake that takes over a session, or an expiry, may close another
                    // connection.
                    let is_request = session.is_some() && matches!(step, ClientStep::Send(_));
                    let is_own = sessions.contains(&(Some(*closed), session));
                    assert!(!is_request || is_own, "a request closes another's connection");
                }
                Effect::Committed(transaction) => self.journal.push(transaction.clone()),
                Effect::Unimplemented(_) | Effect::Rejected(..) => {}
            }
        }
        effects
    }

    fn check_state(&self) {
        let tree = self.ensemble.tree();
        let sessions = self.ensemble.sessions();
        for (path, node) in &tree {
            assert!(path::validate(path).is_ok(), "a node has the path {path:?}");
            let children = tree.keys().filter(|it| path::parent(it) == Some(path)).count();
            assert_eq!(usize::try_from(node.stat.num_children), Ok(children), "{path}");
            let owner = sessions.iter().find(|it| it.ephemerals.contains(path));
            assert_eq!(owner.map_or(0, |it| it.id), node.stat.ephemeral_owner, "{path}");
        }
        let snapshot = self.ensemble.snapshot();
        for (snapshot, journal) in [(None, &*self.journal), (Some(&*snapshot), &[])] {
            let mut again = new_ensemble(self.ensemble.settings(), self.now);
            assert_eq!(
                again.restore(snapshot, journal.iter().map(Vec::as_slice), self.now),
                Ok(())
            );
            assert_eq!(again.tree(), tree);
        }
    }
}

#[allow(clippy::expect_used, reason = "a panic is how a fuzz target fails")]
fn new_ensemble(settings: &Settings, now: Instant) -> Ensemble {
    Ensemble::new(settings.clone(), now, 1_700_000_000_000).expect("valid settings")
}

fn is_frame(bytes: &[u8]) -> bool {
    bytes
        .split_first_chunk()
        .is_some_and(|(len, body)| usize::try_from(i32::from_be_bytes(*len)) == Ok(body.len()))
}
