//! The users of `Cache` and `Glob`.

use std::time::Duration;

use zookeeper_blocking::recipes::cache::{CacheEvent, CacheEvents, GlobChange, GlobNews};
use zookeeper_blocking::recipes::watch::NodeData;
use zookeeper_blocking::recipes::{Cache, Glob};
use zookeeper_blocking::{Error, Result};

use super::past::{Aspect, State, View, data_state};
use super::writers::{PATHS, put};
use super::{Follower, Reader};
use crate::operator::is_within;
use crate::world::secs;

fn state(node: &NodeData) -> State {
    Some(data_state(&node.data, &node.stat))
}

struct CacheUser {
    cache: Cache,
    events: CacheEvents,
    /// Made of the first snapshot and the events.
    view: View,
}

pub fn cache(reader: &Reader) -> Option<Box<dyn Follower>> {
    let root = reader.world.choose(&["/t", "/t", "/t/a"]);
    let open = if reader.world.chance(0.3) { Cache::start } else { Cache::open };
    let cache = open(&reader.client, root).ok()?;
    let paths = PATHS.into_iter().filter(|path| is_within(path, root));
    let mut view = reader.view("Cache", root, Aspect::Cached, paths);
    let (nodes, events) = cache.subscribe_with_snapshot();
    nodes.iter().for_each(|(path, node)| view.show(path, state(node)));
    Some(Box::new(CacheUser { cache, events, view }))
}

impl CacheUser {
    fn replay(&mut self, reader: &Reader, event: CacheEvent) {
        let (path, before, now) = match &event {
            CacheEvent::Created { path, node } => (path, None, state(node)),
            CacheEvent::Changed { path, before, node } => (path, state(before), state(node)),
            CacheEvent::Deleted { path, before } => (path, state(before), None),
            _ => return,
        };
        let known = self.view.state(path);
        // A node that was created again has no event for its deletion.
        let follows = before.is_none() || before == known;
        ensure!(
            reader.world,
            "events replay to the cache",
            follows,
            "{path}: {before:?}, {known:?}"
        );
        self.view.show(path, now);
    }

    /// Replays all events, and compares the result with the contents.
    fn drain(&mut self, reader: &Reader) -> Result<()> {
        let paths = self.view.paths();
        loop {
            let contents: Vec<_> = paths.iter().map(|path| self.cache.get(path)).collect();
            if let Some(event) = self.events.try_recv()? {
                self.replay(reader, event);
                continue;
            }
            for (path, node) in paths.iter().zip(contents) {
                let (has, replayed) = (node.and_then(|node| state(&node)), self.view.state(path));
                ensure!(
                    reader.world,
                    "events replay to the cache",
                    has == replayed,
                    "{path}: {has:?}"
                );
            }
            return Ok(());
        }
    }
}

impl Follower for CacheUser {
    fn step(&mut self, reader: &Reader, timeout: Duration) -> Option<()> {
        let Reader { world, past, client, .. } = reader;
        let mut reached = None;
        if !world.is_healed() && world.chance(0.3) {
            let request = || match world.chance(0.7) {
                true => client.sync("/").is_ok(),
                false => put(client, world.choose(&PATHS), 4),
            };
            reached = past.after(client, request).filter(|_| !self.view.may_go_back);
            reached = reached.filter(|_| self.cache.wait_fresh(timeout).is_ok());
        } else if let Ok(event) = self.events.recv_timeout(timeout) {
            self.replay(reader, event);
        }
        if let Err(error) = self.drain(reader) {
            world.fail("a cache does not end", error);
        }
        if let Some(moment) = reached {
            world.assert("a fresh cache shows what was synced", self.view.has_events_up_to(moment));
        }
        Some(())
    }

    fn view(&self) -> &View {
        &self.view
    }
}

struct GlobUser {
    /// `None` between one and the next.
    glob: Option<Glob>,
    root: &'static str,
    from: i64,
    view: View,
}

