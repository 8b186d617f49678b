//! Adds credentials to a running client.

use std::time::Instant;

use crate::client::Client;
use crate::client::call::CallLabel;
use crate::client::call::outcome::failure_to_error;
use crate::client::call::pending::WaitOutcome;
use crate::client::call::submit::check_len;
use crate::deadline::Deadline;
use crate::error::{At, Error, Result, describe_refused_scheme};
use crate::io::command::Command;
use crate::io::handoff::completion::Completion;
use crate::io::handoff::slot::Slot;
use crate::io::shared::Shared;
use crate::proto::request::AuthRequest;
use crate::secret::Secret;
use crate::session::{Failure, Outcome};

impl Client {
    /// Adds credentials, such as `user:password` for the scheme `digest`, and waits for the server
    /// to acknowledge them. The client sends them again on each new connection.
    ///
    /// # Errors
    /// * [`Error::AuthFailed`] if the server rejected them. The client can then no longer be used.
    /// * [`Error::Invalid`] if they exceed the
    ///   [largest request](crate::ClientBuilder::max_request).
    ///
    /// # Blocking
    /// Up to the call timeout.
    #[doc(alias("zoo_add_auth", "addAuthInfo"))]
    pub fn add_auth(&self, scheme: impl Into<String>, credential: impl Into<Secret>) -> Result<()> {
        let slot = Slot::new();
        let completion = |_| Completion::slot(&slot);
        let scheme = scheme.into();
        let deadline = self.queue_auth(scheme.clone(), credential.into(), false, completion)?;
        self.new_call(CallLabel::action(ADD_AUTH), "").until(Deadline(deadline)).run(|call| {
            match call.wait_for_reply(&self.scope, &slot, Instant::now(), false)? {
                WaitOutcome::Outcome(outcome) => auth_result(outcome, &scheme, self.shared()),
                WaitOutcome::Forked => Err(Error::Forked { at: call.at() }),
            }
        })
    }

    /// Adds credentials like [`add_auth`](Self::add_auth), but does not wait. Calls `done` on the
    /// event thread when the server has acknowledged or rejected them, or at the call's deadline.
    ///
    /// # Errors
    /// [`Error::Invalid`], [`Error::Busy`], [`Error::Closed`] and similar errors. After an error
    /// `done` is dropped without being called.
    ///
    /// # Blocking
    /// Only while too many requests are in flight.
    #[doc(alias("zoo_add_auth", "add_auth_async"))]
    pub fn add_auth_with(
        &self,
        scheme: impl Into<String>,
        credential: impl Into<Secret>,
        done: impl FnOnce(Result<()>) + Send + 'static,
    ) -> Result<()> {
        self.submit_auth(scheme.into(), credential.into(), false, done)
    }

    /// Adds credentials like [`add_auth_with`](Self::add_auth_with). If no server is reached,
    /// `done` gets an error, but the client keeps the credentials. The next connection sends them
    /// before any request, like the credentials of
    /// [`ClientBuilder::auth`](crate::ClientBuilder::auth). Use this for credentials that may
    /// arrive during an outage.
    ///
    /// # Errors
    /// See [`add_auth_with`](Self::add_auth_with). If this method itself fails, the credentials are
    /// not kept.
    ///
    /// # Blocking
    /// Only while too many requests are in flight.
    #[doc(alias("zoo_add_auth", "addAuthInfo"))]
    pub fn keep_auth_with(
        &self,
        scheme: impl Into<String>,
        credential: impl Into<Secret>,
        done: impl FnOnce(Result<()>) + Send + 'static,
    ) -> Result<()> {
        self.submit_auth(scheme.into(), credential.into(), true, done)
    }

    fn submit_auth(
        &self,
        scheme: String,
        credential: Secret,
        is_kept: bool,
        done: impl FnOnce(Result<()>) + Send + 'static,
    ) -> Result<()> {
        self.check_fork(ADD_AUTH, "")?;
        let events = self.shared().events.clone();
        let name = scheme.clone();
        let shared = self.shared().clone();
        let run = move |outcome| done(auth_result(outcome, &name, &shared));
        let completion = |deadline| Completion::callback(run, deadline, events);
        self.queue_auth(scheme, credential, is_kept, completion).map(drop)
    }

    /// Passes credentials to the IO thread. Returns the deadline of the call.
    fn queue_auth(
        &self,
        scheme: String,
        credential: Secret,
        is_kept: bool,
        completion: impl FnOnce(Option<Instant>) -> Completion,
    ) -> Result<Option<Instant>> {
        // Oversized credentials would make the server close every connection, because the client
        // sends them again after each reconnect.
        let request = AuthRequest { scheme: &scheme, credential: credential.expose() };
        check_len(request.len(), self.scope.max_request, ADD_AUTH, "")?;
        let deadline = self.new_call(CallLabel::action(ADD_AUTH), "").run(|call| {
            call.admit(self, 1, 0, ADD_AUTH, "")?;
            Ok(call.deadline().0)
        })?;
        self.scope.options.identities.add_auth(&scheme, &credential);
        let command = Command::AddAuth { scheme, credential, is_kept, token: completion(deadline) };
        self.shared().command(command).map_err(|_| self.ended_error(ADD_AUTH, ""))?;
        Ok(deadline)
    }
}

/// Converts the outcome of an `add_auth` request to its result.
fn auth_result(outcome: Outcome, scheme: &str, shared: &Shared) -> Result<()> {
    match outcome {
        Outcome::Reply(_) | Outcome::Batch(_) => Ok(()),
        Outcome::Failed(Failure::AuthFailed { sent: true }) => {
            let error = Error::auth_failed(true, At::new(ADD_AUTH, ""));
            Err(error.with_cause(describe_refused_scheme(&[scheme])))
        }
        Outcome::Failed(failure) => Err(failure_to_error(failure, At::new(ADD_AUTH, ""), shared)),
    }
}

const ADD_AUTH: &str = "add_auth";
