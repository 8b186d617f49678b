//! Finishes a read that has timed out, so that a loop of short waits makes progress.
//!
//! A read can take several round trips that depend on each other. After a timeout, a thread repeats
//! it once, and the next call takes the result.

use std::sync::Arc;

use crate::client::call::Call;
use crate::error::{Error, Result};
use crate::recipes::common::target::Target;
use crate::recipes::common::waitable::Waitable;
use crate::recipes::common::worker::{Worker, WorkerContext};

pub(crate) struct KeptRead<T> {
    running: Option<(Worker, Arc<ReadResult<T>>)>,
}

type ReadResult<T> = Waitable<Option<Result<T>>>;

impl<T: Send + 'static> KeptRead<T> {
    /// Returns the kept result if it `is_current`, and else calls `read`. If that times out, an
    /// outdated result is better than none.
    pub(crate) fn read(
        &mut self,
        target: &Target,
        call: &Call<'_>,
        is_current: impl Fn(&T) -> bool,
        read: impl Fn(&Target, &Call<'_>) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let kept = match self.take(call)? {
            Some(kept) if is_current(&kept) => return Ok(kept),
            kept => kept,
        };
        match read(target, call) {
            Err(error) if error.is_timeout() && target.client.state().is_connected() => {
                self.start(target, read);
                kept.ok_or(error)
            }
            read => read,
        }
    }

    fn take(&mut self, call: &Call<'_>) -> Result<Option<T>> {
        let Some((_, result)) = &self.running else { return Ok(None) };
        let result = result.wait(call, Option::take).map_err(|error| {
            // The call has waited for a server, not for a change.
            if error.is_timeout() { Error::Timeout { sent: false, at: call.at() } } else { error }
        })?;
        self.running = None;
        // The caller's own read reports a failure.
        Ok(result.ok())
    }

    fn start(
        &mut self,
        target: &Target,
        read: impl Fn(&Target, &Call<'_>) -> Result<T> + Send + 'static,
    ) {
        let result = Arc::<ReadResult<T>>::default();
        let (target, shared) = (target.non_owning(), result.clone());
        let client = target.client.clone();
        let run = move |work: &WorkerContext| {
            let read = work
                .run_until_closed(&target.client, "recv", &target.path, |call| read(&target, call));
            shared.change(|result| *result = Some(read));
            Ok(())
        };
        // Without a thread, the next call reads by itself.
        self.running = Worker::start("zk-read", &client, run).ok().map(|worker| (worker, result));
    }
}

impl<T> Default for KeptRead<T> {
    fn default() -> Self {
        Self { running: None }
    }
}
