//! What a front end such as zkctl asks of an error, in order to give advice in its own terms.
//!
//! None of this is part of the stable API. It exists so that no front end has to know the wording of
//! a message.

use std::fmt;

use super::{At, Error};

/// A part of a message that a front end replaces, usually because it names the Rust API.
///
/// Some messages reach the front end only as strings, such as `FailedHost::why`, so the library
/// builds them from these phrases.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phrase {
    /// The advice for a write that is meant to match any version.
    UseAnyVersion,
    /// The limit on the size of a request.
    MaxRequest,
    /// The option for the trusted CAs.
    CaFile,
    /// The option for the client's certificate.
    IdentityFiles,
    /// The option that accepts a certificate for any host name.
    CaOnly,
    /// A store or a key needs a password.
    NoPassword,
    /// The prefix of the list of hosts that failed during an outage.
    NotConnected,
}

impl Phrase {
    /// Returns `message` with `words` in place of this phrase.
    pub fn replace_in(self, message: &str, words: &str) -> String {
        message.replace(self.as_str(), words)
    }

    fn as_str(self) -> &'static str {
        match self {
            Self::UseAnyVersion => "use Version::Any",
            Self::MaxRequest => "the client's `max_request`",
            Self::CaFile => "`Tls::ca_file`",
            Self::IdentityFiles => "`Tls::identity_files`",
            Self::CaOnly => "`Verify::CaOnly`",
            Self::NoPassword => "no password is given",
            Self::NotConnected => "not connected: ",
        }
    }
}

impl fmt::Display for Phrase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The client option that caused an [`Error::Invalid`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RejectedBy {
    ForbidWrites,
    MaxRequest,
}

impl Error {
    /// Whether the client rejected a write because its handle forbids writes.
    #[doc(hidden)]
    pub fn is_forbidden_write(&self) -> bool {
        self.at().is_some_and(|at| at.rejected_by == Some(RejectedBy::ForbidWrites))
    }

    /// Whether the client rejected a request because of a limit that `max_request` raises.
    #[doc(hidden)]
    pub fn exceeds_max_request(&self) -> bool {
        self.at().is_some_and(|at| at.rejected_by == Some(RejectedBy::MaxRequest))
    }

    pub(crate) fn forbidden_write(op: &'static str, path: &str) -> Self {
        Self::invalid(op, path, "writes are forbidden for this client")
            .rejected_by(RejectedBy::ForbidWrites)
    }

    pub(crate) fn too_many_ephemerals(at: Box<At>) -> Self {
        let why = format!(
            "nothing was sent: this session has too many ephemeral nodes. The servers cannot start \
             again if a session ends with paths of more than twice their jute.maxbuffer, so spread \
             the nodes over several clients. Raise {} only together with the servers' jute.maxbuffer",
            Phrase::MaxRequest
        );
        Self::Invalid { why: why.into(), at }.caused_by_max_request()
    }

    /// Makes [`exceeds_max_request`](Self::exceeds_max_request) true.
    pub(crate) fn caused_by_max_request(self) -> Self {
        self.rejected_by(RejectedBy::MaxRequest)
    }

    fn rejected_by(mut self, option: RejectedBy) -> Self {
        if let Some(at) = self.at_mut() {
            at.rejected_by = Some(option);
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cause_of_a_rejection_survives_a_new_operation_and_path() {
        let renamed = |error: Error| error.with_at(At::new("put", "/queue"));
        let forbidden = renamed(Error::forbidden_write("create", "/a"));
        assert!(forbidden.is_forbidden_write() && !forbidden.exceeds_max_request());
        let too_many = renamed(Error::too_many_ephemerals(At::new("create", "/a")));
        assert!(too_many.exceeds_max_request() && !too_many.is_forbidden_write());
        let other = renamed(Error::invalid("create", "/a", "writes are forbidden for this client"));
        assert!(!other.is_forbidden_write() && !other.exceeds_max_request());
    }
}
