//! The queue of the event thread, which is the only receiver.
//!
//! The receiver sleeps as soon as the queue is empty. That of a channel first yields the CPU several
//! times, in case something arrives at once. But a program that sends one request after the other
//! gets its next event a round trip later, so each of these system calls is wasted.

use std::collections::VecDeque;

use crate::io::handoff::primitives::{Arc, Condvar, Instant, Mutex};

pub(crate) fn event_queue<T>() -> (EventSender<T>, EventReceiver<T>) {
    let arrived = Arrived { events: VecDeque::new(), is_awaited: false, is_over: false };
    let queue = Arc::new(Queue { arrived: Mutex::new(arrived), wake: Condvar::new() });
    (EventSender(queue.clone()), EventReceiver(queue))
}

#[derive(Debug)]
struct Queue<T> {
    arrived: Mutex<Arrived<T>>,
    wake: Condvar,
}

#[derive(Debug)]
struct Arrived<T> {
    events: VecDeque<T>,
    /// Whether the receiver sleeps and has not been woken yet.
    is_awaited: bool,
    /// The receiver was dropped.
    is_over: bool,
}

#[derive(Debug)]
pub(crate) struct EventSender<T>(Arc<Queue<T>>);

impl<T> Clone for EventSender<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<T> EventSender<T> {
    /// Never waits for the receiver. Returns the event if the receiver was dropped.
    pub(crate) fn send(&self, event: T) -> Result<(), T> {
        let mut arrived = self.0.arrived.lock();
        if arrived.is_over {
            return Err(event);
        }
        arrived.events.push_back(event);
        let is_awaited = std::mem::take(&mut arrived.is_awaited);
        drop(arrived);
        if is_awaited {
            self.0.wake.notify_all();
        }
        Ok(())
    }
}

#[derive(Debug)]
pub(crate) struct EventReceiver<T>(Arc<Queue<T>>);

impl<T> EventReceiver<T> {
    /// Waits for events, until `deadline` if there is one, and moves them into `to`, which must be
    /// empty.
    pub(crate) fn wait(&self, to: &mut VecDeque<T>, deadline: Option<Instant>) {
        // Releases the memory of a burst.
        to.shrink_to(KEPT);
        let mut arrived = self.0.arrived.lock();
        while arrived.events.is_empty() {
            arrived.is_awaited = true;
            match deadline {
                None => self.0.wake.wait(&mut arrived),
                Some(deadline) if Instant::now() < deadline => {
                    self.0.wake.wait_until(&mut arrived, deadline);
                }
                Some(_) => return,
            }
        }
        std::mem::swap(&mut arrived.events, to);
    }

    /// Returns the events that have arrived.
    pub(crate) fn drain(&self) -> VecDeque<T> {
        std::mem::take(&mut self.0.arrived.lock().events)
    }
}

impl<T> Drop for EventReceiver<T> {
    fn drop(&mut self) {
        self.0.arrived.lock().is_over = true;
        // Not under the lock: an event may own a value of the user's, whose drop sends another one.
        drop(self.drain());
    }
}

/// The number of events whose memory is kept.
const KEPT: usize = 1024;

#[cfg(test)]
mod tests {
    use std::thread;
    use std::time::Duration;

    use super::*;

    #[test]
    fn events_come_in_order_whether_the_receiver_sleeps_or_not() {
        let (sender, receiver) = event_queue();
        let sending = thread::spawn(move || {
            for number in 0..3_000 {
                if number % 1_000 == 0 {
                    // Usually long enough for the receiver to fall asleep.
                    thread::sleep(Duration::from_millis(20));
                }
                sender.send(number).unwrap();
            }
        });
        let mut events = VecDeque::new();
        for number in 0..3_000 {
            if events.is_empty() {
                receiver.wait(&mut events, None);
            }
            assert_eq!(events.pop_front(), Some(number));
        }
        sending.join().unwrap();
        assert!(receiver.drain().is_empty());
    }

    #[test]
    fn receiver_waits_until_its_deadline() {
        let (sender, receiver) = event_queue();
        let mut events = VecDeque::new();
        let deadline = Instant::now() + Duration::from_millis(20);
        receiver.wait(&mut events, Some(deadline));
        assert!(events.is_empty() && Instant::now() >= deadline);
        sender.send(1).unwrap();
        receiver.wait(&mut events, Some(deadline));
        assert_eq!(events, [1], "it has arrived, however late it is");
    }

    #[test]
    fn events_after_the_end_are_returned_and_earlier_ones_dropped() {
        let (sender, receiver) = event_queue();
        let event = Arc::new(());
        sender.send(event.clone()).unwrap();
        drop(receiver);
        assert_eq!(Arc::strong_count(&event), 1);
        assert!(sender.send(event).is_err());
    }
}
