//! The threads of several processes repeat one kind of call on one node.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::Queue;
use zookeeper_blocking::{Acl, Client, Code, Error, Permissions, RecipeError, Version};

use super::work::{Form, Handle, NODE, Work};
use super::{Cluster, ROOT, round_trip};
use crate::world::{Shared, millis, secs};

const DEFAULT_TIMEOUT: Duration = secs(30);

/// The options of one process.
#[derive(Clone, Copy, Debug)]
struct Rival {
    delay: Duration,
    threads: usize,
    form: Form,
    call_timeout: Duration,
    cancels: bool,
}

/// What one thread has done.
struct Caller {
    rival: Rival,
    turns: u64,
    /// The time at which its last turn ended.
    waits_since: Duration,
    /// The error of its first call that has timed out because of rivals.
    first_timeout: Option<Error>,
}

/// A *turn* is a call that has succeeded, or has got the refusal that it deserves.
#[derive(Default)]
struct Ledger {
    callers: Vec<Caller>,
    turns: u64,
    calls: u64,
    /// Calls that have lost their replies through the servers' fault.
    lost_replies: u64,
    first_wrong_error: Option<String>,
    first_slow_try: Option<String>,
    requests: u64,
    refused_writes: u64,
}

#[derive(Clone, Copy)]
struct Contest {
    cluster: Cluster,
    work: Work,
    /// Whether the node's ACL refuses every write.
    is_forbidden: bool,
    ledger: Shared<Ledger>,
    is_over: &'static AtomicBool,
}

pub fn run(cluster: Cluster) {
    use Work::{Add, ClientUpdate, Get, Lock, ModeledUpdate, Put, Semaphore, Take, Update};
    let sim = cluster.sim;
    let put = Put(sim.choose(&[3, 200]));
    let others = sim.choose(&[Update, ModeledUpdate, ClientUpdate, Lock, Semaphore]);
    let work = sim.choose(&[Take, Take, Get, put, Add, others]);
    let contest = Contest {
        cluster,
        work,
        is_forbidden: work != Get && sim.chance(0.15),
        ledger: Shared::default(),
        is_over: Box::leak(Box::default()),
    };
    println!("{work:?}, forbidden: {}", contest.is_forbidden);
    let mut supply = Supply::new(contest);

    let rivals = Vec::from_iter((0..sim.random(2..=4)).map(|_| contest.random_rival()));
    let threads = rivals.iter().map(|rival| rival.threads).sum();
    let processes = Vec::from_iter(('a'..).zip(rivals).map(|(name, rival)| {
        println!("{name}: {rival:?}");
        sim.process(&name.to_string(), move || contest.compete(rival))
    }));
    while processes.iter().any(|process| !process.has_ended()) {
        supply.step();
        contest.check_turns(threads);
        contest.check_parent();
    }
    // The most serious fault is reported.
    supply.check_items();
    contest.check_results();
    contest.check_requests(threads as u64);
}

impl Contest {
    fn random_rival(self) -> Rival {
        let sim = self.cluster.sim;
        Rival {
            delay: millis(sim.choose(&[2, 2, 5, 20, 60])),
            threads: sim.choose(&[1, 1, 1, 2, 8, 20]),
            form: if self.work.has_try_form() && sim.chance(0.3) {
                Form::Try
            } else {
                Form::Waiting
            },
            call_timeout: sim.choose(&[secs(1), DEFAULT_TIMEOUT, DEFAULT_TIMEOUT]),
            cancels: sim.chance(0.1),
        }
    }

    /// The function of a process.
    fn compete(self, rival: Rival) {
        let (client, root) = self.cluster.connect(rival.delay);
        let handle = self.work.open(&client.with_timeout(rival.call_timeout), root);
        thread::scope(|scope| {
            for _ in 0..rival.threads {
                scope.spawn(|| self.call_until_over(rival, &handle, &client));
            }
            while rival.cancels && !self.is_over.load(SeqCst) {
                thread::sleep(self.cluster.sim.duration(millis(20)..=secs(2)));
                (handle.cancel)();
            }
        });
        self.cluster.check_session(&client);
        self.count_requests(&client);
    }

