//! The additions to counters that the consume of an item makes in its transaction.
//!
//! Each counter has its own [`Writer`](crate::recipes::common::race::Writer) loop, and the loops are
//! nested. The innermost loop sends the transaction, and a conflict repeats the loop of the counter
//! that has caused it. They nest in the order of the paths, so two consumes never wait for each other.

use std::collections::BTreeMap;
use std::collections::btree_map::Values;
use std::fmt;
use std::sync::Arc;

use crate::client::Client;
use crate::client::call::Call;
use crate::client::op;
use crate::client::transaction::Transaction;
use crate::error::{Error, Result};
use crate::proto::code::Code;
use crate::recipes::common::race::{Node, Outcome};
use crate::recipes::value::atomic::AtomicValue;
use crate::recipes::value::counter::{Counter, Number};

/// The additions of one item, by the counters' paths.
#[derive(Debug, Default)]
pub(crate) struct CounterAdditions(BTreeMap<Arc<str>, Additions>);

/// The additions to one counter. A transaction can write each version of a node only once.
struct Additions {
    value: AtomicValue,
    adders: Vec<Adder>,
}

/// Returns the data of a counter's node after one addition.
type Adder = Box<dyn Fn(&[u8]) -> Result<Vec<u8>> + Send + Sync>;

impl CounterAdditions {
    /// Records an addition. `client` will send the transaction, so it also reads the counter.
    pub(super) fn add<N: Number>(&mut self, client: &Client, counter: &Counter<N>, summand: N) {
        let value = counter.value();
        let new = || Additions { value: value.through(client), adders: Vec::new() };
        let additions = self.0.entry(value.target().path.clone()).or_insert_with(new);
        additions.adders.push(Box::new(counter.adder(summand)));
    }

    /// Calls `send` with `ops` and the counters' writes, until no counter has a conflict.
    pub(super) fn commit<'a, T>(
        &'a self,
        ops: Transaction<'a>,
        call: &Call<'_>,
        send: &dyn Fn(Transaction<'a>) -> Result<T>,
    ) -> Result<T> {
        commit_with(self.0.values(), ops, call, send)
    }
}

fn commit_with<'a, T>(
    mut counters: Values<'a, Arc<str>, Additions>,
    ops: Transaction<'a>,
    call: &Call<'_>,
    send: &dyn Fn(Transaction<'a>) -> Result<T>,
) -> Result<T> {
    let Some(Additions { value, adders }) = counters.next() else { return send(ops) };
    let target = value.target();
    let sum = |node: &Node| adders.iter().try_fold(node.data.clone(), |data, add| add(&data));
    let write = |_: &mut _, node: Node, sum: Result<Vec<u8>>| {
        let with_write = match node.stat {
            Some(stat) => {
                value.check_privacy(&stat, call)?;
                ops.clone().set_data(&*target.path, sum?, stat.version)
            }
            None => {
                target.ensure_above(call, &target.path)?;
                let create = op::Create::new(&*target.path).data(sum?);
                ops.clone().op(create.acl(target.acl.iter().cloned()))
            }
        };
        match commit_with(counters.clone(), with_write, call, send) {
            Err(Error::Transaction {
                index,
                code: Code::BadVersion | Code::NoNode | Code::NodeExists,
                ..
            }) if index == ops.len() => Ok(Outcome::Conflict),
            sent => sent.map(Outcome::Done),
        }
    };
    let mut writer = value.writer(call);
    writer.is_queued = true;
    writer.run(|_, _| Ok(Outcome::Write), sum, write)
}

impl fmt::Debug for Additions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.adders.len().fmt(f)
    }
}
