//! The four-letter words, in the format of Apache's server. No time passes inside a request, so all
//! latencies are 0.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use super::connection::{ClientConnection, ConnectionStats};
use super::inspect::Role;
use super::quorum::EnsembleMember;
use super::{Effect, Ensemble};
use crate::proto::opcode::OpCode;
use crate::server::auth::format_address_like_java;
use crate::server::settings::Release;
use crate::server::watches::ConnectionId;

const FOUR_LETTER_WORDS: [&str; 18] = [
    "conf", "cons", "crst", "dirs", "dump", "envi", "gtmk", "hash", "isro", "mntr", "ruok", "srst",
    "srvr", "stat", "stmk", "wchc", "wchp", "wchs",
];

impl Ensemble {
    /// If a connection starts with a four-letter word, answers it, closes the connection and
    /// returns true.
    pub(super) fn try_answer_four_letter_word(
        &mut self,
        id: ConnectionId,
        bytes: &[u8; 4],
    ) -> bool {
        let Some(word) = FOUR_LETTER_WORDS.into_iter().find(|word| word.as_bytes() == bytes) else {
            return false;
        };
        let Some(connection) = self.connections.get_mut(&id) else { return false };
        let number = connection.member;
        connection.stats.packets_received += 1;
        self.update_statistics(number, word);
        let answer = self.members.get(&number).and_then(|member| {
            MemberReport { ensemble: self, number, member, role: self.role(number) }.answer(word)
        });
        let answer = answer.unwrap_or_else(|| {
            let what = format!("the four-letter word {word} is not implemented");
            self.effects.push_back(Effect::Unimplemented(what));
            // Clients recognise a refused word by this sentence.
            format!("{word} is not executed because it is not in the whitelist.\n")
        });
        self.send(id, answer.into_bytes());
        self.close(id);
        true
    }

    /// Counts the word as a received packet. If the word is `srst` or `crst`, resets the
    /// statistics.
    fn update_statistics(&mut self, number: usize, word: &str) {
        let Some(member) = self.members.get_mut(&number) else { return };
        member.packets_received += 1;
        if word == "srst" {
            member.packets_received = 0;
            member.packets_sent = 0;
        } else if word == "crst" {
            for connection in self.connections.values_mut().filter(|it| it.member == number) {
                let established_ms = connection.stats.established_ms;
                connection.stats = ConnectionStats { established_ms, ..ConnectionStats::default() };
            }
        }
    }
}

struct MemberReport<'a> {
    ensemble: &'a Ensemble,
    number: usize,
    member: &'a EnsembleMember,
    role: Role,
}

