//! The model of `io::handoff::event_queue`: no event is left in the queue of a sleeping event thread.

use std::collections::VecDeque;

use loom::thread;

use crate::Model;
use crate::io::handoff::event_queue::event_queue;

pub(crate) const MODELS: &[Model] = &[
    ("no event is left in the queue of a sleeping event thread, one sender", 4, || all_arrive(1)),
    ("no event is left in the queue of a sleeping event thread, two senders", 3, || all_arrive(2)),
];

fn all_arrive(senders: usize) {
    let (sender, receiver) = event_queue();
    let senders: Vec<_> = (0..senders)
        .map(|_| {
            let sender = sender.clone();
            thread::spawn(move || (0..2).for_each(|number| sender.send(number).unwrap()))
        })
        .collect();
    let (mut taken, mut events) = (0, VecDeque::new());
    while taken < 2 * senders.len() {
        receiver.wait(&mut events, None);
        taken += events.drain(..).len();
    }
    for sender in senders {
        sender.join().unwrap();
    }
}
