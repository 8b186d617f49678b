//! The ensemble on which a subtree is read or written.

use zookeeper_blocking::{Client, WhenDisconnected};

use super::{Entries, Scope, Source, tree};
use crate::connection::ConnectionArgs;
use crate::context::Context;
use crate::failure::Failure;

/// A client, and the options to connect more clients to the same servers.
#[derive(Clone)]
pub(crate) struct Ensemble {
    pub(super) client: Client,
    pub(super) connection: ConnectionArgs,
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

/// A subtree of an ensemble.
pub(super) struct Subtree {
    pub(super) ensemble: Ensemble,
    pub(super) root: String,
}

impl Source for Subtree {
    fn root(&self) -> &str {
        &self.root
    }

    fn read<'a>(&self, context: &'a Context, scope: Scope) -> Result<Entries<'a>, Failure> {
        Ok(tree::read(context, &self.ensemble, &self.root, scope, false))
    }
}