    fn call_until_over(self, rival: Rival, handle: &Handle, client: &Client) {
        let sim = self.cluster.sim;
        let waits_since = sim.now();
        let mut ledger = self.ledger.lock();
        let index = ledger.callers.len();
        ledger.callers.push(Caller { rival, turns: 0, waits_since, first_timeout: None });
        drop(ledger);

        while !self.is_over.load(SeqCst) {
            let started = sim.now();
            let was_connected = client.state().is_connected();
            let disconnects = client.stats().disconnects;
            let result = (handle.call)(rival.form);
            let took = sim.now() - started;
            // The client may have moved to another server, or its server is old.
            let has_reconnected = !was_connected || client.stats().disconnects > disconnects;
            let tries_once = rival.form == Form::Try
                && matches!(self.work, Work::Add | Work::Update | Work::Lock);
            if tries_once && !has_reconnected && took > 60 * round_trip(rival.delay) {
                let slow_try = format!("{rival:?} took {took:?}: {result:?}");
                self.ledger.lock().first_slow_try.get_or_insert(slow_try);
            }
            let is_turn = match &result {
                Ok(has_succeeded) => *has_succeeded,
                Err(Error::Timeout { sent, .. }) if has_reconnected => {
                    self.ledger.lock().lost_replies += u64::from(*sent);
                    false
                }
                Err(error) => self.record_error(rival, error),
            };
            self.record(index, is_turn);
            if let Err(error @ Error::Recipe { why: RecipeError::TimedOut { .. }, .. }) = result {
                self.ledger.lock().callers[index].first_timeout.get_or_insert(error);
            }
            if !is_turn || rival.form == Form::Try {
                thread::sleep(sim.duration(millis(10)..=millis(200)));
            }
        }
    }

    /// Returns whether the error is the refusal that the call deserves.
    fn record_error(self, rival: Rival, error: &Error) -> bool {
        if self.is_forbidden && error.code() == Some(Code::NoAuth) {
            return true;
        }
        // A plain call has no error for rivals if its first attempt has not ended yet. A
        // `try_acquire` waits for nobody, but its own round trips can exceed a short timeout.
        let waits_for_servers = self.work == Work::ClientUpdate
            || matches!(self.work, Work::Lock | Work::Semaphore) && rival.form == Form::Try;
        let is_excused = waits_for_servers && rival.call_timeout < DEFAULT_TIMEOUT;
        let blames_rivals = error.recipe().is_some() || error.code() == Some(Code::BadVersion);
        let mut ledger = self.ledger.lock();
        if self.cluster.may_have_caused(error) {
            ledger.lost_replies += 1;
        } else if !blames_rivals && !is_excused {
            ledger.first_wrong_error.get_or_insert_with(|| format!("{rival:?}: {error}"));
        }
        false
    }

    fn record(self, index: usize, is_turn: bool) {
        let now = self.cluster.sim.now();
        let mut ledger = self.ledger.lock();
        ledger.calls += 1;
        if is_turn {
            ledger.turns += 1;
            let caller = &mut ledger.callers[index];
            caller.turns += 1;
            caller.waits_since = now;
        }
    }

    /// Whether this caller must get its turn. In a race, only the nearest callers must.
    fn is_promised_turn(self, rival: Rival, all: &[Caller], all_round_trips: Duration) -> bool {
        let races = !matches!(self.work, Work::Lock | Work::Semaphore);
        let has_nearer_rival = all.iter().any(|it| it.rival.delay < rival.delay);
        // Many far calls need more than the default timeout, even if they take turns.
        let is_crowded = rival.delay >= millis(20) && all_round_trips > millis(1_200);
        if races && (has_nearer_rival || is_crowded) {
            return false;
        }
        let is_patient = rival.call_timeout == DEFAULT_TIMEOUT && !rival.cancels;
        self.work.is_fair() && rival.form == Form::Waiting && is_patient
    }

    /// Fails the seed if a caller starves. Ends the contest once each caller has had a turn.
    fn check_turns(self, threads: usize) {
        let sim = self.cluster.sim;
        let now = sim.now();
        let ledger = self.ledger.lock();
        let mut is_enough = ledger.callers.len() == threads
            && (ledger.turns >= 150 && now > secs(4) || now > secs(40));
        let round_trips = ledger.callers.iter().map(|it| round_trip(it.rival.delay)).sum();
        for caller in ledger
            .callers
            .iter()
            .filter(|it| self.is_promised_turn(it.rival, &ledger.callers, round_trips))
        {
            let Caller { rival, first_timeout, .. } = caller;
            ensure!(
                sim,
                "a promised call never times out",
                first_timeout.is_none(),
                "{rival:?}: {first_timeout:?}"
            );
            is_enough &= caller.turns > 0 && caller.waits_since > secs(2);
        }
        if is_enough {
            self.is_over.store(true, SeqCst);
        }
    }

