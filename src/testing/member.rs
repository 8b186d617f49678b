//! The handle of one server of an ensemble.

use std::net::SocketAddr;
use std::{fmt, io};

use super::driver::{Driver, to_io_error};
use crate::server::{Lag, MemberInfo, Role, dial_address};

/// One server in an [`Ensemble`](super::Ensemble), which you can stop, isolate or make lag.
///
/// To make the ensemble lose its quorum, stop or isolate at least half of its members. A method
/// fails if the member's current state does not allow it, or if the ensemble was dropped.
#[derive(Clone)]
pub struct Member {
    driver: Driver,
    id: usize,
    address: SocketAddr,
}

impl Member {
    pub(super) fn new(driver: Driver, id: usize, address: SocketAddr) -> Self {
        Self { driver, id, address }
    }

    /// Returns the server's id. The first member has the id 1.
    #[doc(alias = "myid")]
    pub fn id(&self) -> usize {
        self.id
    }

    /// Returns the address on which the member listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the connect string for a client that uses only this member.
    pub fn connect_string(&self) -> String {
        connect_string([self.address])
    }

    /// Returns the member's role, its last zxid, and its other state.
    pub fn info(&self) -> io::Result<MemberInfo> {
        self.driver.inspect(|state| {
            state.check_running()?;
            state.network.ensemble.member(self.id).map_err(to_io_error)
        })
    }

    /// Stops applying transactions. The member answers reads with old data, and its watches fire
    /// late. With [`Lag::UntilNeeded`], each write, sync and new session on this member makes it
    /// catch up once. So connect a reader before the write that the reader should miss. With
    /// [`Lag::Held`], the replies to writes, syncs and new sessions wait.
    ///
    /// The heartbeat of a client that holds a lock is a `sync`, which needs the member to catch up.
    /// [`sync_heartbeats`](crate::ClientBuilder::sync_heartbeats) turns that off.
    pub fn lag(&self, lag: Lag) -> io::Result<()> {
        self.driver.run_command(|ensemble, now| ensemble.lag(self.id, lag, now))
    }

    /// Lets a lagging member apply up to the given number of transactions. The member continues to
    /// lag.
    pub fn advance(&self, transactions: usize) -> io::Result<()> {
        self.driver.run_command(|ensemble, now| ensemble.advance(self.id, transactions, now))
    }

    /// Applies all transactions, and ends the lag.
    pub fn catch_up(&self) -> io::Result<()> {
        self.driver.run_command(|ensemble, now| ensemble.catch_up(self.id, now))
    }

    /// Stops the member, and closes its connections. If it was the leader and a quorum is left,
    /// another member takes over immediately.
    ///
    /// Its port refuses connections, as the port of a killed server does. On Linux and Windows the
    /// port stays bound, so that no other test can take it.
    #[doc(alias = "kill")]
    pub fn stop(&self) -> io::Result<()> {
        self.driver.run_command(|ensemble, now| ensemble.stop(self.id, now))
    }

    /// Stops the member if it runs, and starts it again on the same port. Nodes and sessions
    /// survive. If another program has taken the port, the whole ensemble ends.
    pub fn restart(&self) -> io::Result<()> {
        self.driver.run_command(|ensemble, now| {
            if ensemble.member(self.id)?.role != Role::Stopped {
                ensemble.stop(self.id, now)?;
            }
            ensemble.start(self.id, now)
        })
    }

    /// Cuts the member off from the other members, but not from its clients.
    ///
    /// For the [sync limit](super::Builder::sync_limit), it answers pings and reads with old data,
    /// while writes hang and the leader may expire its sessions. Then it closes its connections. An
    /// isolated leader is replaced at that time. Until then it decides to expire the sessions of
    /// the other members, whose pings it cannot hear.
    ///
    /// A write, a close or a handshake that hangs can take effect after its client has closed the
    /// connection:
    ///
    /// | the request hangs at | it takes effect |
    /// |---|---|
    /// | a follower | if the follower reaches the same leader again within the sync limit. A write is rejected if its session has moved to another member by then |
    /// | the leader | when that member has a quorum again, unless another member has led meanwhile. So do the leader's expiries and sweeps |
    pub fn isolate(&self) -> io::Result<()> {
        self.driver.run_command(|ensemble, now| ensemble.isolate(self.id, now))
    }

    /// Ends the isolation. See [`isolate`](Self::isolate) for the requests that have hung.
    pub fn rejoin(&self) -> io::Result<()> {
        self.driver.run_command(|ensemble, now| ensemble.rejoin(self.id, now))
    }

    /// Makes this member the leader of a new epoch. As in any election, the members close their
    /// connections, and each session gets its whole timeout again. A single member has no epochs.
    ///
    /// Until the epoch's first write, the followers report the old zxid, so they reject a handshake
    /// with a zxid from the new leader.
    pub fn elect(&self) -> io::Result<()> {
        self.driver.run_command(|ensemble, now| ensemble.elect(self.id, now))
    }
}

impl fmt::Debug for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut member = f.debug_struct("Member");
        member.field("id", &self.id).field("address", &self.address).finish_non_exhaustive()
    }
}

pub(super) fn connect_string(addresses: impl IntoIterator<Item = SocketAddr>) -> String {
    let hosts = addresses.into_iter().map(|address| dial_address(address).to_string());
    hosts.collect::<Vec<_>>().join(",")
}
