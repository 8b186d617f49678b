//! The round trips, requests and bytes of walks, caches and batches, on a new connection.

use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::Cache;
use zookeeper_blocking::{Client, Error, Version, op};
use zookeeper_sim::Sim;

use super::{GRACE, SECOND, builder, proxied_server};
use crate::in_virtual_time;
use crate::support::proxy::{Proxy, Way};

/// Long enough that the simulator's own delays do not add up to another round trip.
const ROUND_TRIP: Duration = Duration::from_secs(2);

/// A distant server with a tree at "/tree".
struct FarTree {
    proxy: Proxy,
    /// The nodes below the root.
    paths: Vec<String>,
}

#[derive(Debug)]
struct Cost {
    round_trips: u32,
    requests: usize,
    reply_bytes: usize,
}

impl FarTree {
    /// Each node of a level has the number of children in `levels`, and `data_len` bytes.
    fn new(sim: Sim, levels: &[usize], data_len: usize) -> Self {
        let (server, proxy) = proxied_server(sim);
        proxy.delay(Way::ToClient, ROUND_TRIP);
        let mut paths = Vec::new();
        let mut level = vec!["/tree".to_owned()];
        for &count in levels {
            let children = |parent| (0..count).map(move |n| format!("{parent}/child-{n:06}"));
            level = level.into_iter().flat_map(children).collect();
            paths.extend(level.clone());
        }
        let writer = server.client().expect("serves");
        writer.ensure_path("/tree").expect("created");
        let creates = paths.iter().map(|path| op::Create::new(path).data(vec![7; data_len]));
        assert!(writer.write_many(creates).iter().all(Result::is_ok));
        Self { proxy, paths }
    }

    fn cost(&self, work: impl FnOnce(&Client)) -> Cost {
        let client = builder(&self.proxy).call_timeout(600 * SECOND).connect().expect("serves");
        self.proxy.reset_counts();
        let start = Instant::now();
        work(&client);
        let counts = self.proxy.counts();
        Cost {
            round_trips: start.elapsed().div_duration_f64(ROUND_TRIP) as u32,
            requests: counts.to_server.frames,
            reply_bytes: counts.to_client.bytes,
        }
    }

    fn walk_cost(&self) -> Cost {
        self.cost(|zk| assert_eq!(zk.walk("/tree").into_iter().flatten().count(), self.len()))
    }

    fn stats_cost(&self, data_len: i32) -> Cost {
        self.cost(|zk| {
            let stats = zk.walk("/tree").stats().map(|node| node.expect("readable").1);
            assert_eq!(stats.filter(|stat| stat.data_length == data_len).count(), self.paths.len());
        })
    }

