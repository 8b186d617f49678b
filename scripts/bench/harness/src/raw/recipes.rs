//! The floor of the recipes: the fewest requests that keep their promises, on bare sockets. Nothing
//! here survives a fault.

use std::collections::VecDeque;
use std::io::Write;
use std::sync::Mutex;
use std::thread;
use std::time::Instant;

use super::{Session, create};
use crate::checks::{self, Exclusion};
use crate::measure::measure;
use crate::wire::{
    CHECK, DELETE, GET_CHILDREN, GET_DATA, LOCK, MULTI, MULTI_READ, NO_NODE, OK, REPLY_HEADER_LEN,
    SYNC, XID_EVENT, buffer, int, queue, request, text,
};
use crate::{Job, Result};

/// Takes the items of a queue: a `sync` and a read of the item and the queue's node, then a
/// transaction that deletes the one and checks the other.
pub(super) fn take(job: &Job) -> Result<String> {
    let (path, mut session) = (queue(&job.work, job.size), Session::new(&job.address)?);
    session.stream.write_all(&list(&path))?;
    let first = session.names()?.into_iter().min_by_key(|name| number(name).ok());
    let first = number(&first.ok_or("the queue is empty")?)?;
    let (taker, node) = (Mutex::new((session, vec![])), text(path.as_bytes()));
    let figures = measure(1, job.length, |tally| {
        let (session, got) = &mut *taker.lock().map_err(|_| "poisoned")?;
        for next in first.. {
            let start = Instant::now();
            let item = text(format!("{path}/entry-100-{next:010}").as_bytes());
            let reads = [(GET_DATA, &*item, &[0][..]), (GET_DATA, &node, &[0])];
            let sync = request(1, SYNC, &[&text(b"/")]);
            session.stream.write_all(&[sync, multi(MULTI_READ, reads)].concat())?;
            session.reply()?;
            let data = session.reply()?;
            got.push(str::from_utf8(buffer(&data, REPLY_HEADER_LEN + MEMBER_HEADER_LEN))?.parse()?);
            session.stream.write_all(&delete_and_check(&item, &node))?;
            session.deleted()?;
            if !tally.took(start) {
                break;
            }
        }
        Ok(())
    })?;
    let (session, got) = taker.into_inner().map_err(|_| "poisoned")?;
    session.close()?;
    Ok(format!("{figures}\n{}", checks::line(&[got])))
}

/// `n` threads with a socket each. A turn is a create and a listing, a watch, another listing after
/// its event, and a delete.
pub(super) fn lock_sessions(job: &Job) -> Result<String> {
    let exclusion = Exclusion::default();
    measure(job.n, job.length, |tally| {
        let mut session = Session::new(&job.address)?;
        loop {
            let start = Instant::now();
            let own = acquire(&mut session)?;
            if let Some(time) = exclusion.enter()? {
                thread::sleep(time);
            }
            exclusion.leave();
            session.stream.write_all(&request(1, DELETE, &[&own, &ANY_VERSION]))?;
            session.reply()?;
            if !tally.took(start) {
                return session.close();
            }
        }
    })
}

/// One thread passes the lock from each of its `n` nodes to the next: a transaction that deletes
/// the one and checks the other, and a create.
pub(super) fn lock(job: &Job) -> Result<String> {
    measure(1, job.length, |tally| {
        let (mut session, mut nodes) = (Session::new(&job.address)?, VecDeque::new());
        for _ in 0..job.n {
            session.stream.write_all(&contender())?;
            nodes.push_back(session.created()?);
        }
        session.stream.write_all(&contender())?;
        while let (Some(holder), Some(next)) = (nodes.pop_front(), nodes.front()) {
            let start = Instant::now();
            session.stream.write_all(&[delete_and_check(&holder, next), contender()].concat())?;
            nodes.push_back(session.created()?);
            session.deleted()?;
            if !tally.took(start) {
                break;
            }
        }
        session.close()
    })
}

/// Returns the encoded path of the session's node, once that is the first.
fn acquire(session: &mut Session) -> Result<Vec<u8>> {
    session.stream.write_all(&[contender(), list(LOCK)].concat())?;
    let own = session.created()?;
    let own_number = number(str::from_utf8(buffer(&own, 0))?)?;
    loop {
        let is_earlier = |name: &String| number(name).is_ok_and(|number| number < own_number);
        let Some(before) = session.names()?.into_iter().filter(is_earlier).max() else {
            return Ok(own);
        };
        let before = text(format!("{LOCK}/{before}").as_bytes());
        session.stream.write_all(&request(1, GET_DATA, &[&before, &[1]]))?;
        if int(&session.frame()?, 12) != NO_NODE && int(&session.frame()?, 0) != XID_EVENT {
            return Err("a reply instead of the event".into());
        }
        session.stream.write_all(&list(LOCK))?;
    }
}

impl Session {
    fn reply(&mut self) -> Result<Vec<u8>> {
        let reply = self.frame()?;
        match int(&reply, 12) {
            OK => Ok(reply),
            code => Err(format!("the server replied with error {code}").into()),
        }
    }

    /// Returns the encoded path in the reply to a create.
    fn created(&mut self) -> Result<Vec<u8>> {
        Ok(text(buffer(&self.reply()?, REPLY_HEADER_LEN)))
    }

    /// Waits for the reply to [`delete_and_check`].
    fn deleted(&mut self) -> Result<()> {
        let is_done = int(&self.reply()?, REPLY_HEADER_LEN) == DELETE;
        if is_done { Ok(()) } else { Err("the transaction was refused".into()) }
    }

    fn names(&mut self) -> Result<Vec<String>> {
        let (reply, mut at) = (self.reply()?, REPLY_HEADER_LEN + 4);
        let name = |_| {
            let name = buffer(&reply, at);
            at += 4 + name.len();
            Ok(str::from_utf8(name)?.to_owned())
        };
        (0..int(&reply, REPLY_HEADER_LEN)).map(name).collect()
    }
}

fn contender() -> Vec<u8> {
    create(&format!("{LOCK}/{:032}__lock__", 0), &text(b""))
}

fn list(path: &str) -> Vec<u8> {
    request(1, GET_CHILDREN, &[&text(path.as_bytes()), &[0]])
}

fn delete_and_check(deleted: &[u8], checked: &[u8]) -> Vec<u8> {
    multi(MULTI, [(DELETE, deleted, &ANY_VERSION), (CHECK, checked, &ANY_VERSION)])
}

/// Returns a request with two members, each with its operation, its path and the rest.
fn multi(op: i32, members: [(i32, &[u8], &[u8]); 2]) -> Vec<u8> {
    let header = |op: i32, is_end: u8| [&op.to_be_bytes()[..], &[is_end], &ANY_VERSION].concat();
    let members = members.map(|(op, path, rest)| [&header(op, 0), path, rest].concat());
    request(1, op, &[&members.concat(), &header(-1, 1)])
}

fn number(name: &str) -> Result<u64> {
    Ok(name.get(name.len().saturating_sub(10)..).unwrap_or_default().parse()?)
}

const ANY_VERSION: [u8; 4] = (-1_i32).to_be_bytes();

const MEMBER_HEADER_LEN: usize = 9;
