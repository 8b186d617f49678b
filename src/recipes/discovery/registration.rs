//! `Registration`: an instance of a service that is registered.

use std::fmt;
use std::ops::Deref;

use crate::error::{Error, Result};
use crate::recipes::discovery::ServiceInstance;
use crate::recipes::membership::persistent_node::KeptNode;

/// The handle that keeps an instance of a service registered.
///
/// [`Discovery::register`](super::Discovery::register) returns it, and you keep it for as long as
/// the instance serves. Dropping it removes the instance in the background; call
/// [`unregister`](Self::unregister) instead to wait for the server's confirmation.
///
/// It also has the methods of a [`KeptNode`], which report whether it is listed
/// ([`is_present`](KeptNode::is_present)) and how many times it was registered
/// ([`presence`](KeptNode::presence)).
#[must_use = "dropping the registration removes the instance"]
pub struct Registration {
    instance: ServiceInstance,
    node: KeptNode,
}

impl Registration {
    pub(super) fn new(instance: &ServiceInstance, node: KeptNode) -> Self {
        Self { instance: instance.clone(), node }
    }

    /// Returns the registered instance.
    pub fn instance(&self) -> &ServiceInstance {
        &self.instance
    }

    /// Replaces the registered instance, for example to change its payload or to disable it. The
    /// name, the id and the kind must stay the same. Waits until the server has stored it.
    ///
    /// # Errors
    /// * [`Error::Invalid`] if the name, the id or the kind differs, or if the payload or the
    ///   `uri_spec` is not JSON.
    /// * Those of [`KeptNode::set_data`].
    pub fn update(&mut self, instance: &ServiceInstance) -> Result<()> {
        let invalid = |why: &str| Error::invalid("update", self.node.path(), why);
        let known = &self.instance;
        if (&instance.name, &instance.id, instance.kind) != (&known.name, &known.id, known.kind) {
            return Err(invalid("the name, the id or the kind differs"));
        }
        let record = instance.encode().map_err(invalid)?;
        let updated = self.node.set_data(record);
        // A write without a reply continues in the background, so only a refusal keeps the old
        // instance.
        if !matches!(updated, Err(Error::Refused { .. } | Error::Invalid { .. })) {
            self.instance = instance.clone();
        }
        updated
    }

    /// Removes the instance and waits for the server to confirm it.
    ///
    /// # Errors
    /// See [`KeptNode::close`]. If the client is already closed, a permanent instance stays.
    pub fn unregister(self) -> Result<()> {
        self.node.close_as("unregister")
    }
}

impl Deref for Registration {
    type Target = KeptNode;

    fn deref(&self) -> &KeptNode {
        &self.node
    }
}

impl fmt::Debug for Registration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Registration").field(&self.node).finish()
    }
}
