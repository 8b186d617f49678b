//! The calls with which the callers of a [contest](super::contest) compete.

use std::sync::Arc;
use std::thread;

use zookeeper_blocking::recipes::value::Codec;
use zookeeper_blocking::recipes::{
    AtomicValue, Counter, Lock, LockingQueue, Modeled, Queue, Semaphore,
};
use zookeeper_blocking::{Client, Result};

use crate::world::millis;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Work {
    Take,
    Get,
    /// A put into a queue with this limit.
    Put(usize),
    Add,
    Update,
    ModeledUpdate,
    ClientUpdate,
    Lock,
    Semaphore,
}

/// Which form of a method a caller uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    Waiting,
    Try,
}

/// A recipe's handle, which the threads of one process share.
pub struct Handle {
    /// Returns false if a `try_` form has returned nothing.
    pub call: Box<dyn Fn(Form) -> Result<bool> + Send + Sync>,
    pub cancel: Box<dyn Fn() + Send + Sync>,
}

impl Handle {
    fn new<R: Send + Sync + 'static>(
        recipe: Result<R>,
        cancel: fn(&R),
        call: impl Fn(&R, Form) -> Result<bool> + Send + Sync + 'static,
    ) -> Self {
        let recipe = Arc::new(recipe.unwrap());
        let copy = recipe.clone();
        Self {
            call: Box::new(move |form| call(&recipe, form)),
            cancel: Box::new(move || cancel(&copy)),
        }
    }
}

/// The node for which the callers compete, below the root. It has the items of a queue.
pub const NODE: &str = "/work/entries";

impl Work {
    /// Whether each waiting call promises to get its turn.
    pub fn is_fair(self) -> bool {
        self != Self::ClientUpdate
    }

    pub fn has_try_form(self) -> bool {
        !matches!(self, Self::ModeledUpdate | Self::ClientUpdate)
    }

    pub fn open(self, client: &Client, root: &str) -> Handle {
        let node = format!("{root}{NODE}");
        let change = |_: &[u8]| Some(b"1".to_vec());
        match self {
            Self::Take => Handle::new(Queue::new(client, &node), Queue::cancel, |it, form| {
                Ok(match form {
                    Form::Waiting => Some(it.take()?),
                    Form::Try => it.try_take()?,
                }
                .is_some())
            }),
            Self::Get => {
                let queue = LockingQueue::new(client, &format!("{root}/work"));
                Handle::new(queue, LockingQueue::cancel, |it, form| {
                    let held = if form == Form::Try { it.try_get()? } else { Some(it.get()?) };
                    held.map_or(Ok(false), |held| held.consume().map(|()| true))
                })
            }
            Self::Put(limit) => {
                let queue = Queue::new(client, &node).map(|it| it.max_items(limit));
                Handle::new(queue, Queue::cancel, |it, form| match form {
                    Form::Waiting => it.put("job").map(|_| true),
                    Form::Try => Ok(it.try_put("job")?.is_some()),
                })
            }
            Self::Add => {
                Handle::new(Counter::<i64>::new(client, &node), Counter::cancel, |it, form| {
                    match form {
                        Form::Waiting => it.add(1).map(|_| true),
                        Form::Try => Ok(it.try_add(1)?.is_some()),
                    }
                })
            }
            Self::Update => {
                let value = AtomicValue::new(client, &node);
                Handle::new(value, AtomicValue::cancel, move |it, form| match form {
                    Form::Waiting => it.update(change).map(|_| true),
                    Form::Try => Ok(it.try_update(change)?.is_some()),
                })
            }
            Self::ModeledUpdate => {
                let value = Modeled::<String>::new(client, &node, Codec::text());
                Handle::new(value, |_| {}, |it, _| it.update(Some).map(|_| true))
            }
            Self::ClientUpdate => Handle::new(
                Ok(client.clone()),
                |_| {},
                move |it, _| it.update(&node, change).map(|_| true),
            ),
            Self::Lock => Handle::new(Lock::new(client, &node), Lock::cancel, |it, form| {
                let guard = if form == Form::Try { it.try_acquire()? } else { Some(it.acquire()?) };
                Ok(hold(guard))
            }),
            Self::Semaphore => {
                Handle::new(Semaphore::new(client, &node, 2), Semaphore::cancel, |it, form| {
                    let guard =
                        if form == Form::Try { it.try_acquire()? } else { Some(it.acquire()?) };
                    Ok(hold(guard))
                })
            }
        }
    }
}

/// Keeps a guard for a moment. Returns whether there was one.
fn hold<Guard>(guard: Option<Guard>) -> bool {
    guard.inspect(|_| thread::sleep(millis(5))).is_some()
}
