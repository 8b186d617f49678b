//! The ensemble on which a subtree is read or written.

use zookeeper_blocking::{Client, WhenDisconnected};

use crate::connection::ConnectionArgs;
use crate::context::Context;
use crate::failure::Failure;

/// A client, and the options to connect more clients to the same servers.
#[derive(Clone)]
pub(crate) struct Ensemble {
    pub(in crate::transfer) client: Client,
    pub(in crate::transfer) connection: ConnectionArgs,
}

impl Ensemble {
    /// Returns an additional client, which is still connecting. Without a connection, its calls
    /// fail at once.
    pub(super) fn another_client(&self, context: &Context) -> Result<Client, Failure> {
        let builder = self.connection.builder(self.connection.servers())?;
        let client = builder.when_disconnected(WhenDisconnected::Fail).start()?;
        context.signals.close_at_exit(&client);
        Ok(client)
    }
}
