//! What an error's message adds to its code, so that the reader knows what to do.

use super::{At, Error, describe_sent};
use crate::proto::code::Code;

/// The operations whose refusals have advice of their own. They take their names from here.
#[derive(Clone, Copy)]
pub(crate) enum AdvisedOp {
    Create,
    AddWatch,
}

impl AdvisedOp {
    /// Returns the value of [`At::op`].
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::AddWatch => "add_watch",
        }
    }
}

/// What the end of a client has left undone.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unfinished {
    /// Submitted writes have got no reply.
    Writes,
    /// No server has confirmed the end of the session. The client may have had no connection.
    Close,
}

impl Error {
    /// Returns the error of a `close` or a `detach` that has left something undone.
    pub(crate) fn unfinished(op: &'static str, unfinished: Unfinished) -> Self {
        let mut at = At::new(op, "");
        at.unfinished = Some(unfinished);
        if unfinished == Unfinished::Writes {
            at.cause = Some("submitted writes have got no reply, and may be lost".into());
        }
        Self::ConnectionLoss { sent: true, at }
    }
}

impl At {
    fn is(&self, operation: AdvisedOp) -> bool {
        self.op == operation.name()
    }

    pub(super) fn describe_connection_loss(&self, sent: bool) -> String {
        match self.unfinished {
            Some(Unfinished::Writes) => "unfinished".into(),
            Some(Unfinished::Close) => {
                "no server confirmed it; the session remains until it times out".into()
            }
            None => format!("connection lost {}", describe_sent(sent)),
        }
    }

    /// Returns the hint that follows `code` in the message: the caller's identities, the missing
    /// parent or chroot, what makes an ACL invalid, or what the server lacks or requires.
    pub(super) fn hint(&self, code: Code) -> String {
        let hint = self.hint_for_code(code);
        let is_root_refused = self.is(AdvisedOp::Create)
            && &*self.path == "/"
            && !matches!(code, Code::NoNode | Code::NodeExists);
        match &self.chroot {
            // The cause is outside the chroot, where only the server's path means anything.
            Some(chroot) if is_root_refused => format!("{hint} (/ is {chroot} on the server)"),
            _ => hint,
        }
    }

    fn hint_for_code(&self, code: Code) -> String {
        let parent = self.path.rsplit_once('/').map(|(parent, _)| parent);
        let is_create = self.is(AdvisedOp::Create);
        match (&self.chroot, parent) {
            _ if code == Code::NoAuth => self.identities.as_deref().unwrap_or_default().into(),
            _ if code == Code::InvalidAcl => INVALID_ACL_HINT.into(),
            _ if code == Code::Unimplemented && is_create => UNIMPLEMENTED_CREATE_HINT.into(),
            _ if code == Code::Unimplemented && self.is(AdvisedOp::AddWatch) => {
                NO_ADD_WATCH_HINT.into()
            }
            _ if code == Code::SessionClosedRequireSaslAuth => LOGIN_REQUIRED_HINT.into(),
            _ if code != Code::NoNode => String::new(),
            (Some(chroot), Some("")) if is_create || &*self.path == "/" => {
                format!(": the chroot {chroot} does not exist, see `ensure_chroot`")
            }
            (_, Some(parent)) if is_create && !parent.is_empty() => {
                ": the parent does not exist, see `create_with_parents`".into()
            }
            (Some(chroot), _) => format!(" (below {chroot})"),
            _ => String::new(),
        }
    }
}

/// The possible causes of [`Code::InvalidAcl`].
pub(super) const INVALID_ACL_HINT: &str =
    ": it is empty, has an unknown scheme or id, or is for the creator, who has no credentials";

/// The possible causes of [`Code::Unimplemented`] for a create.
const UNIMPLEMENTED_CREATE_HINT: &str = ": a TTL needs `extendedTypesEnabled=true` on the \
                                         servers, and servers before 3.5 have only plain creates";

const NO_ADD_WATCH_HINT: &str = ": the server has no persistent watches: it is older than 3.6, or \
                                 uses `WatchManagerOptimized`";

const LOGIN_REQUIRED_HINT: &str = ": the server requires authentication, so a new client \
                                   must authenticate first, with `sasl`, `auth` or `add_auth`";
