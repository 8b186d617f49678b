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

    let latch = Election::new(zk, "/app/leader")?.identifier(name).latch(move |leadership| {
        let Some(leadership) = leadership else { return };
        let mut published = None;
        // Until the leadership is lost, or the latch is closed.
        while !leadership.wait_stop(Duration::from_millis(100)) {
            let mut names: Vec<_> = members.members().iter().map(Member::identifier_text).collect();
            names.sort();
            let next = format!("{name} leads {}", names.join(" and "));
            if members.is_fresh() && published.as_ref() != Some(&next) {
                published = None; // A write that fails may still be applied.
                match publish(leadership, &next) {
                    Ok(()) => published = Some(next),
                    Err(error) if error.is_lost() => return,
                    Err(error) if is_temporary(&error) => eprintln!("{error}"),
                    Err(error) => return leadership.step_down(error),
                }
            }
        }
    })?;
    Ok((party.start()?, latch))
}
