//! Which events a `Monitor` gets, and on which thread.

use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::{Election, Lock, Semaphore, WriteLock};
use zookeeper_blocking::{
    Client, CreateMode, Loss, Monitor, RecipeChange, RecipeEvent, RequestEvent, SessionEvent,
    Version, WeakClient, op,
};

use crate::fixtures::clients::{client, doomed, expire, patience, through};
use crate::support::proxy::Proxy;
use crate::support::server::{Chroot, fresh_chroot};
use crate::support::wait::eventually;

#[derive(Default)]
struct Events {
    /// Each ends with `here`, or with the name of the client's thread that has reported it.
    requests: Mutex<Vec<String>>,
    states: Mutex<Vec<String>>,
    recipes: Mutex<Vec<Recipe>>,
}

struct Recipe {
    subject: String,
    change: RecipeChange,
    fence: Option<i64>,
    duration: Duration,
}

fn thread_name() -> String {
    let name = thread::current().name().filter(|name| name.starts_with("zk-")).map(str::to_owned);
    name.unwrap_or_else(|| "here".to_owned())
}

impl Monitor for Events {
    fn request(&self, event: &RequestEvent<'_>) {
        let RequestEvent { op, path, outcome, .. } = event;
        self.requests.lock().unwrap().push(format!("{op} {path} {outcome} {}", thread_name()));
    }

    fn session(&self, event: &SessionEvent<'_>) {
        let SessionEvent { state, session_id, server, reason, .. } = event;
        let (server, has_reason, on) = (server.unwrap_or("-"), reason.is_some(), thread_name());
        let line = format!("{state} {session_id} {server} {has_reason} {on}");
        self.states.lock().unwrap().push(line);
    }

    fn recipe(&self, event: &RecipeEvent<'_>) {
        let RecipeEvent { recipe, path, change, fence, duration, .. } = *event;
        // An event on the IO thread gets a subject that no test expects.
        let on = if thread_name() == "zk-io" { " on zk-io" } else { "" };
        let subject = format!("{recipe} {path}{on}");
        self.recipes.lock().unwrap().push(Recipe { subject, change, fence, duration });
    }
}

impl Events {
    #[track_caller]
    fn expect_requests(&self, expected: &[&str]) {
        let has_all = || self.requests.lock().unwrap().len() >= expected.len();
        eventually("they are reported", patience(), has_all);
        assert_eq!(std::mem::take(&mut *self.requests.lock().unwrap()), expected);
    }

    /// Returns the fences and durations.
    #[track_caller]
    fn expect(&self, subject: &str, changes: &[RecipeChange]) -> Vec<(Option<i64>, Duration)> {
        let mut found = Vec::new();
        eventually(subject, patience(), || {
            let mut all = self.recipes.lock().unwrap();
            let (new, others): (Vec<_>, _) = all.drain(..).partition(|it| it.subject == subject);
            *all = others;
            found.extend(new);
            found.len() >= changes.len()
        });
        assert_eq!(found.iter().map(|it| it.change).collect::<Vec<_>>(), changes, "{subject}");
        found.iter().map(|it| (it.fence, it.duration)).collect()
    }
}

fn monitored(chroot: &Chroot) -> (Proxy, Client, Arc<Events>) {
    let (proxy, events) = (Proxy::start(chroot.server().address()), Arc::<Events>::default());
    let zk = through(&proxy, chroot).monitor(events.clone()).connect().unwrap();
    (proxy, zk, events)
}

#[test]
fn request_is_reported_where_its_result_is_taken() {
    let chroot = fresh_chroot();
    let (proxy, zk, events) = monitored(&chroot);
    zk.create("/a", "", CreateMode::Persistent).unwrap();
    zk.submit(op::GetData::new("/none")).unwrap().wait().unwrap_err();
    zk.submit_all(["/a", "/b"].map(op::GetAcl::new)).unwrap().wait();
    zk.set_data("/a", vec![0; 2 << 20], Version::Any).unwrap_err();
    zk.submit_with(op::Exists::new("/a"), drop).unwrap();
    events.expect_requests(&[
        "create /a ok here",
        "get_data /none refused here",
        "get_acl /a ok here",
        "get_acl /b refused here",
        "set_data /a unsent here",
        "exists /a ok zk-event",
    ]);

    // The IO thread takes the result of a delete in the background.
    proxy.refuse();
    proxy.cut();
    eventually("the client notices the cut", patience(), || !zk.state().is_connected());
    let hasty = zk.with_timeout(Duration::ZERO);
    hasty.delete_guaranteed("/a", Version::Any).unwrap_err();
    proxy.heal();
    let is_reported =
        || events.requests.lock().unwrap().iter().any(|it| it == "delete /a ok zk-monitor");
    eventually("it is reported", patience(), is_reported);
}

