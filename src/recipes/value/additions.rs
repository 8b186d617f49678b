//! The additions of one client to one counter. Those that wait together go out as one write.
//!
//! One caller at a time is the writer. It applies its own addition and then those that wait, and
//! returns to each caller the numbers before and after its own. It takes along only callers whose
//! deadlines are no later than its own, so that its deadline ends nobody else's call. If its call
//! fails, each of the others continues by itself.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::client::Client;
use crate::client::call::Call;
use crate::client::rules::retry::Repeat;
use crate::deadline::Deadline;
use crate::error::{Applied, Error, RecipeError, Result};
use crate::proto::stat::Stat;
use crate::recipes::common::waitable::Waitable;
use crate::recipes::value::atomic::{AtomicValue, Change, pause};
use crate::session::state::SessionState;

/// Computes the node's new data from the old. It runs on the writer's thread, so it must not be
/// the program's code.
type Step = dyn Fn(&[u8]) -> Result<Vec<u8>> + Send + Sync;

/// The data before and after a step.
type Sum = (Vec<u8>, Vec<u8>);

#[derive(Default)]
pub(crate) struct Additions(Mutex<State>);

#[derive(Default)]
struct State {
    has_writer: bool,
    waiting: Vec<Arc<Addition>>,
    last: Option<LastWrite>,
}

struct Addition {
    step: Box<Step>,
    deadline: Deadline,
    /// The stage, and how many times another process was faster. The stage becomes `Waiting`, and
    /// stops being so, only under the lock of the [`State`].
    progress: Waitable<(Stage, u32)>,
}

#[derive(Clone)]
enum Stage {
    Waiting,
    Writer,
    /// The step has failed. Its caller has to find out whether it does so with current data too.
    Alone,
    Sent(Instant),
    /// Its call has ended during the write.
    Left,
    Done(Sum),
    /// The write over this stat has lost its reply.
    Unknown(Error, Option<Stat>),
}

/// What the node holds, unless somebody else has written since.
struct LastWrite {
    data: Vec<u8>,
    stat: Stat,
    /// When the write was sent.
    at: Instant,
    connection: u64,
    /// Whether nobody else wrote between this write and the one before.
    was_alone: bool,
}

impl Additions {
    /// Applies `step` to `value`, once or not at all.
    pub(crate) fn add(
        &self,
        value: &AtomicValue,
        call: &Call<'_>,
        step: impl Fn(&[u8]) -> Result<Vec<u8>> + Send + Sync + 'static,
    ) -> Result<Change<Vec<u8>>> {
        let progress = Waitable::new((Stage::Waiting, 0));
        let own = Arc::new(Addition { step: Box::new(step), deadline: call.deadline(), progress });
        loop {
            let sum = match self.wait(&own, &value.target().client, call)? {
                Stage::Done(sum) => Some(sum),
                Stage::Writer => {
                    let _writing = Writing(self);
                    self.write(&own, value, call)?
                }
                Stage::Unknown(error, over) => {
                    call.note_write::<()>(&Err(error.clone()));
                    value.resolve(error, over.as_ref(), call)?;
                    continue;
                }
                _ => None,
            };
            return match sum {
                Some((before, after)) => Ok(Change { before, after, lost: own.lost() }),
                None => value.update_by(call, |old| (own.step)(old).map(Some)),
            };
        }
    }

    /// Lines up, and waits until the caller has its result or something to do.
    fn wait(&self, own: &Arc<Addition>, client: &Client, call: &Call<'_>) -> Result<Stage> {
        {
            let mut state = self.0.lock();
            if !std::mem::replace(&mut state.has_writer, true) {
                return Ok(Stage::Writer);
            }
            own.progress.lock().0 = Stage::Waiting;
            state.waiting.push(own.clone());
        }
        let is_idle = |stage: &Stage| matches!(stage, Stage::Waiting | Stage::Sent(_));
        let woken = own.progress.wait(call, |(stage, _)| (!is_idle(stage)).then(|| stage.clone()));
        let Err(over) = woken else { return woken };
        let mut has_waited = false;
        loop {
            let mut state = self.0.lock();
            // From now on, no further write takes it along.
            let was_waiting = state.remove(own);
            let stage = own.progress.lock().0.clone();
            if has_waited {
                own.set(Stage::Left);
            }
            drop(state);
            match stage {
                Stage::Sent(at) if !std::mem::replace(&mut has_waited, true) => {
                    let reply = || (!matches!(own.progress.lock().0, Stage::Sent(_))).then_some(());
                    call.wait_for_write(client.shared(), &[&own.progress.waiters], at, reply);
                }
                Stage::Sent(_) if call.deadline().is_over() => {
                    return Err(Error::Timeout { sent: true, at: call.at() });
                }
                Stage::Sent(_) => return Err(Error::ConnectionLoss { sent: true, at: call.at() }),
                // Other processes have not kept it waiting, so the servers have.
                _ if was_waiting && own.lost() == 0 && is_timed_out(&over) => {
                    return Err(Error::Timeout { sent: false, at: call.at() });
                }
                _ if was_waiting => return Err(over),
                stage => return Ok(stage),
            }
        }
    }

