fn main() -> Result<()> {
    // Without the library's warnings, a wrong address or a missing permission looks like a standby.
    env_logger::init_from_env(env_logger::Env::default().default_filter_or("warn"));
    let servers = std::env::args().nth(1).expect("usage: reports HOST:PORT");
    let stop = CancellationToken::new();
    let zk = Client::builder(&servers).start()?.with_cancellation(&stop);
    let latch = start(&zk, &format!("process {}", std::process::id()))?;
    println!("press Enter to stop");
    std::io::stdin().lines().next();
    stop.cancel(); // Stops all work on `zk`, also in an outage.
    // The latch closes first, so that the next leader does not begin in the middle of a report.
    let resigned = latch.close(CloseMode::NotifyLeader);
    zk.close().and(resigned)
}
