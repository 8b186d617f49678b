//! A cache keeps nothing of a subscription that was dropped.

use std::thread;

use zookeeper_blocking::recipes::{Cache, Party};
use zookeeper_blocking::{Client, Version};

use super::env::{LIMIT, PROMPTLY, TestEnv, patience};
use crate::in_virtual_time;

#[test]
fn quiet_cache_does_not_grow_with_dropped_subscriptions() {
    const COUNT: usize = 1_000;
    in_virtual_time(|sim| {
        let connect_string = TestEnv::new(sim).zk.connect_string();
        let process = sim.process("subscriber", move || {
            let own = sim.current_process().expect("a process");
            let client = Client::connect(&connect_string).expect("serves");
            client.ensure_path("/quiet").expect("created");
            let cache = Cache::open(&client, "/quiet").expect("read");
            let members = Party::new(&client, "/quiet").expect("legal").open_cache().expect("read");
            let kept = cache.subscribe();
            thread::sleep(LIMIT);

            let before = own.heap_bytes();
            for _ in 0..COUNT {
                drop(cache.subscribe());
                drop(members.subscribe());
            }
            let growth = own.heap_bytes().saturating_sub(before);
            assert!(growth < 8 * COUNT, "{growth} bytes");

            client.set_data("/quiet", "news", Version::Any).expect("there");
            kept.recv_timeout(PROMPTLY).expect("it is still subscribed");
        });
        sim.eventually("the subscriber ends", patience(), || process.has_ended());
    });
}
