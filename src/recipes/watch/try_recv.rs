//! What the `try_recv` methods of watches return.

/// The result of `try_recv` of a [`DataWatch`](crate::recipes::DataWatch), a
/// [`ChildrenWatch`](crate::recipes::ChildrenWatch) or an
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
    /// Converts the result that `recv` would return now. `None` means that `recv` would wait.
    pub(crate) fn of(received: Option<Option<T>>) -> Self {
        match received {
            None => Self::Unchanged,
            Some(None) => Self::Absent,
            Some(Some(state)) => Self::Present(state),
        }
    }
}
