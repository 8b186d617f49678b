//! Finds the nodes of another layout than the one that the options name.
//!
//! Each recipe sees only its own nodes. So without these checks, a lock would run beside a lease, and
//! a list would say "nobody". Persistent nodes are no evidence, except for a queue's items.

use zookeeper_blocking::recipes::Lock;
use zookeeper_blocking::{Client, op, path};

use crate::existence::is_private;
use crate::failure::Failure;
use crate::retry::repeated;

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
        let names = children(client, path)?;
        let option = if self != Self::KazooLeases
            && first_ephemeral(client, path, &names, is_hex_id)?.is_some()
        {
            "--max-leases N"
        } else if self != Self::CuratorLeases && has_curator_lease(client, path, &names)? {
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
    let is_lease = |name: &str| name.contains("-lease-");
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

/// Where the items of a queue are, and how their names begin.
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
        let entries = path::join(path, "entries");
        for (layout, parent, styles) in [
            (Self::Kazoo, &*entries, "kazoo, and no --lock-path"),
            (Self::KazooPlain, path, "kazoo-plain"),
            (Self::Curator, path, "curator, curator-delay or curator-id"),
            (Self::CuratorSimple, path, "curator-simple"),
        ] {
            if layout != self && children(client, parent)?.iter().any(|it| layout.is_item(it)) {
                return Err(other_layout(path, "has items", &format!("--style {styles}")));
            }
        }
        Ok(())
    }

    fn is_item(self, name: &str) -> bool {
        let prefix = match self {
            Self::Kazoo | Self::KazooPlain => "entry-",
            Self::Curator => "queue-",
            Self::CuratorSimple => "qn-",
        };
        name.starts_with(prefix) && path::sequence(name).is_some()
    }
}

/// Whether a node has the name of a queue's item, in any layout.
pub(crate) fn is_queue_item(name: &str) -> bool {
    use QueueLayout::{Curator, CuratorSimple, Kazoo};
    [Kazoo, Curator, CuratorSimple].iter().any(|layout| layout.is_item(name))
}

fn other_layout(path: &str, state: &str, fitting: &str) -> Failure {
    Failure::usage(format!("{path}: it {state} in another layout, which needs {fitting}"))
}

fn is_hex_id(name: &str) -> bool {
    name.len() == 32 && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Returns no names for a missing node. Survives a lost connection, as the recipes do.
fn children(client: &Client, path: &str) -> Result<Vec<String>, Failure> {
    match repeated(|| client.get_children(path)) {
        Err(error) if error.is_no_node() => Ok(Vec::new()),
        names => Ok(names?),
    }
}

/// Returns the first of the chosen children that is ephemeral, or whose kind the server hides.
fn first_ephemeral<'n>(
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
