//! How a `try_` call gets the lock under which leases are taken.
//!
//! A busy lock says nothing about the leases, so the call waits for it. But the lock's holder may
//! itself wait for leases. So the call stays in the line only while leases are left for it, and
//! while the line moves. It stays in no line that would take more than half of its remaining time.

use std::time::{Duration, Instant};

use crate::client::call::Call;
use crate::client::op;
use crate::client::session::Session;
use crate::deadline::Deadline;
use crate::error::{Error, RecipeError, Result};
use crate::recipes::common::protected_node::ProtectedNode;
use crate::recipes::lock::guard::Hold;
use crate::recipes::lock::lock_queue::LockQueue;
use crate::recipes::lock::who_holds;

/// Returns the lock, or `None` if the caller would have to wait for leases. `spare_leases` returns
/// how many leases are free beyond the caller's, or `None` if too few are free.
pub(super) fn lock_unless_full(
    queue: &LockQueue,
    spare_leases: impl Fn() -> Result<Option<usize>>,
    session: &Session,
    call: &Call<'_>,
) -> Result<Option<Hold>> {
    let mut own: Option<Hold> = None;
    let mut last_holder = None;
    loop {
        let started = Instant::now();
        let Some(spare) = spare_leases()? else { break };
        let count_time = started.elapsed();
        // Each caller ahead takes a lease, but the first may have its lease already.
        let is_lease_left = |ahead: &Vec<String>| ahead.len() <= spare + 1;
        let list = || callers_ahead(queue, own.as_ref(), session, call);
        let ahead = call.read_with_sync_fallback(session, is_lease_left, list)?;
        if !is_lease_left(&ahead)
            || (last_holder.is_some() && last_holder.as_ref() == ahead.first())
        {
            break;
        }
        let read_time = started.elapsed();
        // One of the two reads may have stalled.
        let round_trip = count_time.min(read_time - count_time);
        let max_wait = call
            .deadline()
            .0
            .map_or(Duration::MAX, |end| end.saturating_duration_since(Instant::now()) / 2);
        // Each caller ahead needs up to four round trips.
        if (4 * round_trip).mul_f64(ahead.len() as f64) > max_wait {
            break;
        }
        last_holder = ahead.into_iter().next();
        // Slow servers delay the holder too.
        let patience = MAX_HOLD_TIME.min(max_wait) + 4 * read_time;

        let (mut hold, children) = match own.take() {
            Some(hold) => (hold, None),
            None => {
                let options = queue.node_options();
                let (node, children) =
                    ProtectedNode::create_and_maybe_list(session, &options, true, call)?;
                (Hold::new(node), children)
            }
        };
        let rivals = queue.role.rivals();
        if children.as_ref().is_some_and(|all| who_holds::ordered(all, rivals).len() > 1) {
            call.set_awaited(Some("other callers to take their leases"));
        }
        let until = call.deadline().min(Deadline::after(patience));
        match queue.wait_until_unblocked(&mut hold, children, &call.until(until)) {
            Ok(true) => return Ok(Some(hold)),
            Ok(false) => last_holder = None,
            Err(
                Error::Timeout { .. } | Error::Recipe { why: RecipeError::TimedOut { .. }, .. },
            ) if !call.deadline().is_over() => own = Some(hold),
            Err(error) => return Err(error),
        }
    }
    if let Some(mut hold) = own {
        hold.delete_node(call)?;
    }
    Ok(None)
}

/// Returns the names of the contenders before `own`, or of all contenders, in their order.
fn callers_ahead(
    queue: &LockQueue,
    own: Option<&Hold>,
    session: &Session,
    call: &Call<'_>,
) -> Result<Vec<String>> {
    let children = match call.read(session, op::GetChildren::new(queue.path())) {
        Err(error) if error.is_no_node() => return Ok(Vec::new()),
        children => children?,
    };
    let own = own.map(|hold| hold.own_node().name());
    let line = who_holds::ordered(&children, queue.role.rivals()).into_iter();
    Ok(line.take_while(|name| Some(*name) != own).map(str::to_owned).collect())
}

/// A caller that keeps the lock for longer waits for more leases than are free, or has died.
const MAX_HOLD_TIME: Duration = Duration::from_secs(1);
