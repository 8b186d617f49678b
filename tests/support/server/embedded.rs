//! The servers of the feature `testing`, with the settings that `scripts/zk-server` gives Apache's.

use std::sync::Arc;
use std::time::Duration;

use zookeeper_blocking::Code;
use zookeeper_blocking::testing::{
    Builder, Change, Direction, Ensemble, HistoryEntry, Member, NodeKind, Proxy, Role,
};

use super::{Files, Host, Jvm, Node, Nodes, Options, is_secured, needs_apache};
use crate::forge::AUTO;
use crate::raw::Raw;
use crate::txnlog::{self, Txn};
use crate::wait::eventually;
use crate::wire::op;
use crate::world;

pub(super) fn start(count: usize, options: &Options) -> Nodes {
    let ensemble = Arc::new(builder(options).members(count).start().expect("loopback ports"));
    let empty = Arc::<[u8]>::from(ensemble.snapshot());
    if let Some(log) = &options.log {
        replay(&ensemble, log);
    }
    let node = |member: &Member| {
        let proxy = ensemble.proxy().expect("loopback ports");
        let (id, port) = (member.id(), proxy.addresses()[member.id() - 1].port());
        let (member, ensemble, empty) = (member.clone(), ensemble.clone(), empty.clone());
        let host = Box::new(Embedded { proxy, member, ensemble, empty });
        Node { id, port, plain_port: port, host }
    };
    Nodes { base: None, list: ensemble.members().iter().map(node).collect() }
}

/// Translates the options. One that has no counterpart fails the test.
fn builder(options: &Options) -> Builder {
    if is_secured() || !options.secured.is_empty() {
        needs_apache("TLS or SASL");
    }
    let usual = Ensemble::builder()
        .seed(world::seed())
        .tick(Duration::from_millis(500))
        .sweep_interval(Duration::from_millis(500))
        .read_only(true)
        .local_sessions(false)
        .super_user("super:D/InIHSb7yEEbrWz8b9l71RjZJU=");
    let settings = options.config.lines().chain(options.flags.iter().map(String::as_str));
    settings.fold(usual, |builder, setting| {
        let (key, value) = setting.split_once('=').unwrap_or((setting, ""));
        let number = || value.parse::<u32>().expect("a number");
        match key {
            "tickTime" => builder.tick(Duration::from_millis(number().into())),
            "syncLimit" => builder.sync_limit(number()),
            "-Dreadonlymode.enabled" => builder.read_only(value == "true"),
            "-Dzookeeper.extendedTypesEnabled" => builder.ttl_nodes(value == "true"),
            "localSessionsEnabled" => builder.local_sessions(value == "true"),
            "localSessionsUpgradingEnabled" => builder.upgrading_sessions(value == "true"),
            // A member joins at once.
            "initLimit" => builder,
            // It answers each request as it reads it, so none waits long enough to be throttled.
            _ if key.contains("throttle") => builder,
            _ => needs_apache(setting),
        }
    })
}

/// Makes the nodes and the sequence counters of a forged log.
fn replay(ensemble: &Ensemble, log: &[u8]) {
    let mut raw = Raw::connect(ensemble.leader().expect("just started").address());
    for (zxid, txn) in (1..).zip(txnlog::parse(log)) {
        let ([change], true) = (txn.changes.as_slice(), (txn.zxid, txn.session) == (zxid, 0))
        else {
            needs_apache("a forged zxid or session");
        };
        let path = &change.path;
        match change.op {
            op::CREATE => {
                let data = change.data.as_deref().unwrap_or_default();
                raw.create(path, data, 0).expect("a new node");
                if change.version != AUTO {
                    let parent = &path[..path.rfind('/').expect("a path").max(1)];
                    ensemble.set_sequence(parent, change.version).expect("it has a child");
                }
            }
            op::DELETE => raw.delete(path, -1).expect("created before"),
            _ => needs_apache("a forged version"),
        }
    }
    raw.close();
}

/// One member.
#[derive(Debug)]
struct Embedded {
    /// Clients reach this member, and no other, through it, so that it can fall silent.
    proxy: Proxy,
    member: Member,
    ensemble: Arc<Ensemble>,
    /// The snapshot of a server that has never run.
    empty: Arc<[u8]>,
}

impl Embedded {
    fn role(&self) -> Role {
        self.member.info().expect("the server's thread runs").role
    }
}

impl Host for Embedded {
    fn runs(&self) -> bool {
        self.role() != Role::Stopped
    }

    fn kill(&self) {
        if self.runs() {
            self.member.stop().expect("it runs");
            self.resume();
        }
    }

    fn pause(&self) {
        self.proxy.hold(Direction::ToServer);
        self.proxy.hold(Direction::ToClient);
        self.isolate(self.ensemble.members().len() > 1);
    }

    fn resume(&self) {
        self.isolate(false);
        self.proxy.heal();
    }

    fn stop(&self) {
        self.kill();
    }

    fn launch(&self) {
        assert!(!self.runs(), "server {} runs already", self.member.id());
        self.member.restart().expect("it is stopped");
    }

    fn wait_ready(&self, node: &Node) {
        eventually("the server serves", Duration::from_secs(60), || node.mode().is_some());
    }

    fn transactions_since(&self, zxid: i64) -> Vec<Txn> {
        self.ensemble.history().iter().filter(|entry| entry.zxid >= zxid).map(txn).collect()
    }

    fn files(&self) -> Files {
        Files::from([("snapshot".into(), self.ensemble.snapshot())])
    }

    /// The members share their data, so this replaces it for all of them.
    fn replace_files(&self, files: &Files) {
        let snapshot = files.values().next().map_or(&*self.empty, Vec::as_slice);
        self.ensemble.restore(snapshot).expect("the server's own snapshot");
    }

    fn isolate(&self, is_isolated: bool) {
        if self.member.info().expect("the server's thread runs").isolated != is_isolated {
            let changed = if is_isolated { self.member.isolate() } else { self.member.rejoin() };
            changed.expect("a member of an ensemble");
        }
    }

    fn jvm(&self) -> Option<&Jvm> {
        None
    }
}

/// Returns the entry as Apache's log has it, but without the checks of a multi and without
/// versions.
fn txn(entry: &HistoryEntry) -> Txn {
    let change = |change: &Change| {
        let (op, path, data) = match change {
            Change::Create { path, data, kind, .. } => match kind {
                NodeKind::Container => (op::CREATE_CONTAINER, path, data),
                NodeKind::Ttl(_) => (op::CREATE_TTL, path, data),
                _ => (op::CREATE, path, data),
            },
            // The end of a session implies the deletes of its nodes.
            Change::Delete { .. } if entry.opcode == op::CLOSE_SESSION => return None,
            Change::Delete { path } if entry.opcode == op::DELETE_CONTAINER => {
                (op::DELETE_CONTAINER, path, &None)
            }
            Change::Delete { path } => (op::DELETE, path, &None),
            Change::SetData { path, data } => (op::SET_DATA, path, data),
            Change::SetAcl { path, .. } => (op::SET_ACL, path, &None),
            _ => return None,
        };
        let data = data.as_deref().map(<[u8]>::to_vec);
        Some(txnlog::Change { op, path: path.clone(), data, version: AUTO })
    };
    let err = (entry.code != Code::Ok).then(|| entry.code.raw());
    Txn {
        session: entry.session,
        cxid: entry.xid,
        zxid: entry.zxid,
        time_ms: entry.time_ms,
        op: if err.is_some() && entry.opcode != op::MULTI { op::ERROR } else { entry.opcode },
        changes: entry.changes.iter().filter_map(change).collect(),
        err,
    }
}
