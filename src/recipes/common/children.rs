//! Reads the children of a recipe's node, with their data.

use crate::client::call::Call;
use crate::client::op;
use crate::client::rules::existence::Existence;
use crate::error::{Error, Result};
use crate::path;
use crate::proto::child_names::ChildNames;
use crate::proto::stat::Stat;
use crate::recipes::common::target::Target;

pub(crate) struct Child {
    pub(crate) name: String,
    /// Empty if this client may not read the node.
    pub(crate) data: Vec<u8>,
    /// All zero if the node is [hidden](Existence::Hidden).
    pub(crate) stat: Stat,
    /// The `NoAuth` error, if this client may not read the node.
    pub(crate) read_error: Option<Error>,
}

impl Child {
    pub(crate) fn readable(name: &str, (data, stat): (Vec<u8>, Stat)) -> Self {
        Self { name: name.to_owned(), data, stat, read_error: None }
    }

    /// Describes a child that this client may not read. `error` is the server's refusal. Returns
    /// `None` if the child no longer exists.
    pub(crate) fn unreadable(name: &str, error: Error, found: Existence) -> Option<Self> {
        let name = name.to_owned();
        let stat = found.stat().unwrap_or_default();
        if found.exists() {
            Some(Self { name, data: Vec::new(), stat, read_error: Some(error) })
        } else {
            None
        }
    }
}

/// Returns the target for the child called `name`. Fails if that is not a legal name of a node.
pub(crate) fn child_target(target: &Target, op: &'static str, name: &str) -> Result<Target> {
    let path = target.below(name);
    let legal = if name.contains('/') {
        Err("the name of a node contains a /")
    } else {
        path::validate(&path)
    };
    legal.map_err(|why| Error::invalid(op, &path, why))?;
    Ok(target.at(path))
}

/// Returns the names of the children, sorted. The list is empty if the node does not exist.
pub(crate) fn names(target: &Target, op: &'static str) -> Result<ChildNames> {
    target.run_action(op, |call| list_sorted(target, call))
}

/// Reads the children whose names are `wanted`, in the order of their names.
pub(crate) fn read(
    target: &Target,
    op: &'static str,
    wanted: impl Fn(&str) -> bool,
) -> Result<Vec<Child>> {
    target.run_action(op, |call| {
        read_chosen(target, call, |names| names.iter().filter(|name| wanted(name)).collect())
    })
}

/// Reads the children that `choose` selects from the sorted names, in the order that it returns.
///
/// The listing and the reads take two round trips in all. Reads that fail are repeated one by one
/// until the call ends: one lost reply must not fail the whole list.
pub(crate) fn read_chosen(
    target: &Target,
    call: &Call<'_>,
    choose: impl for<'n> Fn(&'n ChildNames) -> Vec<&'n str>,
) -> Result<Vec<Child>> {
    read_named(target, call, &choose(&list_sorted(target, call)?))
}

/// Reads the children with these `names` in one round trip, and leaves out those that are gone.
pub(crate) fn read_named(target: &Target, call: &Call<'_>, names: &[&str]) -> Result<Vec<Child>> {
    let submit = |name| {
        let read = op::GetData::new(target.below(name));
        Ok((name, call.submit(&target.client, read)?))
    };
    let reads: Vec<_> = names.iter().copied().map(submit).collect::<Result<_>>()?;
    let mut children = Vec::with_capacity(reads.len());
    for (name, read) in reads {
        children.extend(match call.wait(read) {
            Err(error) if target.client.scope().is_retryable(&error) => {
                read_one(target, call, name)?
            }
            reply => child_from_reply(target, call, name, reply)?,
        });
    }
    Ok(children)
}

/// Reads the child called `name`. Returns `None` if it does not exist.
pub(crate) fn read_one(target: &Target, call: &Call<'_>, name: &str) -> Result<Option<Child>> {
    let reply = call.read(&target.client, op::GetData::new(target.below(name)));
    child_from_reply(target, call, name, reply)
}

fn child_from_reply(
    target: &Target,
    call: &Call<'_>,
    name: &str,
    reply: Result<(Vec<u8>, Stat)>,
) -> Result<Option<Child>> {
    match reply {
        Ok(read) => Ok(Some(Child::readable(name, read))),
        // The child was deleted after it was listed.
        Err(error) if error.is_no_node() => Ok(None),
        // Any client can create an unreadable child. Return it without data, so that it does not
        // fail the whole list.
        Err(error) if error.is_no_auth() => {
            Ok(Child::unreadable(name, error, call.exists(&target.client, &target.below(name))?))
        }
        Err(error) => Err(error),
    }
}

/// Like [`names`], as part of `call`.
pub(crate) fn list_sorted(target: &Target, call: &Call<'_>) -> Result<ChildNames> {
    match call.read(&target.client, op::GetChildren::new(&*target.path)) {
        Err(error) if error.is_no_node() => Ok(ChildNames::default()),
        names => names.map(|mut names| {
            names.sort();
            names
        }),
    }
}
