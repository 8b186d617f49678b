//! A client with `forbid_writes` sends no write, whichever way it is asked to.

use zookeeper_blocking::recipes::Lock;
use zookeeper_blocking::{Acl, Applied, Error, Version, op as ops};

use crate::fixtures::{hurried, yes_server};
use crate::support::scripted::HANDSHAKE;
use crate::support::wire::op;

#[test]
fn no_write_reaches_the_server() {
    let server = yes_server();
    let whole = hurried(&server.connect_string()).forbid_writes(true).connect().unwrap();
    for client in [whole.clone(), whole.with_chroot("/app").unwrap().pipeline()] {
        let refusals = [
            client.call(ops::Create::new("/a")).map(drop),
            client.create_protected(ops::Create::new("/a")).map(drop),
            client.submit(ops::SetData::new("/a", "x")).map(drop),
            client.call(ops::SetAcl::new("/a", [Acl::open()])).map(drop),
            client.submit_with(ops::Delete::new("/a"), drop),
            client.call(ops::Reconfig::default()).map(drop),
            client.transaction().check("/a", 0).create("/b", "").commit().map(drop),
            client.transaction().delete("/a", Version::Any).commit().map(drop),
            client.transaction().set_data("/a", "", Version::Any).commit().map(drop),
            client.ensure_path("/a/b").map(drop),
            Lock::new(&client, "/lock").unwrap().acquire().map(drop),
        ];
        for (number, refusal) in refusals.into_iter().enumerate() {
            let error = refusal.expect_err(&format!("write {number} is refused"));
            assert!(matches!(error, Error::Invalid { .. }), "{number}: {error}");
            assert!(error.to_string().contains("writes are forbidden"), "{number}: {error}");
            assert_eq!(error.applied(), Applied::No);
        }
        client.get_data("/a").unwrap();
    }
    let reads = [HANDSHAKE, op::GET_DATA, op::GET_CHILDREN, op::SYNC];
    let others: Vec<_> =
        server.received().iter().map(|sent| sent.op).filter(|op| !reads.contains(op)).collect();
    assert_eq!(others, [0; 0]);
}
