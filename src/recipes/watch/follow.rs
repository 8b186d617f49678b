//! How a node is followed: by the watches, their callbacks, a configuration and an observer.
//!
//! ```text
//!        ┌──────────── event, reconnect, or 20 s without either ────────────┐
//!        ▼                                                                  │
//!   same stat? ──▶ read and watch ──▶ the state ──────────────────────────▶ wait
//!   (optional)          │ NoNode                                            ▲
//!                       └──▶ exists and watch ──▶ absent ───────────────────┘
//! ```
//!
//! A [`Source`] says what to read, a [`ReadChain`] reads it, and [`LastRead`] says when to read
//! again. [`blocking`](super::blocking) and [`callback`](super::callback) only deliver the states.

use std::sync::Arc;
use std::time::Instant;

use crate::client::Client;
use crate::client::op;
use crate::client::read_chain::{ChainStep, Consumer, Finished, ReadChain};
use crate::client::rules::reread::{Reread, RereadReason, must_confirm_absence};
use crate::client::watch::Watch;
use crate::error::{Error, Result};
use crate::proto::stat::Stat;
use crate::recipes::common::freshness::StateRead;
use crate::recipes::watch::try_recv::TryRecv;

/// What is followed: the data of a node, its children, or the leader among its children.
pub(crate) trait Source: Clone + Default + Send + Sync + 'static {
    type State: Send + 'static;
    /// Identifies a state: two reads with equal marks have read the same state.
    type Mark: Eq + Send + Sync;
    /// Whether the stat has the time of the last change. If not, servers that were restored from a
    /// backup may have another state with the same stat.
    const HAS_CHANGE_TIME: bool = false;

    /// Reads the state, and sets a watch that fires when it may have changed.
    fn read(node: Node) -> ReadStep<Self>;

    fn mark(state: &Self::State) -> Self::Mark;

    /// Whether `stat` shows that the node is still in the state that `mark` identifies.
    fn matches_stat(_mark: &Self::Mark, _stat: &Stat) -> bool {
        false
    }

    /// Returns the node's stat if the state is so large that a reread compares the stat first.
    fn stat_if_large(_state: &Self::State) -> Option<Stat> {
        None
    }
}

pub(crate) type ReadStep<S> = ChainStep<TryRecv<<S as Source>::State>>;

/// A read in progress. It finds [`TryRecv::Unchanged`] if it has only compared the stat.
pub(crate) type NodeRead<S> = ReadChain<TryRecv<<S as Source>::State>>;

/// The mark of a state. `None` stands for a missing node.
pub(crate) type StateMark<S> = Option<Arc<<S as Source>::Mark>>;

/// The node that is followed, and what it means if the node is missing.
#[derive(Clone)]
pub(crate) struct Node {
    /// Does not keep the client alive.
    pub(crate) client: Client,
    pub(crate) path: Arc<str>,
    /// Fails with `NoNode` instead of waiting for the node to be created.
    pub(crate) is_required: bool,
    /// Whether a `sync` and a second read confirm a missing node, because the server may lag.
    pub(crate) confirms_absence: bool,
}

impl Node {
    /// Continues a read of `S` that has failed with `error`.
    pub(crate) fn after_error<S: Source>(self, error: Error) -> Result<ReadStep<S>> {
        if !error.is_no_node() {
            return Err(error);
        } else if self.confirms_absence && must_confirm_absence(false, self.client.state()) {
            let read = S::read(Self { confirms_absence: false, ..self });
            return Ok(ChainStep::AfterSync(Box::new(read)));
        } else if self.is_required {
            return Err(error);
        }
        let exists = op::Exists::new(self.path.to_string());
        Ok(ChainStep::watch(
            |watcher| exists.watcher(watcher),
            |found| {
                Ok(if found?.is_some() {
                    ChainStep::Again
                } else {
                    ChainStep::Done(TryRecv::Absent)
                })
            },
        ))
    }
}

/// What is known from the last read of a node.
#[derive(Clone, Default)]
pub(crate) struct LastRead<S: Source> {
    /// Reports that the state has changed. `None` if the node has to be read first.
    pub(crate) watch: Option<Arc<Watch>>,
    /// `None` before the first read, as is `mark`.
    pub(crate) reread: Option<Reread>,
    pub(crate) mark: Option<StateMark<S>>,
    /// See [`Source::stat_if_large`]. The whole stat is compared, so that a new ACL is noticed too.
    pub(crate) large_node_stat: Option<Stat>,
}

impl<S: Source> LastRead<S> {
    /// Returns why the node has to be read now, or `None` if the last read is still good.
    pub(crate) fn reread_reason(&self, client: &Client) -> Option<RereadReason> {
        match self.watch.as_ref().zip(self.reread) {
            Some((watch, reread)) => client.scope().reread_reason(&reread, watch.has_news()),
            None => Some(RereadReason::Event),
        }
    }

    /// Starts the next read. If it `compares` the stat first, an unchanged node keeps its watch.
    pub(crate) fn read_again(
        &self,
        mut node: Node,
        compares: bool,
        consumer: Consumer<'_>,
    ) -> Result<NodeRead<S>> {
        // A node that was missing before needs no second confirmation.
        node.confirms_absence &= node.is_required || !matches!(self.mark, Some(None));
        let (client, last) = (node.client.clone(), self.clone());
        let first_step = move |is_synced: bool| {
            let confirms_absence = node.confirms_absence && !is_synced;
            let read = S::read(Node { confirms_absence, ..node.clone() });
            if !compares || last.reread_reason(&node.client) == Some(RereadReason::Event) {
                return read;
            }
            let (binding, last) = (node.client.scope().binding(), last.clone());
            ChainStep::read(op::Exists::new(node.path.to_string()), move |found| match found {
                Ok(found) if last.matches(found) => Ok(ChainStep::Done(TryRecv::Unchanged)),
                Err(error) if binding.is_retryable(&error) => Err(error),
                // Newer servers refuse `exists` for a node that may not be read.
                _ => Ok(read),
            })
        };
        ReadChain::start(&client, consumer, self.reread, Box::new(first_step))
    }

    /// Whether the reply to an `exists` shows that the node is unchanged.
    fn matches(&self, found: Option<Stat>) -> bool {
        match (&self.mark, found) {
            _ if self.large_node_stat.is_some() => found == self.large_node_stat,
            (Some(Some(mark)), Some(stat)) => S::matches_stat(mark, &stat),
            (mark, found) => matches!((mark, found), (Some(None), None)),
        }
    }

    /// Records the result of a read, and returns it.
    pub(crate) fn update(
        &mut self,
        Finished { result, watch, reread }: Finished<TryRecv<S::State>>,
    ) -> Result<TryRecv<S::State>> {
        match (&result, &mut self.reread) {
            // This stat says nothing after a reconnect, so a reconnect must still cause a read.
            (Ok(TryRecv::Unchanged), Some(old)) if !S::HAS_CHANGE_TIME => {
                old.postpone(Instant::now());
            }
            _ => self.reread = reread,
        }
        let found = result.inspect_err(|_| self.watch = None)?;
        let state = match &found {
            TryRecv::Unchanged => return Ok(found),
            TryRecv::Absent => None,
            TryRecv::Present(state) => Some(state),
        };
        self.watch = watch.map(Arc::new);
        self.mark = Some(state.map(S::mark).map(Arc::new));
        self.large_node_stat = state.and_then(S::stat_if_large);
        Ok(found)
    }

    pub(crate) fn state_read(&self) -> Option<StateRead> {
        let events = self.watch.as_ref()?.events().clone();
        Some(StateRead { events, connection: self.reread?.connection_number() })
    }
}
