//! Commands that run only to keep something alive, such as an ephemeral node.

use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt;
use std::thread;

use crossbeam_channel::unbounded;
use zookeeper_blocking::Client;
use zookeeper_blocking::recipes::membership::KeptNode;

use super::CommandArgs;
use crate::context::Context;
use crate::failure::Failure;
use crate::output::Node;

/// Runs the command while the node exists. Without a command, prints the node and waits for a
/// signal or the end of stdin.
pub(crate) fn with_node(
    context: &Context,
    node: &KeptNode,
    command: &CommandArgs,
) -> Result<(), Failure> {
    if let Some(command) = command.words() {
        return super::run(context, &command);
    }
    context.output.record(&Node { path: node.path(), ..Node::default() }, node.path())?;
    context.output.flush_to_reader()?;
    let client = context.client()?;
    let watched_client = client.clone();
    until_end(client, true, move || watched_client.state().is_terminal())?;
    if client.state().is_terminal() {
        // This call fails with the reason why the client has ended.
        client.session()?;
    }
    Ok(())
}

/// Returns when stdin has ended, if it is a pipe that nothing else reads, or when `is_over` returns
/// true after the client's state has changed. Signals end the process.
pub(crate) fn until_end(
    client: &Client,
    is_stdin_free: bool,
    is_over: impl Fn() -> bool + Clone + Send + 'static,
) -> Result<(), Failure> {
    let (sender, ended) = unbounded();
    let listener_sender = sender.clone();
    let listener_is_over = is_over.clone();
    let _listener = client.add_listener(move |_| {
        if listener_is_over() {
            // The receiver is gone if stdin has ended too.
            let _ = listener_sender.send(());
        }
    });
    // A parent program keeps zkctl alive through a pipe. Without such a parent, stdin is a terminal
    // or /dev/null.
    if is_stdin_free && stdin_is_pipe() && crate::files::stdin::open().is_ok() {
        let wait = move || {
            let _ = io::copy(&mut io::stdin(), &mut io::sink());
            let _ = sender.send(());
        };
        thread::Builder::new().spawn(wait).map_err(|error| Failure::io("stdin", error))?;
    }
    // The state may have changed before there was a listener.
    if !is_over() {
        let _ = ended.recv();
    }
    Ok(())
}

fn stdin_is_pipe() -> bool {
    let stdin = io::stdin().as_fd().try_clone_to_owned().map(File::from);
    stdin.and_then(|file| file.metadata()).is_ok_and(|stdin| stdin.file_type().is_fifo())
}