    /// Writes until the own addition is applied. `None` if its step fails.
    fn write(&self, own: &Addition, value: &AtomicValue, call: &Call<'_>) -> Result<Option<Sum>> {
        let client = &value.target().client;
        let mut last = self.0.lock().last.take();
        let last_zxid = last.as_ref().map(|last| last.stat.mzxid);
        loop {
            let (began, connection) = (Instant::now(), client.shared().connection());
            let remembered = last.take().filter(|last| last.is_usable(client));
            let was_read = remembered.is_none();
            let (before, stat) = match remembered {
                Some(last) => (last.data, Some(last.stat)),
                None => value.read(call)?,
            };
            let Ok(after) = (own.step)(&before) else { return Ok(None) };
            // A write that will not be sent must not make the others' outcomes unknown.
            call.throttle(client)?;
            // A create may have to wait for its parents, and any write for a quorum. A caller that
            // gives up meanwhile could not take its addition back.
            let (data, others) = match stat.is_some() && client.state() == SessionState::Connected {
                true => self.take_along(own, &after),
                false => (after.clone(), Vec::new()),
            };
            let (at, sending) =
                (Instant::now(), if others.is_empty() { *call } else { call.urgent() });
            let written = value.write_over(stat.as_ref(), &data, Repeat::Never, &sending);
            let mut state = self.0.lock();
            match written {
                Ok(Some(written)) => {
                    let was_alone = last_zxid.is_none() || last_zxid == stat.map(|it| it.mzxid);
                    state.last = Some(LastWrite { data, stat: written, at, connection, was_alone });
                    drop(state);
                    others.into_iter().for_each(|(other, sum)| other.set(Stage::Done(sum)));
                    return Ok(Some((before, after)));
                }
                Err(error) if error.applied() == Applied::Unknown => {
                    let unknown = Stage::Unknown(error.clone(), stat);
                    others.iter().for_each(|(other, _)| other.set(unknown.clone()));
                    return Err(error);
                }
                _ => state.take_back(others),
            }
            match written {
                Err(error) if !client.scope().is_retryable(&error) => return Err(error),
                Ok(None) if was_read => {
                    let all = state.waiting.iter().map(|other| &**other).chain([own]);
                    all.for_each(Addition::count_loss);
                    drop(state);
                    pause(own.lost(), began.elapsed(), call)?;
                }
                _ => {}
            }
        }
    }

    /// Applies the steps that wait to `data`. Returns the result, and the additions that are in it.
    fn take_along(&self, own: &Addition, data: &[u8]) -> (Vec<u8>, Vec<(Arc<Addition>, Sum)>) {
        let (mut data, mut taken, now) = (data.to_vec(), Vec::new(), Instant::now());
        self.0.lock().waiting.retain(|other| {
            if other.deadline.min(own.deadline) != other.deadline {
                return true;
            }
            match (other.step)(&data) {
                Ok(after) => {
                    other.progress.lock().0 = Stage::Sent(now);
                    taken.push((
                        other.clone(),
                        (std::mem::replace(&mut data, after.clone()), after),
                    ));
                }
                Err(_) => other.set(Stage::Alone),
            }
            false
        });
        (data, taken)
    }
}

/// Appoints the next writer when it is dropped.
struct Writing<'a>(&'a Additions);

impl Drop for Writing<'_> {
    fn drop(&mut self) {
        self.0.0.lock().appoint_writer();
    }
}

impl State {
    /// The caller with the latest deadline can take all others along.
    fn appoint_writer(&mut self) {
        let latest = self.waiting.iter().max_by_key(|it| (it.deadline.0.is_none(), it.deadline.0));
        let latest = latest.cloned();
        self.has_writer = latest.is_some();
        if let Some(latest) = latest {
            self.remove(&latest);
            latest.set(Stage::Writer);
        }
    }

    fn remove(&mut self, addition: &Arc<Addition>) -> bool {
        let at = self.waiting.iter().rposition(|other| Arc::ptr_eq(other, addition));
        at.map(|at| self.waiting.remove(at)).is_some()
    }

    fn take_back(&mut self, others: Vec<(Arc<Addition>, Sum)>) {
        let waiting = others.into_iter().map(|(other, _)| other);
        let waiting = waiting.filter(|other| !matches!(other.progress.lock().0, Stage::Left));
        let waiting: Vec<_> = waiting.inspect(|other| other.set(Stage::Waiting)).collect();
        self.waiting.splice(..0, waiting);
    }
}

impl Addition {
    fn set(&self, stage: Stage) {
        self.progress.change(|progress| progress.0 = stage);
    }

    fn lost(&self) -> u32 {
        self.progress.lock().1
    }

    fn count_loss(&self) {
        let lost = &mut self.progress.lock().1;
        *lost = lost.saturating_add(1);
    }
}

impl LastWrite {
    /// Whether the next write may go out without a read.
    ///
    /// The server compares only versions. A restore, which needs another connection, can repeat a
    /// version. So can a node that is created again, but only after as many writes.
    fn is_usable(&self, client: &Client) -> bool {
        let writes = u32::try_from(self.stat.version).unwrap_or(0);
        self.was_alone
            && self.at.elapsed() < SHORTEST_WRITE * writes
            && client.state() == SessionState::Connected
            && client.shared().connection() == self.connection
    }
}

fn is_timed_out(error: &Error) -> bool {
    matches!(error.recipe(), Some(RecipeError::TimedOut { .. }))
}

/// A server needs longer than this for each write, even if they are pipelined.
const SHORTEST_WRITE: Duration = Duration::from_micros(10);
