//! The list of a service whose instances vanish or restart.

use std::thread;

use zookeeper_blocking::op;
use zookeeper_blocking::recipes::Discovery;
use zookeeper_blocking::recipes::discovery::{Picker, ServiceCache, ServiceInstance, ServiceKind};

use super::env::{PROMPTLY, TestEnv, ms};
use crate::in_virtual_time;

/// Returns the ids, and whether the list is fresh.
fn settled(cache: &ServiceCache) -> (String, bool) {
    thread::sleep(PROMPTLY);
    (cache.instances().iter().map(|instance| &*instance.id).collect(), cache.is_fresh())
}

#[test]
fn instances_that_vanish_together_are_kept_as_stale_until_one_registers() {
    in_virtual_time(|sim| {
        let client = TestEnv::new(sim).client();
        let window = ms(10_000);
        let discovery = Discovery::new(&client, "/services").expect("legal");
        let register =
            |id: &str| discovery.register(&ServiceInstance::new("mail").id(id)).expect("free");
        let plain = discovery.open_cache("mail").expect("read");
        let keeping = discovery.clone().keep_last_instances(window);
        let busy = keeping.open_cache("mail").expect("read");
        // Nobody reads this cache before the instances have vanished.
        let idle = keeping.start_cache("mail").expect("open");
        assert_eq!(settled(&busy), (String::new(), true));

        let [a, b, c, retired] = ["a", "b", "c", "r"].map(register);
        assert_eq!(settled(&busy), ("abcr".into(), true));
        drop(retired);
        thread::sleep(window * 2);
        drop(c);
        assert_eq!(settled(&busy), ("ab".into(), true));
        let c = register("c");
        drop(a);
        assert_eq!(settled(&busy), ("bc".into(), true));
        drop((b, c));
        assert_eq!(settled(&busy), ("abc".into(), false));
        assert_eq!(settled(&plain), (String::new(), true));

        // Nodes that are no instances do not displace the list.
        client.ensure_path("/services/mail/foreign").expect("created");
        thread::sleep(window * 2);
        client.delete_recursive("/services").expect("deleted");
        assert_eq!(settled(&idle), ("abc".into(), false));
        let picker = Picker::round_robin(&idle);
        assert!(picker.pick().is_some() && !picker.is_fresh());

        let d = register("d");
        assert_eq!(settled(&idle), ("d".into(), true));
        drop(d);
        assert_eq!(settled(&idle), ("d".into(), false));
    });
}

#[test]
fn provider_that_restarts_with_the_same_record_is_picked_at_once() {
    in_virtual_time(|sim| {
        let discovery = Discovery::new(&TestEnv::new(sim).client(), "/services").expect("legal");
        let instance = ServiceInstance::new("mail").id("a");
        let mut registration = discovery.register(&instance).expect("free");
        let picker = Picker::random(discovery.open_cache("mail").expect("read"));
        let old = picker.pick().expect("up");
        let fail = || (0..2).for_each(|_| picker.note_error(&old));
        fail();
        registration.update(&instance).expect("written");
        thread::sleep(PROMPTLY / 2);
        assert_eq!(picker.pick(), None, "the same process has only written its record again");

        registration.unregister().expect("removed");
        let _registration = discovery.register(&instance).expect("free");
        thread::sleep(PROMPTLY / 4);
        assert_eq!(picker.pick().as_deref(), Some(&instance));
        fail();
        let new = picker.pick().expect("late errors concern the old process");
        (0..2).for_each(|_| picker.note_error(&new));
        fail();
        assert_eq!(picker.pick(), None);
    });
}

#[test]
fn disabled_standby_keeps_the_stale_list_but_a_drained_provider_does_not_revive_it() {
    in_virtual_time(|sim| {
        let window = ms(10_000);
        let discovery = Discovery::new(&TestEnv::new(sim).client(), "/services").expect("legal");
        let instance = |id: &str, enabled| ServiceInstance::new("mail").id(id).enabled(enabled);
        let register = |id, enabled| discovery.register(&instance(id, enabled)).expect("free");
        let provider = register("a", true);
        let standby = register("s", false);
        let cache = discovery.clone().keep_last_instances(window).open_cache("mail").expect("read");
        drop(provider);
        assert_eq!(settled(&cache), ("as".into(), false));
        assert_eq!(Picker::random(&cache).pick().expect("stale").id, "a");

        thread::sleep(window * 2);
        drop(standby);
        assert_eq!(settled(&cache), ("as".into(), false));
        let mut standby = register("s", false);
        assert_eq!(settled(&cache), ("as".into(), false));

        for enabled in [true, false] {
            standby.update(&instance("s", enabled)).expect("written");
            assert_eq!(settled(&cache), ("s".into(), true));
        }
        drop(standby);
        assert_eq!(settled(&cache), ("s".into(), false));
    });
}

