//! The jobs of the queues.

use std::ops::Range;
use std::sync::mpsc;

use zookeeper_blocking::{Transaction, Version, op};

use super::many;
use crate::Result;
use crate::ours::recipes::{Numbers, number};
use crate::ours::same;
use crate::ours::trial::{Cost, PATIENCE, Trial};
use crate::wire::item;

/// The sessions take all of `n` items, in turn.
pub fn drain(trial: &Trial, n: usize, locking: bool, sessions: usize) -> Result<Cost> {
    put(trial, locking, 0..n)?;
    let queues = many(sessions, |_| Numbers::new(&trial.client()?, &trial.path, locking))?;
    trial.begin()?;
    for (i, queue) in queues.iter().cycle().take(n).enumerate() {
        same(queue.take()?.try_into()?, i)?;
        if i < sessions {
            trial.note_heap();
        }
    }
    trial.end()
}

/// A consumer handles all of `n` items.
pub fn consumer(trial: &Trial, n: usize, locking: bool) -> Result<Cost> {
    put(trial, locking, 0..n)?;
    let queue = Numbers::new(&trial.client()?, &trial.path, locking)?;
    let (sender, handled) = mpsc::channel();
    let handle = move |data: &[u8]| -> Result<()> { Ok(sender.send(number(data)?)?) };
    trial.begin()?;
    let consumer = match queue {
        Numbers::Plain(queue) => queue.consumer(move |item| handle(&item.data)).start()?,
        Numbers::Locking(queue) => queue.consumer(move |held| handle(held.data())).start()?,
    };
    for i in 0..n {
        same(handled.recv_timeout(PATIENCE)?.try_into()?, i)?;
        if i == 0 {
            trial.note_heap();
        }
    }
    consumer.close()?;
    trial.end()
}

fn put(trial: &Trial, locking: bool, numbers: Range<usize>) -> Result<()> {
    let queue = Numbers::new(&trial.other, &trial.path, locking)?;
    if locking && numbers.start == 0 {
        skip_first_numbers(trial)?;
    }
    let items: Vec<_> = numbers.map(|i| item(i as u64)).collect();
    for items in items.chunks(1000).map(<[_]>::to_vec) {
        match &queue {
            Numbers::Plain(queue) => queue.put_many(items)?,
            Numbers::Locking(queue) => queue.put_many(items)?,
        };
    }
    Ok(())
}

/// The hold of an item with one of the first 1,000 numbers has a size that depends on its zxid.
fn skip_first_numbers(trial: &Trial) -> Result<()> {
    let entries = format!("{}/entries", trial.path);
    trial.other.ensure_path(&entries)?;
    let node = format!("{entries}/skipped");
    let both = |all: Transaction<'static>, _| {
        all.op(op::Create::new(node.clone())).delete(node.clone(), Version::Any)
    };
    trial.other.call((0..1_000).fold(Transaction::new(), both))?;
    Ok(())
}
