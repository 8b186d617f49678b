//! The chapters of the tour.

use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::Lock;
use zookeeper_blocking::{Client, CreateMode, Error, RetryPolicy, Version};

use crate::ensemble::Ensemble;
use crate::stage::{Failure, Stage, micros};
use crate::worker::SESSION_TIMEOUT;

const NAMES: [&str; 4] = ["ann", "bob", "cem", "dee"];

pub(crate) fn tell(ensemble: &Ensemble) -> Result<(), Failure> {
    let stage = &mut Stage::new();
    let zk = Client::connect(&ensemble.connect_string())?;
    // A new node, so that the tour touches nobody's data.
    let root = zk.create("/tour-", "", CreateMode::PersistentSequential)?;
    stage.say(format_args!("works in {root} on {}", ensemble.description()));
    let told = chapters(stage, ensemble, &zk.with_chroot(&root)?, &root);
    // Kills the workers that a failure has left.
    stage.workers.clear();
    let deleted = zk.delete_recursive(&root);
    told?;
    deleted?;
    zk.close()?;
    stage.end()
}

fn chapters(
    stage: &mut Stage,
    ensemble: &Ensemble,
    tour: &Client,
    root: &str,
) -> Result<(), Failure> {
    share(stage, ensemble, tour, root)?;
    line_up(stage, tour)?;
    kill_holder(stage, tour)?;
    kill_server(stage, ensemble, tour)?;
    hand_over(stage, tour)?;

    stage.chapter("At the end");
    for worker in 0..stage.workers.len() {
        if stage.workers[worker].alive {
            let in_order = stage.workers[worker].leave(Duration::from_secs(30))?;
            let name = stage.workers[worker].name;
            stage.claim(in_order, format_args!("{name} exited normally"));
        }
    }
    one_at_a_time(stage);
    stage.claim(contenders(tour).is_empty(), "nobody is left in the queue");
    Ok(())
}

fn share(stage: &mut Stage, ensemble: &Ensemble, tour: &Client, root: &str) -> Result<(), Failure> {
    stage.chapter("Four processes share a configuration");
    if ensemble.is_own() {
        let servers = ensemble.len();
        stage.claim(servers == 3, format_args!("{servers} of 3 servers are running"));
    }
    tour.ensure_path("/config")?;
    tour.ensure_path("/ledger")?;
    tour.set_data("/config", "colour=red", Version::Any)?;
    for (index, name) in NAMES.into_iter().enumerate() {
        stage.enter(name, &format!("{}{root}", servers_for(index, ensemble, tour)))?;
        // Start them one after the other, so that their order in the queue is known.
        let joined = |stage: &Stage| {
            contenders(tour).last().is_some_and(|last| last == name)
                && stage.workers.iter().all(|worker| worker.config == "colour=red")
        };
        let patience = Instant::now() + Duration::from_secs(15);
        while !joined(stage) && Instant::now() < patience {
            stage.until(0, |_| false);
            std::thread::sleep(Duration::from_millis(10));
        }
    }
    let all = stage.workers.iter().all(|worker| worker.config == "colour=red");
    stage.claim(all, "all four have read the configuration");
    change(stage, tour, "colour=green")?;
    stage.why("each read had also set a watch, which reported the change");
    Ok(())
}

/// Returns the servers in a different order for each worker, so that the workers spread over them.
/// The second worker starts with the server of the tour itself.
fn servers_for(index: usize, ensemble: &Ensemble, tour: &Client) -> String {
    let mut servers: Vec<String> = ensemble.hosts.clone();
    let own = tour.connected_host().unwrap_or_default();
    let own = servers.iter().position(|server| *server == own).unwrap_or_default();
    let n = servers.len();
    servers.rotate_left((own + index + n - 1) % n);
    servers.join(",") + &ensemble.chroot
}

/// Changes the configuration. All running workers must notice it.
fn change(stage: &mut Stage, tour: &Client, config: &'static str) -> Result<(), Failure> {
    stage.say(format_args!("sets the configuration to {config:?}"));
    let start = Instant::now();
    // The tour must go on after a lost reply. For data that matters, write with a version instead;
    // see `RetryPolicy::idempotent`.
    tour.with_retry(RetryPolicy::default().idempotent()).set_data(
        "/config",
        config,
        Version::Any,
    )?;
    let everybody = |stage: &Stage| stage.living().all(|worker| worker.config == config);
    let seen = stage.until(15, everybody);
    let (n, ms) = (stage.living().count(), start.elapsed().as_millis());
    stage.claim(seen, format_args!("all {n} workers have read the change within {ms} ms"));
    Ok(())
}

fn line_up(stage: &mut Stage, tour: &Client) -> Result<(), Failure> {
    stage.chapter("They queue for a lock");
    let queue = contenders(tour);
    stage.say(format_args!("reads the queue: {}", queue.join(", ")));
    stage.claim(queue == NAMES, "the queue is first come, first served");
    let wrote = stage.until(5, |stage| stage.workers[0].wrote);
    stage.claim(wrote && stage.holder() == Some(0), "ann holds the lock and has written under it");
    Ok(())
}