#[test]
fn stale_list_keeps_nodes_that_share_an_id() {
    in_virtual_time(|sim| {
        let client = TestEnv::new(sim).client();
        for path in ["/services/mail/w1", "/services/mail/w2"] {
            let create = op::Create::new(path).data(r#"{"name":"mail","id":"w"}"#);
            client.create_with_parents(create).expect("new");
        }
        let discovery = Discovery::new(&client, "/services").expect("legal");
        let cache = discovery.keep_last_instances(ms(10_000)).open_cache("mail").expect("read");
        client.delete_recursive("/services").expect("deleted");
        assert_eq!(settled(&cache), ("ww".into(), false));
    });
}

#[test]
fn picker_returns_to_its_failed_instances_after_a_second_without_an_error() {
    in_virtual_time(|sim| {
        let discovery = Discovery::new(&TestEnv::new(sim).client(), "/services").expect("legal");
        let instances =
            ["a", "b", "off"].map(|id| ServiceInstance::new("mail").id(id).enabled(id != "off"));
        let _registered = instances.map(|it| discovery.register(&it).expect("free"));
        let cache = discovery.open_cache("mail").expect("read");
        for picker in [Picker::random(&cache), Picker::round_robin(&cache), Picker::sticky(&cache)]
        {
            let fail = |_| picker.pick().map(|it| picker.note_error(&it));
            assert_eq!((0..100).map_while(fail).count(), 4);
            thread::sleep(ms(1_000));
            assert!((0..20).all(|_| picker.pick().is_some_and(|it| it.enabled)));
            assert_eq!((0..100).map_while(fail).count(), 1);
        }
    });
}

#[test]
fn picker_with_down_after_skips_its_only_instance_for_the_whole_window() {
    in_virtual_time(|sim| {
        let discovery = Discovery::new(&TestEnv::new(sim).client(), "/services").expect("legal");
        let _registered = discovery.register(&ServiceInstance::new("mail")).expect("free");
        let cache = discovery.open_cache("mail").expect("read");
        for picker in [Picker::random(&cache), Picker::round_robin(&cache), Picker::sticky(&cache)]
        {
            let picker = picker.down_after(2, ms(10_000));
            let fail = |_| picker.pick().map(|it| picker.note_error(&it));
            assert_eq!((0..100).map_while(fail).count(), 2);
            thread::sleep(ms(9_000));
            assert_eq!((picker.pick(), picker.pick_where(|_| true)), (None, None));
            thread::sleep(ms(1_100));
            assert!(picker.pick().is_some());
        }
    });
}

#[test]
fn unreachable_instance_that_publishes_its_position_or_load_is_skipped() {
    // A position changes each second, whereas the load of an unreachable instance stays 0.
    for (kind, step) in
        [(ServiceKind::Dynamic, 1), (ServiceKind::Permanent, 1), (ServiceKind::Permanent, 0)]
    {
        in_virtual_time(|sim| {
            let client = TestEnv::new(sim).client();
            let discovery = Discovery::new(&client, "/services").expect("legal");
            let replica = |id, second: u32| {
                ServiceInstance::new("db").id(id).kind(kind).payload((second * step).to_string())
            };
            let _healthy = discovery.register(&replica("a", 0)).expect("free");
            let mut unreachable = discovery.register(&replica("b", 0)).expect("free");
            let picker = Picker::round_robin(discovery.open_cache("db").expect("read"));
            let mut failures = 0;
            for second in 1..=20 {
                unreachable.update(&replica("b", second)).expect("written");
                thread::sleep(PROMPTLY);
                let picked = picker.pick().expect("one is up");
                if picked.id == "b" {
                    picker.note_error(&picked);
                    failures += 1;
                }
            }
            assert_eq!(failures, 2, "{kind:?}");
        });
    }
}

#[test]
fn permanent_instance_without_a_payload_is_picked_again_when_its_node_is_taken_over() {
    in_virtual_time(|sim| {
        let discovery = Discovery::new(&TestEnv::new(sim).client(), "/services").expect("legal");
        let instance = ServiceInstance::new("mail").id("a").kind(ServiceKind::Permanent);
        let mut registration = discovery.register(&instance).expect("free");
        let cache = discovery.open_cache("mail").expect("read");
        let picker = Picker::random(cache).down_after(1, ms(60_000));
        picker.note_error(&picker.pick().expect("up"));
        assert_eq!(picker.pick(), None);
        registration.update(&instance).expect("written");
        thread::sleep(PROMPTLY);
        assert_eq!(picker.pick().as_deref(), Some(&instance));
    });
}
