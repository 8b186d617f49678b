//! `Client::stats` against the servers' own counts, and `Client::health` through an outage.

use std::collections::BTreeMap;
use std::thread;

use zookeeper_blocking::recipes::Lock;
use zookeeper_blocking::testing::Direction;
use zookeeper_blocking::{Client, Code, CreateMode, Stats, Version, WhenFull, op};
use zookeeper_sim::{Fault, Sim};

use crate::world::{Shared, World, millis, secs};

/// The number of requests that the callers have made, by operation.
type Made = Shared<BTreeMap<&'static str, u64>>;

/// One client makes all requests, so the servers' log has exactly its writes.
pub fn stats(sim: Sim) {
    let (world, is_calm) = (World::new(sim), sim.chance(0.3));
    let (made, result) = (Made::default(), Shared::<Option<Stats>>::default());
    let is_over = Shared::new(false);
    world.processes(1, move |_| {
        // So each call is queued, and none is refused for lack of a place.
        let zk = world.client_with(|options| {
            let options = options.max_in_flight(100_000).when_full(WhenFull::Wait);
            if world.chance(0.3) { options.prefer_first_hosts(secs(3)) } else { options }
        });
        if is_calm {
            zk.wait_connected(secs(30)).unwrap();
            compare_reads(world, &zk, made);
        }
        thread::scope(|scope| {
            for _ in 0..world.random(1..=2) {
                scope.spawn(|| {
                    while !*is_over.lock() {
                        step(world, &zk, made);
                        thread::sleep(world.duration(millis(100)..=secs(4)));
                    }
                });
            }
        });
        world.eventually("no request stays in flight", secs(120), || zk.in_flight() == 0);
        *result.lock() = Some(zk.stats());
    });
    if is_calm {
        thread::sleep(secs(15));
    } else {
        let mut faults = [Fault::USUAL, &[Fault::Expire]].concat();
        faults.retain(|fault| *fault != Fault::Kill);
        world.sim.chaos(secs(40), &faults);
    }
    *is_over.lock() = true;
    world.eventually("the client is done", secs(300), || result.lock().is_some());
    let stats = result.lock().take().unwrap();
    compare(world, &stats, &made.lock().clone(), is_calm);
}

fn step(world: World, zk: &Client, made: Made) {
    let path = || world.choose(&["/a", "/b", "/a/c"]);
    let set = || op::SetData::new(path(), "").version(world.choose(&[Version::Any, 0.into()]));
    let (count, choice) = (world.random(1..=6), world.random(0..=8));
    let (op, count) = match choice {
        0 => (name("create", zk.create(path(), "", CreateMode::Persistent)), 1),
        1 => (name("delete", zk.delete(path(), Version::Any)), 1),
        2 => (name("set_data", zk.call(set())), 1),
        3 => (name("commit", zk.transaction().op(set()).op(set()).commit()), 1),
        4 => (name("set_data", zk.submit_all((0..count).map(|_| set())).unwrap().wait()), count),
        // It is sent or not, as the threads take their turns.
        5 => (name("set_data", zk.submit(set()).unwrap()), 1),
        6 => (name("set_data", zk.submit_with(set(), drop)), 1),
        7 => (name("exists", zk.exists(path())), 1),
        _ => {
            let reads = (0..count).map(|_| op::GetData::new(path()));
            (name("get_data", zk.submit_all(reads).unwrap().wait()), count)
        }
    };
    *made.lock().entry(op).or_default() += count;
}

