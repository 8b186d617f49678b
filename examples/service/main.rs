//! A service as it runs in production: a leader, members, a configuration, pages for health and
//! metrics, and a clean shutdown.
//!
//! Run it: `cargo run --features testing --example service [-- host:port [name [address]]]`
//!
//! It prints the address of its pages, by default a free port of 127.0.0.1. Ctrl-C or SIGTERM stops
//! it. It prints the client's warnings, and `RUST_LOG=info` shows more.
//!
//! | file | what it does |
//! |---|---|
//! | `service.rs` | everything that concerns ZooKeeper |
//! | `http.rs` | stands in for your HTTP server |
//! | `tests.rs` | runs the process under outages and signals |

#[path = "../common/mod.rs"]
mod common;
mod http;
mod service;

use std::net::TcpListener;
use std::sync::mpsc::channel;
use std::{env, process, thread};

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

use service::Service;

enum Event {
    Request(http::Request),
    Stop,
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut signals = Signals::new([SIGTERM, SIGINT])?;
    let servers = common::start();
    let name = env::args().nth(2).unwrap_or_else(|| format!("process-{}", process::id()));
    let listener = TcpListener::bind(env::args().nth(3).as_deref().unwrap_or("127.0.0.1:0"))?;
    println!("http://{}/ has the status; also /ready, /alive, /metrics", listener.local_addr()?);

    let service = Service::start(&servers, &name)?;

    let (requests, events) = channel();
    let stop = requests.clone();
    thread::spawn(move || signals.forever().try_for_each(|_| stop.send(Event::Stop)));
    thread::spawn(move || {
        http::requests(&listener).try_for_each(|request| requests.send(Event::Request(request)))
    });
    while let Ok(Event::Request(request)) = events.recv() {
        let (status, text) = service.page(&request.path);
        request.answer(status, &text);
    }

    service.stop();
    Ok(())
}
