const PARENT: &str = "/database";
const FLAG: &str = "/database/primary";

/// Repeats the write while its error is temporary and this process leads.
fn switch(leadership: &Hold, database: &str) -> Result<()> {
    loop {
        match write_flag(leadership, database) {
            Err(error) if is_temporary(&error) && !leadership.wait_stop(Duration::from_millis(100)) => {}
            done => return done,
        }
    }
}

/// Whether a repeat can succeed: after an outage, or after an earlier attempt has arrived late.
fn is_temporary(error: &Error) -> bool {
    error.is_transient() || matches!(error.code(), Some(Code::BadVersion | Code::NodeExists))
}

fn write_flag(leadership: &Hold, database: &str) -> Result<()> {
    let write = match leadership.session().exists(FLAG)? {
        Some(stat) => leadership.transaction().set_data(FLAG, database, stat.version),
        None => {
            leadership.session().ensure_path(PARENT)?; // A transaction creates no parents.
            leadership.transaction().create(FLAG, database)
        }
    };
    write.commit().map(drop)
}