/// Drops the result of a call of this operation.
fn name<T>(op: &'static str, _result: T) -> &'static str {
    op
}

/// The log has no reads, but a server counts the packets that it receives.
fn compare_reads(world: World, zk: &Client, made: Made) {
    const READ_BYTES: u64 = 18;
    let received = || {
        let srvr = zk.four_letter_word("srvr").unwrap();
        let count = srvr.lines().find_map(|line| line.strip_prefix("Received: "));
        count.unwrap().parse::<u64>().unwrap()
    };
    let (reads, first) = (world.random(1..=20), zk.stats());
    // After its reply, no earlier heartbeat is on its way.
    zk.get_data("/").unwrap();
    let (before, received_before) = (zk.stats(), received());
    (0..reads).for_each(|_| _ = zk.get_data("/").unwrap());
    let (received_after, after) = (received(), zk.stats());
    // After its reply, each heartbeat that the server has counted is counted here too.
    zk.get_data("/").unwrap();
    *made.lock().entry("get_data").or_default() += reads + 2;
    let is_without_heartbeat = zk.stats().bytes_sent - first.bytes_sent == (reads + 2) * READ_BYTES;
    world.sometimes("the server has received nothing but reads", is_without_heartbeat);
    let counted = after.operations["get_data"].ok - before.operations["get_data"].ok;
    // The second `srvr` is a packet too.
    let served = received_after - received_before - 1;
    let is_right = if is_without_heartbeat { counted == served } else { counted <= served };
    ensure!(world, "the reads are the server's", is_right, "{counted} and {served}");
}

fn compare(world: World, stats: &Stats, made: &BTreeMap<&str, u64>, is_calm: bool) {
    for (op, of_op) in &stats.operations {
        let made = made.get(op).copied().unwrap_or(0);
        ensure!(world, "each request counts once", of_op.count() == made, "{made} {op} {of_op:?}");
        let is_timed = of_op.latency.count() == of_op.ok + of_op.refused + of_op.failed;
        ensure!(world, "each reply has a latency", is_timed, "{op} {of_op:?}");
        let is_answered = !is_calm || of_op.unknown + of_op.failed == 0;
        ensure!(world, "no outcome is open without faults", is_answered, "{op} {of_op:?}");
    }
    let mut history = world.zk.history();
    // The session's own empty transaction after an election is no call.
    history.retain(|it| it.opcode != 14 || it.code != Code::Ok || !it.changes.is_empty());
    let logged = |opcodes: &[i32], codes: &[Code]| {
        let entries = history.iter().filter(|it| opcodes.contains(&it.opcode));
        entries.filter(|it| codes.contains(&it.code)).count() as u64
    };
    let refusals = [Code::NoNode, Code::NodeExists, Code::BadVersion, Code::NotEmpty];
    let writes: [(_, &[i32]); 4] =
        [("create", &[1, 15]), ("delete", &[2]), ("set_data", &[5]), ("commit", &[14])];
    for (op, opcodes) in writes {
        let of_op = &stats.operations[op];
        let (ok, refused) = (logged(opcodes, &[Code::Ok]), logged(opcodes, &refusals));
        // Without faults nothing is unknown, and so they are equal.
        let fits = of_op.ok <= ok
            && of_op.refused <= refused
            && ok + refused <= of_op.ok + of_op.refused + of_op.unknown;
        ensure!(world, "the writes are the servers'", fits, "{ok} and {refused} {op} {of_op:?}");
        world.sometimes("an unknown write was applied", ok > of_op.ok);
        world.sometimes("a write was never sent", of_op.unsent > 0);
    }
    let Stats { connects, disconnects, expiries, losses, .. } = *stats;
    let (opened, counts) = (logged(&[-10], &[Code::Ok]), [connects, disconnects, expiries, losses]);
    let fits = if is_calm { counts == [opened, 0, 0, 0] } else { expiries <= opened };
    ensure!(world, "the sessions are the servers'", fits, "{opened} sessions, {counts:?}");
    world.sometimes("a session has expired", expiries > 0);
}

/// The client is ready, not ready within a session timeout of an outage, and ready again after it.
pub fn health(sim: Sim) {
    let (world, client) = (World::new(sim), Shared::<Option<Client>>::default());
    let process = world.processes(1, move |_| {
        let zk = world.client();
        zk.wait_connected(secs(30)).unwrap();
        let lock = Lock::new(&zk, "/lock").unwrap();
        let _guard = world.chance(0.5).then(|| lock.acquire().unwrap());
        *client.lock() = Some(zk);
        thread::sleep(secs(100_000));
    })[0];
    world.eventually("the client starts", secs(60), || client.lock().is_some());
    let zk = client.lock().take().unwrap();
    let health = || {
        let health = process.inspect(|| zk.health());
        ensure!(world, "it is alive throughout", health.is_alive(), "{health:?}");
        health
    };
    let expect = |is_ready: bool, time| {
        let end = world.now() + time;
        while world.now() < end {
            let health = health();
            let is_right = health.is_ready() == is_ready && health.sure_for.is_zero() != is_ready;
            ensure!(world, "it is ready if it has a server", is_right, "{health:?}");
            thread::sleep(millis(400));
        }
    };
    let timeout = world.session_timeout;
    expect(true, world.duration(millis(1)..=timeout));
    match world.random(0..=3) {
        0 => process.partition(secs(1_000)),
        1 => process.hold(Direction::ToClient, secs(1_000)),
        2 => process.hold(Direction::ToServer, secs(1_000)),
        _ => world.zk.members().iter().for_each(|member| member.stop().unwrap()),
    }
    thread::sleep(timeout);
    expect(false, world.duration(millis(1)..=timeout));
    let why = health().last_failure;
    ensure!(world, "it says why it is not ready", why.is_some(), "{:?}", health());
    world.heal();
    world.eventually("it is ready again", secs(60), || health().is_ready());
}
