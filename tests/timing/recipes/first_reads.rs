//! Each copy that starts without a server can wait for its first read.

use std::time::Duration;

use zookeeper_blocking::recipes::discovery::Picker;
use zookeeper_blocking::recipes::value::from_text;
use zookeeper_blocking::recipes::{Cache, Configuration, Discovery, Glob, Party};
use zookeeper_blocking::{Error, Result};

use super::env::{HOUR, TestEnv, at_its_deadline, promptly};
use crate::in_virtual_time;
use crate::support::wait::eventually;

#[test]
fn wait_fresh_ends_with_the_first_read_with_a_comparison_and_with_the_client() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        proxy.refuse();
        let client = env.through(&proxy).start().expect("legal");
        let setting =
            Configuration::<u32>::open_with_default(&client, "/limit", 1, from_text).expect("open");
        let discovery = Discovery::new(&client, "/services").expect("legal");
        let services = discovery.start_cache("mail").expect("open");
        let picker = Picker::random(&services);
        let glob = Glob::start(&client, "/nodes/*").expect("open");
        let cache = Cache::start(&client, "/nodes").expect("open");
        let members = Party::new(&client, "/party").expect("legal").start_cache().expect("open");
        let waits: [&dyn Fn(Duration) -> Result<bool>; 6] = [
            &|limit| setting.wait_fresh(limit).map(|()| setting.is_fresh()),
            &|limit| services.wait_fresh(limit).map(|()| services.is_fresh()),
            &|limit| picker.wait_fresh(limit).map(|()| picker.is_fresh()),
            &|limit| glob.wait_fresh(limit).map(|()| glob.is_fresh()),
            &|limit| cache.wait_fresh(limit).map(|()| cache.is_fresh()),
            &|limit| members.wait_fresh(limit).map(|()| members.is_fresh()),
        ];
        for wait in waits {
            at_its_deadline("wait_fresh", wait);
        }

        for _ in 0..2 {
            proxy.accept();
            client.wait_connected(HOUR).expect("serves");
            for wait in waits {
                assert!(promptly("wait_fresh", || wait(HOUR)).expect("read"));
            }
            proxy.refuse();
            proxy.cut();
            eventually("disconnected", HOUR, || !client.state().is_connected());
        }

        let _ = client.close();
        for wait in waits {
            let ended = promptly("wait_fresh", || wait(HOUR));
            assert!(matches!(ended, Err(Error::Closed { .. })), "{ended:?}");
        }
    });
}

#[test]
fn resumed_glob_reports_its_deleted_root_once() {
    use zookeeper_blocking::recipes::{Glob, cache::GlobChange};
    in_virtual_time(|sim| {
        let zk = TestEnv::new(sim).client();
        zk.ensure_path("/svc/mail/addr").expect("created");
        let saved = Glob::open(&zk, "/svc/*/addr").expect("read").zxid();
        zk.delete_recursive("/svc").expect("there");
        let glob = Glob::open(&zk, "/svc/*/addr").expect("read");
        let news = glob.try_wait(saved).expect("open").expect("news");
        assert_eq!(news.changes, [GlobChange::Unclear { path: "/svc".into() }]);
        for from in [0, news.zxid, glob.zxid()] {
            assert_eq!(glob.try_wait(from).expect("open"), None);
        }
    });
}
