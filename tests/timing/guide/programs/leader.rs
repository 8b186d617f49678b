/// The servers reject this write if the leader was replaced, or if it arrives after a later plan.
fn publish(leadership: &Hold, plan: &str) -> Result<()> {
    let write = match leadership.session().exists("/app/plan")? {
        Some(stat) => leadership.transaction().set_data("/app/plan", plan, stat.version),
        None => leadership.transaction().create("/app/plan", plan),
    };
    write.commit().map(drop)
}

/// Whether a repeat can succeed: after an outage, or after an earlier attempt has arrived late.
fn is_temporary(error: &Error) -> bool {
    error.is_transient() || matches!(error.code(), Some(Code::BadVersion | Code::NodeExists))
}

/// The process takes part for as long as it keeps both handles.
fn take_part(zk: &Client, name: &'static str) -> Result<(Membership, Latch)> {
    let party = Party::new(zk, "/app/members")?.identifier(name);
    let members = party.start_cache()?;
    // The short timeout keeps a read during an outage from delaying the latch's close.
    let uncached = Party::new(&zk.with_timeout(Duration::from_secs(1)), "/app/members")?;

    let latch = Election::new(zk, "/app/leader")?.identifier(name).latch(move |leadership| {
        let Some(leadership) = leadership else { return };
        let mut published = None;
        let mut update = || -> Result<()> {
            // A stale cache returns no error, so ask the server then.
            let listed = if members.is_fresh() { members.members() } else { uncached.members()? };
            let mut names: Vec<_> = listed.iter().map(Member::identifier_text).collect();
            names.sort();
            names.dedup(); // After a restart, a member is listed twice until its old session expires.
            let next = format!("{name} leads {}", names.join(" and "));
            if published.as_ref() != Some(&next) {
                published = None; // A write that fails may still be applied.
                publish(leadership, &next)?;
                published = Some(next);
            }
            Ok(())
        };
        // Until the leadership is lost, or the latch is closed.
        while !leadership.wait_stop(Duration::from_millis(100)) {
            match update() {
                Ok(()) => {}
                Err(error) if error.is_lost() => return,
                Err(error) if is_temporary(&error) => eprintln!("{error}"),
                Err(error) => return leadership.step_down(error),
            }
        }
    })?;
    Ok((party.start()?, latch))
}
