//! Finds the nodes of another layout than the one that the options name.
//!
//! Each recipe sees only its own nodes. So without these checks, a lock would run beside a lease, and
//! a list would say "nobody". Persistent nodes are no evidence, except for a queue's items.

use zookeeper_blocking::recipes::lock::{ContenderKind, Lock, parse_contender};
use zookeeper_blocking::recipes::queue::QueueKind::{CuratorPriority, Delay, Id, Priority, Simple};
use zookeeper_blocking::{Client, Pending, op, path};

use crate::connection::existence::is_private;
use crate::connection::retry::repeated;
use crate::failure::Failure;

/// How the holders of a lock or an election are stored.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LockLayout {
    Contenders,
    KazooLeases,
    CuratorLeases,
}

impl LockLayout {
    /// Fails if `path` has a holder or a waiter of another layout. A holder calls this after it has
    /// created its own node, so that at least one of two rivals finds the other.
    pub(crate) fn check_alone(self, client: &Client, path: &str) -> Result<(), Failure> {
        self.check_names(client, path, &children(client, path)?)
    }

    /// Sends the first request of [`check_alone`](Self::check_alone), and returns the rest.
    pub(crate) fn submit_check(
        self,
        client: &Client,
        path: &str,
    ) -> impl FnOnce() -> Result<(), Failure> {
        let listing = client.submit(op::GetChildren::new(path.to_owned()));
        move || match listing.and_then(Pending::wait) {
            Ok(names) => {
                self.check_names(client, path, &Vec::from_iter(names.iter().map(str::to_owned)))
            }
            // That survives a lost connection, and reports any other error.
            Err(_) => self.check_alone(client, path),
        }
    }

    fn check_names(self, client: &Client, path: &str, names: &[String]) -> Result<(), Failure> {
        let option = if self != Self::KazooLeases
            && first_ephemeral(client, path, names, is_hex_id)?.is_some()
        {
            "--max-leases N"
        } else if self != Self::CuratorLeases && has_curator_lease(client, path, names)? {
            "--max-leases N --style curator"
        } else if self != Self::Contenders && !Lock::new(client, path)?.contenders()?.is_empty() {
            "no --max-leases"
        } else {
            return Ok(());
        };
        Err(other_layout(path, "is in use", &format!("`zkctl lock` with {option}")))
    }
}

fn has_curator_lease(client: &Client, path: &str, names: &[String]) -> Result<bool, Failure> {
    if !names.iter().any(|name| name == "leases") {
        return Ok(false);
    }
    let parent = path::join(path, "leases");
    let is_lease = |name: &str| matches!(parse_contender(name), Some((_, ContenderKind::Lease)));
    Ok(first_ephemeral(client, &parent, &children(client, &parent)?, is_lease)?.is_some())
}

/// Fails if a party that has no members of `own_style` has members of another style.
pub(crate) fn check_party(client: &Client, path: &str, own_style: &str) -> Result<(), Failure> {
    let style_of = |name: &str| match name.split_at_checked(32) {
        Some((id, rest)) if is_hex_id(id) && rest.starts_with("__party__") => "kazoo",
        Some((id, rest)) if is_hex_id(id) && rest.starts_with('-') => "kazoo-shallow",
        _ => "curator",
    };
    let names = children(client, path)?;
    match first_ephemeral(client, path, &names, |name| style_of(name) != own_style)? {
        Some(name) => {
            Err(other_layout(path, "has members", &format!("--style {}", style_of(name))))
        }
        None => Ok(()),
    }
}

/// Where the items of a queue are, and of which kinds they can be.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum QueueLayout {
    Kazoo,
    KazooPlain,
    Curator,
    CuratorSimple,
}

impl QueueLayout {
    /// Fails if `path` has an item of another layout.
    pub(crate) fn check_alone(self, client: &Client, path: &str) -> Result<(), Failure> {
        for (layout, styles) in [
            (Self::Kazoo, "kazoo, and no --lock-path"),
            (Self::KazooPlain, "kazoo-plain"),
            (Self::Curator, "curator, curator-delay or curator-id"),
            (Self::CuratorSimple, "curator-simple"),
        ] {
            if layout != self && !layout.items(client, path)?.is_empty() {
                return Err(other_layout(path, "has items", &format!("--style {styles}")));
            }
        }
        Ok(())
    }

    /// Returns the names of the items of the queue at `path`, in any order.
    pub(crate) fn items(self, client: &Client, path: &str) -> Result<Vec<String>, Failure> {
        let mut names = children(client, &self.parent_of_items(path))?;
        names.retain(|name| self.is_item(name));
        Ok(names)
    }

    pub(crate) fn parent_of_items(self, path: &str) -> String {
        if self == Self::Kazoo { path::join(path, "entries") } else { path.to_owned() }
    }

    fn is_item(self, name: &str) -> bool {
        let kinds: &[_] = match self {
            Self::Kazoo | Self::KazooPlain => &[Priority],
            Self::Curator => &[CuratorPriority, Delay, Id],
            Self::CuratorSimple => &[Simple],
        };
        kinds.iter().any(|kind| kind.sort_key(name).is_some())
    }
}

/// Whether a node has the name of a queue's item, in any layout.
pub(crate) fn is_queue_item(name: &str) -> bool {
    [Priority, CuratorPriority, Delay, Id, Simple].iter().any(|kind| kind.sort_key(name).is_some())
}

fn other_layout(path: &str, state: &str, fitting: &str) -> Failure {
    Failure::usage(format!("{path}: it {state} in another layout, which needs {fitting}"))
}

fn is_hex_id(name: &str) -> bool {
    name.len() == 32 && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Returns no names for a missing node. Survives a lost connection, as the recipes do.
pub(crate) fn children(client: &Client, path: &str) -> Result<Vec<String>, Failure> {
    match repeated(|| client.get_children(path)) {
        Err(error) if error.is_no_node() => Ok(Vec::new()),
        names => Ok(names?),
    }
}

/// Returns the first of the chosen children that is ephemeral, or whose kind the server hides.
pub(crate) fn first_ephemeral<'n>(
    client: &Client,
    parent: &str,
    names: &'n [String],
    is_chosen: impl Fn(&str) -> bool,
) -> Result<Option<&'n str>, Failure> {
    let chosen: Vec<&str> = names.iter().map(String::as_str).filter(|it| is_chosen(it)).collect();
    let stats =
        client.submit_all(chosen.iter().map(|it| op::Exists::new(path::join(parent, it))))?;
    for (name, stat) in chosen.into_iter().zip(stats) {
        match stat {
            Ok(stat) if !stat.is_some_and(|stat| stat.is_ephemeral()) => {}
            Err(error) if !is_private(&error) => return Err(error.into()),
            _ => return Ok(Some(name)),
        }
    }
    Ok(None)
}