#[test]
fn states_name_their_session_and_server_also_at_an_expiry() {
    let chroot = fresh_chroot();
    let (proxy, events) = (Proxy::start(chroot.server().address()), Arc::<Events>::default());
    let session = through(&proxy, &chroot).connect().unwrap().detach().unwrap();
    let builder = through(&proxy, &chroot).attach(session.clone());
    let zk = builder.monitor(events.clone()).connect().unwrap();
    expire(&proxy, chroot.server(), &session);
    eventually("a new session", patience(), || events.states.lock().unwrap().len() == 5);
    let (old, new, server) = (session.id(), zk.session_id(), proxy.connect_string());
    zk.close_timeout(patience()).unwrap();
    let expected = [
        format!("connected {old} {server} false zk-monitor"),
        format!("disconnected {old} {server} true zk-monitor"),
        format!("expired {old} - false zk-monitor"),
        "connecting 0 - false zk-monitor".to_owned(),
        format!("connected {new} {server} false zk-monitor"),
        format!("closed {new} - false zk-monitor"),
    ];
    assert_eq!(*events.states.lock().unwrap(), expected);
    assert_eq!(Arc::strong_count(&events), 1, "the closed client has dropped its monitor");
}

#[test]
fn states_and_losses_are_reported_while_a_callback_blocks() {
    use RecipeChange::{Acquired, Lost};
    let chroot = fresh_chroot();
    let proxy = Proxy::start(chroot.server().address());
    let events = Arc::<Events>::default();
    let (zk, session) = doomed(|| through(&proxy, &chroot).monitor(events.clone()));
    let guard = Lock::new(&zk, "/l").unwrap().acquire().unwrap();
    let (_unblock, blocked) = channel::<()>();
    zk.submit_with(op::Exists::new("/"), move |_| _ = blocked.recv()).unwrap();
    // Replies arrive in order, so the callback is queued when this call returns.
    zk.sync("/").unwrap();
    expire(&proxy, chroot.server(), &session);
    eventually("the expiry is reported", patience(), || {
        events.states.lock().unwrap().iter().any(|line| line.starts_with("expired"))
    });
    let loss = guard.session().wait_lost(patience()).unwrap();
    events.expect("lock /l", &[Acquired, Lost(loss)]);
}

#[test]
fn monitor_that_closes_its_client_does_not_wait_for_itself() {
    struct Closer(Mutex<Option<Client>>, Sender<bool>);
    impl Monitor for Closer {
        fn session(&self, _: &SessionEvent<'_>) {
            let zk = self.0.lock().unwrap().take();
            if let Some(zk) = zk {
                self.1.send(zk.close_timeout(Duration::from_secs(3600)).is_ok()).unwrap();
            }
        }
    }
    let chroot = fresh_chroot();
    let proxy = Proxy::start(chroot.server().address());
    let (sender, closed) = channel();
    let closer = Arc::new(Closer(Mutex::default(), sender));
    proxy.refuse();
    let zk = through(&proxy, &chroot).monitor(closer.clone()).start().unwrap();
    *closer.0.lock().unwrap() = Some(zk);
    proxy.heal();
    assert_eq!(closed.recv_timeout(patience()), Ok(true));
}

#[test]
fn monitor_that_panics_or_calls_the_client_harms_nobody() {
    struct Unruly(Arc<Mutex<Option<WeakClient>>>);
    impl Monitor for Unruly {
        fn request(&self, _: &RequestEvent<'_>) {
            let zk = self.0.lock().unwrap().as_ref().and_then(WeakClient::upgrade);
            zk.unwrap().sync("/").unwrap();
            panic!("a panic that the test wants");
        }

        fn session(&self, _: &SessionEvent<'_>) {
            panic!("a panic that the test wants");
        }
    }
    let chroot = fresh_chroot();
    let (proxy, events) = (Proxy::start(chroot.server().address()), Arc::<Events>::default());
    let own = Arc::<Mutex<Option<WeakClient>>>::default();
    let builder = through(&proxy, &chroot).monitor(Unruly(own.clone())).monitor(events.clone());
    let zk = builder.connect().unwrap();
    *own.lock().unwrap() = Some(zk.downgrade());
    zk.get_data("/").unwrap();
    zk.get_acl("/").unwrap();
    events.expect_requests(&["get_data / ok here", "get_acl / ok here"]);
    assert_eq!(zk.stats().operations["sync"].ok, 2);
    zk.close_timeout(patience()).unwrap();
    assert_eq!(events.states.lock().unwrap().len(), 2);
}

