//! What Prometheus gets from `MetricsMonitor`, through the real exporter. Each test has a process
//! of its own, since the client's threads see only a global recorder.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::channel;
use std::time::Duration;

use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
use zookeeper_blocking::recipes::{Lock, LockingQueue, Queue, Shards};
use zookeeper_blocking::{MetricsMonitor, op};

use crate::fixtures::clients::{builder, patience, through};
use crate::support::process::{alone, test_name};
use crate::support::proxy::Proxy;
use crate::support::raw;
use crate::support::server::fresh_chroot;
use crate::support::wait::eventually;

fn install_exporter() -> PrometheusHandle {
    PrometheusBuilder::new().install_recorder().unwrap()
}

/// Returns the value of a series of the client `app`. `labels` are its other labels, each behind a
/// comma.
fn value(page: &str, name: &str, labels: &str) -> Option<f64> {
    let series = format!(r#"zookeeper_{name}{{client="app"{labels}}} "#);
    page.lines().find_map(|line| line.strip_prefix(&series)?.parse().ok())
}

#[track_caller]
fn await_value(exporter: &PrometheusHandle, name: &str, wanted: f64) {
    let has_value = || value(&exporter.render(), name, "") == Some(wanted);
    eventually(&format!("{name} is {wanted}"), patience(), has_value);
}

#[track_caller]
fn assert_described(page: &str) {
    for name in page.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next()) {
        assert!(page.contains(&format!("# HELP {name} ")), "{name}:\n{page}");
    }
}