impl MemberReport<'_> {
    fn answer(&self, word: &str) -> Option<String> {
        Some(match (word, self.role) {
            ("ruok", _) => "imok".to_owned(),
            ("envi", _) => self.environment_report(),
            ("isro", Role::Looking) => "null".to_owned(),
            ("isro", Role::ReadOnly) => "ro".to_owned(),
            ("isro", _) => "rw".to_owned(),
            (_, Role::Looking) => {
                "This ZooKeeper instance is not currently serving requests\n".to_owned()
            }
            ("srvr", _) => self.status_report(""),
            ("stat", _) => self.status_report(&format!("Clients:\n{}", self.client_list(false))),
            ("cons", _) => self.client_list(true),
            ("mntr", _) => self.metrics_report(),
            ("conf", _) => self.configuration_report(),
            ("dirs", _) if self.ensemble.settings.release > Release::V3_4 => {
                "datadir_size: 0\nlogdir_size: 0\n".to_owned()
            }
            ("dump", _) => self.session_dump(),
            ("wchs", _) => self.watch_summary(),
            ("wchc", _) => {
                format_groups(
                    self.watch_paths_and_sessions().map(|(path, session)| (session, path)),
                ) + "\n"
            }
            ("wchp", _) => format_groups(self.watch_paths_and_sessions()) + "\n",
            ("srst", _) => "Server stats reset.\n".to_owned(),
            ("crst", _) => "Connection stats reset.\n".to_owned(),
            _ => return None,
        })
    }

    /// Returns the version line. Go's client requires this date format.
    fn version_line(&self) -> String {
        let number = self.ensemble.settings.release.version_string();
        format!("{number}-zookeeper-blocking-testing, built on 01/01/1970 00:00 UTC")
    }

    fn mode_name(&self) -> &'static str {
        match self.role {
            Role::Leader => "leader",
            Role::Follower => "follower",
            Role::ReadOnly => "read-only",
            _ => "standalone",
        }
    }

    fn average_latency(&self) -> &'static str {
        if self.ensemble.settings.release == Release::V3_4 { "0" } else { "0.0" }
    }

    /// Apache's server counts the root twice, as `/` and as the empty path.
    fn node_count(&self) -> usize {
        self.ensemble.database_of(self.member).node_count() + 1
    }

    fn connections(&self) -> impl Iterator<Item = &ClientConnection> {
        self.member.connections.iter().filter_map(|id| self.ensemble.connections.get(id))
    }

    fn outstanding_request_count(&self) -> usize {
        self.connections().map(ClientConnection::waiting_request_count).sum()
    }

    fn environment_report(&self) -> String {
        let version = self.version_line();
        let os = std::env::consts::OS;
        let arch = std::env::consts::ARCH;
        format!(
            "Environment:\nzookeeper.version={version}\nhost.name=localhost\njava.version=<NA>\n\
             os.name={os}\nos.arch={arch}\n"
        )
    }

    fn status_report(&self, clients: &str) -> String {
        let EnsembleMember { packets_received, packets_sent, reported_zxid: zxid, .. } =
            self.member;
        let (notice, proposals) = match self.role {
            Role::ReadOnly => ("READ-ONLY mode; serving only read-only clients\n", ""),
            Role::Leader => ("", "Proposal sizes last/min/max: -1/-1/-1\n"),
            _ => ("", ""),
        };
        format!(
            "Zookeeper version: {}\n{notice}{clients}Latency min/avg/max: 0/{}/0\n\
             Received: {packets_received}\nSent: {packets_sent}\nConnections: {}\nOutstanding: {}\n\
             Zxid: {zxid:#x}\nMode: {}\nNode count: {}\n{proposals}",
            self.version_line(),
            self.average_latency(),
            self.member.connections.len(),
            self.outstanding_request_count(),
            self.mode_name(),
            self.node_count(),
        )
    }

    fn client_list(&self, with_sessions: bool) -> String {
        let line = |connection: &ClientConnection| {
            let ConnectionStats { packets_received, packets_sent, .. } = connection.stats;
            let host = format_address_like_java(connection.peer.ip());
            let port = connection.peer.port();
            let host = if host.contains(':') { format!("[{host}]") } else { host };
            let interest = u8::from(connection.session.is_some());
            let queued = connection.waiting_request_count();
            let details = match connection.session {
                Some(id) if with_sessions => self.session_fields(connection, id),
                _ => String::new(),
            };
            format!(
                " /{host}:{port}[{interest}](queued={queued},recved={packets_received},sent={packets_sent}{details})\n"
            )
        };
        self.connections().map(line).collect::<String>() + "\n"
    }

    fn session_fields(&self, connection: &ClientConnection, session: i64) -> String {
        let ConnectionStats { established_ms, last_opcode, last_xid, .. } = connection.stats;
        format!(
            ",sid={session:#x},lop={},est={established_ms},to={},lcxid={:#x},lzxid={:#x},lresp={},\
             llat=0,minlat=0,avglat=0,maxlat=0",
            last_opcode.map_or("SESS", opcode_abbreviation),
            connection.session_timeout_ms,
            last_xid.unwrap_or(0),
            self.member.reported_zxid,
            self.ensemble.start_unix_ms.saturating_add(connection.last_frame_at),
        )
    }

    fn metrics_report(&self) -> String {
        let ensemble = self.ensemble;
        let member = self.member;
        let database = ensemble.database_of(member);
        let ephemerals: usize = database.sessions.values().map(|it| it.ephemerals.len()).sum();
        let max_descriptors = ensemble.settings.max_connections.saturating_add(1);
        let mut metrics = vec![
            ("version", self.version_line()),
            ("server_state", self.mode_name().to_owned()),
            ("avg_latency", self.average_latency().to_owned()),
            ("max_latency", "0".to_owned()),
            ("min_latency", "0".to_owned()),
            ("packets_received", member.packets_received.to_string()),
            ("packets_sent", member.packets_sent.to_string()),
            ("num_alive_connections", member.connections.len().to_string()),
            ("outstanding_requests", self.outstanding_request_count().to_string()),
            ("znode_count", self.node_count().to_string()),
            ("watch_count", member.watches.len().to_string()),
            ("ephemerals_count", ephemerals.to_string()),
            ("approximate_data_size", database.total_bytes().to_string()),
            ("global_sessions", database.sessions.len().to_string()),
            ("uptime", ensemble.now.to_string()),
            // The member's own descriptors are its connections and its listener.
            ("open_file_descriptor_count", (member.connections.len() + 1).to_string()),
            ("max_file_descriptor_count", max_descriptors.to_string()),
        ];
        let is_old = ensemble.settings.release == Release::V3_4;
        if !is_old && matches!(self.role, Role::Leader | Role::Follower) {
            let state = if self.role == Role::Leader { "leading" } else { "following" };
            metrics.push(("peer_state", format!("{state} - broadcast")));
            metrics.push(("quorum_size", ensemble.members.len().to_string()));
        }
        if self.role == Role::Leader {
            let others = ensemble.members.keys().filter(|number| **number != self.number);
            let followers = others.filter(|number| ensemble.reaches_leader(**number)).count();
            metrics.push((if is_old { "followers" } else { "learners" }, followers.to_string()));
            metrics.push(("synced_followers", followers.to_string()));
            metrics.push(("pending_syncs", "0".to_owned()));
        }
        metrics.iter().map(|(name, value)| format!("zk_{name}\t{value}\n")).collect()
    }

    fn configuration_report(&self) -> String {
        let settings = &self.ensemble.settings;
        let port = settings.addresses.get(self.number - 1).map_or(0, SocketAddr::port);
        let tick = settings.tick_ms();
        let (min, max) = settings.session_timeout_range_ms();
        let id = if settings.members == 1 { 0 } else { self.number };
        let mut text = format!(
            "clientPort={port}\nsecureClientPort=-1\ndataDir=\ndataDirSize=0\ndataLogDir=\n\
             dataLogSize=0\ntickTime={tick}\nmaxClientCnxns={}\nminSessionTimeout={min}\n\
             maxSessionTimeout={max}\nclientPortListenBacklog=-1\nserverId={id}\n",
            settings.max_connections,
        );
        if settings.members > 1 {
            let limit = settings.sync_limit;
            let membership = settings.membership_text();
            text += &format!(
                "initLimit={limit}\nsyncLimit={limit}\nelectionAlg=3\nelectionPort=3888\n\
                 quorumPort=2888\npeerType=0\nmembership: \n{membership}"
            );
        }
        text
    }

    fn session_dump(&self) -> String {
        let sessions = &self.ensemble.database_of(self.member).sessions;
        let ids: String = sessions.keys().map(|id| format!("\t{id:#x}\n")).collect();
        let owners = sessions.values().filter(|session| !session.ephemerals.is_empty()).count();
        let nodes = sessions.iter().flat_map(|(id, session)| {
            session.ephemerals.iter().map(move |path| (format!("{id:#x}:"), path.to_string()))
        });
        format!(
            "SessionTracker dump:\nGlobal Sessions({}):\n{ids}ephemeral nodes dump:\n\
             Sessions with Ephemerals ({owners}):\n{}Connections dump:\n",
            sessions.len(),
            format_groups(nodes),
        )
    }

    /// The path and the session of each watch.
    fn watch_paths_and_sessions(&self) -> impl Iterator<Item = (String, String)> {
        let session = |id| format!("{:#x}", self.ensemble.session_of(id).unwrap_or(0));
        self.member
            .watches
            .data_table_entries()
            .map(move |(path, id)| (path.to_owned(), session(id)))
    }

    fn watch_summary(&self) -> String {
        let table = || self.member.watches.data_table_entries();
        let (paths, connections): (BTreeSet<_>, BTreeSet<_>) = table().unzip();
        let connections = connections.len();
        let paths = paths.len();
        let total = table().count();
        format!("{connections} connections watching {paths} paths\nTotal watches:{total}\n")
    }
}

