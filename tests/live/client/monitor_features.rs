//! The monitors for the crates `metrics` and `tracing`. Each test has a process of its own, since
//! the event thread sees only a global recorder or subscriber.

use std::sync::{Arc, Mutex};

use zookeeper_blocking::Monitor;
use zookeeper_blocking::recipes::Lock;

use crate::fixtures::clients::{builder, patience};
use crate::support::process::{alone, test_name};
use crate::support::server::fresh_chroot;

/// Connects, reads a missing node, takes a lock, and closes the client while it holds the lock.
fn work(monitor: impl Monitor) {
    let chroot = fresh_chroot();
    let zk = builder(&chroot.connect_string()).name("app").monitor(monitor).connect().unwrap();
    zk.get_acl("/none").unwrap_err();
    let _guard = Lock::new(&zk, "/l").unwrap().acquire().unwrap();
    zk.close_timeout(patience()).unwrap();
}

#[cfg(feature = "metrics")]
#[test]
fn metrics_reach_the_recorder() {
    use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, SharedString, Unit};

    /// Keeps each change of a metric as a line.
    struct Recorder(Arc<Mutex<Vec<String>>>);
    struct Metric(Key, Arc<Mutex<Vec<String>>>);
    impl Metric {
        fn note(&self, change: &str) {
            let labels: String =
                self.0.labels().map(|it| format!(" {}={}", it.key(), it.value())).collect();
            self.1.lock().unwrap().push(format!("{}{labels} {change}", self.0.name()));
        }
    }
    impl metrics::CounterFn for Metric {
        fn increment(&self, value: u64) {
            self.note(&format!("+{value}"));
        }
        fn absolute(&self, _: u64) {}
    }
    impl metrics::GaugeFn for Metric {
        fn set(&self, value: f64) {
            self.note(&format!("={value}"));
        }
        fn increment(&self, _: f64) {}
        fn decrement(&self, _: f64) {}
    }
    impl metrics::HistogramFn for Metric {
        fn record(&self, value: f64) {
            self.note(if value > 0.0 { "positive" } else { "zero" });
        }
    }
    impl metrics::Recorder for Recorder {
        fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
            Counter::from_arc(Arc::new(Metric(key.clone(), self.0.clone())))
        }
        fn register_gauge(&self, key: &Key, _: &Metadata<'_>) -> Gauge {
            Gauge::from_arc(Arc::new(Metric(key.clone(), self.0.clone())))
        }
        fn register_histogram(&self, key: &Key, _: &Metadata<'_>) -> Histogram {
            Histogram::from_arc(Arc::new(Metric(key.clone(), self.0.clone())))
        }
        fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
        fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
        fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    }

    alone(test_name!("metrics_reach_the_recorder"), || {
        let lines = Arc::<Mutex<Vec<String>>>::default();
        assert!(metrics::set_global_recorder(Recorder(lines.clone())).is_ok());
        work(zookeeper_blocking::MetricsMonitor::new());
        let lines = lines.lock().unwrap();
        for line in [
            "zookeeper_connected client=app =1",
            "zookeeper_connected client=app =0",
            "zookeeper_connects_total client=app +1",
            "zookeeper_requests_total client=app op=get_acl outcome=refused +1",
            "zookeeper_request_duration_seconds client=app op=get_acl positive",
            "zookeeper_recipe_changes_total client=app recipe=lock change=acquired +1",
            "zookeeper_recipe_changes_total client=app recipe=lock change=lost +1",
            "zookeeper_recipe_wait_seconds client=app recipe=lock positive",
            "zookeeper_recipe_hold_seconds client=app recipe=lock positive",
        ] {
            assert_eq!(lines.iter().filter(|it| *it == line).count(), 1, "{line}: {lines:#?}");
        }
    });
}

#[cfg(feature = "tracing")]
#[test]
fn tracing_events_are_in_the_span_of_their_caller() {
    struct Output(Arc<Mutex<Vec<u8>>>);
    impl std::io::Write for Output {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().unwrap().write(bytes)
        }
        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    alone(test_name!("tracing_events_are_in_the_span_of_their_caller"), || {
        let bytes = Arc::<Mutex<Vec<u8>>>::default();
        let output = bytes.clone();
        let subscriber = tracing_subscriber::fmt().with_max_level(tracing::Level::DEBUG);
        subscriber.without_time().with_writer(move || Output(output.clone())).init();
        tracing::info_span!("job").in_scope(|| work(zookeeper_blocking::TracingMonitor::new()));
        let text = String::from_utf8(bytes.lock().unwrap().clone()).unwrap();
        for (start, fields) in [
            ("INFO zookeeper_blocking::session", "state=connected server="),
            ("DEBUG job: zookeeper_blocking::request", r#"path="/none" outcome="refused" error="#),
            ("INFO job: zookeeper_blocking::recipe", r#"change="acquired" seconds="#),
            ("WARN zookeeper_blocking::recipe", r#"change="lost" loss=the client was closed"#),
        ] {
            let start = format!(r#"{start}: client="app" session=0x"#);
            let is_it = |line: &str| line.trim().starts_with(&start) && line.contains(fields);
            assert!(text.lines().any(is_it), "{start} {fields}:\n{text}");
        }
    });
}