#[test]
fn lock_reports_how_long_it_was_awaited_and_held() {
    use RecipeChange::{Acquired, NotAcquired, Released};
    const TIME: Duration = Duration::from_millis(100);
    let chroot = fresh_chroot();
    let ((_proxy, zk, events), other) = (monitored(&chroot), client(&chroot));
    let (lock, rival) = (Lock::new(&zk, "/l").unwrap(), Lock::new(&other, "/l").unwrap());
    let first = rival.acquire().unwrap();
    let guard = thread::scope(|scope| {
        let waiter = scope.spawn(|| lock.acquire().unwrap());
        eventually("it waits", patience(), || rival.contenders().unwrap().len() == 2);
        thread::sleep(TIME);
        drop(first);
        waiter.join().unwrap()
    });
    let fence = Some(guard.fence());
    thread::sleep(2 * TIME);
    guard.release().unwrap();
    let seen = events.expect("lock /l", &[Acquired, Released]);
    assert_eq!((seen[0].0, seen[1].0), (fence, fence));
    assert!(seen[0].1 >= TIME && seen[1].1 >= 2 * TIME, "{seen:?}");

    let _held = rival.acquire().unwrap();
    thread::scope(|scope| {
        scope.spawn(|| lock.acquire().unwrap_err());
        eventually("it watches", patience(), || zk.watch_count() == 2);
        lock.cancel();
    });
    assert_eq!(events.expect("lock /l", &[NotAcquired])[0].0, None);

    let writer = WriteLock::new(&zk, "/rw").unwrap();
    drop(writer.downgrade(writer.acquire().unwrap()).unwrap());
    events.expect("write_lock /rw", &[Acquired, Released]);
    events.expect("read_lock /rw", &[Acquired, Released]);
}

#[test]
fn semaphore_and_election_report_each_lease_and_term() {
    use RecipeChange::{Acquired, NotAcquired, Released};
    let chroot = fresh_chroot();
    let (_proxy, zk, events) = monitored(&chroot);
    let semaphore = Semaphore::new(&zk, "/s", 2).unwrap();
    let leases = semaphore.acquire_many(2).unwrap();
    assert!(semaphore.try_acquire().unwrap().is_none());
    drop(leases);
    events.expect("semaphore /s", &[Acquired, Acquired, NotAcquired, Released, Released]);

    let election = Election::new(&zk, "/e").unwrap();
    election.campaign().unwrap().resign().unwrap();
    events.expect("election /e", &[Acquired, Released]);
    let latch = election.latch(|_| ()).unwrap();
    events.expect("election /e", &[Acquired]);
    drop(latch);
    events.expect("election /e", &[Released]);
}

#[test]
fn loss_is_reported_once_even_if_the_holder_never_asks() {
    use RecipeChange::{Acquired, Lost};
    let chroot = fresh_chroot();
    let (proxy, events) = (Proxy::start(chroot.server().address()), Arc::<Events>::default());
    let (zk, session) = doomed(|| through(&proxy, &chroot).monitor(events.clone()));
    let [watched, unaware] =
        ["/watched", "/unaware"].map(|path| Lock::new(&zk, path).unwrap().acquire().unwrap());
    for guard in [&watched, &unaware] {
        zk.delete(guard.path(), Version::Any).unwrap();
    }
    assert_eq!(watched.wait_lost(patience()), Some(Loss::NodeDeleted));
    events.expect("lock /watched", &[Acquired, Lost(Loss::NodeDeleted)]);
    unaware.release().unwrap_err();
    events.expect("lock /unaware", &[Acquired, Lost(Loss::NodeDeleted)]);

    let guards = (
        Lock::new(&zk, "/l").unwrap().acquire().unwrap(),
        Semaphore::new(&zk, "/s", 1).unwrap().acquire().unwrap(),
        Election::new(&zk, "/e").unwrap().campaign().unwrap(),
    );
    expire(&proxy, chroot.server(), &session);
    eventually("it has expired", patience(), || zk.stats().expiries == 1);
    let loss = guards.0.session().wait_lost(patience()).unwrap();
    for subject in ["lock /l", "semaphore /s", "election /e"] {
        events.expect(subject, &[Acquired, Lost(loss)]);
    }
    drop((watched, guards));
    zk.close_timeout(patience()).unwrap();
    for subject in ["lock /watched", "lock /l", "semaphore /s", "election /e"] {
        events.expect(subject, &[]);
    }
}