    fn len(&self) -> usize {
        1 + self.paths.len()
    }
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn wide_tree_costs_few_round_trips_and_a_request_for_five_nodes() {
    in_virtual_time(|sim| {
        let tree = FarTree::new(sim, &[5_000], 100);
        let cache = tree.cost(|zk| assert_eq!(Cache::open(zk, "/tree").unwrap().len(), tree.len()));
        for (cost, round_trips) in [(tree.walk_cost(), 10), (tree.stats_cost(100), 12), (cache, 7)]
        {
            assert!(cost.round_trips <= round_trips && cost.requests < 1_400, "{cost:?}");
        }
    });
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn walk_of_many_groups_costs_few_round_trips() {
    in_virtual_time(|sim| {
        let cost = FarTree::new(sim, &[100, 49], 100).walk_cost();
        assert!(cost.round_trips <= 14 && cost.requests < 1_400, "{cost:?}");
    });
}

#[test]
fn walk_of_stats_reads_no_large_data_and_costs_a_small_tree_one_more_round_trip() {
    in_virtual_time(|sim| {
        let tree = FarTree::new(sim, &[3, 3], 50_000);
        let cost = tree.stats_cost(50_000);
        assert!(cost.reply_bytes < 5_000, "{cost:?}");
        assert_eq!([tree.walk_cost().round_trips, cost.round_trips], [4, 5]);
    });
}

#[test]
fn batches_between_writes_share_their_round_trips_and_keep_their_order() {
    in_virtual_time(|sim| {
        let tree = FarTree::new(sim, &[128], 0);
        let cost = tree.cost(|zk| {
            let submit = |_| {
                let reads = zk.submit_all(tree.paths.iter().map(op::GetData::new)).expect("room");
                (reads, zk.submit(op::SetData::new(&tree.paths[0], "")).expect("room"))
            };
            for (version, (reads, write)) in (0..).zip(Vec::from_iter((0..20).map(submit))) {
                assert_eq!(reads.wait()[0].as_ref().expect("there").1.version, version);
                write.wait().expect("there");
            }
        });
        assert!(cost.round_trips <= 3, "{cost:?}");
    });
}

#[test]
fn batches_of_acls_and_stats_cost_the_batches_before_them_no_sample() {
    in_virtual_time(|sim| {
        let tree = FarTree::new(sim, &[1_280], 0);
        let cost = tree.cost(|zk| {
            let submit = |paths: &[String]| {
                let data = zk.submit_all(paths.iter().map(op::GetData::new)).expect("room");
                let acls = zk.submit_all(paths[..2].iter().map(op::GetAcl::new)).expect("room");
                let stats = zk.submit_all(paths[..2].iter().map(op::Exists::new)).expect("room");
                (data, acls, stats)
            };
            for (data, acls, stats) in Vec::from_iter(tree.paths.chunks(128).map(submit)) {
                assert_eq!(data.flatten().count() + acls.flatten().count(), 130);
                assert_eq!(stats.flatten().flatten().count(), 2);
            }
        });
        assert!(cost.round_trips <= 3 && cost.requests < 300, "{cost:?}");
    });
}

#[test]
fn threads_that_read_batches_and_write_do_not_wait_for_each_other() {
    in_virtual_time(|sim| {
        let tree = FarTree::new(sim, &[128], 0);
        let cost = tree.cost(|zk| {
            thread::scope(|scope| {
                for number in 0..8 {
                    let paths = &tree.paths;
                    scope.spawn(move || {
                        thread::sleep(ROUND_TRIP * number / 4);
                        for _ in 0..4 {
                            zk.get_many(paths).expect("answered");
                            zk.set_data("/tree", "", Version::Any).expect("there");
                        }
                    });
                }
            });
        });
        // One thread alone needs 12, and the last thread starts after two.
        assert!(cost.round_trips <= 14, "{cost:?}");
    });
}

#[test]
fn threads_that_read_known_batches_and_write_in_step_need_two_round_trips_for_both() {
    const SHORT_ROUND_TRIP: Duration = Duration::from_millis(80);
    in_virtual_time(|sim| {
        let tree = FarTree::new(sim, &[40 * 128], 0);
        tree.proxy.delay(Way::ToClient, SHORT_ROUND_TRIP);
        tree.cost(|zk| {
            let repeat = |rounds| {
                thread::scope(|scope| {
                    for paths in tree.paths.chunks(128) {
                        scope.spawn(move || {
                            for _ in 0..rounds {
                                zk.get_many(paths).expect("answered");
                                zk.set_data("/tree", "", Version::Any).expect("there");
                            }
                        });
                    }
                });
            };
            repeat(4);
            tree.proxy.reset_counts();
            let start = Instant::now();
            repeat(4);
            let (took, requests) = (start.elapsed(), tree.proxy.counts().to_server.frames);
            // A sample would add 16 requests to its batch, and up to one round trip.
            assert!(took < 11 * SHORT_ROUND_TRIP && requests < 4 * 40 * 6, "{took:?}, {requests}");
        });
    });
}

#[test]
fn callback_of_a_read_behind_an_unanswered_sample_runs_at_its_deadline() {
    in_virtual_time(|sim| {
        let tree = FarTree::new(sim, &[128], 0);
        tree.cost(|zk| {
            tree.proxy.hold(Way::ToClient);
            let _reads = zk.submit_all(tree.paths.iter().map(op::GetData::new)).expect("room");
            let (sender, results) = mpsc::channel();
            let done = move |result| drop(sender.send(result));
            zk.with_timeout(SECOND).submit_with(op::GetData::new("/tree"), done).expect("room");
            let result = results.recv_timeout(SECOND + GRACE).expect("the callback runs");
            assert!(matches!(result, Err(Error::Timeout { .. })), "{result:?}");
            tree.proxy.release(Way::ToClient);
        });
    });
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn walk_drops_its_later_rounds_when_it_meets_large_nodes_and_returns_each_node_once() {
    in_virtual_time(|sim| {
        let tree = FarTree::new(sim, &[600], 70_000);
        tree.proxy.delay(Way::ToClient, SECOND / 10);
        let cost = tree.cost(|zk| {
            let mut walk = zk.walk("/tree").into_iter().skip(1).map(|node| node.expect("read").0);
            assert_eq!(walk.next().as_ref(), tree.paths.first());
            thread::sleep(5 * SECOND);
            let received = tree.proxy.counts().to_client.bytes;
            assert!(received < 400 * 70_000, "{received}");
            assert!(walk.eq(tree.paths[1..].iter().cloned()));
        });
        assert!(cost.reply_bytes < 601 * 70_200, "{cost:?}");
    });
}
