const WORKERS: [&str; 3] = ["ann", "bob", "eve"];

/// Begins a round only when all workers have stored their results of the round before.
fn run_batch(zk: &Client, name: &str, work: impl Fn(u32) -> String) -> Result<()> {
    let zk = zk.with_timeout(Duration::from_secs(600)); // Longer than a round and an outage.
    for round in 0..4 {
        let results = format!("/batch/{round}");
        let own = Modeled::new(&zk, &format!("{results}/{name}"), Codec::text())?;
        if own.find()?.is_none() {
            let result = work(round);
            let mut stored = own.put(&result);
            // A write without a reply may have been applied, but repeating this one does no harm.
            for _ in 0..10 {
                if let Err(Error::ConnectionLoss { .. } | Error::SessionExpired { .. }) = stored {
                    stored = own.put(&result);
                }
            }
            stored?;
        }
        let watch = ChildrenWatch::new(&zk, &results)?;
        while watch.recv()?.is_none_or(|stored| stored.names.len() < WORKERS.len()) {}
    }
    Ok(())
}
