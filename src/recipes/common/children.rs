//! Reads the children of a recipe's node, with their data.

use crate::client::call::Call;
use crate::client::call::read::Existence;
use crate::client::op;
use crate::error::{Error, Result};
use crate::path;
use crate::proto::child_names::ChildNames;
use crate::proto::code::Code;
use crate::proto::stat::Stat;
use crate::recipes::common::target::Target;

pub(crate) struct Child {
    pub(crate) name: String,
    /// Empty if this client may not read them.
    pub(crate) data: Vec<u8>,
    /// All zero if the node is [hidden](Existence::Hidden).
    pub(crate) stat: Stat,
    /// Why the data may not be read.
    pub(crate) refused: Option<Error>,
}

impl Child {
    pub(super) fn read(name: &str, (data, stat): (Vec<u8>, Stat)) -> Self {
        Self { name: name.to_owned(), data, stat, refused: None }
    }

    /// A child whose data this client may not read, if it was `found` afterwards.
    pub(super) fn refused(name: &str, error: Error, found: Existence) -> Option<Self> {
        let (name, stat) = (name.to_owned(), found.stat().unwrap_or_default());
        found.exists().then(|| Self { name, data: Vec::new(), stat, refused: Some(error) })
    }
}

/// The child called `name`. `Invalid` if that is not a legal name of a node.
pub(crate) fn child(target: &Target, op: &'static str, name: &str) -> Result<Target> {
    let path = target.below(name);
    let legal = if name.contains('/') {
        Err("the name of a node contains a /")
    } else {
        path::validate(&path)
    };
    legal.map_err(|why| Error::invalid(op, &path, why))?;
    Ok(target.at(path))
}

/// The names of the children, sorted; none if there is no such node.
pub(crate) fn names(target: &Target, op: &'static str) -> Result<ChildNames> {
    target.run(target.deadline(), op, |call| list(target, call))
}

/// The children whose names are `wanted`, in the order of their names.
pub(crate) fn read(
    target: &Target,
    op: &'static str,
    wanted: impl Fn(&str) -> bool,
) -> Result<Vec<Child>> {
    target.run(target.deadline(), op, |call| {
        read_chosen(target, call, |names| names.iter().filter(|name| wanted(name)).collect())
    })
}

/// The children that `choose` returns from the sorted names, in its order.
///
/// They are read together, in two round trips. Reads that fail are repeated one by one until the
/// call ends: one lost answer must not fail the whole list.
pub(crate) fn read_chosen(
    target: &Target,
    call: &Call<'_>,
    choose: impl for<'n> Fn(&'n ChildNames) -> Vec<&'n str>,
) -> Result<Vec<Child>> {
    let names = list(target, call)?;
    let submit = |name| {
        let read = op::GetData::new(target.below(name));
        Ok((name, call.submit(&target.client, read)?))
    };
    let reads: Vec<_> = choose(&names).into_iter().map(submit).collect::<Result<_>>()?;
    let mut children = Vec::with_capacity(reads.len());
    for (name, read) in reads {
        children.extend(match call.wait(read) {
            Err(error) if target.client.scope().is_retryable(&error) => {
                read_one(target, call, name)?
            }
            answer => child_of(target, call, name, answer)?,
        });
    }
    Ok(children)
}

/// The child called `name`, or `None` if there is none.
pub(crate) fn read_one(target: &Target, call: &Call<'_>, name: &str) -> Result<Option<Child>> {
    let answer = call.read(&target.client, op::GetData::new(target.below(name)));
    child_of(target, call, name, answer)
}

fn child_of(
    target: &Target,
    call: &Call<'_>,
    name: &str,
    answer: Result<(Vec<u8>, Stat)>,
) -> Result<Option<Child>> {
    match answer {
        Ok(read) => Ok(Some(Child::read(name, read))),
        // Deleted since they were listed.
        Err(error) if error.is_no_node() => Ok(None),
        // Anybody who may create a child can keep its data to themselves. But its existence is no
        // secret, and it must not hide the others.
        Err(error) if error.code() == Some(Code::NoAuth) => {
            Ok(Child::refused(name, error, call.exists(&target.client, &target.below(name))?))
        }
        Err(error) => Err(error),
    }
}

fn list(target: &Target, call: &Call<'_>) -> Result<ChildNames> {
    match call.read(&target.client, op::GetChildren::new(&*target.path)) {
        Err(error) if error.is_no_node() => Ok(ChildNames::default()),
        names => names.map(|mut names| {
            names.sort();
            names
        }),
    }
}
