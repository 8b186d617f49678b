//! A fleet works through a backlog of thousands, while items are removed or return.

use std::sync::mpsc;
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use zookeeper_blocking::Client;
use zookeeper_blocking::recipes::queue::{Consumer, Item, QueueKind};
use zookeeper_blocking::recipes::{LockingQueue, Queue};
use zookeeper_sim::Sim;

use super::figures::{Cell, figures, ms, sleep_until, vary};
use super::jobs::start;

/// What happens to the backlog.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Change {
    /// The control.
    Nothing,
    FrontRemoved,
    LongRunRemoved,
    ShortRunRemoved,
    MostRemoved,
    /// Others finish thousands of jobs during a long job, and then a dead holder's job returns.
    JobReturns,
}

#[derive(Clone, Copy, Debug)]
pub struct Fleet {
    is_locking: bool,
    workers: usize,
    threads: usize,
    round_trip: Duration,
}

pub fn cells() -> Vec<Cell> {
    let mut cells = Vec::new();
    for fleet in fleets() {
        let Fleet { is_locking, workers, threads, round_trip } = fleet;
        let rtt = round_trip.as_millis();
        for change in [Change::Nothing].into_iter().chain(fleet.changes()) {
            let name = format!(
                "backlog {change:?} locking={is_locking} workers={workers}x{threads} rtt={rtt}"
            );
            cells.push(Cell::new(name, move |sim| fleet.measure(sim, change)));
        }
    }
    cells
}

pub fn fleets() -> Vec<Fleet> {
    let mut fleets = Vec::new();
    for is_locking in [false, true] {
        for (workers, threads, rtt) in [(1, 1, 0), (2, 4, 2), (8, 1, 10)] {
            fleets.push(Fleet { is_locking, workers, threads, round_trip: ms(rtt) });
        }
    }
    fleets
}

impl Change {
    fn removes(self, number: usize) -> bool {
        match self {
            Self::Nothing => false,
            Self::FrontRemoved | Self::JobReturns => number < 3_000,
            Self::LongRunRemoved => (40..3_000).contains(&number),
            Self::ShortRunRemoved => (40..900).contains(&number),
            Self::MostRemoved => number < 4_000 && !number.is_multiple_of(100),
        }
    }
}

impl Fleet {
    pub fn changes(self) -> Vec<Change> {
        use Change::{FrontRemoved, JobReturns, LongRunRemoved, MostRemoved, ShortRunRemoved};
        let mut changes = vec![FrontRemoved, LongRunRemoved, ShortRunRemoved, MostRemoved];
        if self.is_locking {
            changes.push(JobReturns);
        }
        changes
    }

    /// Records the jobs that end within [`MEASURED_TIME`], and the longest time in which none ends.
    pub fn measure(self, sim: Sim, change: Change) {
        let connect = start(sim);
        let producer = plain(&connect(Duration::ZERO));
        let item =
            |number| Item::new("job").id(if change.removes(number) { "gone" } else { "kept" });
        producer.put_many((0..4_600).map(item)).unwrap();
        // The workers take jobs between the transactions of this client.
        let operator = connect(JOB / 4).with_timeout(ms(600_000));
        let mut held = Vec::new();
        let mut long_job_end = Instant::now();
        if change == Change::JobReturns {
            held = locking(&operator).get_many(self.workers * self.threads).unwrap();
            long_job_end = Instant::now() + ms(10_000);
        }

        let (report, ends) = mpsc::channel();
        let job = move || {
            sleep_until(long_job_end);
            sleep(vary(sim, JOB));
            // The measurement may have ended.
            let _ = report.send(());
        };
        let clients = (0..self.workers).map(|_| connect(self.round_trip));
        let _workers =
            Vec::from_iter(clients.map(|client| self.start_worker(&client, job.clone())));
        sleep(2 * JOB);
        thread::scope(|scope| {
            scope.spawn(|| {
                if self.is_locking {
                    locking(&operator).remove("gone").unwrap();
                } else {
                    plain(&operator).remove("gone").unwrap();
                }
                operator.close().unwrap();
                drop(held);
            });
            sleep_until(long_job_end);
            record_jobs(&ends);
        });
    }

    fn start_worker(self, client: &Client, job: impl Fn() + Send + Sync + 'static) -> Consumer {
        let handler = move || -> Result<(), String> {
            job();
            Ok(())
        };
        if self.is_locking {
            locking(client).consumer_pool(self.threads, move |_| handler()).start().unwrap()
        } else {
            plain(client).consumer_pool(self.threads, move |_| handler()).start().unwrap()
        }
    }
}

fn record_jobs(ends: &mpsc::Receiver<()>) {
    let end = Instant::now() + MEASURED_TIME;
    let mut done = 0;
    let mut longest_wait = Duration::ZERO;
    while Instant::now() < end {
        let started = Instant::now();
        done += u64::from(ends.recv_timeout(end - started).is_ok());
        longest_wait = longest_wait.max(started.elapsed());
    }
    figures().done = done;
    figures().longest_wait = longest_wait;
}

fn plain(client: &Client) -> Queue {
    Queue::new(client, "/jobs").unwrap().kind(QueueKind::Id)
}

fn locking(client: &Client) -> LockingQueue {
    LockingQueue::with_lock_path(client, "/jobs", "/holds", QueueKind::Id).unwrap()
}

const JOB: Duration = ms(200);
const MEASURED_TIME: Duration = ms(15_000);
