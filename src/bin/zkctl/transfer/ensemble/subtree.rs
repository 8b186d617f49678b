//! A subtree of an ensemble as a side of a copy.

use zookeeper_blocking::Acl;

use super::access::Access;
use super::read;
use super::servers::Ensemble;
use super::write::{TreeWriter, needed_below};
use crate::connect_string::split_servers;
use crate::connection::max_buffer::DEFAULT_SIZE;
use crate::context::Context;
use crate::failure::Failure;
use crate::transfer::pruning::Pruning;
use crate::transfer::record::{Record, place, same_entries};
use crate::transfer::side::{Entries, Purpose, Scope, Side, Target, WriteOptions, Writer};
use crate::transfer::step::Update;

pub(in crate::transfer) struct Subtree {
    pub(in crate::transfer) ensemble: Ensemble,
    pub(in crate::transfer) root: String,
    purpose: Purpose,
    access: Access,
}

impl Subtree {
    pub(in crate::transfer) fn new(ensemble: Ensemble, root: String, purpose: Purpose) -> Self {
        Self { access: Access::new(ensemble.clone()), ensemble, root, purpose }
    }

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

impl Side for Subtree {
    fn root(&self) -> &str {
        &self.root
    }

    fn read<'a>(
        &self,
        context: &'a Context,
        scope: Scope,
        pruning: &Pruning,
    ) -> Result<Entries<'a>, Failure> {
        Ok(read::entries(context, &self.ensemble, &self.root, scope, pruning.clone(), self.purpose))
    }

    fn expands_acl(&self, written: &[Acl], stored: &[Acl]) -> Result<bool, Failure> {
        Ok(self.access.expands(written, stored)?)
    }

    fn check_create(&self, new: &Record) -> Result<(), Failure> {
        let path = &new.path;
        if self.purpose == Purpose::Target
            && read::is_system(&self.ensemble.client, &self.root, path)
        {
            return Err(Failure::usage(format!(
                "{path}: the servers keep this node for themselves"
            )));
        }
        self.check_data(new)
    }

    /// The client checks the exact size, but only after the node has got its new ACL.
    fn check_data(&self, new: &Record) -> Result<(), Failure> {
        let Ensemble { client, connection } = &self.ensemble;
        let limit = connection.buffer_size().unwrap_or(DEFAULT_SIZE);
        let path_len =
            client.chroot().trim_end_matches('/').len() + self.root.len() + new.path.len();
        if self.purpose != Purpose::Target || MIN_REQUEST + path_len + new.bytes().len() <= limit {
            return Ok(());
        }
        let path = place(&self.root, &new.path);
        let len = new.bytes().len();
        Err(Failure::usage(format!(
            "{path}: {len} bytes of data do not fit into a request of {limit} bytes. If the servers' jute.maxbuffer is larger, raise the limit with --max-buffer SIZE, or with max_buffer in the profile"
        )))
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

impl Target for Subtree {
    fn side(&self) -> &dyn Side {
        self
    }

    /// A copy that was killed may have left the ACL widened.
    fn is_unfinished(&self, Update { old, new, changed, .. }: &Update) -> Result<bool, Failure> {
        if changed.data || needed_below(new).is_empty() {
            return Ok(false);
        }
        let widened = self.access.widened(&new.acl)?;
        Ok(same_entries(&widened, &old.acl) || self.access.expands(&widened, &old.acl)?)
    }

    fn needs_counter_steps(&self) -> bool {
        true
    }

    fn writer(
        &self,
        context: &Context,
        options: WriteOptions<'_>,
    ) -> Result<Box<dyn Writer + '_>, Failure> {
        let Self { ensemble, root, access, .. } = self;
        Ok(Box::new(TreeWriter::start(context, ensemble, root, access, options.counter_steps)?))
    }
}

/// The bytes of a request beside its path and its data, less one for a root that is `/`.
const MIN_REQUEST: usize = 19;
