//! Reads the ACLs of many nodes.
//!
//! Each ACL needs a request of its own, and a server answers those of a connection one by one. So
//! the ACLs of a large tree are read over several connections.

use std::iter;
use std::time::{Duration, Instant};

use zookeeper_blocking::{Acl, Client, Error, PendingAll, Stat, op};

use super::servers::Ensemble;
use crate::context::Context;

/// A node as the walk has read it.
pub(super) type WalkedNode = (String, Vec<u8>, Stat);
pub(super) type PendingAcls = PendingAll<(Vec<Acl>, Stat)>;
pub(super) type AclReply = Result<(Vec<Acl>, Stat), Error>;

pub(super) struct AclReader<'a> {
    context: &'a Context,
    ensemble: Ensemble,
    /// How many ACLs were requested.
    count: usize,
    helpers: Vec<Client>,
    /// When the helpers began to connect.
    opened: Option<Instant>,
}

impl<'a> AclReader<'a> {
    pub(super) fn new(context: &'a Context, ensemble: Ensemble) -> Self {
        Self { context, ensemble, count: 0, helpers: Vec::new(), opened: None }
    }

    /// Requests the ACLs of these nodes, one part from each helper. If there are helpers, the first
    /// client is left to the walk.
    pub(super) fn send(&mut self, nodes: &[WalkedNode]) -> Result<Vec<PendingAcls>, Error> {
        self.count += nodes.len();
        if self.count > MIN_NODES_FOR_HELPERS {
            self.open_helpers();
        }
        let first = &self.ensemble.client;
        let mut clients: Vec<&Client> =
            self.helpers.iter().filter(|client| client.state().is_connected()).collect();
        if clients.is_empty() {
            clients.push(first);
        }
        let parts = nodes.chunks(nodes.len().div_ceil(clients.len()).max(1));
        let send = |(nodes, client): (_, &Client)| {
            client.submit_all(requests(nodes)).or_else(|_| first.submit_all(requests(nodes)))
        };
        parts.zip(clients).map(send).collect()
    }

    /// Returns the answers in the order of the nodes. Answers that cannot be trusted are requested
    /// again from the first client.
    pub(super) fn receive(
        &self,
        nodes: &[WalkedNode],
        parts: Vec<PendingAcls>,
    ) -> Result<Vec<AclReply>, Error> {
        let mut answers: Vec<AclReply> = parts.into_iter().flatten().collect();
        let (again, old): (Vec<&WalkedNode>, Vec<&mut AclReply>) = nodes
            .iter()
            .zip(&mut answers)
            .filter(|((.., walked), answer)| !is_current(answer, walked))
            .unzip();
        let new = self.ensemble.client.submit_all(requests(again))?;
        old.into_iter().zip(new).for_each(|(old, new)| *old = new);
        Ok(answers)
    }

    /// Connects the helpers, and drops those that a server refuses or that have lost their
    /// connection.
    fn open_helpers(&mut self) {
        let Some(opened) = self.opened else {
            self.opened = Some(Instant::now());
            self.helpers = iter::repeat_with(|| self.ensemble.another_client(self.context))
                .take(HELPERS)
                .map_while(Result::ok)
                .collect();
            return;
        };
        if opened.elapsed() > CONNECT_TIMEOUT {
            self.helpers.retain(|client| client.state().is_connected());
        }
    }
}

fn requests<'n>(
    nodes: impl IntoIterator<Item = &'n WalkedNode>,
) -> impl Iterator<Item = op::GetAcl<'n>> {
    nodes.into_iter().map(|(path, ..)| op::GetAcl::new(path))
}

/// Whether the answer is not older than what the walk saw: a helper's server may lag behind. A
/// helper may also connect from another address, and so have fewer rights.
fn is_current(answer: &AclReply, walked: &Stat) -> bool {
    answer.as_ref().is_ok_and(|(acl, stat)| {
        let is_whole = !acl.iter().any(Acl::has_hidden_hash);
        is_whole && stat.czxid == walked.czxid && stat.aversion >= walked.aversion
    })
}

/// With more nodes than this, more connections are worth their cost.
const MIN_NODES_FOR_HELPERS: usize = 3_000;
/// How many connections are opened. With twice as many, a server is hardly faster.
const HELPERS: usize = 8;
/// How long a helper may take to connect.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use zookeeper_blocking::{Acl, Client, Stat};

    use super::is_current;

    #[test]
    fn only_replies_as_new_as_the_walk_are_current() {
        let stat = |czxid, aversion| Stat { czxid, aversion, ..Stat::default() };
        let walked = stat(7, 2);
        let answer = |czxid, aversion| Ok((vec![Acl::open()], stat(czxid, aversion)));
        assert!(is_current(&answer(7, 2), &walked));
        assert!(is_current(&answer(7, 3), &walked), "changed since");
        assert!(!is_current(&answer(7, 1), &walked), "from before the last change");
        assert!(!is_current(&answer(6, 2), &walked), "of the node that was there before");
        assert!(!is_current(&answer(8, 2), &walked), "of the node that is there now");

        let hidden: Acl = "digest:bob:x:r".parse().expect("an ACL");
        assert!(!is_current(&Ok((vec![hidden], walked)), &walked), "without the hash");
        let error = Client::connect("").expect_err("no servers");
        assert!(!is_current(&Err(error), &walked));
    }
}
