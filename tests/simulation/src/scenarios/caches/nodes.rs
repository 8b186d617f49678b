//! The users of the recipes that follow one node, and of the client's own watches.

use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use zookeeper_blocking::recipes::value::ConfigurationProblem;
use zookeeper_blocking::recipes::watch::{NodeChildren, NodeData, TryRecv};
use zookeeper_blocking::recipes::{ChildrenWatch, Configuration, DataWatch, SharedCount};
use zookeeper_blocking::{Code, Error, RecipeError, Result, WatchMode};

use super::past::{Aspect, SEED, State, View, data_state, number_state, parse_number};
use super::writers::PATHS;
use super::{Follower, Reader};
use crate::world::secs;

/// A state, and what else tells it from the state before. That is `None` if the recipe may show a
/// state twice.
type Delivery = (State, Option<[i64; 4]>);

enum Step {
    Delivered(Delivery),
    Refused,
    Nothing,
    Ended,
}

struct NodeUser<F> {
    path: &'static str,
    next: F,
    last: Option<Delivery>,
    view: View,
}

fn follower(
    reader: &Reader,
    (recipe, aspect): (&str, Aspect),
    path: &'static str,
    next: impl FnMut(&Reader, Duration) -> Step + 'static,
) -> Option<Box<dyn Follower>> {
    let view = reader.view(recipe, path, aspect, [path]);
    Some(Box::new(NodeUser { path, next, last: None, view }))
}

impl<F: FnMut(&Reader, Duration) -> Step> Follower for NodeUser<F> {
    fn step(&mut self, reader: &Reader, timeout: Duration) -> Option<()> {
        match (self.next)(reader, timeout) {
            Step::Delivered(now) if self.last.as_ref() == Some(&now) => {
                ensure!(reader.world, "a state is delivered once", now.1.is_none(), "{now:?}");
            }
            Step::Delivered(now) => {
                self.view.show(self.path, now.0.clone());
                self.last = Some(now);
            }
            Step::Refused => self.last = None,
            Step::Nothing => {}
            Step::Ended => return None,
        }
        Some(())
    }

    fn view(&self) -> &View {
        &self.view
    }
}

fn of_data(node: Option<NodeData>) -> Delivery {
    let state = node.as_ref().map(|node| data_state(&node.data, &node.stat));
    (state, Some(node.map_or([0; 4], |it| [it.stat.ctime_ms, it.stat.mtime_ms, 0, 0])))
}

fn of_children(node: Option<NodeChildren>) -> Delivery {
    let stat = node.as_ref().map(|node| node.stat).unwrap_or_default();
    let mark = [stat.czxid, stat.ctime_ms, stat.pzxid, stat.cversion.into()];
    (node.map(|node| format!("{:?}", node.names)), Some(mark))
}

fn next_call(reader: &Reader, calls: &Receiver<Result<Delivery>>, timeout: Duration) -> Step {
    match calls.recv_timeout(timeout) {
        Ok(Ok(delivery)) => Step::Delivered(delivery),
        Ok(Err(error)) if error.code() == Some(Code::NoAuth) => Step::Refused,
        // `on_change`: any other error is the last call.
        Ok(Err(error)) => {
            let is_large = matches!(error, Error::TooLarge { .. });
            ensure!(reader.world, "a callback ends only at a large reply", is_large, "{error}");
            Step::Ended
        }
        Err(_) => Step::Nothing,
    }
}

/// The two watches have the same methods, but no trait.
macro_rules! watch_user {
    ($name:ident, $watch:ident, $aspect:ident, $delivery:ident) => {
        pub fn $name(reader: &Reader) -> Option<Box<dyn Follower>> {
            let (world, path) = (reader.world, reader.world.choose(&PATHS[..4]));
            let watch = $watch::new(&reader.client, path).unwrap();
            if world.chance(0.5) {
                let (sender, calls) = channel();
                let subscription = watch.on_change(move |state| {
                    if !world.is_healed() && world.chance(0.2) {
                        world.nap(secs(1));
                    }
                    let _ = sender.send(state.map($delivery));
                });
                let subscription = subscription.unwrap();
                let kind = (concat!(stringify!($watch), "::on_change"), Aspect::$aspect);
                return follower(reader, kind, path, move |reader, timeout| {
                    let _owned = &subscription;
                    next_call(reader, &calls, timeout)
                });
            }
            follower(reader, (stringify!($watch), Aspect::$aspect), path, move |_, timeout| {
                let received = match world.random(0..=4) {
                    0 => match watch.try_recv() {
                        Ok(TryRecv::Present(node)) => Some(Some(node)),
                        Ok(TryRecv::Absent) => Some(None),
                        _ => None,
                    },
                    1 => watch.wait_settled(world.duration(secs(0)..=timeout), timeout).ok(),
                    _ => watch.recv_timeout(timeout).ok(),
                };
                received.map_or(Step::Nothing, |state| Step::Delivered($delivery(state)))
            })
        }
    };
}

watch_user!(data_watch, DataWatch, Data, of_data);
watch_user!(children_watch, ChildrenWatch, Children, of_children);

pub fn shared_count(reader: &Reader) -> Option<Box<dyn Follower>> {
    let path = reader.world.choose(&PATHS[..4]);
    let count = SharedCount::new(&reader.client, path, SEED).unwrap();
    follower(reader, ("SharedCount", Aspect::Count), path, move |_, timeout| {
        match count.recv_timeout(timeout) {
            Ok(number) => Step::Delivered((number_state(Some(number)), None)),
            Err(error) if error.recipe() == Some(&RecipeError::Unreadable) => {
                Step::Delivered((number_state(None), None))
            }
            Err(_) => Step::Nothing,
        }
    })
}

pub fn configuration(reader: &Reader) -> Option<Box<dyn Follower>> {
    let (client, path) = (&reader.client, reader.world.choose(&PATHS[..4]));
    let parse = |data: &[u8]| parse_number(data).ok_or_else(String::new);
    let setting = match reader.world.chance(0.5) {
        true => Configuration::open(client, path, parse).ok()?,
        false => Configuration::open_with_default(client, path, SEED, parse).ok()?,
    };
    let mut known = None;
    follower(reader, ("Configuration", Aspect::Number), path, move |reader, timeout| {
        if let Some(known) = &known {
            setting.wait_change(known, timeout);
        }
        let (value, problem) = reader.world.atomically(|| (setting.get(), setting.problem()));
        let number = match problem {
            None => Some(*value),
            Some(ConfigurationProblem::Missing) => Some(SEED),
            Some(ConfigurationProblem::Refused(_)) => None,
            Some(ConfigurationProblem::Ended(error)) => {
                reader.world.fail("a configuration lasts as long as its client", error);
            }
            Some(_) => {
                known = Some(value);
                return Step::Refused;
            }
        };
        known = Some(value);
        Step::Delivered((number_state(number), None))
    })
}

/// Keeps a watch of the client for a while. The servers keep it together with those of the recipes.
pub fn plain_watch(reader: &Reader) -> Option<Box<dyn Follower>> {
    let Reader { world, client, .. } = reader;
    let path = world.choose(&PATHS[..4]);
    let _watch = match world.random(0..=3) {
        0 => client.watch_exists(path).ok()?.1,
        1 => client.watch_children(path).ok()?.1,
        2 => client.add_watch(path, WatchMode::Persistent).ok()?,
        _ => client.add_watch(path, WatchMode::Recursive).ok()?,
    };
    world.nap(secs(10));
    None
}
