//! Passwords appear in no log and no error, and are overwritten in memory.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::sync::{Arc, Mutex};

use zookeeper_blocking::{Client, Error, Sasl, Secret, SessionCredentials, Tls, op};

use crate::fixtures::clients::patience;
use crate::support::certificates::certificates;
use crate::support::process::{alone, test_name};
use crate::support::server::{Options, Server, temporary_directory};

/// A password of which the program contains no copy: the letters are made when it is needed.
struct Marked(u8);

const LEN: usize = 400;

/// The part that is searched for. When memory is freed, its first bytes change.
const SOUGHT: Range<usize> = 300..324;

impl Marked {
    fn letter(&self, at: usize) -> u8 {
        b'a' + ((at * at + usize::from(self.0) * at) % 26) as u8
    }

    /// The password behind `start`, in memory of exactly its size, so that no copy is left by
    /// growing.
    fn behind(&self, start: &str) -> Vec<u8> {
        let mut text = Vec::with_capacity(start.len() + LEN);
        text.extend_from_slice(start.as_bytes());
        text.extend((0..LEN).map(|at| self.letter(at)));
        text
    }

    fn is_in(&self, bytes: &[u8]) -> bool {
        let is_it =
            |from: &[u8]| from.iter().zip(SOUGHT).all(|(byte, at)| *byte == self.letter(at));
        has_window(bytes, SOUGHT.len(), self.letter(SOUGHT.start), is_it)
    }
}

/// The password of a session, which the server has chosen. This is no copy: each byte is changed.
struct Changed(Vec<u8>);

impl Changed {
    fn of(secret: &[u8]) -> Self {
        Self(secret.iter().map(|byte| !byte).collect())
    }

    fn is_in(&self, bytes: &[u8]) -> bool {
        let is_it = |from: &[u8]| from.iter().zip(&self.0).all(|(byte, changed)| *byte == !changed);
        has_window(bytes, self.0.len(), !self.0[0], is_it)
    }
}

/// Whether `is_it` finds what it seeks in a part of this length. It begins with `first`: most of
/// the memory does not contain that byte, and is passed over quickly.
fn has_window(bytes: &[u8], len: usize, first: u8, is_it: impl Fn(&[u8]) -> bool) -> bool {
    const STEP: usize = 256;
    (0..bytes.len()).step_by(STEP).any(|at| {
        let starts = &bytes[at..bytes.len().min(at + STEP)];
        let all = &bytes[at..bytes.len().min(at + STEP + len - 1)];
        starts.contains(&first) && all.windows(len).any(&is_it)
    })
}

/// Whether the memory of this process contains the password.
fn is_in_memory(marked: &Marked) -> bool {
    finds_in_memory(|bytes| marked.is_in(bytes))
}

