//! A submitted write is answered or reaches its deadline, whatever happens to its handles.

use std::sync::{Mutex, mpsc};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::testing::{Direction, Ensemble, Fault, Operation, Proxy, Trigger};
use zookeeper_blocking::{
    Client, ClientBuilder, Error, EventKind, Result, SessionState, Version, WatcherType, op,
};
use zookeeper_sim::Sim;

use super::{SECOND, await_state, builder_at, ends_at, ends_by, servers};
use crate::in_virtual_time;
use crate::support::log_lines::log_to;
use crate::support::process::{alone, test_name};

const CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Each way to submit three writes without keeping a handle.
const WAYS: [fn(&Client); 4] = [
    |zk| (0..3).for_each(|n| drop(zk.submit(job(n)).unwrap())),
    |zk| (0..3).for_each(|n| zk.submit_with(job(n), drop).unwrap()),
    |zk| (0..3).for_each(|n| drop(zk.transaction().op(job(n)).submit().unwrap())),
    |zk| drop(zk.submit_all((0..3).map(job)).unwrap()),
];

/// Each way to end a client.
const ENDS: [fn(Client) -> Result<()>; 3] = [
    |zk| zk.close(),
    |zk| zk.detach().map(drop),
    |zk| {
        drop(zk);
        Ok(())
    },
];

fn job(n: usize) -> op::Create<'static> {
    op::Create::new(format!("/jobs/{n}"))
}

struct World {
    server: &'static Ensemble,
    network: Proxy,
}

impl World {
    fn new(sim: Sim) -> Self {
        let server = sim.ensemble(servers());
        server.client().unwrap().ensure_path("/jobs").unwrap();
        Self { server, network: server.proxy().unwrap() }
    }

    fn builder(&self) -> ClientBuilder {
        builder_at(&self.network.connect_string())
    }

    /// Connects a client, and cuts it off.
    fn cut_off(&self, builder: ClientBuilder) -> Client {
        self.network.heal();
        let zk = builder.connect().unwrap();
        let states = zk.subscribe().unwrap();
        self.network.partition();
        self.network.cut();
        await_state(&states, SessionState::Disconnected);
        zk
    }

    /// Runs `work`, and heals the network 5 s after its start.
    fn healing<T>(&self, work: impl FnOnce() -> T) -> T {
        thread::scope(|threads| {
            threads.spawn(|| {
                thread::sleep(5 * SECOND);
                self.network.heal();
            });
            work()
        })
    }

    /// Deletes the jobs, and returns their number.
    fn take_jobs(&self) -> usize {
        let zk = self.server.client().unwrap();
        let names = zk.get_children("/jobs").unwrap();
        names.iter().for_each(|it| zk.delete(&format!("/jobs/{it}"), Version::Any).unwrap());
        names.len()
    }
}

#[track_caller]
fn assert_lost_writes<T: std::fmt::Debug>(result: Result<T>) {
    let error = result.expect_err("writes were lost");
    assert!(error.to_string().contains("submitted writes have got no reply"), "{error}");
}

#[test]
fn each_end_waits_for_the_writes_through_an_outage() {
    in_virtual_time(|sim| {
        sim.set_time_limit(3_600 * SECOND);
        let world = World::new(sim);
        for (submit, end) in WAYS.into_iter().flat_map(|way| ENDS.map(|end| (way, end))) {
            let zk = world.cut_off(world.builder());
            submit(&zk);
            world.healing(|| end(zk)).unwrap();
            assert_eq!(world.take_jobs(), 3);
        }
    });
}

#[test]
fn close_waits_for_the_first_connection_and_for_an_attach() {
    in_virtual_time(|sim| {
        let world = World::new(sim);
        let session = world.builder().connect().unwrap().detach().unwrap();
        let id = session.id();
        for builder in [world.builder(), world.builder().attach(session)] {
            world.network.partition();
            let zk = builder.start().unwrap();
            WAYS[0](&zk);
            world.healing(|| zk.close()).unwrap();
            assert_eq!(world.take_jobs(), 3);
        }
        assert!(world.server.sessions().iter().all(|session| session.id != id));
    });
}

