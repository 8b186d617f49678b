//! Names and data that look like syntax.

mod completion;
mod environment;
mod escapes;
mod full_screen;

use zookeeper_blocking::{Client, CreateMode, path};

use crate::terminal::Terminal;

/// Creates nodes and their parents without a shell, whose quoting is under test.
fn create(terminal: &Terminal, nodes: &[(&str, &str)]) {
    let client = Client::connect(&terminal.chroot.connect_string()).expect("a client");
    for (node, data) in nodes {
        client.ensure_path(path::parent(node).expect("not the root")).expect("the parent");
        client.create(node, *data, CreateMode::Persistent).expect("a new node");
    }
    client.close().expect("the session ends");
}
