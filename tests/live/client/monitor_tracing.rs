//! What subscribers and OpenTelemetry get from `TracingMonitor`. Each test has a process of its
//! own, since the client's threads see only a global subscriber.

use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Mutex};

use opentelemetry::trace::{Status, TracerProvider};
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{SdkTracerProvider, SpanData, SpanExporter};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use zookeeper_blocking::TracingMonitor;
use zookeeper_blocking::recipes::Lock;

use crate::fixtures::clients::{builder, patience};
use crate::support::process::{alone, test_name};
use crate::support::server::fresh_chroot;

/// Connects, meets a refusal and recovers from others, takes a lock, and closes the client while it
/// holds the lock.
fn work() {
    let chroot = fresh_chroot();
    let options = builder(&chroot.connect_string()).name("app").monitor(TracingMonitor::new());
    let zk = options.connect().unwrap();
    zk.get_acl("/none").unwrap_err();
    zk.ensure_path("/a/b").unwrap();
    zk.ensure_path("/a/b").unwrap();
    let _guard = Lock::new(&zk, "/l").unwrap().acquire().unwrap();
    zk.close_timeout(patience()).unwrap();
}

#[test]
fn refusals_do_not_mark_the_span_as_failed_in_opentelemetry() {
    #[derive(Debug)]
    struct Exporter(Sender<SpanData>);
    impl SpanExporter for Exporter {
        async fn export(&self, spans: Vec<SpanData>) -> OTelSdkResult {
            spans.into_iter().for_each(|span| self.0.send(span).unwrap());
            Ok(())
        }
    }

    alone(test_name!("refusals_do_not_mark_the_span_as_failed_in_opentelemetry"), || {
        let (sender, spans) = channel();
        let provider = SdkTracerProvider::builder().with_simple_exporter(Exporter(sender)).build();
        let bridge = tracing_opentelemetry::layer().with_tracer(provider.tracer("test"));
        tracing_subscriber::registry().with(bridge).init();
        tracing::info_span!("job").in_scope(work);
        let span = spans.recv_timeout(patience()).unwrap();
        assert_eq!(span.status, Status::Unset);
        let mut names: Vec<_> = span.events.iter().map(|event| &*event.name).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names, ["ZooKeeper recipe", "ZooKeeper request"]);
        let mut attributes = span.events.iter().flat_map(|event| &event.attributes);
        assert!(
            attributes.any(|it| it.key.as_str() == "error" && it.value.as_str().contains("/none"))
        );
    });
}

#[test]
fn events_are_in_the_span_of_their_caller() {
    struct Output(Arc<Mutex<Vec<u8>>>);
    impl std::io::Write for Output {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().unwrap().write(bytes)
        }
        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    alone(test_name!("events_are_in_the_span_of_their_caller"), || {
        let bytes = Arc::<Mutex<Vec<u8>>>::default();
        let output = bytes.clone();
        let subscriber = tracing_subscriber::fmt().with_max_level(tracing::Level::DEBUG);
        subscriber.without_time().with_writer(move || Output(output.clone())).init();
        tracing::info_span!("job").in_scope(work);
        let text = String::from_utf8(bytes.lock().unwrap().clone()).unwrap();
        for (start, fields) in [
            ("INFO zookeeper_blocking::session", "state=connected server="),
            ("DEBUG job: zookeeper_blocking::request", r#"path="/none" outcome="refused" error="#),
            ("INFO job: zookeeper_blocking::recipe", r#"change="acquired" seconds="#),
            ("WARN zookeeper_blocking::recipe", r#"change="lost" loss=the client was closed"#),
        ] {
            let kind = start.rsplit("::").next().unwrap();
            let start = format!(r#"{start}: ZooKeeper {kind} client="app" session=0x"#);
            let is_it = |line: &str| line.trim().starts_with(&start) && line.contains(fields);
            assert!(text.lines().any(is_it), "{start} {fields}:\n{text}");
        }
    });
}