#[test]
fn end_fails_at_the_deadline_of_the_writes() {
    in_virtual_time(|sim| {
        sim.set_time_limit(3_600 * SECOND);
        let world = World::new(sim);
        for submit in WAYS {
            for (timeout, limit) in [(Some(5 * SECOND), 5 * SECOND), (None, CALL_TIMEOUT)] {
                let zk = world.cut_off(world.builder());
                assert_lost_writes(ends_at(limit, || {
                    submit(&zk.with_timeout(timeout));
                    zk.close()
                }));
            }
        }
    });
}

#[test]
fn chosen_close_timeout_limits_each_end() {
    in_virtual_time(|sim| {
        let world = World::new(sim);
        let hasty = || {
            let zk = world.cut_off(world.builder().close_timeout(3 * SECOND));
            WAYS[1](&zk);
            zk
        };
        let zk = hasty();
        assert_lost_writes(ends_at(3 * SECOND, || zk.detach()));
        assert_lost_writes(ends_at(3 * SECOND, || zk.close()));
        let zk = hasty();
        ends_at(3 * SECOND, || drop(zk));

        let zk = world.cut_off(world.builder());
        WAYS[1](&zk);
        thread::scope(|threads| {
            let waiting = threads.spawn(|| ends_by(4 * SECOND, || zk.close()));
            thread::sleep(3 * SECOND);
            assert_lost_writes(ends_at(SECOND / 2, || zk.close_timeout(SECOND / 2)));
            assert_lost_writes(waiting.join().unwrap());
        });
    });
}

#[test]
fn reads_watches_and_answered_writes_do_not_delay_the_end() {
    in_virtual_time(|sim| {
        let world = World::new(sim);
        let zk = world.builder().connect().unwrap();
        zk.submit(job(0)).unwrap().wait().unwrap();
        world.network.partition();
        zk.submit_with(op::GetData::new("/jobs"), drop).unwrap();
        drop(zk.submit(op::GetData::new("/jobs").watch(drop)).unwrap());
        drop(zk.submit(op::RemoveWatches::new("/jobs", WatcherType::Any)).unwrap());
        let error = ends_at(2 * SECOND, || zk.close()).unwrap_err();
        assert!(!error.to_string().contains("writes"), "{error}");
    });
}

#[test]
fn dropped_write_is_not_sent_after_its_deadline() {
    in_virtual_time(|sim| {
        let world = World::new(sim);
        let zk = world.cut_off(world.builder());
        WAYS.iter().for_each(|submit| submit(&zk.with_timeout(SECOND)));
        thread::sleep(2 * SECOND);
        assert_eq!(zk.in_flight(), 0);
        world.network.heal();
        zk.exists("/").unwrap();
        assert_eq!(world.take_jobs(), 0);
    });
}

#[test]
fn earlier_loss_fails_the_end_only_if_nobody_has_read_it() {
    in_virtual_time(|sim| {
        let world = World::new(sim);
        let lose = |zk: &Client| {
            world.network.once(Trigger::new(Operation::Create, "/jobs/0"), Fault::LoseRequest);
            zk.submit(job(0)).unwrap()
        };
        let zk = world.builder().connect().unwrap();
        lose(&zk).wait().unwrap_err();
        zk.close().unwrap();

        let zk = world.builder().connect().unwrap();
        drop(lose(&zk));
        thread::sleep(3 * SECOND);
        assert_lost_writes(zk.close());

        let zk = world.builder().connect().unwrap();
        drop(lose(&zk));
        assert_lost_writes(zk.detach());
        zk.exists("/").expect("the client keeps running");
        zk.detach().expect("the loss is reported once");
    });
}

#[test]
fn refusal_is_an_answer() {
    in_virtual_time(|sim| {
        let world = World::new(sim);
        let zk = world.builder().connect().unwrap();
        WAYS.iter().for_each(|submit| submit(&zk));
        zk.close().unwrap();
        assert_eq!(world.take_jobs(), 3);
    });
}

#[test]
fn writes_that_a_dropped_batch_could_not_queue_count_as_lost() {
    in_virtual_time(|sim| {
        let world = World::new(sim);
        let builder = world.builder().max_in_flight(2);
        let zk = builder.when_full(zookeeper_blocking::WhenFull::Fail).connect().unwrap();
        world.network.delay(Direction::ToClient, SECOND);
        WAYS[3](&zk);
        assert_lost_writes(zk.close());
        assert_eq!(world.take_jobs(), 2);
    });
}

