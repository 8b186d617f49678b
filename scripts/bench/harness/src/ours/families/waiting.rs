//! The jobs of the recipes whose callers compete or wait for each other.

use std::time::Duration;

use zookeeper_blocking::Client;
use zookeeper_blocking::recipes::{
    AtomicValue, Barrier, Counter, DoubleBarrier, Election, Lock, MultiLease, ReadLock, Semaphore,
    WriteLock,
};

use super::many;
use crate::Result;
use crate::ours::same;
use crate::ours::trial::{Cost, Trial, together};

fn sessions(trial: &Trial, n: usize) -> Result<Vec<Client>> {
    many(n, |_| trial.client())
}

fn threads(trial: &Trial, n: usize) -> Result<Vec<Client>> {
    Ok(vec![trial.client()?; n])
}

pub fn lock_sessions(trial: &Trial, n: usize) -> Result<Cost> {
    lock(trial, &sessions(trial, n)?)
}

pub fn lock_threads(trial: &Trial, n: usize) -> Result<Cost> {
    lock(trial, &threads(trial, n)?)
}

fn lock(trial: &Trial, clients: &[Client]) -> Result<Cost> {
    let path = &trial.path;
    let guard = Lock::new(&trial.other, path)?.acquire()?;
    let pass = |zk: &Client| Ok(Lock::new(zk, path)?.acquire()?.release()?);
    trial.contend(clients, pass, || Ok(guard.release()?))
}

pub fn read_write(trial: &Trial, n: usize) -> Result<Cost> {
    let path = &trial.path;
    let clients = many(n, |i| Ok((trial.client()?, i % 5 == 0)))?;
    let guard = WriteLock::new(&trial.other, path)?.acquire()?;
    let pass = |(zk, writes): &(Client, bool)| match writes {
        true => Ok(WriteLock::new(zk, path)?.acquire()?.release()?),
        false => Ok(ReadLock::new(zk, path)?.acquire()?.release()?),
    };
    trial.contend(&clients, pass, || Ok(guard.release()?))
}

pub fn semaphore_sessions(trial: &Trial, n: usize) -> Result<Cost> {
    semaphore(trial, &sessions(trial, n)?)
}

pub fn semaphore_threads(trial: &Trial, n: usize) -> Result<Cost> {
    semaphore(trial, &threads(trial, n)?)
}

fn semaphore(trial: &Trial, clients: &[Client]) -> Result<Cost> {
    let path = &trial.node(0);
    let guards = Semaphore::new(&trial.other, path, 3)?.acquire_many(3)?;
    let pass = |zk: &Client| Ok(Semaphore::new(zk, path, 3)?.acquire()?.release()?);
    trial.contend(clients, pass, || guards.into_iter().try_for_each(|guard| Ok(guard.release()?)))
}

pub fn semaphore_leases(trial: &Trial, n: usize) -> Result<Cost> {
    let semaphore = Semaphore::new(&trial.client()?, &trial.node(0), n.try_into()?)?;
    trial.begin()?;
    let guards = many(n, |_| Ok(semaphore.acquire()?))?;
    trial.note_heap();
    guards.into_iter().try_for_each(|guard| guard.release())?;
    trial.end()
}

pub fn election(trial: &Trial, n: usize) -> Result<Cost> {
    let path = &trial.path;
    let leader = Election::new(&trial.other, path)?.campaign()?;
    let lead = |zk: &Client| Ok(Election::new(zk, path)?.campaign()?.resign()?);
    trial.contend(&sessions(trial, n)?, lead, || Ok(leader.resign()?))
}

pub fn lease(trial: &Trial, n: usize) -> Result<Cost> {
    let (zk, hour) = (trial.client()?, Duration::from_secs(3600));
    let leases = MultiLease::new(&zk, &trial.path, n.try_into()?, hour)?;
    trial.begin()?;
    let _held = many(n, |i| Ok(leases.clone().identifier(i.to_string()).acquire()?))?;
    trial.end()
}

pub fn barrier(trial: &Trial, n: usize) -> Result<Cost> {
    let path = &trial.node(0);
    let barrier = Barrier::new(&trial.other, path)?;
    barrier.create()?;
    let wait = |zk: &Client| Ok(Barrier::new(zk, path)?.wait()?);
    trial.contend(&sessions(trial, n)?, wait, || Ok(barrier.remove().map(drop)?))
}

pub fn double_barrier(trial: &Trial, n: usize) -> Result<Cost> {
    let path = &trial.path;
    let clients = sessions(trial, n)?;
    let pass = |zk: &Client| Ok(DoubleBarrier::new(zk, path, n)?.enter()?.leave()?);
    trial.contend(&clients[1..], pass, || pass(&clients[0]))
}

/// The number of additions or updates of each thread.
pub const ADDS: usize = 10;

pub fn counter_threads(trial: &Trial, n: usize) -> Result<Cost> {
    counter(trial, &threads(trial, n)?, ADDS)
}

pub fn counter_sessions(trial: &Trial, n: usize) -> Result<Cost> {
    counter(trial, &sessions(trial, n)?, ADDS)
}

fn counter(trial: &Trial, clients: &[Client], adds: usize) -> Result<Cost> {
    let path = &trial.path;
    let counters = many(clients.len(), |i| Ok(Counter::<i64>::new(&clients[i], path)?))?;
    let cost = repeat(trial, &counters, adds, |counter| Ok(counter.add(1).map(drop)?))?;
    let total = Counter::<i64>::new(&trial.other, path)?.get()?;
    same(total.try_into()?, clients.len() * adds)?;
    Ok(cost)
}

pub fn atomic_value(trial: &Trial, n: usize) -> Result<Cost> {
    let zk = trial.client()?;
    let values = many(n, |_| Ok(AtomicValue::new(&zk, &trial.path)?))?;
    let count = |data: &[u8]| data.try_into().map_or(0, usize::from_be_bytes);
    let next = |data: &[u8]| Some((count(data) + 1).to_be_bytes().to_vec());
    let cost = repeat(trial, &values, ADDS, |value| Ok(value.update(next).map(drop)?))?;
    same(count(&trial.other.get_data(&trial.path)?.0), n * ADDS)?;
    Ok(cost)
}

/// Runs the whole job: a thread for each handle makes the call `times` times.
fn repeat<H: Sync>(
    trial: &Trial,
    handles: &[H],
    times: usize,
    call: impl Fn(&H) -> Result<()> + Sync,
) -> Result<Cost> {
    trial.begin()?;
    let work = |handle: &H| (0..times).try_for_each(|_| call(handle));
    together(handles, work, || {
        trial.note_heap();
        Ok(())
    })?;
    trial.end()
}
