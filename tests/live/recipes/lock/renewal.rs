//! A lock whose node has no sequence numbers left replaces that node.

use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::{DelayedLock, Lease, Lock, Semaphore};
use zookeeper_blocking::{Acl, Client, Permissions, RecipeError, Version};

use crate::fixtures::clients::{connect, patience};
use crate::support::forge::{AUTO, Forge};
use crate::support::server::Place;

const HOUR: Duration = Duration::from_secs(3600);

/// A server on which each of these nodes has `left` valid numbers.
fn server_with(paths: &[&str], left: i32) -> Place {
    let log = paths.iter().fold(Forge::new(), |log, path| {
        let child = format!("{path}/x");
        log.create(path, b"a note", AUTO).create(&child, b"", i32::MAX - left).delete(&child)
    });
    Place::start_with_log(log.finish())
}

#[test]
fn renewal_keeps_the_data_and_the_acl_or_does_not_take_place() {
    let paths = ["/lock", "/workers-__lock__"];
    let server = server_with(&paths, 0);
    let login = |user: &str| {
        let builder = Client::builder(&server.connect_string());
        builder.auth("digest", format!("{user}:secret")).connect().expect("serves")
    };
    let (admin, worker) = (login("admin"), login("worker"));
    let work = Permissions::READ | Permissions::WRITE | Permissions::CREATE | Permissions::DELETE;
    let acl =
        [Acl::digest("admin", "secret", Permissions::ALL), Acl::digest("worker", "secret", work)];
    for path in paths {
        admin.set_acl(path, acl.clone(), Version::Any).expect("open");
    }
    let acquire_both = |client: &Client| {
        let lock = Lock::new(client, "/lock").expect("legal");
        let semaphore = Semaphore::new(client, "/workers", 1).expect("legal");
        [lock.acquire().map(drop), semaphore.acquire().map(drop)]
    };
    // The worker cannot read the hashes of the passwords.
    for refused in acquire_both(&worker) {
        assert_eq!(refused.expect_err("no copy").recipe(), Some(&RecipeError::SequenceExhausted));
    }
    for acquired in [&admin, &worker].into_iter().flat_map(acquire_both) {
        acquired.expect("renewed");
    }
    for path in paths {
        assert_eq!(admin.get_acl(path).expect("there").0, acl);
        assert_eq!(admin.get_data(path).expect("there").0, b"a note");
    }
}

#[test]
fn holder_keeps_its_lease_when_the_numbers_are_used_up() {
    let server = server_with(&["/renewed", "/released"], 1);
    let client = connect(&server.connect_string()).expect("serves");
    let lease = |path| Lease::new(&client, path, HOUR).expect("legal");
    let held = lease("/renewed").try_acquire().expect("answered").expect("free");
    assert!(lease("/renewed").try_acquire().expect("answered").is_none());
    let renewed = held.renew().expect("answered").expect("still held");
    assert!(renewed.fence() > held.fence());
    assert!(lease("/renewed").try_acquire().expect("answered").is_none());

    let held = lease("/released").try_acquire().expect("answered").expect("free");
    held.release().expect("still held");
    assert!(lease("/released").try_acquire().expect("answered").is_some());
}

#[test]
fn delay_of_a_failed_holder_outlasts_the_renewal() {
    let server = server_with(&["/lock"], 1);
    let delay = Duration::from_millis(500);
    let lock =
        |client: &Client| DelayedLock::new(Lock::new(client, "/lock").expect("legal"), delay);
    let [failing, next] = [(); 2].map(|()| connect(&server.connect_string()).expect("serves"));
    let failed = lock(&failing).acquire().expect("the last valid number");
    let failed_at = Instant::now();
    failing.close().expect("closed");
    let guard = lock(&next).acquire_timeout(patience()).expect("the delay ends");
    assert!(failed_at.elapsed() >= delay && guard.fence() > failed.fence());
}
