/// The process takes part for as long as it keeps both handles.
fn take_part(zk: &Client, name: &'static str) -> Result<(Membership, Latch)> {
    let party = Party::new(zk, "/app/members")?.identifier(name);
    let members = party.start_cache()?;
    // With the default timeout, a read during an outage would block the leader long after its loss.
    let uncached = Party::new(&zk.with_timeout(Duration::from_secs(1)), "/app/members")?;
    let plan = Modeled::new(zk, "/app/plan", Codec::text())?;

    let latch = Election::new(zk, "/app/leader")?.identifier(name).latch(move |leadership| {
        let Some(leadership) = leadership else { return };
        let mut published = None;
        let mut update = || -> Result<()> {
            // A stale cache returns no error, so ask the server then.
            let listed = if members.is_fresh() { members.members() } else { uncached.members()? };
            let mut names: Vec<_> = listed.iter().map(Member::identifier_text).collect();
            names.sort();
            names.dedup(); // After a restart, a member is listed twice until its old session expires.
            let next = format!("{name} leads [{}]", names.join(", "));
            if published.as_ref() != Some(&next) {
                published = None; // A write that fails may still be applied.
                plan.put_fenced(&next, leadership)?; // Fails if the leader was replaced.
                published = Some(next);
            }
            Ok(())
        };
        // Until the leadership is lost, or the latch is closed.
        while !leadership.wait_stop(Duration::from_millis(100)) {
            match update() {
                Ok(()) => {}
                Err(error) if error.is_lost() => return,
                Err(error) if error.is_transient() => eprintln!("{error}"),
                Err(error) => return leadership.step_down(error),
            }
        }
    })?;
    Ok((party.start()?, latch))
}
