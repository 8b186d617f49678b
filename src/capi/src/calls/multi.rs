//! Transactions, as arrays of operations and of places for their results.

use std::ffi::c_int;

use zookeeper_blocking::{Error, OpResult, Transaction};

use super::create::{NO_TTL, New};
use super::{version, write};
use crate::arguments::{Context, In, Out, Text};
use crate::boundary::guard;
use crate::codes::{ZOK, ZRUNTIMEINCONSISTENCY, ZUNIMPLEMENTED};
use crate::completions::{Completion, Result, VoidFn};
use crate::handle::Handle;
use crate::log_lines::{self, DEBUG};
use crate::records::{ACL_vector, Stat};
use crate::tickets::Zh;

/// The `zoo_op_t` of the header.
#[repr(C)]
pub(crate) struct Operation<'a> {
    kind: c_int,
    arguments: Arguments<'a>,
}

#[repr(C)]
union Arguments<'a> {
    create: CreateArguments<'a>,
    /// Of a deletion and of a check.
    path: PathArguments<'a>,
    set: SetArguments<'a>,
}

#[derive(Clone, Copy)]
#[repr(C)]
struct CreateArguments<'a> {
    path: Text<'a>,
    value: In<'a, u8>,
    len: c_int,
    buffer: Out<u8>,
    room: c_int,
    acl: In<'a, ACL_vector>,
    mode: c_int,
    ttl_ms: i64,
}

#[derive(Clone, Copy)]
#[repr(C)]
struct PathArguments<'a> {
    path: Text<'a>,
    version: c_int,
}

#[derive(Clone, Copy)]
#[repr(C)]
struct SetArguments<'a> {
    path: Text<'a>,
    value: In<'a, u8>,
    len: c_int,
    version: c_int,
    stat: Out<Stat>,
}

/// The `zoo_op_result_t` of the header.
#[repr(C)]
pub(crate) struct OperationResult {
    code: c_int,
    value: Out<u8>,
    len: c_int,
    stat: Out<Stat>,
}

const CREATE: c_int = 1;
const DELETE: c_int = 2;
const SET: c_int = 5;
const CHECK: c_int = 13;
const CREATE2: c_int = 15;
const CREATE_CONTAINER: c_int = 19;
const CREATE_TTL: c_int = 21;

/// Returns the kind of an operation that creates a node in this mode.
fn creation(mode: c_int, usual: c_int) -> c_int {
    match mode {
        4 => CREATE_CONTAINER,
        5 | 6 => CREATE_TTL,
        _ => usual,
    }
}

#[unsafe(no_mangle)]
extern "C" fn zoo_create_op_init<'a>(
    to: Out<Operation<'a>>,
    path: Text<'a>,
    value: In<'a, u8>,
    len: c_int,
    acl: In<'a, ACL_vector>,
    mode: c_int,
    buffer: Out<u8>,
    room: c_int,
) {
    let create = CreateArguments { path, value, len, buffer, room, acl, mode, ttl_ms: 0 };
    to.put(Operation { kind: creation(mode, CREATE), arguments: Arguments { create } });
}

#[unsafe(no_mangle)]
extern "C" fn zoo_create2_op_init<'a>(
    to: Out<Operation<'a>>,
    path: Text<'a>,
    value: In<'a, u8>,
    len: c_int,
    acl: In<'a, ACL_vector>,
    mode: c_int,
    buffer: Out<u8>,
    room: c_int,
) {
    let create = CreateArguments { path, value, len, buffer, room, acl, mode, ttl_ms: 0 };
    to.put(Operation { kind: creation(mode, CREATE2), arguments: Arguments { create } });
}

#[unsafe(no_mangle)]
extern "C" fn zoo_delete_op_init<'a>(to: Out<Operation<'a>>, path: Text<'a>, version: c_int) {
    let path = PathArguments { path, version };
    to.put(Operation { kind: DELETE, arguments: Arguments { path } });
}

#[unsafe(no_mangle)]
extern "C" fn zoo_set_op_init<'a>(
    to: Out<Operation<'a>>,
    path: Text<'a>,
    value: In<'a, u8>,
    len: c_int,
    version: c_int,
    stat: Out<Stat>,
) {
    let set = SetArguments { path, value, len, version, stat };
    to.put(Operation { kind: SET, arguments: Arguments { set } });
}

#[unsafe(no_mangle)]
extern "C" fn zoo_check_op_init<'a>(to: Out<Operation<'a>>, path: Text<'a>, version: c_int) {
    let path = PathArguments { path, version };
    to.put(Operation { kind: CHECK, arguments: Arguments { path } });
}

/// Where the result of one operation goes.
struct Place {
    result: Out<OperationResult>,
    path: Out<u8>,
    room: c_int,
    stat: Out<Stat>,
}

