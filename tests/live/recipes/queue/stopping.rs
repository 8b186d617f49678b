//! The end of a consumer, and of a hold in an outage.

use std::sync::mpsc::channel;

use zookeeper_blocking::Client;
use zookeeper_blocking::recipes::LockingQueue;

use crate::fixtures::clients::patience;
use crate::fixtures::locks::TestEnv;

fn filled(client: &Client) -> LockingQueue {
    let queue = LockingQueue::new(client, "/q").expect("legal");
    queue.put_many(["1", "2"]).expect("put");
    queue
}

#[test]
fn handler_learns_that_its_consumer_ends_and_still_holds_the_item() {
    for is_dropped in [false, true] {
        let env = TestEnv::new();
        let (queue, (report, reports)) = (filled(&env.client()), channel());
        let consumer = queue.consumer(move |held| {
            report.send((held.should_stop(), held.is_held()))?;
            report.send((held.wait_stop(2 * patience()), held.is_held()))
        });
        let consumer = consumer.start().expect("a thread");
        assert_eq!(reports.recv_timeout(patience()), Ok((false, true)));
        if is_dropped {
            drop(consumer)
        } else {
            consumer.close_timeout(patience()).expect("ended")
        }
        assert_eq!(reports.recv_timeout(patience()), Ok((true, true)));
        assert_eq!(queue.get().expect("an item").data(), b"1");
    }
}