fn kill_holder(stage: &mut Stage, tour: &Client) -> Result<(), Failure> {
    stage.chapter("The holder is killed");
    let contenders = Lock::new(tour, "/lock")?.contenders()?;
    let first = contenders.first().ok_or("nobody holds the lock")?;
    let node = format!("/lock/{}", first.node);
    stage.say(format_args!("kill -9 {}: ann cannot release the lock", stage.workers[0].pid()));
    let at = stage.workers[0].kill()?;
    stage.let_go(0, at);
    stage.why("her session keeps the lock until it expires, 4 s after her last heartbeat");
    let next = stage.until(20, |stage| stage.workers[1].wrote);
    stage.claim(next && stage.holder() == Some(1), "bob has acquired the lock");
    fences_rise(stage);
    let since = stage.workers[1].holds.map_or(0, |(_, from)| from.saturating_sub(at));
    let since = Duration::from_micros(since);
    // Heartbeats are sent after an eighth of the timeout, so the last one may be that old.
    stage.claim(
        since > SESSION_TIMEOUT / 2,
        format_args!("but only after her session had expired: {:.1} s later", since.as_secs_f64()),
    );
    let late = tour.transaction().check(&*node, Version::Any);
    let late = late.set_data("/ledger", "ann, from beyond", Version::Any).commit();
    stage.claim(
        matches!(late, Err(Error::Transaction { index: 0, .. })),
        "the servers now refuse a write under ann's lock",
    );
    Ok(())
}

fn kill_server(stage: &mut Stage, ensemble: &Ensemble, tour: &Client) -> Result<(), Failure> {
    stage.chapter("A server is killed");
    if !ensemble.is_own() {
        stage.say("leaves this out, because the servers are not its own");
        return Ok(());
    }
    let address = tour.connected_host().ok_or("not connected")?;
    let session = tour.session_id();
    let sessions: Vec<String> = stage.workers.iter().map(|w| w.session.clone()).collect();
    let with_it = stage.living().filter(|worker| worker.server == address).count();
    let (states, holder) = (tour.subscribe()?, stage.holder());
    let killed = ensemble.kill(&address)?;
    stage.say(format_args!(
        "{killed}, to which the tour and {with_it} of the workers were connected"
    ));
    // Wait until the client has noticed. A call would wait for the next connection by itself.
    let _ = states.recv_timeout(Duration::from_secs(5));
    change(stage, tour, "colour=blue")?;
    let now = tour.connected_host().unwrap_or_default();
    stage.say(format_args!("is now connected to {now}"));
    stage.claim(now != address && !now.is_empty(), "the client has reconnected to another server");
    stage.claim(tour.session_id() == session, "in the same session");
    let same = stage.workers.iter().zip(&sessions).all(|(w, before)| w.session == *before);
    stage.claim(
        same,
        "the workers also keep their sessions, their watches and their places in the queue",
    );
    if let Some(holder) = holder.filter(|holder| stage.holder() == Some(*holder)) {
        stage.say(format_args!("{} has held the lock all the time", stage.workers[holder].name));
    }
    stage.why(
        "two of three servers are a quorum; a session belongs to the ensemble, not to one server",
    );
    Ok(())
}

fn hand_over(stage: &mut Stage, tour: &Client) -> Result<(), Failure> {
    stage.chapter("The lock is passed on");
    loop {
        stage.until(20, |stage| stage.holder().is_some_and(|holder| stage.workers[holder].wrote));
        let holder = stage.holder().ok_or("nobody holds the lock")?;
        let (from, fence) = (stage.workers[holder].name, stage.workers[holder].holds);
        catch_up(tour);
        let (ledger, _) = tour.get_data("/ledger")?;
        let wanted = format!("{from} {}", fence.map_or(0, |(fence, _)| fence));
        stage.claim(ledger == wanted.as_bytes(), format_args!("the last write is from {from}"));

        let is_last = contenders(tour).len() == 1;
        stage.workers[holder].release()?;
        if is_last {
            let released = stage.until(10, |stage| stage.holder().is_none());
            stage.claim(
                released,
                format_args!("{from} has released the lock, and nobody is waiting"),
            );
            return Ok(());
        }
        let moved = stage.until(20, |stage| {
            stage.holder().is_some_and(|to| to != holder && stage.workers[to].wrote)
        });
        let to = stage.holder().map_or("nobody", |to| stage.workers[to].name);
        stage.claim(moved, format_args!("from {from} to {to}"));
        if !moved {
            return Err("nobody has acquired the released lock".into());
        }
        fences_rise(stage);
    }
}

/// Checks that the holder's fence is larger than all earlier ones.
fn fences_rise(stage: &mut Stage) {
    let Some((fence, _)) = stage.holder().and_then(|holder| stage.workers[holder].holds) else {
        return stage.claim(false, "somebody holds the lock");
    };
    let before = stage.holds.iter().map(|hold| hold.fence).max().unwrap_or_default();
    let text = format!("with a larger fence: 0x{fence:x} after 0x{before:x}");
    stage.claim(fence > before, text);
}

/// Checks that no two holds overlap, according to this machine's clock.
fn one_at_a_time(stage: &mut Stage) {
    let now = micros();
    let mut holds = stage.holds.clone();
    holds.sort_by_key(|hold| hold.from);
    let order: Vec<&str> = holds.iter().map(|hold| hold.name).collect();
    let apart = holds.windows(2).all(|pair| pair[0].until <= pair[1].from);
    let sound = apart && holds.iter().all(|hold| hold.from <= hold.until && hold.until <= now);
    stage.claim(sound, format_args!("one holder at a time, in this order: {}", order.join(", ")));
}

/// Returns the holder of the lock, followed by the waiting workers in order.
fn contenders(tour: &Client) -> Vec<String> {
    catch_up(tour);
    let lock = Lock::new(tour, "/lock").and_then(|lock| lock.contenders());
    lock.unwrap_or_default().iter().map(|contender| contender.identifier_text()).collect()
}

/// Waits until this client's server has all changes that the workers made through other servers. It
/// writes, because a `sync` does not wait for them if that server is the leader. If the write fails,
/// so does the read after it.
fn catch_up(tour: &Client) {
    let _ = tour.with_retry(RetryPolicy::default().idempotent()).set_data("/", "", Version::Any);
}
