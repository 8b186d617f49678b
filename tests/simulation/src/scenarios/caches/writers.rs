//! Those who change the tree that the recipes follow.

use std::sync::atomic::{AtomicI32, Ordering::SeqCst};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::SharedCount;
use zookeeper_blocking::testing::Change;
use zookeeper_blocking::{Applied, Client, CreateMode, Version, op};

use super::past::{Past, SEED, parse_number};
use crate::world::{Shared, World, millis, secs};

pub const PATHS: [&str; 6] = ["/t", "/t/a", "/t/b", "/t/a/x", "/t/a/y", "/t/b/x"];

/// The `max_reply` of some clients.
pub const SMALL_REPLY: usize = 4_000;

/// The numbers that were passed to `SharedCount::try_set`, and what the caller was told.
pub type Attempts = Shared<Vec<(i32, Option<bool>)>>;

fn unique_number() -> i32 {
    static NEXT: AtomicI32 = AtomicI32::new(1);
    NEXT.fetch_add(1, SeqCst)
}

fn unique_data(len: usize) -> Vec<u8> {
    let mut data = unique_number().to_be_bytes().to_vec();
    data.resize(len, 0);
    data
}

/// Sets a new value, and creates the node if it is missing. Returns whether that worked.
pub fn put(client: &Client, path: &str, len: usize) -> bool {
    match client.set_data(path, unique_data(len), Version::Any) {
        Err(error) if error.is_no_node() => {
            client.create_with_parents(op::Create::new(path).data(unique_data(len))).is_ok()
        }
        set => set.is_ok(),
    }
}

/// Writes until the world is healed.
pub fn write(world: World, attempts: Attempts) {
    let client = world.client();
    let pause = world.choose(&[secs(6), secs(20), secs(40)]);
    // A cache treats data of more than 1 KiB differently.
    let lengths = world.choose(&[&[4][..], &[4, 1_500], &[4, 4, 4, 4, 1_500, SMALL_REPLY + 1]]);
    while !world.is_healed() {
        let (path, len) = (world.choose(&PATHS), world.choose(lengths));
        match world.random(0..=13) {
            0..=2 => _ = client.delete(path, Version::Any),
            3 => _ = client.delete_recursive(path),
            4 => _ = client.create(path, unique_data(len), CreateMode::Ephemeral),
            5 => {
                let both = client.transaction().set_data(path, unique_data(len), Version::Any);
                _ = both.set_data(world.choose(&PATHS), unique_data(4), Version::Any).commit();
            }
            6 => {
                let again = client.transaction().delete(path, Version::Any);
                _ = again.create(path, unique_data(len)).commit();
            }
            7 => try_set(world, &client, path, attempts),
            _ => _ = put(&client, path, len),
        }
        world.nap(pause);
    }
}

fn try_set(world: World, client: &Client, path: &str, attempts: Attempts) {
    let count = SharedCount::new(client, path, SEED).unwrap();
    let Ok(read) = count.get() else { return };
    world.nap(secs(1));
    let number = unique_number();
    let told = count
        .try_set(&read, number)
        .map_or_else(|error| (error.applied() == Applied::No).then_some(false), Some);
    world.sometimes("a count was set by somebody else", told == Some(false));
    attempts.lock().push((number, told));
}

/// Compares what the callers of `try_set` were told with the servers' log.
pub fn check_attempts(past: Past, attempts: Attempts) {
    let changes = past.world.zk.history().into_iter().flat_map(|it| it.changes);
    let written: Vec<_> = changes
        .filter_map(|change| match change {
            Change::SetData { data, .. } => parse_number(&data?),
            _ => None,
        })
        .collect();
    for (number, told) in attempts.lock().clone() {
        let times = written.iter().filter(|it| **it == number).count();
        // The page of `recipes`: a restore takes writes back.
        let is_true = times <= 1 && told.is_none_or(|is_set| is_set == (times == 1));
        let is_true = is_true || past.was_restored();
        ensure!(
            past.world,
            "try_set tells the truth",
            is_true,
            "{number}: {told:?}, {times} times"
        );
    }
}

/// Runs a script several times until `end`, and restores the same copy in between. So the same
/// zxids come again, with other values and sometimes other nodes.
pub fn deploy_and_restore(past: Past, end: Duration) {
    let world = past.world;
    world.nap(secs(30));
    let copy = past.copy();
    let mut script = [(); 3].map(|()| (world.choose(&PATHS), world.choose(&[4, 4, 1_500])));
    for _ in 0..world.random(1..=3) {
        deploy(world, &script);
        thread::sleep(world.duration(millis(100)..=secs(20)));
        if world.now() >= end || !world.fault("Restore", "an older copy") {
            return;
        }
        past.restore(&copy);
        script[world.random(0..=2) as usize].0 = world.choose(&PATHS);
    }
    deploy(world, &script);
}

fn deploy(world: World, script: &[(&str, usize)]) {
    let client = plain_client(world);
    script.iter().for_each(|(path, len)| _ = put(&client, path, *len));
}

pub fn plain_client(world: World) -> Client {
    Client::builder(&world.zk.connect_string()).call_timeout(secs(2)).start().unwrap()
}
