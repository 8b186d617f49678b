//! What a remembered address may be used for.
//!
//! An address is *confirmed* if the connect string contains it, or if the latest lookup of its host
//! name in this search has returned that address. Any other address is only *remembered*, including
//! the address of the lost connection. A remembered address may belong to another ensemble by now:
//! Kubernetes removes the name of a pod that is down, and gives its address to the next pod.
//!
//! So a remembered address serves only to save the current session. It is not dialed after the
//! session's timeout or for a new session. The server there may accept the session. But if that
//! server reports an expiry, the report is ignored.

use std::net::{IpAddr, SocketAddr};
use std::time::Instant;

use crate::session::hosts::Host;
use crate::session::search::{CurrentServer, Search, SearchStage};

impl Search {
    /// Whether the current handshake is with a server at a remembered address.
    pub(crate) fn is_at_remembered_address(&self) -> bool {
        matches!(&self.stage, SearchStage::Handshake(server)
            if !server.was_confirmed && !self.is_confirmed(&server.host, server.address))
    }

    /// Forgets the address of the current handshake, until a lookup returns it again.
    pub(crate) fn forget_address(&mut self) {
        let SearchStage::Handshake(CurrentServer { address, .. }) = self.stage else { return };
        self.known_addresses.retain_mut(|(_, addresses)| {
            addresses.retain(|other| *other != address);
            !addresses.is_empty()
        });
    }

    /// Whether a connection to the address may be opened or used now.
    pub(super) fn may_use_address(&self, host: &Host, address: SocketAddr, now: Instant) -> bool {
        self.is_confirmed(host, address) || self.may_save_session(now)
    }

    pub(super) fn is_confirmed(&self, host: &Host, address: SocketAddr) -> bool {
        host.name.parse::<IpAddr>().is_ok()
            || self
                .confirmed_addresses
                .iter()
                .any(|(name, other)| name == host && *other == address)
    }

    /// Records the addresses that a lookup has returned.
    pub(super) fn confirm(&mut self, host: &Host, addresses: &[SocketAddr]) {
        self.failures.note_lookup(host, None);
        self.confirmed_addresses.retain(|(name, _)| name != host);
        self.confirmed_addresses.extend(addresses.iter().map(|address| (host.clone(), *address)));
    }

    /// Stores the addresses of a name, and returns the previous addresses.
    pub(super) fn remember(&mut self, host: &Host, addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
        match self.known_addresses.iter_mut().find(|(known, _)| known == host) {
            Some((_, known)) => std::mem::replace(known, addresses),
            None => {
                self.known_addresses.push((host.clone(), addresses));
                Vec::new()
            }
        }
    }

    /// Tries the remembered addresses of a name whose lookup has failed or is slow. Returns whether
    /// any address may be used.
    pub(super) fn use_remembered(&mut self, host: &Host, now: Instant) -> bool {
        self.confirmed_addresses.retain(|(name, _)| name != host);
        if !self.may_save_session(now) {
            self.known_addresses.retain(|(name, _)| name != host);
        }
        let Some((_, addresses)) = self.known_addresses.iter().find(|(name, _)| name == host)
        else {
            return false;
        };
        self.queue_addresses(host, addresses.clone(), now);
        true
    }

    fn may_save_session(&self, now: Instant) -> bool {
        self.has_session && self.session_expiry.is_some_and(|over| now < over)
    }
}
