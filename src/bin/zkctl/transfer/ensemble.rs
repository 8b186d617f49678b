//! The ensemble on which a subtree is read or written.

use zookeeper_blocking::{Client, WhenDisconnected};

use super::{Entries, Scope, Source, place, tree};
use crate::connection::ConnectionArgs;
use crate::context::{Context, split_servers};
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

impl Subtree {
    /// Returns the nodes that have a quota. Servers keep these outside of the subtree.
    fn quotas(&self, context: &Context) -> Result<Vec<String>, Failure> {
        let Ensemble { client, connection } = &self.ensemble;
        let chroot = client.chroot().trim_end_matches('/');
        let whole = match chroot {
            "" => client.clone(),
            _ => {
                let whole = connection.builder(split_servers(connection.servers()).0)?.connect()?;
                context.signals.close_at_exit(&whole);
                whole
            }
        };
        let above = format!("/zookeeper/quota{chroot}");
        let mut paths = Vec::new();
        for path in whole.walk(format!("{above}{}", self.root.trim_end_matches('/'))).paths() {
            let path = match path {
                Err(error) if error.is_no_node() => break,
                path => path?,
            };
            let node =
                path.strip_prefix(&above).and_then(|path| path.strip_suffix("/zookeeper_limits"));
            paths.extend(node.map(|node| place("/", node)));
        }
        Ok(paths)
    }
}

impl Source for Subtree {
    fn root(&self) -> &str {
        &self.root
    }

    fn read<'a>(&self, context: &'a Context, scope: Scope) -> Result<Entries<'a>, Failure> {
        Ok(tree::read(context, &self.ensemble, &self.root, scope, false))
    }

    fn note_losses(&self, context: &Context) -> Result<(), Failure> {
        // Many users may not read the quotas.
        let paths = self.quotas(context).unwrap_or_else(|failure| {
            log::debug!("reading the quotas: {failure:?}");
            Vec::new()
        });
        let note =
            |path| context.note(format_args!("{path}: its quota is left out (see `zkctl quota`)"));
        paths.iter().try_for_each(note)
    }
}
