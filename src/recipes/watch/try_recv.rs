//! What the `try_recv` methods of watches return.

use crate::client::call::Call;
use crate::client::call::wait::Signal;
use crate::error::{RecipeError, Result};
use crate::io::handoff::waiters::Waiters;
use crate::recipes::common::target::Target;
use crate::session::state::SessionState;

/// The result of polling a watch with `try_recv`, which distinguishes "no change" from "no node".
///
/// It is returned by a [`DataWatch`](crate::recipes::DataWatch), a
/// [`ChildrenWatch`](crate::recipes::ChildrenWatch) and an
/// [`Observer`](crate::recipes::election::Observer).
///
/// ```
/// # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
/// use zookeeper_blocking::{Client, recipes::DataWatch, recipes::watch::TryRecv};
///
/// let zk = Client::connect(connect_string)?;
/// let colour = DataWatch::new(&zk, "/app/colour")?;
/// match colour.try_recv()? {
///     TryRecv::Unchanged => println!("as before"),
///     TryRecv::Absent => println!("the node does not exist"),
///     TryRecv::Present(node) => println!("now {}", String::from_utf8_lossy(&node.data)),
/// }
/// # Ok::<(), zookeeper_blocking::Error>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TryRecv<T> {
    /// No change was reported since the last state that was returned. That also happens during an
    /// outage; see [`is_fresh`](crate::recipes::DataWatch::is_fresh).
    Unchanged,
    /// The node no longer exists, or nobody leads any more. (`recv` returns `None` for this.)
    Absent,
    /// The new state of the node, or the new leader.
    Present(T),
}

impl<T> TryRecv<T> {
    /// Converts a new state to the result of `recv`.
    pub(crate) fn present(self) -> Option<T> {
        if let Self::Present(state) = self { Some(state) } else { None }
    }
}

/// Runs `work`, but returns `None` as soon as the client waits for a connection.
pub(crate) fn unless_reconnecting<T>(
    target: &Target,
    call: &Call<'_>,
    work: impl FnOnce(&Call<'_>) -> Result<T>,
) -> Result<Option<T>> {
    let reconnecting = Reconnecting(target);
    if reconnecting.is_set() {
        return Ok(None);
    }
    match work(&call.interrupted_by(&reconnecting)) {
        // Unless the caller has cancelled, the cause is the signal, which may be over again.
        Err(error) if error.recipe() == Some(&RecipeError::Cancelled) => {
            call.check().map(|()| None)
        }
        received => received.map(Some),
    }
}

struct Reconnecting<'a>(&'a Target);

impl Signal for Reconnecting<'_> {
    fn is_set(&self) -> bool {
        match self.0.client.state() {
            SessionState::Expired => {
                self.0.client.session().is_err_and(|it| self.0.client.scope().survives_expiry(&it))
            }
            state => !state.is_connected() && !state.is_terminal(),
        }
    }

    fn waiters(&self) -> &Waiters {
        &self.0.client.shared().waiters
    }
}