pub fn glob(reader: &Reader) -> Option<Box<dyn Follower>> {
    let (pattern, root, paths) = reader.world.choose(&[
        ("/t/**", "/t", &PATHS[..]),
        ("/t/*", "/t", &["/t/a", "/t/b"]),
        ("/t/?/x", "/t", &["/t/a/x", "/t/b/x"]),
        ("/t/a/*", "/t/a", &["/t/a/x", "/t/a/y"]),
    ]);
    let open = if reader.world.chance(0.3) { Glob::start } else { Glob::open };
    let glob = Some(open(&reader.client, pattern).ok()?);
    let view = reader.view("Glob", pattern, Aspect::Cached, paths.iter().copied());
    Some(Box::new(GlobUser { glob, root, from: 0, view }))
}

impl GlobUser {
    /// The page of `Glob`: in these cases changes are reported out of turn, and only by a `Glob`
    /// that is open.
    fn may_be_out_of_turn(&self, reader: &Reader) -> bool {
        let was_hidden = self.view.paths().iter().any(|path| reader.past.was_hidden(path));
        was_hidden || reader.past.was_restored() || self.view.may_go_back
    }

    /// Continues with a new `Glob`, as a program does that was restarted.
    fn resume(&mut self, reader: &Reader) -> Option<()> {
        let Reader { past, client, world, .. } = reader;
        let pattern = self.glob.take()?.pattern().to_owned();
        world.nap(secs(20));
        let before = past.after(client, || true)?;
        self.glob = Some(Glob::open(client, &pattern).ok()?);
        // The page of `Glob`: without its root, not even `Unclear` is reported.
        let had_no_root = past.look(|moments| {
            moments[before..].iter().any(|it| it.state(self.root, Aspect::Data).is_none())
        });
        if had_no_root || self.may_be_out_of_turn(reader) {
            self.from = 0;
            self.view.forget();
        }
        Some(())
    }

    fn apply(&mut self, reader: &Reader, news: GlobNews) {
        let (world, from, zxid) = (reader.world, self.from, news.zxid);
        println!("from {from:#x} to {zxid:#x}");
        let is_unclear = |change: &_| matches!(change, GlobChange::Unclear { .. });
        let restarts = zxid == 0 && from > 0 && news.changes.iter().any(is_unclear);
        let may_restart = reader.past.was_restored() || self.view.may_go_back;
        let is_in_order = zxid >= from || (restarts && may_restart);
        ensure!(world, "a glob's zxid grows", is_in_order, "{zxid:#x} after {from:#x}");
        world.sometimes("a glob begins again", restarts);
        if restarts {
            self.view.forget();
        }
        for change in news.changes {
            world.sometimes("a list is unclear", is_unclear(&change) && !restarts);
            match change {
                GlobChange::Created { path, node } | GlobChange::Changed { path, node } => {
                    world.sometimes("a change is found late", zxid == from);
                    self.view.show(&path, state(&node));
                }
                GlobChange::Deleted { path, .. } => self.view.show(&path, None),
                GlobChange::Unclear { path } => self.view.doubt_below(&path),
                _ => {}
            }
        }
        self.from = zxid;
        let complete = self.view.has_writes_up_to(zxid);
        if complete.is_err() && !self.may_be_out_of_turn(reader) {
            world.assert("a glob skips no transaction", complete);
        }
    }
}

impl Follower for GlobUser {
    fn step(&mut self, reader: &Reader, timeout: Duration) -> Option<()> {
        let world = reader.world;
        if !world.is_healed() && world.chance(reader.restlessness) {
            return self.resume(reader);
        }
        let glob = self.glob.as_ref()?;
        let news = match world.chance(0.2) {
            true => glob.try_wait(self.from),
            false => glob.wait_timeout(self.from, timeout).map(Some),
        };
        match news {
            Ok(Some(news)) => self.apply(reader, news),
            Ok(None) | Err(Error::Recipe { .. }) => {}
            Err(error) if error.is_connection() || error.is_transient() => {}
            Err(error) => world.fail("a glob does not end", error),
        }
        Some(())
    }

    fn view(&self) -> &View {
        &self.view
    }
}
