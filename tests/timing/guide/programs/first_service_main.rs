fn main() -> Result<()> {
    // Without the library's warnings, a wrong address or a refused ACL looks like a standby.
    env_logger::init_from_env(env_logger::Env::default().default_filter_or("warn"));
    let servers = std::env::args().nth(1).expect("usage: reports HOST:PORT");
    let zk = Client::builder(&servers).start()?;
    let latch = start(&zk, &format!("process {}", std::process::id()))?;
    println!("press Enter to stop");
    std::io::stdin().lines().next();
    stop(&zk, latch)
}
