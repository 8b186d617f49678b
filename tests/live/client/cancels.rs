//! Writes of recipes that are cancelled while they wait for a server.

use std::sync::mpsc::channel;
use std::thread;

use zookeeper_blocking::recipes::{AtomicValue, Queue};
use zookeeper_blocking::{Error, RecipeError};

use crate::fixtures::clients::patience;
use crate::fixtures::locks::{TestEnv, ms};
use crate::support::wait::eventually;

#[test]
fn cancel_takes_back_a_write_that_waits_for_a_server() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves").with_timeout(None);
    let queue = Queue::new(&client, "/queue").expect("legal");
    let value = AtomicValue::new(&client, "/value").expect("legal");
    proxy.refuse();
    proxy.cut();
    eventually("cut off", patience(), || !client.state().is_connected());
    let (sender, receiver) = channel();
    for is_put in [true, false] {
        let (queue, value, sender) = (queue.clone(), value.clone(), sender.clone());
        thread::spawn(move || {
            let done = if is_put { queue.put("job").map(drop) } else { value.set("x") };
            let _ = sender.send(done);
        });
    }
    for _ in 0..2 {
        let mut ended = None;
        eventually("the wait ends", patience(), || {
            // A cancel is of the waits that have begun.
            queue.cancel();
            value.cancel();
            ended = receiver.recv_timeout(ms(20)).ok();
            ended.is_some()
        });
        let cancelled =
            matches!(ended, Some(Err(Error::Recipe { why: RecipeError::Cancelled, .. })));
        assert!(cancelled, "{ended:?}");
    }
    proxy.accept();
    assert_eq!(queue.count().expect("answered"), 0, "it was put all the same");
}
