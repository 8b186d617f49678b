//! Releases whose replies do not arrive.

use std::thread::{self, sleep};
use std::time::Duration;

use zookeeper_blocking::recipes::{DelayedLock, DoubleBarrier, Lock, LockingQueue, Party};
use zookeeper_blocking::testing::{Direction, Ensemble};
use zookeeper_blocking::{Applied, Client, Error, Result};
use zookeeper_sim::check;

const SECOND: Duration = Duration::from_secs(1);

type Release = Box<dyn FnOnce() -> Result<()> + Send>;

/// Acquires something, and returns its release.
type Acquire = fn(&Client) -> Release;

const RECIPES: [(&str, Acquire); 6] = [
    ("lock", |client| {
        let guard = Lock::new(client, "/it").unwrap().acquire().unwrap();
        Box::new(|| guard.release())
    }),
    ("hand-over", |client| {
        let lock = Lock::new(client, "/it").unwrap();
        let guard = lock.acquire().unwrap();
        thread::spawn(move || lock.acquire().map(drop));
        // After 10 ms, the other thread would watch the node instead.
        sleep(Duration::from_millis(8));
        Box::new(|| guard.release())
    }),
    ("delayed lock", |client| {
        let guard = DelayedLock::new(Lock::new(client, "/it").unwrap(), SECOND).acquire().unwrap();
        Box::new(|| guard.release())
    }),
    ("held item", |client| {
        let queue = LockingQueue::new(client, "/it").unwrap();
        queue.put("job").unwrap();
        let held = queue.get().unwrap();
        Box::new(|| held.release())
    }),
    ("member", |client| {
        let member = Party::new(client, "/it").unwrap().join().unwrap();
        Box::new(|| member.leave())
    }),
    ("double barrier", |client| {
        let inside = DoubleBarrier::new(client, "/it", 1).unwrap().enter().unwrap();
        Box::new(|| inside.leave())
    }),
];

#[test]
fn applied_release_is_not_denied_after_its_session_has_expired() {
    for (recipe, acquire) in RECIPES {
        check(3, move |sim| {
            let zk = sim.ensemble(Ensemble::builder());
            let proxy = zk.proxy().unwrap();
            let client = proxy.client().unwrap();
            let (release, session) = (acquire(&client), client.session_id());
            let before = zk.tree();
            proxy.delay(Direction::ToClient, SECOND);
            let release = thread::spawn(release);
            while before.keys().all(|path| zk.node(path).is_some()) {
                sleep(SECOND / 10);
            }
            proxy.cut();
            zk.expire(session).unwrap();
            if let Err(error) = release.join().unwrap() {
                assert_ne!(error.applied(), Applied::No, "{recipe}: {error}");
            }
        });
    }
}

#[test]
fn release_returns_at_once_in_a_silent_session() {
    for (recipe, acquire) in RECIPES {
        check(3, move |sim| {
            let proxy = sim.ensemble(Ensemble::builder()).proxy().unwrap();
            let client = proxy.client().unwrap();
            let (release, session) = (acquire(&client), client.session().unwrap());
            proxy.partition();
            session.wait_lost(60 * SECOND).unwrap();
            let began = sim.now();
            let error = release().unwrap_err();
            assert!(matches!(error, Error::Timeout { .. }), "{recipe}: {error}");
            assert!(sim.now() - began < SECOND / 10, "{recipe}");
        });
    }
}

#[test]
fn leaving_is_not_denied_if_the_session_expires_during_the_wait_for_the_others() {
    check(6, |sim| {
        let zk = sim.ensemble(Ensemble::builder());
        let enter = move || {
            let client = zk.client().unwrap();
            (DoubleBarrier::new(&client, "/it", 2).unwrap().enter().unwrap(), client.session_id())
        };
        let mut members = [enter; 2].map(thread::spawn).map(|thread| thread.join().unwrap());
        // The member with the lowest name keeps its node until it is alone.
        members.sort_by_key(|(inside, _)| inside.path().to_owned());
        let [_lowest, (inside, session)] = members;
        let (path, leave) = (inside.path().to_owned(), thread::spawn(|| inside.leave()));
        sleep(SECOND);
        assert!(zk.node(&path).is_none());
        zk.expire(session).unwrap();
        assert_eq!(leave.join().unwrap().unwrap_err().applied(), Applied::Unknown);
    });
}
