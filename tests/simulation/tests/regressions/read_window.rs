//! The bound on reads in flight must not make a distant holder's calls fail.

use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::Lock;
use zookeeper_blocking::testing::{Direction, Ensemble};
use zookeeper_blocking::{Client, op};

const ROUND_TRIP: Duration = Duration::from_millis(700);

/// Runs `work` with a holder whose link has become slow, and the paths of 1,000 small nodes.
fn with_distant_holder(work: fn(&Client, Vec<String>)) {
    zookeeper_sim::check(1, move |sim| {
        let proxy = sim.ensemble(Ensemble::builder()).proxy().unwrap();
        let client = proxy.client().unwrap();
        let paths = Vec::from_iter((0..1_000).map(|number| format!("/{number}")));
        assert!(client.write_many(paths.iter().map(op::Create::new)).iter().all(Result::is_ok));
        let _guard = Lock::new(&client, "/lock").unwrap().acquire().unwrap();
        proxy.delay(Direction::ToClient, ROUND_TRIP);
        work(&client, paths);
    });
}

#[test]
fn window_grows_after_the_distance_has_grown() {
    with_distant_holder(|client, paths| {
        let started = Instant::now();
        assert!(client.get_many(&paths).unwrap().iter().all(Result::is_ok));
        assert!(started.elapsed() < 8 * ROUND_TRIP, "{:?}", started.elapsed());
    });
}

#[test]
fn close_sends_the_requests_that_wait_for_the_window() {
    with_distant_holder(|client, paths| {
        let read = |path| client.submit(op::GetData::new(path)).unwrap();
        let _reads = Vec::from_iter(paths.into_iter().map(read));
        let write = client.submit(op::Create::new("/last")).unwrap();
        client.close().unwrap();
        write.wait().unwrap();
    });
}
