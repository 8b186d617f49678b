//! The event thread, which runs the user's callbacks so that the IO thread never does.
//!
//! It takes [`Event`]s one at a time, in the order in which the IO thread queued them, and handles
//! each under `catch_unwind`. It owns all callbacks, and the IO thread knows watches only by their
//! ids. So no user code, not even the drop of a captured value, runs on the thread that keeps the
//! session alive. Only the C library's [shared watchers](crate::io::shared_watcher) travel with
//! their watches.
//!
//! The queue is unbounded, so the IO thread never waits for user code and never drops an event.
//! [`Event::Last`] ends the thread. The thread cannot wait for the channel to disconnect instead,
//! because client handles hold senders too.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use crate::io::catch_panic::catch_panic;
use crate::io::handoff::event::{Event, ListenerId, StateCallback, WatchCallback};
use crate::log_targets::EVENT_THREAD;
use crate::logging::{Label, client_log};
use crate::session::watches::WatchId;
use crossbeam_channel::{Receiver, RecvTimeoutError};

/// Runs until [`Event::Last`].
pub(crate) fn run(events: &Receiver<Event>, label: &Label) {
    run_with_repeat_interval(events, label, REPEAT_INTERVAL);
}

fn run_with_repeat_interval(events: &Receiver<Event>, label: &Label, interval: Duration) {
    let mut watches: HashMap<WatchId, WatchCallback> = HashMap::new();
    let mut listeners: Vec<(ListenerId, StateCallback)> = Vec::new();
    let mut repeated: Vec<Box<dyn FnMut() -> bool + Send>> = Vec::new();
    let mut repeat_at = Instant::now();
    loop {
        if !repeated.is_empty() && Instant::now() >= repeat_at {
            repeated.retain_mut(|run| {
                let mut should_repeat = false;
                catch_panic(label, "repeated task", || should_repeat = run());
                should_repeat
            });
            repeat_at = Instant::now() + interval;
        }
        let next = if repeated.is_empty() {
            events.recv().map_err(RecvTimeoutError::from)
        } else {
            events.recv_deadline(repeat_at)
        };
        let event = match next {
            Ok(event) => event,
            Err(RecvTimeoutError::Timeout) => continue,
            Err(RecvTimeoutError::Disconnected) => break,
        };
        match event {
            Event::Watch(id, callback) => {
                watches.insert(id, callback);
            }
            Event::Fire { id, event, last: true } => {
                if let Some(mut callback) = watches.remove(&id) {
                    catch_panic(label, "watch callback", move || callback(event));
                }
            }
            Event::Fire { id, event, last: false } => {
                if let Some(callback) = watches.get_mut(&id) {
                    catch_panic(label, "watch callback", || callback(event));
                }
            }
            Event::FireShared(notify) => catch_panic(label, "watch callback", notify),
            Event::Forget(id) => {
                let callback = watches.remove(&id);
                catch_panic(label, "drop of a watch callback", move || drop(callback));
            }
            Event::Complete { run, outcome } => {
                catch_panic(label, "completion", move || run.run(outcome))
            }
            Event::Listen(id, callback) => listeners.push((id, callback)),
            Event::Unlisten(id) => {
                if let Some(at) = listeners.iter().position(|(known, _)| *known == id) {
                    let listener = listeners.remove(at);
                    catch_panic(label, "drop of a state listener", move || drop(listener));
                }
            }
            Event::State(state) => {
                for (_, listener) in &mut listeners {
                    catch_panic(label, "state listener", || listener(state));
                }
            }
            Event::Repeat(run) => {
                if repeated.is_empty() {
                    repeat_at = Instant::now() + interval;
                }
                repeated.push(run);
            }
            Event::Warn(line) => catch_panic(
                label,
                "logger",
                || client_log!(Warn, label, target: EVENT_THREAD, "{line}"),
            ),
            Event::Last => break,
        }
    }
    catch_panic(label, "drop of callbacks", move || drop((watches, listeners, repeated)));
    // Drop the events behind `Event::Last` here too. Otherwise a user's thread would drop them
    // together with the last sender.
    for late in events.try_iter() {
        catch_panic(label, "drop of a late event", move || drop(late));
    }
}

