use clap::Args;

use crate::context::Context;
use crate::failure::Failure;
use crate::nodes::fleet::{self, FleetLayout};
use crate::text::path_argument::LenientPath;

/// Show each member of a fleet of `Shards` with its items
///
/// OWNED counts a member's items, and AWAITED those that are moving to it. The STATE is `leaving` if
/// the member has left the fleet, but still works on some items. A member that has crashed is
/// `active` until its session expires.
///
/// To find a member's address, run `zkctl owner PATH/members`.
#[derive(Args, Debug)]
pub(crate) struct Shards {
    /// The path that the members were given
    path: LenientPath,
}

impl Shards {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client()?;
        let path = context.path(&self.path);
        let members = fleet::read_members(client, &path)?;
        if members.is_empty() {
            // This fails if the path does not exist.
            let names = client.get_children(&path)?;
            FleetLayout::Partitioner.check_unused(client, &path, &names)?;
            if !FleetLayout::Shards.is_in(&names) {
                let why =
                    format!("{path}: it is no fleet, which has the children members and claims");
                return Err(Failure::usage(why));
            }
        }
        context.output.table(["MEMBER", "STATE", " OWNED", " AWAITED", "ITEMS"], &members)
    }
}
