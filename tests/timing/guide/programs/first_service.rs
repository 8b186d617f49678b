/// Runs a copy of the service until the latch is closed or dropped.
fn start(zk: &Client, name: &str) -> Result<Latch> {
    Election::new(zk, "/reports/leader")?.identifier(name).latch(|leadership| {
        let Some(leadership) = leadership else { return println!("no longer leads") };
        // Once a second, until the leadership is lost or the latch is closed.
        while !leadership.wait_stop(Duration::from_secs(1)) {
            println!("writes a report, with fencing token {}", leadership.fence());
        }
    })
}

/// Closes the latch first, so that the next leader does not begin in the middle of a report.
/// That close waits for the current report for up to 30 s.
fn stop(zk: &Client, latch: Latch) -> Result<()> {
    let resigned = latch.close(CloseMode::NotifyLeader);
    zk.close().and(resigned)
}
