/// Keeps the client's list of servers equal to the ensemble's members. Once the client is closed,
/// it returns `Error::Closed`.
fn follow_members(zk: &Client) -> Result<()> {
    loop {
        match zk.watch_config() {
            Ok((config, _, watch)) => {
                let config = String::from_utf8_lossy(&config);
                let hosts = Vec::from_iter(config.lines().filter_map(client_address));
                if !hosts.is_empty() {
                    zk.set_hosts(&hosts.join(","))?;
                }
                watch.recv(); // Returns after a change, and when the session ends.
            }
            // The client outlives its session, so an expiry does not end the loop.
            Err(Error::SessionExpired { .. }) => {}
            Err(error) if error.is_transient() => thread::sleep(Duration::from_secs(1)),
            Err(error) => return Err(error),
        }
    }
}

/// Returns `zk1:2181` for `server.1=zk1:2888:3888:participant;0.0.0.0:2181`.
fn client_address(line: &str) -> Option<String> {
    let (member, client) = line.split_once('=')?.1.split_once(';')?;
    let member_host = member.rsplitn(4, ':').last()?;
    let (host, port) = client.rsplit_once(':')?;
    let is_wildcard = matches!(host, "0.0.0.0" | "[0:0:0:0:0:0:0:0]");
    Some(format!("{}:{port}", if is_wildcard { member_host } else { host }))
}