fn finds_in_memory(is_in: impl Fn(&[u8]) -> bool) -> bool {
    let maps = std::fs::read_to_string("/proc/self/maps").expect("Linux");
    let mut memory = File::open("/proc/self/mem").expect("Linux");
    // The buffer is memory too, so it is blanked after each part.
    let mut part = vec![0; 1 << 20];
    maps.lines().filter(|line| line.contains(" rw") && !line.contains("[v")).any(|line| {
        let range = line.split(' ').next().and_then(|range| range.split_once('-'));
        let (from, to) = range.expect("a range");
        let hex = |text| u64::from_str_radix(text, 16).expect("an address");
        let (mut from, to) = (hex(from), hex(to));
        while from < to {
            let len = (to - from).min(part.len() as u64) as usize;
            let read =
                memory.seek(SeekFrom::Start(from)).and_then(|_| memory.read(&mut part[..len]));
            let Ok(read @ 1..) = read else { break };
            let is_here = is_in(&part[..read]);
            part.fill(0);
            if is_here {
                return true;
            }
            // The password may begin in one part and end in the next.
            from += if read > LEN && from + (read as u64) < to { read - LEN } else { read } as u64;
        }
        false
    })
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn passwords_of_a_dropped_client_are_not_in_memory() {
    alone(test_name!("passwords_of_a_dropped_client_are_not_in_memory"), || {
        let server = Server::with(&Options::new().sasl());
        let (own, login, kept, added) = (Marked(1), Marked(2), Marked(3), Marked(4));
        // The scan finds what is there.
        let witness = Secret::from(kept.behind(""));
        assert!(is_in_memory(&kept));

        let client = Client::builder(&server.connect_string())
            .auth("digest", own.behind("me:"))
            .connect()
            .expect("serves");
        client.get_data("/").expect("serves");
        assert!(is_in_memory(&own), "each new connection needs it");
        // While others wait to be sent, too.
        let reads: Vec<_> = (0..100).map(|_| client.submit(op::Exists::new("/"))).collect();
        client.add_auth("digest", added.behind("you:")).expect("serves");
        drop(reads);
        let of_session = Changed::of(client.session_credentials().expect("connected").password());
        assert!(finds_in_memory(|bytes| of_session.is_in(bytes)), "each new connection needs it");
        client.close_timeout(patience()).expect("serves");
        drop(client);

        let builder = Client::builder(&server.connect_string());
        let refused = builder.sasl(Sasl::digest("me", login.behind(""))).connect();
        assert!(matches!(refused, Err(Error::AuthFailed { .. })), "{refused:?}");
        drop(refused);

        let (jaas, of_java) = (temporary_directory().join("jaas.conf"), Marked(5));
        let text = Secret::from(
            of_java.behind("Client { a.DigestLoginModule required username=me password=\""),
        );
        let mut file = File::create(&jaas).expect("our own directory");
        file.write_all(text.expose())
            .and_then(|()| file.write_all(b"\"; };"))
            .expect("our own file");
        drop(text);
        drop(Client::builder("localhost").java_config("", jaas).expect("a valid file"));
        assert!(!is_in_memory(&of_java), "the password in a JAAS file");

        let (properties, of_store) = (temporary_directory().join("properties"), Marked(6));
        let lines = "zookeeper.client.secure=true\nzookeeper.ssl.keyStore.location=a\n";
        let text =
            Secret::from(of_store.behind(&format!("{lines}zookeeper.ssl.keyStore.password=")));
        std::fs::write(&properties, text.expose()).expect("our own directory");
        drop(text);
        let builder =
            Client::builder("localhost").java_config(properties, "").expect("a valid file");
        assert!(is_in_memory(&of_store), "a renewed store needs it");
        drop(builder);
        assert!(!is_in_memory(&of_store), "the password in a properties file");

        // The client's threads end a little later.
        let start = std::time::Instant::now();
        while [&own, &login, &added].into_iter().any(is_in_memory) && start.elapsed() < patience() {
        }
        assert!(!is_in_memory(&own), "credentials");
        assert!(!is_in_memory(&added), "credentials that were added later");
        assert!(!finds_in_memory(|bytes| of_session.is_in(bytes)), "the password of the session");
        assert!(!is_in_memory(&login), "the password of a login");
        drop(witness);
        assert!(!is_in_memory(&kept), "a secret of the program's own");
    });
}

/// Keeps all that the process logs.
struct Log(Arc<Mutex<Vec<u8>>>);

impl log::Log for Log {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }
    fn log(&self, record: &log::Record<'_>) {
        let line = format!("{} {}\n", record.level(), record.args());
        self.0.lock().expect("no panic").extend_from_slice(line.as_bytes());
    }
    fn flush(&self) {}
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn no_output_contains_a_secret() {
    alone(test_name!("no_output_contains_a_secret"), || {
        let said = Arc::new(Mutex::new(Vec::new()));
        log::set_boxed_logger(Box::new(Log(said.clone()))).expect("the only logger");
        log::set_max_level(log::LevelFilter::Trace);
        let say = |text: String| said.lock().expect("no panic").extend_from_slice(text.as_bytes());

        let server = Server::with(&Options::new().mtls().sasl());
        let at = server.connect_string();
        let (own, login, key) = (Marked(1), Marked(2), Marked(3));
        let all = certificates();
        let tls = Tls::new().ca_file(&all.ca);
        let with_key = tls.clone().identity_pem(key.behind("-----BEGIN PRIVATE KEY-----\n"));
        let good = tls.identity_files(&all.client.certificate, &all.client.key);

        let builder = Client::builder(&at).tls(good.clone()).auth("digest", own.behind("me:"));
        say(format!("{builder:?}"));
        let client = builder.sasl(Sasl::digest("alice", "alice-secret")).connect().expect("serves");
        client.add_auth("digest", own.behind("you:")).expect("accepted");
        client.get_data("/").expect("serves");
        say(format!("{client:?} {:?}", client.session()));
        server.restart();
        client.get_data("/").expect("serves again");
        let session = client.detach().expect("a session");
        say(format!("{session:?}"));
        say(format!("{:?}", SessionCredentials::new(7, own.behind(""))));

        let logins = Sasl::digest("bob", login.behind(""));
        say(format!("{logins:?}"));
        for builder in [
            Client::builder(&at).tls(good).sasl(logins),
            Client::builder(&at).tls(with_key),
            Client::builder(&at).auth("no-such-scheme", own.behind("")),
            Client::builder(&format!("me:{}@{at}", String::from_utf8_lossy(&own.behind("")))),
        ] {
            let error = builder.connect().expect_err("refused");
            say(format!("{error} {error:?}"));
        }
        let said = said.lock().expect("no panic");
        let text = String::from_utf8_lossy(&said);
        assert!(text.contains("TRACE") && text.contains("`bob`"), "{text}");
        for (name, marked) in [("own", own), ("login", login), ("key", key)] {
            assert!(!marked.is_in(&said), "{name} in:\n{text}");
        }
        assert!(!text.contains("alice-secret"), "{text}");
    });
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn password_in_clear_text_is_warned_of_once() {
    alone(test_name!("password_in_clear_text_is_warned_of_once"), || {
        let said = Arc::new(Mutex::new(Vec::new()));
        log::set_boxed_logger(Box::new(Log(said.clone()))).expect("the only logger");
        log::set_max_level(log::LevelFilter::Warn);
        let warnings = || {
            let said = said.lock().expect("no panic");
            String::from_utf8_lossy(&said).matches("sent in clear text").count()
        };
        let server = Server::with(&Options::new().tls());
        let all = certificates();
        let at = format!("localhost:{}", server.port());
        let builder = || Client::builder(&at).auth("digest", "me:tiger");
        let secure = builder().tls(Tls::new().ca_file(&all.ca)).connect().expect("serves");
        drop(Client::connect(&at).expect("serves without a password"));
        assert_eq!(warnings(), 0);
        let plain = builder().connect().expect("serves");
        assert_eq!(warnings(), 1);
        plain.add_auth("digest", "you:tiger").expect("accepted");
        server.restart();
        plain.get_data("/").expect("serves again");
        assert_eq!(warnings(), 1, "once");
        let said = said.lock().expect("no panic").clone();
        assert!(String::from_utf8_lossy(&said).contains(&format!("{at}: the password")));
        drop(secure);
    });
}