    fn check_parent(self) {
        let Cluster { sim, zk, .. } = self.cluster;
        let names = zk.children(&format!("{ROOT}/work")).unwrap();
        // Kazoo's layout has a semaphore's lock beside its path.
        let is_own = |name: &String| ["entries", "taken", "entries-__lock__"].contains(&&**name);
        ensure!(sim, "nothing appears outside the path", names.iter().all(is_own), "{names:?}");
    }

    fn check_results(self) {
        let sim = self.cluster.sim;
        let Ledger { first_wrong_error: error, first_slow_try: slow, .. } = &*self.ledger.lock();
        ensure!(sim, "an error names the true cause", error.is_none(), "{error:?}");
        ensure!(sim, "a single try returns within a few round trips", slow.is_none(), "{slow:?}");
    }

    fn count_requests(self, client: &Client) {
        let operations = client.stats().operations;
        let mut ledger = self.ledger.lock();
        ledger.requests += operations.values().map(|it| it.ok + it.refused).sum::<u64>();
        ledger.refused_writes += operations["commit"].refused + operations["set_data"].refused;
    }

    fn check_requests(self, threads: u64) {
        let Ledger { calls, requests, refused_writes, .. } = *self.ledger.lock();
        // Each consumer may read each item once, and each waiter may read once after each change.
        let max_requests = (60 + 6 * threads) * calls;
        // Each attempt of a `get` may try five items.
        let max_refused = if self.work == Work::Get { 30 } else { 10 } * calls;
        ensure!(
            self.cluster.sim,
            "the requests for one call are bounded",
            refused_writes <= max_refused && requests <= max_requests,
            "{calls} calls have sent {requests} requests, with {refused_writes} refused writes"
        );
    }
}

/// The other side of a queue: it keeps the consumers' backlog, or takes the producers' items.
struct Supply {
    contest: Contest,
    queue: Queue,
    backlog: usize,
    /// The maximum number of items that one step takes.
    max_taken: usize,
    put: usize,
    taken: usize,
}

impl Supply {
    fn new(contest: Contest) -> Self {
        let Cluster { sim, admin, .. } = contest.cluster;
        admin.ensure_path(NODE).unwrap();
        let mut supply = Self {
            contest,
            queue: Queue::new(admin, NODE).unwrap(),
            backlog: sim.choose(&[80, 300]),
            max_taken: sim.choose(&[1, 100]),
            put: 0,
            taken: 0,
        };
        supply.step();
        if contest.is_forbidden {
            admin.set_acl(NODE, [Acl::world(Permissions::READ)], Version::Any).unwrap();
        }
        supply
    }

    fn len(&self) -> usize {
        let node = self.contest.cluster.zk.node(&format!("{ROOT}{NODE}"));
        node.map_or(0, |node| node.stat.num_children as usize)
    }

    fn step(&mut self) {
        thread::sleep(millis(30));
        match self.contest.work {
            Work::Take | Work::Get => {
                let missing = self.backlog.saturating_sub(self.len());
                if missing >= 10 {
                    self.put += self.queue.put_many(vec!["job"; missing]).unwrap().len();
                }
            }
            Work::Put(limit) => {
                let len = self.len();
                ensure!(self.contest.cluster.sim, "the limit holds", len <= limit, "{len} items");
                if len > 0 {
                    self.taken += self.queue.try_take_many(self.max_taken).unwrap().len();
                }
            }
            _ => {}
        }
    }

    fn check_items(&self) {
        if self.contest.is_forbidden {
            return;
        }
        let left = self.len();
        let Ledger { turns, lost_replies, .. } = *self.contest.ledger.lock();
        let moved = match self.contest.work {
            Work::Take | Work::Get => self.put - left,
            Work::Put(_) => self.taken + left,
            _ => return,
        };
        ensure!(
            self.contest.cluster.sim,
            "no item is lost",
            (turns..=turns + lost_replies).contains(&(moved as u64)),
            "{moved} items for {turns} successful calls; {lost_replies} replies were lost"
        );
    }
}
