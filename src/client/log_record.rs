//! The length of a transaction's record in the server's log.
//!
//! A server checks the length of a request. But it logs a record in which each `auth` entry of an
//! ACL is replaced by all identities of the session. It writes a record of any length, and if that
//! is too long to read, the server cannot start again.
//!
//! Source: ZooKeeper 3.6 to 3.9: `BinaryInputArchive.checkLength`, `PrepRequestProcessor.fixupACL`,
//! and the module `txn` of `zookeeper.jute`.

use crate::error::{Error, Phrase, Result};
use crate::proto::acl::Acl;

/// Returns the length of the longest record that a server with this `jute.maxbuffer` reads.
pub(crate) fn max_len(max_buffer: usize) -> usize {
    max_buffer.saturating_mul(2)
}

/// Returns the length of the record for a request of `request_len` bytes. `growth` is the sum over
/// its operations.
pub(crate) fn len(request_len: usize, growth: isize) -> usize {
    request_len.saturating_add_signed(growth.saturating_add(TRANSACTION_GROWTH))
}

pub(crate) fn check_len(len: usize, max_len: usize) -> Result<()> {
    if len <= max_len {
        return Ok(());
    }
    let why = format!(
        "nothing was sent: the servers replace each `creator_all` (`auth::`) by this client's \
         identities, which would give a record of {len} bytes in their log. They cannot restart \
         after a record of more than {max_len} bytes, so create fewer nodes in one call. Raise {} \
         only together with the servers' jute.maxbuffer",
        Phrase::MaxRequest
    );
    Err(Error::invalid("commit", "", why).caused_by_max_request())
}

/// Returns by how many bytes `acl` grows in the record. The entries that replace one `auth` entry
/// have `identities_len` bytes.
pub(crate) fn acl_growth(acl: &[Acl], identities_len: usize) -> isize {
    let growth = |(index, entry): (usize, &Acl)| {
        let sent_len = entry_len(&entry.scheme, entry.id.len());
        let is_duplicate = acl.iter().take(index).any(|earlier| earlier == entry);
        let logged_len = match entry.scheme.as_str() {
            _ if is_duplicate => 0,
            "auth" => identities_len,
            _ => sent_len,
        };
        signed(logged_len) - signed(sent_len)
    };
    acl.iter().enumerate().map(growth).fold(0, isize::saturating_add)
}

/// Returns the length of an encoded entry of an ACL: its permissions and two strings.
pub(crate) fn entry_len(scheme: &str, id_len: usize) -> usize {
    4 + 4 + scheme.len() + 4 + id_len
}

fn signed(len: usize) -> isize {
    isize::try_from(len).unwrap_or(isize::MAX)
}

/// A record has a header of 32 bytes, a count of 4 and a digest of 12. A request has a header of 8
/// bytes and an end marker of 9.
const TRANSACTION_GROWTH: isize = (32 + 4 + 12) - (8 + 9);

/// The header of an operation has 8 bytes in a record, and 9 in a request.
pub(crate) const OPERATION_GROWTH: isize = -1;

/// The record of a delete has no version.
pub(crate) const DELETE_GROWTH: isize = OPERATION_GROWTH - 4;

/// The record of a create says in one byte whether the node is ephemeral, except for a container
/// and for a node with a TTL.
pub(crate) const EPHEMERAL_FLAG_LEN: isize = 1;

pub(crate) const SEQUENCE_NUMBER_LEN: isize = 10;