/// Groups `(heading, item)` pairs by heading. Formats each heading with its items indented below
/// it.
fn format_groups(items: impl Iterator<Item = (String, String)>) -> String {
    let mut groups = BTreeMap::<String, String>::new();
    for (heading, item) in items {
        *groups.entry(heading).or_default() += &format!("\t{item}\n");
    }
    groups.iter().map(|(heading, items)| format!("{heading}\n{items}")).collect()
}

fn opcode_abbreviation(opcode: i32) -> &'static str {
    use OpCode::*;
    match OpCode::from_raw(opcode) {
        Some(Create | Create2 | CreateContainer | CreateTtl) => "CREA",
        Some(Delete) => "DELE",
        Some(Exists) => "EXIS",
        Some(GetData) => "GETD",
        Some(SetData) => "SETD",
        Some(GetAcl) => "GETA",
        Some(SetAcl) => "SETA",
        Some(GetChildren | GetChildren2) => "GETC",
        Some(GetAllChildrenNumber) => "GETACN",
        Some(GetEphemerals) => "GETE",
        Some(Sync) => "SYNC",
        Some(Ping) => "PING",
        Some(Multi) => "MULT",
        Some(MultiRead) => "MLTR",
        Some(SetWatches) => "SETW",
        Some(SetWatches2) => "STW2",
        Some(AddWatch) => "ADDW",
        Some(CheckWatches) => "CHKW",
        Some(RemoveWatches) => "REMW",
        Some(WhoAmI) => "HOMI",
        Some(CloseSession) => "CLOS",
        Some(Check | Reconfig | Auth | Sasl) | None => "NA",
    }
}
