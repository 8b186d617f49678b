/// Runs a copy of the service until the latch is closed or dropped.
fn start(zk: &Client, name: &str) -> Result<Latch> {
    Election::new(zk, "/reports/leader")?.identifier(name).latch(|leadership| {
        let Some(leadership) = leadership else { return println!("no longer leads") };
        // Once a second, until the leadership is lost or the service stops.
        while !leadership.wait_stop(Duration::from_secs(1)) {
            println!("writes a report, with fencing token {}", leadership.fence());
        }
    })
}
