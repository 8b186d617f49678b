//! The measure of tasks, where `zk_bench::measure` has threads.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::sleep;
use zk_bench::measure::{Meter, warm_up};
use zk_bench::wire::TREE;
use zk_bench::{Result, cue};

use crate::same;

/// Runs `work` in the given number of tasks, with a warm-up, and returns the figures.
pub async fn measure<F: Future<Output = Result<()>> + Send + 'static>(
    tasks: usize,
    length: Duration,
    work: impl Fn(Arc<Meter>, usize) -> F,
) -> Result<String> {
    let meter = Arc::new(Meter::new(tasks));
    let tasks: Vec<_> = (0..tasks).map(|i| tokio::spawn(work(meter.clone(), i))).collect();
    sleep(warm_up(tasks.len())).await;
    let before = meter.begin()?;
    sleep(length).await;
    let after = meter.end()?;
    for task in tasks {
        task.await??;
    }
    Ok(meter.figures(&before, &after))
}

/// Reads a tree with this number of nodes, with a thousand requests in flight. `read` reads one node
/// and returns the paths of its children.
pub async fn walk<F: Future<Output = Result<Vec<String>>> + Send + 'static>(
    nodes: usize,
    read: impl Fn(String) -> F,
) -> Result<()> {
    cue::say("ready")?;
    go().await?;
    let (mut found, mut tasks, mut done) = (vec![TREE.to_owned()], JoinSet::new(), 0);
    loop {
        while tasks.len() < 1000
            && let Some(path) = found.pop()
        {
            tasks.spawn(read(path));
        }
        let Some(children) = tasks.join_next().await else { break };
        found.extend(children??);
        done += 1;
    }
    same(done, nodes)?;
    cue::say("done")
}

/// Waits for a line on standard input, not on a thread of the runtime.
pub async fn go() -> Result<bool> {
    tokio::task::spawn_blocking(cue::go).await?
}

pub async fn wait_end() -> Result<()> {
    tokio::task::spawn_blocking(cue::wait_end).await?
}

/// Ends the process at the end of standard input.
pub fn end_with_input() {
    std::thread::spawn(|| {
        let _ = cue::wait_end();
        std::process::exit(0);
    });
}
