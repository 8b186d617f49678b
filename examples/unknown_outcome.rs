//! The reply to a put is lost, and a worker finishes the order. It is still put only once.
//!
//! Run it: `cargo run --features testing --example unknown_outcome [-- host:port]`

mod common;

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::thread;

use zookeeper_blocking::recipes::{Modeled, Queue, value::Codec};
use zookeeper_blocking::{Client, Code, Error, Result, op};

/// Puts the job, unless the node at `path` shows that this `number` was put before.
fn put_once(zk: &Client, path: &str, number: u64, job: op::Create<'_>) -> Result<()> {
    let last = Modeled::<u64>::new(zk, path, Codec::text())?;
    loop {
        let record = match last.find()? {
            Some((last, _)) if last >= number => return Ok(()),
            Some((_, stat)) => zk.transaction().set_data(path, number.to_string(), stat.version),
            None => zk.transaction().create(path, number.to_string()),
        };
        match record.op(job.clone()).commit() {
            // The read was stale, or an earlier attempt has arrived.
            Err(Error::Transaction {
                index: 0, code: Code::BadVersion | Code::NodeExists, ..
            }) => {}
            done => return done.map(drop),
        }
    }
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let servers = common::start();
    let (hosts, chroot) = servers.split_at(servers.find('/').unwrap_or(servers.len()));
    let proxy = proxy(hosts.split(',').next().unwrap_or(hosts).to_owned())?;
    let zk = Client::connect(&format!("{proxy}{chroot}"))?;
    let orders = Queue::new(&zk, "/unknown_outcome/orders")?;
    let put = || put_once(&zk, "/unknown_outcome/last", 17, orders.put_op("order 17")?);

    let error = put().expect_err("the proxy loses the reply");
    println!("{error}; applied: {:?}", error.applied());
    println!("a worker takes {}", String::from_utf8(orders.take()?.data)?);
    put()?; // `guide::failure` has the conditions, and a loop that outlasts an outage.
    println!("orders left after the second attempt: {}", orders.count()?);
    zk.delete_recursive("/unknown_outcome")?;
    Ok(zk.close()?)
}

/// Forwards all bytes, but closes the connection in place of the reply to the first order.
fn proxy(server: String) -> io::Result<String> {
    static ORDERS: AtomicUsize = AtomicUsize::new(0);
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?.to_string();
    let is_order = |bytes: &[u8]| bytes.windows(8).any(|part| part == b"order 17");
    thread::spawn(move || -> io::Result<()> {
        loop {
            let (mut near, _) = listener.accept()?;
            let mut far = TcpStream::connect(&server)?;
            let mut replies = far.try_clone()?;
            let mut back = near.try_clone()?;
            let copying = thread::spawn(move || io::copy(&mut replies, &mut back));
            let mut bytes = [0; 4096];
            while let Ok(len @ 1..) = near.read(&mut bytes) {
                if is_order(&bytes[..len]) && ORDERS.fetch_add(1, SeqCst) == 0 {
                    near.shutdown(Shutdown::Both)?;
                }
                far.write_all(&bytes[..len])?;
            }
            // It ends at the lost reply, so the order is applied before the client reconnects.
            let _ = copying.join();
        }
    });
    Ok(address)
}
// Output:
// commit: connection lost after the request was sent; applied: Unknown
// a worker takes order 17
// orders left after the second attempt: 0