#[test]
fn series_of_the_alarms_exist_from_a_start_in_an_outage() {
    alone(test_name!("series_of_the_alarms_exist_from_a_start_in_an_outage"), || {
        let exporter = install_exporter();
        let chroot = fresh_chroot();
        let proxy = Proxy::start(chroot.server().address());
        proxy.refuse();
        let monitor = Arc::new(MetricsMonitor::new());
        let _zk = through(&proxy, &chroot).name("app").monitor(monitor).start().unwrap();
        let page = exporter.render();
        for (name, labels) in [
            ("connected", ""),
            ("ready", ""),
            ("callbacks_waiting", ""),
            ("connects_total", ""),
            ("disconnects_total", ""),
            ("expiries_total", ""),
            ("losses_total", ""),
            ("requests_total", r#",op="create",outcome="unknown""#),
            ("request_duration_seconds_count", r#",op="set_data""#),
            ("recipe_changes_total", r#",recipe="election",change="lost""#),
        ] {
            assert_eq!(value(&page, name, labels), Some(0.0), "{name}:\n{page}");
        }
        assert_described(&page);

        let guide = include_str!("../../../src/guide/monitoring.md");
        let names = guide.lines().filter(|line| line.starts_with("| `zookeeper_"));
        let names: Vec<_> = names
            .flat_map(|line| line.split(['`', '{']))
            .filter(|word| word.starts_with("zookeeper_"))
            .collect();
        assert!(names.contains(&"zookeeper_ready"), "the guide has a table of alarms");
        for name in names {
            assert!(page.contains(&format!("# TYPE {name} ")), "{name}:\n{page}");
        }
    });
}

#[test]
fn alarms_fire_while_a_callback_blocks() {
    alone(test_name!("alarms_fire_while_a_callback_blocks"), || {
        let exporter = install_exporter();
        let chroot = fresh_chroot();
        let proxy = Proxy::start(chroot.server().address());
        let options = through(&proxy, &chroot).name("app").monitor(MetricsMonitor::new());
        let zk = options.connect().unwrap();
        let session = zk.session_credentials().unwrap();
        await_value(&exporter, "connected", 1.0);

        let (unblock, blocked) = channel::<()>();
        zk.submit_with(op::Exists::new("/"), move |_| _ = blocked.recv()).unwrap();
        for _ in 0..3 {
            zk.submit_with(op::Exists::new("/"), drop).unwrap();
        }
        zk.sync("/").unwrap();
        proxy.refuse();
        proxy.cut();
        await_value(&exporter, "connected", 0.0);
        await_value(&exporter, "ready", 0.0);
        // The three callbacks, and the state.
        await_value(&exporter, "callbacks_waiting", 4.0);

        raw::expire(chroot.server().address(), session.id(), session.password());
        proxy.accept();
        await_value(&exporter, "expiries_total", 1.0);
        await_value(&exporter, "ready", 1.0);
        await_value(&exporter, "losses_total", 1.0);

        drop(unblock);
        await_value(&exporter, "callbacks_waiting", 0.0);
        zk.close_timeout(patience()).unwrap();
        let page = exporter.render();
        assert_eq!(value(&page, "ready", ""), Some(0.0), "the close updates the gauges");
        assert_eq!(value(&page, "losses_total", ""), Some(1.0), "a loss counts once");
    });
}

#[test]
fn exporter_that_is_installed_late_gets_the_series() {
    alone(test_name!("exporter_that_is_installed_late_gets_the_series"), || {
        let chroot = fresh_chroot();
        let options = builder(&chroot.connect_string()).name("app").monitor(MetricsMonitor::new());
        let _zk = options.connect().unwrap();
        let exporter = install_exporter();
        await_value(&exporter, "ready", 1.0);
        await_value(&exporter, "expiries_total", 0.0);
        assert_described(&exporter.render());
    });
}

#[test]
fn requests_and_locks_are_counted_and_timed() {
    alone(test_name!("requests_and_locks_are_counted_and_timed"), || {
        let exporter = install_exporter();
        let chroot = fresh_chroot();
        let options = builder(&chroot.connect_string()).name("app").monitor(MetricsMonitor::new());
        let zk = options.connect().unwrap();
        zk.get_acl("/none").unwrap_err();
        let _guard = Lock::new(&zk, "/l").unwrap().acquire().unwrap();
        zk.close_timeout(patience()).unwrap();
        let page = exporter.render();
        for (name, labels) in [
            ("connects_total", ""),
            ("requests_total", r#",op="get_acl",outcome="refused""#),
            ("recipe_changes_total", r#",recipe="lock",change="acquired""#),
            ("recipe_changes_total", r#",recipe="lock",change="lost""#),
        ] {
            assert_eq!(value(&page, name, labels), Some(1.0), "{name}{labels}:\n{page}");
        }
        for (name, labels) in [
            ("request_duration_seconds", r#",op="get_acl""#),
            ("recipe_wait_seconds", r#",recipe="lock""#),
            ("recipe_hold_seconds", r#",recipe="lock""#),
        ] {
            assert_eq!(
                value(&page, &format!("{name}_count"), labels),
                Some(1.0),
                "{name}:\n{page}"
            );
            assert!(value(&page, &format!("{name}_sum"), labels) > Some(0.0), "{name}:\n{page}");
        }
        assert_described(&page);
    });
}

#[test]
fn jobs_of_consumers_are_counted_by_the_monitor_and_in_the_stats() {
    alone(test_name!("jobs_of_consumers_are_counted_by_the_monitor_and_in_the_stats"), || {
        let exporter = install_exporter();
        let chroot = fresh_chroot();
        let options = builder(&chroot.connect_string()).name("app");
        let zk = options.monitor(MetricsMonitor::new()).connect().unwrap();
        let [jobs, dead] = ["/jobs", "/dead"].map(|path| LockingQueue::new(&zk, path).unwrap());
        jobs.put_many(["good", "good", "bad", "later", "later", "long"]).unwrap();
        let pool = jobs.consumer_pool(2, |item| {
            match item.data() {
                b"bad" => return Err("malformed"),
                b"later" => item.defer(Duration::MAX),
                b"long" => _ = item.wait_stop(Duration::MAX),
                _ => {}
            }
            Ok(())
        });
        let pool = pool.dead_letter_queue(&dead, 3).start().unwrap();
        let mails = Queue::new(&zk, "/mails").unwrap();
        mails.put_many(["good", "bad"]).unwrap();
        let mailer = mails.consumer(|mail| if mail.data == b"good" { Ok(()) } else { Err("no") });
        let _mailer = mailer.start().unwrap();

        let await_jobs = |wanted: [u8; 5]| {
            let series = [
                ("jobs_running", ""),
                ("jobs_parked", ""),
                ("jobs_total", r#",outcome="succeeded""#),
                ("jobs_total", r#",outcome="failed""#),
                ("jobs_total", r#",outcome="dead""#),
            ];
            let shows = |page: String| {
                series.map(|(name, labels)| value(&page, name, labels))
                    == wanted.map(|it| Some(it.into()))
            };
            let both_show = || shows(exporter.render()) && shows(zk.stats().prometheus());
            eventually(&format!("the jobs are {wanted:?}"), patience(), both_show);
        };
        await_jobs([1, 2, 3, 4, 1]);
        pool.close().unwrap();
        await_jobs([0, 0, 3, 4, 1]);
        assert_described(&exporter.render());
    });
}

#[test]
fn items_of_shards_are_counted_by_the_monitor_and_in_the_stats() {
    alone(test_name!("items_of_shards_are_counted_by_the_monitor_and_in_the_stats"), || {
        let exporter = install_exporter();
        let chroot = fresh_chroot();
        let options = builder(&chroot.connect_string()).name("app");
        let zk = options.monitor(MetricsMonitor::new()).connect().unwrap();
        let await_items = |wanted: [u8; 3]| {
            let series = ["shards_owned", "shard_moves_total", "shard_failures_total"];
            let shows = |page: String| {
                series.map(|name| value(&page, name, "")) == wanted.map(|it| Some(it.into()))
            };
            let both_show = || shows(exporter.render()) && shows(zk.stats().prometheus());
            eventually(&format!("the items are {wanted:?}"), patience(), both_show);
        };
        await_items([0, 0, 0]);

        let calls = AtomicUsize::new(0);
        let member =
            Shards::new(&zk, "/shards", "ann").unwrap().items(0..3).join(move |_, hold| {
                if calls.fetch_add(1, Ordering::SeqCst) >= 2 {
                    hold.wait_stop(Duration::MAX);
                }
                Err("the first two calls fail, and the others end at the stop")
            });
        await_items([3, 3, 2]);
        member.unwrap().close().unwrap();
        await_items([0, 3, 2]);
        assert_described(&exporter.render());
    });
}