/// The interval at which the tasks of [`Event::Repeat`] run.
const REPEAT_INTERVAL: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::session::event::WatchedEvent;
    use crate::session::state::SessionState;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

    use crate::proto::event::EventKind;
    use crossbeam_channel::{Sender, unbounded};

    /// Counts its drops, and panics like a user's value might.
    struct PanicsOnDrop(Arc<AtomicUsize>);

    impl Drop for PanicsOnDrop {
        fn drop(&mut self) {
            self.0.fetch_add(1, SeqCst);
            panic!("a panic that the test wants");
        }
    }

    impl PanicsOnDrop {
        fn is_held(&self) {}
    }

    fn watch(id: u64, mut call: impl FnMut() + Send + 'static) -> Event {
        Event::Watch(WatchId(id), Box::new(move |_| call()))
    }

    fn fire(id: u64, last: bool) -> Event {
        let kind = EventKind::DataChanged;
        let state = SessionState::Connected;
        let event = WatchedEvent { kind, path: "/a".into(), state, zxid: None, id: 1 };
        Event::Fire { id: WatchId(id), event, last }
    }

    fn send(queue: &Sender<Event>, events: impl IntoIterator<Item = Event>) {
        events.into_iter().for_each(|event| queue.send(event).unwrap());
    }

    #[test]
    fn callbacks_are_called_until_their_last_event_or_until_they_are_forgotten() {
        let (queue, events) = unbounded();
        let called: [Arc<AtomicUsize>; 3] = Default::default();
        for (id, called) in (0..).zip(&called) {
            let called = called.clone();
            send(&queue, [watch(id, move || _ = called.fetch_add(1, SeqCst))]);
        }
        send(&queue, [fire(0, false), fire(0, false), fire(0, true), fire(0, true)]);
        send(&queue, [fire(1, false), Event::Forget(WatchId(1)), fire(1, false), fire(1, true)]);
        send(&queue, [fire(9, true), Event::Last, fire(2, true)]);
        run(&events, &Label::default());
        assert_eq!(called.map(|called| called.load(SeqCst)), [3, 1, 0]);
    }

    #[test]
    fn listeners_get_states_until_they_are_removed_each_by_its_id() {
        let (queue, events) = unbounded();
        let heard: [Arc<AtomicUsize>; 2] = Default::default();
        for (id, heard) in (0..).zip(&heard) {
            let heard = heard.clone();
            let listener = Box::new(move |_| _ = heard.fetch_add(1, SeqCst));
            send(&queue, [Event::Listen(ListenerId(id), listener)]);
        }
        let state = || Event::State(SessionState::Connected);
        send(&queue, [state(), Event::Unlisten(ListenerId(1)), state(), Event::Last]);
        run(&events, &Label::default());
        assert_eq!(heard.map(|heard| heard.load(SeqCst)), [2, 1]);
    }

    #[test]
    fn no_value_that_panics_as_it_is_dropped_ends_the_thread_or_outlives_it() {
        let (queue, events) = unbounded();
        let dropped = Arc::new(AtomicUsize::new(0));
        let bomb = |id| {
            let bomb = PanicsOnDrop(dropped.clone());
            watch(id, move || bomb.is_held())
        };
        let listener = PanicsOnDrop(dropped.clone());
        let listener = Box::new(move |_| listener.is_held());
        send(&queue, [bomb(1), Event::Forget(WatchId(1)), bomb(2), fire(2, true)]);
        send(&queue, [Event::Listen(ListenerId(1), listener), Event::Unlisten(ListenerId(1))]);
        // One callback is still registered at the end, and two arrive after the end.
        send(&queue, [bomb(3), Event::Last, bomb(4), bomb(5)]);
        run(&events, &Label::default());
        assert_eq!(dropped.load(SeqCst), 6, "while a client still holds the queue");
    }

    #[test]
    fn tasks_are_repeated_at_intervals_until_they_end_however_many_are_added() {
        const INTERVAL: Duration = Duration::from_millis(20);
        for is_busy in [false, true] {
            let (queue, events) = unbounded();
            let thread = std::thread::spawn(move || {
                run_with_repeat_interval(&events, &Label::default(), INTERVAL)
            });
            // The first interval starts with the first task.
            std::thread::sleep(2 * INTERVAL);
            let start = Instant::now();
            let (sender, calls) = unbounded();
            let mut left = 3;
            let task = move || {
                sender.send(start.elapsed()).unwrap();
                left -= 1;
                left > 0
            };
            send(&queue, [Event::Repeat(Box::new(task))]);
            let mut times = Vec::new();
            loop {
                match calls.recv_timeout(INTERVAL / 10) {
                    Ok(time) => times.push(time),
                    Err(error) if error.is_disconnected() => break,
                    Err(_) if is_busy => send(&queue, [Event::Repeat(Box::new(|| false))]),
                    Err(_) => {}
                }
                assert!(start.elapsed() < Duration::from_secs(20), "only {times:?}");
            }
            assert_eq!(times.len(), 3);
            assert!((1..).zip(&times).all(|(n, time)| *time >= n * INTERVAL), "{times:?}");
            send(&queue, [Event::Last]);
            thread.join().unwrap();
        }
    }
}
