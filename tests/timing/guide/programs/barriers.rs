const WORKERS: [&str; 3] = ["ann", "bob", "eve"];
const TIMEOUT: Duration = Duration::from_secs(600); // Longer than a round and an outage.

/// Begins a round only when all workers have finished the round before.
fn run_batch(zk: &Client, name: &str, work: impl Fn(i64)) -> Result<()> {
    let zk = zk.with_timeout(TIMEOUT);
    let finished = |name: &str| Counter::<i64>::new(&zk, &format!("/batch/{name}"));
    for round in finished(name)?.get()?..4 {
        for worker in WORKERS {
            let changes = DataWatch::new(&zk, &format!("/batch/{worker}"))?;
            while finished(worker)?.get()? < round {
                changes.recv_timeout(TIMEOUT)?;
            }
        }
        work(round);
        // A write without a reply may have been applied, but repeating this one does no harm.
        while let Err(error) = finished(name)?.update(|_| Some(round + 1)) {
            if !error.is_transient() && !matches!(error, Error::SessionExpired { .. }) {
                return Err(error);
            }
        }
    }
    Ok(())
}
