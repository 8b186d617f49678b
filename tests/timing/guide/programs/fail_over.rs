const FLAG: &str = "/database/primary";
const SECOND: Duration = Duration::from_secs(1);

/// Stands in for your database, which runs next to its supervisor.
#[derive(Default)]
struct Database(Mutex<Option<Instant>>);

impl Database {
    fn accept_writes_until(&self, deadline: Instant) {
        *self.0.lock().unwrap() = Some(deadline);
    }
    fn reject_writes(&self) {
        *self.0.lock().unwrap() = None;
    }
    fn accepts_writes(&self) -> bool {
        self.0.lock().unwrap().is_some_and(|deadline| Instant::now() < deadline)
    }
}

fn lead(leadership: &Leadership, database: &Database, supervise: impl FnOnce() + Send) {
    thread::scope(|threads| {
        let work = threads.spawn(supervise); // Its calls can block for 30 s.
        while !work.is_finished() && let Some(deadline) = leadership.deadline() {
            database.accept_writes_until(deadline);
            leadership.wait_lost(SECOND);
        }
        database.reject_writes();
    });
}

fn supervise(leadership: &Leadership, flag: &Modeled<String>, name: &str) {
    while let Err(error) = flag.put_fenced(&name.to_owned(), leadership) {
        if leadership.wait_stop(SECOND) {
            return;
        } else if !error.is_transient() {
            return leadership.step_down(error);
        }
    }
    while !leadership.wait_stop(SECOND) {
        // Check the database, and step down if it is unhealthy.
    }
}

fn stand_by(zk: &Client, name: &'static str, database: Arc<Database>) -> Result<Latch> {
    let flag = Modeled::new(zk, FLAG, Codec::text())?;
    Election::new(zk, "/database/leader")?.latch(move |leadership| {
        let Some(leadership) = leadership else { return };
        lead(leadership, &database, || supervise(leadership, &flag, name));
    })
}
