//! A single-threaded program whose main loop polls the client like any other file descriptor.
//!
//! Run it: `cargo run --features testing --example main_loop [-- host:port]`
//!
//! No call here waits for a server, so the loop continues whatever happens to the connection.

#[cfg(unix)]
mod common;

#[cfg(not(unix))]
fn main() {
    eprintln!("this example needs poll_queue, which is available on Unix only");
}

#[cfg(unix)]
fn main() -> Result<(), Box<dyn std::error::Error>> {
    use std::os::fd::AsFd;
    use std::time::Duration;

    use mio::net::UnixStream;
    use mio::{Events, Interest, Poll, Token};
    use zookeeper_blocking::recipes::DataWatch;
    use zookeeper_blocking::{Client, Created, Error, WhenFull, op, poll_queue};

    /// The events that callbacks send to the loop.
    enum News {
        Created(Result<Created, Error>),
        Data(Result<String, Error>),
    }

    let servers = common::start();
    let (sender, news) = poll_queue()?;

    let zk = Client::builder(&servers).when_full(WhenFull::Fail).start()?;
    let data = sender.clone();
    let _watch = DataWatch::new(&zk, "/main_loop")?.on_change(move |node| {
        // A node that does not exist yet is no news, but an error is.
        if let Some(node) = node.transpose() {
            data.send(News::Data(node.map(|it| String::from_utf8_lossy(&it.data).into_owned())));
        }
    })?;
    let create = op::Create::new("/main_loop").data("hello").mode(op::CreateMode::Ephemeral);
    zk.submit_with(create, move |created| sender.send(News::Created(created)))?;

    // This works with any loop: epoll, select, GLib, Qt. This one has a timer besides the client.
    let mut poll = Poll::new()?;
    let mut descriptor = UnixStream::from_std(news.as_fd().try_clone_to_owned()?.into());
    poll.registry().register(&mut descriptor, Token(0), Interest::READABLE)?;
    let mut events = Events::with_capacity(8);
    let mut is_created = false;
    let mut seen = None;
    while !is_created || seen.is_none() {
        poll.poll(&mut events, Some(Duration::from_millis(100)))?;
        while let Some(news) = news.try_recv() {
            match news {
                News::Created(created) => is_created = !created?.path.is_empty(),
                News::Data(data) => seen = Some(data?),
            }
        }
    }

    println!("created the node, and read {:?}", seen.unwrap_or_default());
    Ok(zk.close()?)
}
// Output:
// created the node, and read "hello"
