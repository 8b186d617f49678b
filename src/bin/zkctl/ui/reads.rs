//! Reads nodes in the background, so that the keys always work. The answers arrive as events.

use std::collections::HashMap;
use std::thread;

use crossbeam_channel::Sender;
use zookeeper_blocking::{Acl, Client, Error, Stat, op};

use super::Event;
use crate::nodes::fleet::{self, MemberRecord};

/// What to read of which node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Read {
    Acl(String),
    Children(String),
    Data(String),
    Fleet(String),
    Stat(String),
}

pub(super) enum Answer {
    Acl(Vec<Acl>),
    Children(Vec<String>, Stat),
    Data(Vec<u8>, Stat),
    Fleet(Vec<MemberRecord>),
    Stat(Option<Stat>),
}

pub(super) struct Reads {
    client: Client,
    events: Sender<Event>,
    /// Whether to repeat the read when its answer arrives, because the node changed meanwhile. A
    /// node that is written constantly thus has one read in flight at a time.
    in_flight: HashMap<Read, bool>,
}

impl Reads {
    pub(super) fn new(client: Client, events: Sender<Event>) -> Self {
        Self { client, events, in_flight: HashMap::new() }
    }

    pub(super) fn request(&mut self, read: Read) {
        if let Some(again) = self.in_flight.get_mut(&read) {
            *again = true;
            return;
        }
        if let Err(error) = self.submit(read.clone()) {
            // This happens only if the user keeps navigating during a long outage.
            log::info!("{read:?}: {error}");
            return;
        }
        self.in_flight.insert(read, false);
    }

    /// Marks a read as answered, and repeats it if the node changed meanwhile.
    pub(super) fn answered(&mut self, read: &Read) {
        if self.in_flight.remove(read) == Some(true) {
            self.request(read.clone());
        }
    }

    fn submit(&self, read: Read) -> Result<(), Box<dyn std::error::Error>> {
        let client = &self.client;
        let events = self.events.clone();
        let submitted = match read.clone() {
            Read::Acl(path) => client.submit_with(op::GetAcl::new(path), move |answer| {
                send(&events, read, answer.map(|(acl, _)| Answer::Acl(acl)));
            }),
            Read::Children(path) => {
                client.submit_with(op::GetChildrenWithStat::new(path), move |answer| {
                    send(
                        &events,
                        read,
                        answer.map(|(names, stat)| Answer::Children(names.into(), stat)),
                    );
                })
            }
            Read::Data(path) => client.submit_with(op::GetData::new(path), move |answer| {
                send(&events, read, answer.map(|(data, stat)| Answer::Data(data, stat)));
            }),
            // This takes several requests, for which the library has only a blocking call.
            Read::Fleet(path) => {
                let client = client.clone();
                thread::Builder::new().name("fleet".into()).spawn(move || {
                    send(&events, read, fleet::read_members(&client, &path).map(Answer::Fleet));
                })?;
                Ok(())
            }
            Read::Stat(path) => client.submit_with(op::Exists::new(path), move |answer| {
                send(&events, read, answer.map(Answer::Stat));
            }),
        };
        Ok(submitted?)
    }
}

fn send(events: &Sender<Event>, read: Read, answer: Result<Answer, Error>) {
    // The receiver is gone after the user has quit.
    let _ = events.send(Event::Answer { read, answer });
}