#[test]
fn dropped_read_still_sets_its_watch() {
    in_virtual_time(|sim| {
        let world = World::new(sim);
        let zk = world.cut_off(world.builder());
        let (sender, events) = mpsc::channel();
        let read = op::GetData::new("/jobs").watch(move |event| _ = sender.send(event.kind));
        drop(zk.submit(read).unwrap());
        world.network.heal();
        zk.set_data("/jobs", "new", Version::Any).unwrap();
        assert_eq!(events.recv_timeout(SECOND), Ok(EventKind::DataChanged));
    });
}

#[test]
fn detach_waits_for_clean_ups_and_writes_within_one_close_timeout() {
    in_virtual_time(|sim| {
        let world = World::new(sim);
        let zk = world.builder().close_timeout(3 * SECOND).connect().unwrap();
        let guard =
            zookeeper_blocking::recipes::Lock::new(&zk, "/lock").unwrap().acquire().unwrap();
        world.network.partition();
        drop(guard);
        WAYS[1](&zk);
        assert_lost_writes(ends_at(3 * SECOND, || zk.detach()));
    });
}

#[test]
fn drop_of_the_client_logs_what_it_leaves_undone() {
    // Each seed runs in a process of its own.
    static LINES: Mutex<Vec<String>> = Mutex::new(Vec::new());
    let is_logged = |part| LINES.lock().unwrap().iter().any(|line| line.contains(part));
    let parts = ["no server has confirmed the close", "3 writes have failed"];
    alone(test_name!("drop_of_the_client_logs_what_it_leaves_undone"), || {
        log_to(|line| LINES.lock().unwrap().push(line.to_owned()));
        in_virtual_time(|sim| {
            let world = World::new(sim);
            WAYS[0](&world.builder().connect().unwrap());
            assert_eq!(parts.map(is_logged), [false; 2]);
            let zk = world.cut_off(world.builder());
            WAYS[0](&zk.with_timeout(SECOND));
            thread::sleep(2 * SECOND);
            drop(zk);
            assert_eq!(parts.map(is_logged), [true; 2]);
        });
    });
}

#[test]
fn each_end_waits_for_writes_behind_a_full_read_window() {
    in_virtual_time(|sim| {
        sim.set_time_limit(3_600 * SECOND);
        let world = World::new(sim);
        for (submit, end) in WAYS.into_iter().flat_map(|way| ENDS.map(|end| (way, end))) {
            let zk = world.builder().connect().unwrap();
            world.network.hold(Direction::ToServer);
            let _reads = [(); 16].map(|()| zk.submit(op::GetData::new("/jobs")).unwrap());
            submit(&zk);
            world.healing(|| end(zk)).unwrap();
            assert_eq!(world.take_jobs(), 3);
        }
    });
}

#[test]
fn detach_refuses_the_writes_of_a_busy_thread() {
    fn write() -> op::SetData<'static> {
        op::SetData::new("/jobs", "busy")
    }
    let ways: [fn(&Client) -> Result<()>; 4] = [
        |zk| zk.submit(write()).map(drop),
        |zk| zk.submit_with(write(), drop),
        |zk| zk.transaction().op(write()).submit().map(drop),
        |zk| zk.submit_all([write()]).map(drop),
    ];
    for submit in ways {
        in_virtual_time(|sim| {
            let world = World::new(sim);
            let zk = world.builder().connect().unwrap();
            world.network.delay(Direction::ToClient, SECOND / 4);
            let refusal = thread::scope(|threads| {
                let writer = threads.spawn(|| {
                    (0..1_000).find_map(|_| {
                        thread::sleep(SECOND / 20);
                        submit(&zk).err()
                    })
                });
                thread::sleep(SECOND);
                ends_by(SECOND, || zk.detach()).unwrap();
                writer.join().unwrap()
            });
            assert!(matches!(refusal, Some(Error::Closed { sent: false, .. })), "{refusal:?}");
        });
    }
}

#[test]
fn writes_are_accepted_again_after_a_failed_detach() {
    in_virtual_time(|sim| {
        let world = World::new(sim);
        let zk = world.cut_off(world.builder().close_timeout(SECOND));
        WAYS[0](&zk.with_timeout(3 * SECOND));
        assert_lost_writes(zk.detach());
        world.network.heal();
        zk.submit(job(3)).unwrap().wait().unwrap();
    });
}