/// Converts the operations. Nothing is sent, and no result written, if one of them is invalid.
fn transaction<'a>(
    count: c_int,
    operations: In<'a, Operation<'a>>,
    results: Out<OperationResult>,
) -> Result<(Transaction<'a>, Vec<Place>)> {
    let operations = operations.array(count)?;
    let mut transaction = Transaction::new();
    let mut places = Vec::with_capacity(operations.len());
    for (index, Operation { kind, arguments }) in operations.iter().enumerate() {
        let result = results.at(index);
        let mut place = Place { result, path: Out::NONE, room: 0, stat: Out::NONE };
        // SAFETY: the kind says which arguments there are. All of them are plain values.
        transaction = match *kind {
            CREATE | CREATE2 | CREATE_CONTAINER | CREATE_TTL => {
                let CreateArguments { path, value, len, buffer, room, acl, mode, ttl_ms } =
                    unsafe { arguments.create };
                let ttl_ms = if *kind == CREATE_TTL { ttl_ms } else { NO_TTL };
                let with_stat = *kind == CREATE2;
                (place.path, place.room) = (buffer, room);
                let new = New { path, value, len, acl, mode, ttl_ms, with_stat };
                transaction.op(new.operation()?)
            }
            DELETE => {
                let PathArguments { path, version: expected } = unsafe { arguments.path };
                transaction.delete(path.required()?, version(expected))
            }
            SET => {
                let SetArguments { path, value, len, version, stat } = unsafe { arguments.set };
                place.stat = stat;
                transaction.op(write::set(path, value, len, version)?)
            }
            CHECK => {
                let PathArguments { path, version: expected } = unsafe { arguments.path };
                transaction.check(path.required()?, version(expected))
            }
            _ => return Err(ZUNIMPLEMENTED),
        };
        places.push(place);
    }
    Ok((transaction, places))
}

/// Writes the results. If the transaction was refused, the operation that caused it has its code,
/// the ones before it `ZOK`, and the ones after it `ZRUNTIMEINCONSISTENCY`. None of them was
/// applied, and no result points to a path or a `Stat`.
fn fill(
    handle: &Handle,
    places: Vec<Place>,
    reply: zookeeper_blocking::Result<Vec<OpResult>>,
) -> Result {
    let refused = match &reply {
        Err(Error::Transaction { index, .. }) => Some(*index),
        _ => None,
    };
    let reply = reply.map_err(|error| handle.code(&error));
    for (index, place) in places.into_iter().enumerate() {
        let code = match (&reply, refused) {
            (Ok(results), _) => {
                let result = results.get(index);
                if let Some(created) = result.and_then(OpResult::created) {
                    place.path.put_text(&created.path, place.room);
                }
                if let Some(stat) = result.and_then(OpResult::stat) {
                    place.stat.put((*stat).into());
                }
                ZOK
            }
            (Err(_), Some(refused)) if index < refused => ZOK,
            (Err(_), Some(refused)) if index > refused => ZRUNTIMEINCONSISTENCY,
            (Err(code), _) => *code,
        };
        let Place { result, path, room, stat } = place;
        let (value, stat) = if reply.is_ok() { (path, stat) } else { (Out::NONE, Out::NONE) };
        result.put(OperationResult { code, value, len: room, stat });
    }
    reply.map(drop)
}

fn log(handle: &Handle, count: c_int) {
    if log_lines::is_on(DEBUG) {
        let line = format!("Sending multi request with {count} subrequests");
        log_lines::write(*handle.log.lock(), DEBUG, "zoo_amulti", &line);
    }
}

#[unsafe(no_mangle)]
extern "C" fn zoo_multi<'a>(
    zh: Zh,
    count: c_int,
    operations: In<'a, Operation<'a>>,
    results: Out<OperationResult>,
) -> c_int {
    guard(|| {
        let handle = zh.open()?;
        let (transaction, places) = transaction(count, operations, results)?;
        log(&handle, count);
        let reply = handle.call_raw(transaction)?;
        fill(&handle, places, reply)
    })
}

/// The results, and the places that the operations name, are written before `done` is called.
#[unsafe(no_mangle)]
extern "C" fn zoo_amulti<'a>(
    zh: Zh,
    count: c_int,
    operations: In<'a, Operation<'a>>,
    results: Out<OperationResult>,
    done: Option<VoidFn>,
    data: Context,
) -> c_int {
    guard(|| {
        let handle = zh.open()?;
        let (transaction, places) = transaction(count, operations, results)?;
        log(&handle, count);
        let (done, of) = (Completion::new(done, data), handle.clone());
        handle.submit_raw(transaction, move |reply| done.run(fill(&of, places, reply)))
    })
}
