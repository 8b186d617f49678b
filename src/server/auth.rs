//! Keeps the identities of a connection, and checks whether an ACL permits them an operation.

use std::collections::HashSet;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::settings::{Release, Settings};
use crate::proto::acl::{Acl, Permissions};
use crate::proto::code::Code;

const MAX_IDENTITIES: usize = 1000;

#[derive(Clone)]
pub(super) struct Identities {
    address: IpAddr,
    /// Ids of the form `user:hash`.
    digest_ids: Vec<Arc<str>>,
    is_super_user: bool,
}

impl Identities {
    pub(super) fn new(address: IpAddr) -> Self {
        Self { address: address.to_canonical(), digest_ids: Vec::new(), is_super_user: false }
    }

    /// Answers an auth packet. Any password is accepted: a wrong password is just another identity.
    pub(super) fn add_credentials(
        &mut self,
        scheme: &str,
        credentials: Option<&[u8]>,
        settings: &Settings,
    ) -> Result<(), Code> {
        let text = match (scheme, credentials) {
            ("ip", _) => return Ok(()),
            ("digest", Some(credentials)) => String::from_utf8_lossy(credentials),
            _ => return Err(Code::AuthFailed),
        };
        let hash = STANDARD.encode(sha1_smol::Sha1::from(text.as_bytes()).digest().bytes());
        let id = Arc::<str>::from(format!("{}:{hash}", user_of_id(&text)));
        if !self.digest_ids.contains(&id) {
            if self.digest_ids.len() >= MAX_IDENTITIES {
                return Err(Code::AuthFailed);
            }
            let super_id = settings.super_digest.as_ref();
            self.is_super_user |= super_id.is_some_and(|secret| secret.expose() == id.as_bytes());
            self.digest_ids.push(id);
        }
        Ok(())
    }

    /// Returns the scheme and user of each identity, for `whoAmI`.
    pub(super) fn schemes_and_users(&self) -> Vec<(&'static str, String)> {
        let mut list = vec![("ip", format_address_like_java(self.address))];
        if self.is_super_user {
            list.push(("super", String::new()));
        }
        list.extend(self.digest_ids.iter().map(|id| ("digest", user_of_id(id).to_owned())));
        list
    }

    /// Succeeds if the ACL grants any one of the permissions.
    pub(super) fn check_permission(&self, acl: &[Acl], any_of: Permissions) -> Result<(), Code> {
        let grants = |entry: &Acl| {
            entry.permissions.bits() & any_of.bits() != 0 && self.matches_acl_entry(entry)
        };
        if self.is_super_user || acl.iter().any(grants) { Ok(()) } else { Err(Code::NoAuth) }
    }

    fn matches_acl_entry(&self, entry: &Acl) -> bool {
        match entry.scheme.as_str() {
            "world" => true,
            "digest" => self.digest_ids.iter().any(|id| **id == *entry.id),
            "ip" => {
                IpNetwork::parse(&entry.id).is_some_and(|network| network.contains(self.address))
            }
            _ => false,
        }
    }

    /// Validates the ACL of a request, and returns the ACL to store. An `auth` entry expands to one
    /// entry for each digest identity. To limit that growth, the size of each stored entry is
    /// subtracted from `byte_budget`.
    pub(super) fn resolve_acl(
        &self,
        requested: &[Acl],
        release: Release,
        byte_budget: &mut usize,
    ) -> Result<Arc<[Acl]>, Code> {
        let mut seen = HashSet::new();
        let mut acl = Vec::new();
        for entry in requested.iter().filter(|entry| requested.len() == 1 || seen.insert(*entry)) {
            let mut push = |scheme: &str, id: &str| {
                *byte_budget = byte_budget
                    .checked_sub(12 + scheme.len() + id.len())
                    .ok_or(Code::InvalidAcl)?;
                acl.push(Acl::new(entry.permissions, scheme, id));
                Ok(())
            };
            if entry.scheme == "auth" && !self.digest_ids.is_empty() {
                self.digest_ids.iter().try_for_each(|id| push("digest", id))?;
            } else if is_valid_acl_entry(entry, release) {
                push(&entry.scheme, &entry.id)?;
            } else {
                return Err(Code::InvalidAcl);
            }
        }
        if acl.is_empty() { Err(Code::InvalidAcl) } else { Ok(acl.into()) }
    }
}

/// Leaves out the hashes of passwords.
impl fmt::Debug for Identities {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.schemes_and_users()).finish()
    }
}

/// Formats an address as Java does, which does not compress the zeros of an IPv6 address.
pub(super) fn format_address_like_java(address: IpAddr) -> String {
    match address.to_canonical() {
        IpAddr::V4(address) => address.to_string(),
        IpAddr::V6(address) => address.segments().map(|part| format!("{part:x}")).join(":"),
    }
}

fn user_of_id(id: &str) -> &str {
    id.split_once(':').map_or(id, |(user, _)| user)
}

fn is_valid_acl_entry(entry: &Acl, release: Release) -> bool {
    match entry.scheme.as_str() {
        "world" => entry.id == "anyone",
        // Apache's server ignores colons at the end.
        "digest" => entry.id.trim_end_matches(':').split(':').count() == 2,
        "ip" => IpNetwork::parse(&entry.id)
            .is_some_and(|network| network.address.is_ipv4() || release >= Release::V3_9),
        _ => false,
    }
}

/// The id in an `ip` ACL entry: an address with an optional prefix length, such as `10.0.0.0/8`.
struct IpNetwork {
    address: IpAddr,
    /// The number of bits after the prefix.
    host_bits: u32,
}

impl IpNetwork {
    fn parse(id: &str) -> Option<Self> {
        let (address, prefix) = id.split_once('/').map_or((id, None), |(a, b)| (a, Some(b)));
        let (address, bits): (IpAddr, u32) = if address.contains('.') {
            // Unlike `std`, Apache's server accepts leading zeros.
            let octets: Option<Vec<u8>> = address.split('.').map(|n| n.parse().ok()).collect();
            (Ipv4Addr::from(<[u8; 4]>::try_from(octets?).ok()?).into(), 32)
        } else {
            (IpAddr::V6(address.parse().ok()?), 128)
        };
        let prefix = prefix.map_or(Some(bits), |prefix| prefix.parse().ok())?;
        Some(Self { address, host_bits: bits.checked_sub(prefix)? })
    }

    fn contains(&self, address: IpAddr) -> bool {
        let differing = match (self.address, address) {
            (IpAddr::V4(ours), IpAddr::V4(theirs)) => u128::from(ours.to_bits() ^ theirs.to_bits()),
            (IpAddr::V6(ours), IpAddr::V6(theirs)) => ours.to_bits() ^ theirs.to_bits(),
            _ => return false,
        };
        differing.checked_shr(self.host_bits).unwrap_or(0) == 0
    }
}
