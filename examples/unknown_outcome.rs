//! The reply to a create is lost. Was the node created? Read it to find out.
//!
//! Run it: `cargo run --features testing --example unknown_outcome [-- host:port]`

mod common;

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::{io, sync::Arc, thread};

use zookeeper_blocking::{Applied, Client, Code, CreateMode, Result};

/// Creates `path` with unique data. Returns whether this client created it, or another one.
fn create_once(zk: &Client, path: &str, mine: &[u8]) -> Result<bool> {
    loop {
        match zk.create(path, mine, CreateMode::Persistent) {
            Ok(_) => return Ok(true),
            // Created by another client, or by an earlier attempt whose reply was lost.
            Err(error) if error.code() == Some(Code::NodeExists) => {
                println!("create again: {error}");
                return Ok(zk.get_data(path)?.0 == mine);
            }
            // It is safe to try again: if the node was created, the case above handles it.
            Err(error) if error.is_connection() => {
                println!("{error}; applied: {:?}", error.applied());
                if error.applied() == Applied::Unknown {
                    // The client may have reconnected to a server that does not have the node yet.
                    zk.sync(path)?;
                    println!("the node exists: {}", zk.exists(path)?.is_some());
                }
            }
            Err(error) => return Err(error),
        }
    }
}

fn main() -> std::result::Result<(), Box<dyn std::error::Error>> {
    let servers = common::start();
    let (hosts, chroot) = servers.split_at(servers.find('/').unwrap_or(servers.len()));
    let cut = Arc::new(AtomicBool::new(false));
    let proxy = proxy(hosts.split(',').next().unwrap_or(hosts).to_owned(), cut.clone())?;
    let zk = Client::connect(&format!("{proxy}{chroot}"))?;

    cut.store(true, SeqCst);
    let mine = format!("job of session {:x}", zk.session_id());
    println!("created by this client: {}", create_once(&zk, "/unknown_outcome", mine.as_bytes())?);
    zk.delete("/unknown_outcome", 0)?;
    Ok(zk.close()?)
}

/// Forwards all bytes. Once `cut` is set, it closes the connection instead of the next reply.
fn proxy(server: String, cut: Arc<AtomicBool>) -> io::Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?.to_string();
    thread::spawn(move || -> io::Result<()> {
        for client in listener.incoming() {
            let (mut down, mut up, cut) = (client?, TcpStream::connect(&server)?, cut.clone());
            let (mut requests, mut onward) = (down.try_clone()?, up.try_clone()?);
            thread::spawn(move || io::copy(&mut requests, &mut onward));
            thread::spawn(move || -> io::Result<()> {
                let mut bytes = [0; 4096];
                loop {
                    let n = up.read(&mut bytes)?;
                    if n == 0 || cut.swap(false, SeqCst) {
                        return down.shutdown(Shutdown::Both);
                    }
                    down.write_all(&bytes[..n])?;
                }
            });
        }
        Ok(())
    });
    Ok(address)
}
// Output:
// create /unknown_outcome: connection lost after the request was sent; applied: Unknown
// the node exists: true
// create again: create /unknown_outcome: node exists
// created by this client: true
