//! Four ways to add to the number in one node: `Counter`, `AtomicValue`, `Modeled` and `update`.

use std::cell::Cell;
use std::thread;

use zookeeper_blocking::recipes::{AtomicValue, Counter, Modeled, value::Codec};
use zookeeper_blocking::{Applied, Client, Result, RetryPolicy};
use zookeeper_sim::Sim;

use super::caller::{Caller, Found};
use super::log::{SUM, number};
use super::{judge, run};
use crate::operator::Action;
use crate::world::{Shared, World, millis};

/// The sums of the additions whose calls have returned.
#[derive(Clone, Copy, Debug, Default)]
struct Sums {
    confirmed: i64,
    unknown: i64,
}

pub fn scenario(sim: Sim) {
    let (world, sums) = (World::new(sim), Shared::<Sums>::default());
    let step = move |caller: &Caller| match sim.random(0..=5) {
        0 => get(caller),
        1 | 2 => leave_as_it_is(caller),
        _ => add(caller, sums),
    };
    // Their pages: they do not notice that the node was deleted and created again.
    let book = run(world, &[Action::Acl], step);
    let data = world.zk.node(SUM).and_then(|node| node.data).unwrap_or_default();
    let (sum, sums) = (number(&data), *sums.lock());
    let is_right = (sums.confirmed..=sums.confirmed + sums.unknown).contains(&sum);
    ensure!(world, "a counter is the sum of its additions", is_right, "{sum}, but {sums:?}");
    judge(world, book);
}

/// Updates the number in one of the ways. Returns false if another process was faster.
fn update(world: World, zk: &Client, change: impl Fn(i64) -> Option<i64>) -> Result<bool> {
    let bytes = |data: &[u8]| change(number(data)).map(|new| new.to_string().into_bytes());
    let counter: Counter = Counter::new(zk, SUM)?;
    let way = world.random(0..=7);
    println!("update in way {way}");
    match way {
        0 => counter.update(change).map(|_| true),
        1 => counter.try_update(change).map(|change| change.is_some()),
        2 => counter.promote_to_lock("/app/lock", 1)?.update(change).map(|_| true),
        3 => thread::scope(|scope| {
            scope.spawn(|| {
                world.nap(millis(50));
                counter.cancel();
            });
            counter.update(change).map(|_| true)
        }),
        4 => AtomicValue::new(zk, SUM)?.update(bytes).map(|_| true),
        5 => Modeled::new(zk, SUM, Codec::text())?.update(change).map(|_| true),
        // Its page: an idempotent policy may write twice.
        _ => zk.with_retry(RetryPolicy::default()).update(SUM, bytes).map(|_| true),
    }
}

fn add(caller: &Caller, sums: Shared<Sums>) {
    let (world, summand, attempts) = (caller.world, caller.number(), Cell::new(0));
    let (result, call) = caller.call(format!("add {summand}"), |zk| {
        update(world, zk, |old| {
            attempts.set(attempts.get() + 1);
            Some(old + summand)
        })
    });
    world.sometimes("an addition starts over", attempts.get() > 1);
    match &result {
        Ok(true) => sums.lock().confirmed += summand,
        Ok(false) => {
            return caller.claim(move |log| {
                ensure!(world, "No means never", log.writes(summand).is_empty(), "{}", call.name);
            });
        }
        Err(error) if error.is_no_node() => caller.decided(&call, SUM, Found::Nothing),
        Err(error) if error.applied() == Applied::No => {}
        Err(_) => sums.lock().unknown += summand,
    }
    caller.wrote(&call.never_repeated(), summand, result.as_ref().err());
}

/// All summands are positive, so only a missing node counts as 0.
fn found(sum: i64) -> Found {
    if sum == 0 { Found::Nothing } else { Found::Data(sum) }
}

/// No write tells this call whether the number that it has read is an old one.
fn leave_as_it_is(caller: &Caller) {
    let (world, last) = (caller.world, Cell::new(0));
    let (result, call) = caller.call("leave as it is".to_owned(), |zk| {
        update(world, zk, |old| {
            last.set(old);
            None
        })
    });
    match result {
        Ok(true) => caller.decided(&call, SUM, found(last.get())),
        Err(error) if error.is_no_node() => caller.decided(&call, SUM, Found::Nothing),
        _ => {}
    }
}

fn get(caller: &Caller) {
    let (sum, call) = caller.call("get".to_owned(), |zk| Counter::new(zk, SUM)?.get());
    sum.into_iter().for_each(|sum| caller.read(&call, SUM, found(sum)));
}
