//! A relay that makes one server slow in ways that the embedded server is not. Messages keep their
//! order, as in a session, and a closed socket withdraws none of them.

use std::io::{self, BufReader, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, Sender};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::testing::Ensemble;
use zookeeper_sim::Sim;

use super::figures::{ms, sleep_until};

#[derive(Clone, Copy, Default)]
pub struct Delays {
    pub round_trip: Duration,
    pub per_write: Duration,
    pub per_handshake: Duration,
    pub per_reply_byte: Duration,
    pub frozen_until: Option<Instant>,
    pub handshakes_from: Option<Instant>,
    pub commits_from: Option<Instant>,
}

#[derive(Clone)]
pub struct Relay {
    pub address: String,
    server: SocketAddr,
    delays: Arc<Mutex<Delays>>,
    write_count: Arc<AtomicU64>,
}

/// Starts servers with the timings of Apache's sample configuration, and a relay for each.
pub fn servers(sim: Sim, count: usize) -> (&'static Ensemble, Vec<Relay>) {
    let builder = Ensemble::builder().members(count).keep_history(false).tick(ms(2_000));
    let zk = sim.ensemble(builder.session_timeouts(ms(4_000)..=ms(40_000)));
    (zk, zk.members().iter().map(|member| Relay::start(member.address())).collect())
}

/// Starts one address of a load balancer. `choose` selects the server for each connection.
pub fn start_balancer(choose: impl Fn() -> Relay + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    thread::spawn(move || listener.incoming().for_each(|it| _ = choose().link(it)));
    address
}

impl Relay {
    fn start(server: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let relay = Self { address, server, delays: Arc::default(), write_count: Arc::default() };
        let acceptor = relay.clone();
        // A connection to a server that is down just ends.
        thread::spawn(move || listener.incoming().for_each(|it| _ = acceptor.link(it)));
        relay
    }

    pub fn change(&self, change: impl FnOnce(&mut Delays)) {
        change(&mut self.delays.lock().unwrap());
    }

    /// Returns the number of writes that have arrived since the last call.
    pub fn take_write_count(&self) -> u64 {
        self.write_count.swap(0, Ordering::Relaxed)
    }

    fn link(&self, client: io::Result<TcpStream>) -> io::Result<()> {
        let client = client?;
        let server = TcpStream::connect(self.server)?;
        let to_server = start_writer(server.try_clone()?);
        let to_client = start_writer(client.try_clone()?);
        let relay = self.clone();
        thread::spawn(move || relay.pass_requests(BufReader::new(client), &to_server));
        let relay = self.clone();
        thread::spawn(move || relay.pass_replies(server, &to_client));
        Ok(())
    }

    fn pass_requests(&self, mut client: impl Read, server: &Sender<Message>) -> io::Result<()> {
        let mut is_first = true;
        loop {
            let mut head = [0; 4];
            client.read_exact(&mut head)?;
            let is_word = head[0].is_ascii_lowercase();
            let len = if is_word { 0 } else { u32::from_be_bytes(head) };
            let mut bytes = head.to_vec();
            client.by_ref().take(len.into()).read_to_end(&mut bytes)?;

            let delays = *self.delays.lock().unwrap();
            let (time, earliest) = match bytes.get(OPCODE_OFFSET) {
                Some(_) if is_first => (delays.per_handshake, delays.handshakes_from),
                Some(opcode) if WRITES.contains(opcode) => {
                    self.write_count.fetch_add(1, Ordering::Relaxed);
                    (delays.per_write, delays.commits_from)
                }
                Some(&SYNC) => (Duration::ZERO, delays.commits_from),
                _ => (Duration::ZERO, None),
            };
            let due = earliest.into_iter().fold(delays.arrival(Instant::now() + time), Ord::max);
            _ = server.send(Message { due, bytes });
            is_first = false;
        }
    }

    fn pass_replies(&self, mut server: TcpStream, client: &Sender<Message>) {
        let mut buffer = vec![0; 1 << 16];
        let mut sent_at = Instant::now();
        while let Ok(len @ 1..) = server.read(&mut buffer) {
            let delays = *self.delays.lock().unwrap();
            sent_at = sent_at.max(Instant::now()) + delays.per_reply_byte * len as u32;
            _ = client
                .send(Message { due: delays.arrival(sent_at), bytes: buffer[..len].to_vec() });
        }
        // A frozen server does not close its connections either.
        if let Some(due) = self.delays.lock().unwrap().frozen_until {
            _ = client.send(Message { due, bytes: Vec::new() });
        }
    }
}

impl Delays {
    fn arrival(&self, sent_at: Instant) -> Instant {
        self.frozen_until.into_iter().fold(sent_at + self.round_trip / 2, Ord::max)
    }
}

struct Message {
    due: Instant,
    bytes: Vec<u8>,
}

fn start_writer(mut socket: TcpStream) -> Sender<Message> {
    let (sender, messages) = mpsc::channel::<Message>();
    thread::spawn(move || {
        socket.set_nodelay(true)?;
        for message in messages {
            sleep_until(message.due);
            socket.write_all(&message.bytes)?;
        }
        socket.shutdown(Shutdown::Write)
    });
    sender
}

/// The position of the opcode's low byte, after the length and the xid.
const OPCODE_OFFSET: usize = 11;
/// `create`, `delete`, `setData`, `setACL`, `multi`, `create2` and `createContainer`.
const WRITES: [u8; 7] = [1, 2, 5, 7, 14, 15, 19];
const SYNC: u8 = 9;
