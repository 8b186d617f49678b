//! One job of a recipe on a real server, with its time, heap, requests and bytes.

use std::cell::{Cell, RefCell};
use std::sync::Barrier;
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::Client;

use super::once::heap;
use crate::Result;
use crate::proxy::{Proxy, Traffic};

/// The clients and the clock of one job.
#[derive(Debug)]
pub struct Trial {
    /// Prepares the job, and plays the other processes. Its traffic is not counted.
    pub other: Client,
    /// The node below which the job works.
    pub path: String,
    clients: RefCell<Vec<Client>>,
    proxy: Proxy,
    start: Cell<Reading>,
    /// The time spent in making sure that nothing more happens.
    idle: Cell<Duration>,
    most_heap: Cell<usize>,
}

/// What a job took.
#[derive(Clone, Copy, Debug)]
pub struct Cost {
    pub time: Duration,
    /// The growth of the heap, at the fullest of the points where the job looked.
    pub heap: usize,
    pub traffic: Traffic,
}

#[derive(Clone, Copy, Debug)]
struct Reading {
    at: Instant,
    heap: usize,
    traffic: Traffic,
}

impl Trial {
    /// Runs `job` with `delay` added to each round trip, and deletes its nodes.
    pub fn run(
        address: &str,
        delay: Duration,
        job: impl FnOnce(&Self) -> Result<Cost>,
    ) -> Result<Cost> {
        let trial = Self {
            other: connect(address)?,
            path: format!("/zk-bench-trial-{:08x}", fastrand::u32(..)),
            clients: RefCell::default(),
            proxy: Proxy::start(address, delay)?,
            start: Cell::new(Reading { at: Instant::now(), heap: 0, traffic: Traffic::default() }),
            idle: Cell::default(),
            most_heap: Cell::default(),
        };
        trial.other.ensure_path(&trial.path)?;
        let cost = job(&trial)?;
        trial.clients.take().iter().try_for_each(Client::close)?;
        trial.other.delete_recursive(&trial.path)?;
        trial.other.close()?;
        Ok(cost)
    }

    /// Opens a session whose traffic is counted.
    pub fn client(&self) -> Result<Client> {
        let client = connect(&self.proxy.address)?;
        self.clients.borrow_mut().push(client.clone());
        Ok(client)
    }

    /// Returns the path of the `i`th node of the job.
    pub fn node(&self, i: usize) -> String {
        format!("{}/{i:06}", self.path)
    }

    /// Ends the preparation.
    pub fn begin(&self) -> Result<()> {
        self.settle()?;
        let (traffic, heap) = (self.proxy.traffic(), heap());
        self.idle.take();
        self.most_heap.set(heap);
        self.start.set(Reading { at: Instant::now(), heap, traffic });
        Ok(())
    }

    /// Looks at the heap.
    pub fn note_heap(&self) {
        let start = Instant::now();
        self.most_heap.set(self.most_heap.get().max(heap()));
        self.idle.set(self.idle.get() + start.elapsed());
    }

    /// Runs the whole job: a thread calls `wait` with each handle. When all of them wait, `open` lets
    /// them proceed.
    pub fn contend<H: Sync>(
        &self,
        handles: &[H],
        wait: impl Fn(&H) -> Result<()> + Sync,
        open: impl FnOnce() -> Result<()>,
    ) -> Result<Cost> {
        self.begin()?;
        together(handles, wait, || {
            self.settle()?;
            self.note_heap();
            open()
        })?;
        self.end()
    }

    /// Ends the job. What it still sends in the background is counted, but not timed.
    pub fn end(&self) -> Result<Cost> {
        self.note_heap();
        let start = self.start.get();
        let time = start.at.elapsed().saturating_sub(self.idle.get());
        self.settle()?;
        let traffic = self.proxy.traffic();
        Ok(Cost { time, heap: self.most_heap.get() - start.heap, traffic: traffic - start.traffic })
    }

    /// Waits until every request has its reply, and nothing has passed the proxy for [`QUIET`] polls.
    fn settle(&self) -> Result<()> {
        let start = Instant::now();
        let (mut seen, mut since, mut polls) = (self.proxy.traffic(), start, 0);
        while polls < QUIET {
            if start.elapsed() > PATIENCE {
                return Err("the clients do not come to rest".into());
            }
            thread::sleep(Duration::from_micros(250));
            let traffic = self.proxy.traffic();
            polls += 1;
            if traffic != seen || traffic.replies < traffic.requests {
                (seen, since, polls) = (traffic, Instant::now(), 0);
            }
        }
        self.idle.set(self.idle.get() + since.elapsed());
        Ok(())
    }
}

/// Calls `work` with each handle, on threads that start together, and `meanwhile` on this thread.
pub fn together<H: Sync>(
    handles: &[H],
    work: impl Fn(&H) -> Result<()> + Sync,
    meanwhile: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let (start, work) = (&Barrier::new(handles.len() + 1), &work);
    thread::scope(|scope| {
        let run = |handle| {
            scope.spawn(move || {
                start.wait();
                work(handle)
            })
        };
        let threads: Vec<_> = handles.iter().map(run).collect();
        start.wait();
        meanwhile()?;
        threads.into_iter().try_for_each(|thread| thread.join().map_err(|_| "a worker panicked")?)
    })
}

/// With the longest pause between heartbeats, 10 s, if the server grants the timeout.
fn connect(address: &str) -> Result<Client> {
    let builder = Client::builder(address).session_timeout(Duration::from_secs(80));
    Ok(builder.connect_timeout(PATIENCE).call_timeout(PATIENCE).connect()?)
}

/// Polls instead of a time, since a busy machine delays them as it delays the clients.
const QUIET: u32 = 80;

pub(super) const PATIENCE: Duration = Duration::from_secs(60);
