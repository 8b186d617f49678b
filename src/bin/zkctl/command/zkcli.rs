//! The commands of zkCli.sh that have another name here, with their options, so that old scripts
//! only need the program's name replaced. The help does not list them.

use clap::Args;

use super::{acl, quota, rm};
use crate::context::Context;
use crate::failure::Failure;
use crate::output::{Node, write_stat};

/// zkctl rm -r -y
#[derive(Args, Debug)]
pub(crate) struct DeleteAll {
    path: String,
    /// Ignored: batches have the size that servers like best
    #[arg(short, value_name = "SIZE")]
    batch: Option<usize>,
}

impl DeleteAll {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        rm::Rm::subtree(self.path).run(context)
    }
}

/// zkctl acl get
#[derive(Args, Debug)]
pub(crate) struct GetAcl {
    path: String,
    /// Also print the metadata
    #[arg(short)]
    stat: bool,
}

impl GetAcl {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        acl::get(context, &self.path)?;
        if self.stat { print_stat(context, &self.path) } else { Ok(()) }
    }
}

/// zkctl acl set
#[derive(Args, Debug)]
pub(crate) struct SetAcl {
    #[command(flatten)]
    change: acl::Change,
    /// Also print the metadata
    #[arg(short)]
    stat: bool,
}

impl SetAcl {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let path = self.change.path.clone();
        self.change.set(context)?;
        if self.stat { print_stat(context, &path) } else { Ok(()) }
    }
}

fn print_stat(context: &Context, path: &str) -> Result<(), Failure> {
    let path = context.path(path);
    let (_, stat) = context.client()?.get_acl(&path)?;
    let node = Node { path: &path, data: None, stat: Some((&stat).into()) };
    context.output.record(&node, write_stat(&stat))
}

/// Print how many nodes there are below a node
#[derive(Args, Debug)]
pub(crate) struct GetAllChildrenNumber {
    path: String,
}

impl GetAllChildrenNumber {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let count = rm::count_below(context.client()?, &context.path(&self.path))?;
        context.output.record(&count, count)
    }
}

/// Print the ephemeral nodes of this session, which a script has created with `create -e`
#[derive(Args, Debug)]
pub(crate) struct GetEphemerals {
    #[arg(default_value = "/")]
    path: String,
}

impl GetEphemerals {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let mut paths = context.client()?.get_ephemerals(&context.path(&self.path))?;
        paths.sort_unstable();
        for path in &paths {
            context.output.record(&Node { path, ..Node::default() }, path)?;
        }
        Ok(())
    }
}

/// zkctl quota get
#[derive(Args, Debug)]
pub(crate) struct ListQuota {
    path: String,
}

impl ListQuota {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        quota::Quota { action: quota::Action::Get { path: self.path } }.run(context)
    }
}

/// zkctl quota set
#[derive(Args, Debug)]
pub(crate) struct SetQuota {
    #[command(flatten)]
    limits: quota::NewLimits,
    path: String,
}

impl SetQuota {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let action = quota::Action::Set { path: self.path, limits: self.limits };
        quota::Quota { action }.run(context)
    }
}

/// zkctl quota rm
#[derive(Args, Debug)]
pub(crate) struct DelQuota {
    #[arg(short = 'n')]
    nodes: bool,
    #[arg(short = 'b')]
    bytes: bool,
    #[arg(short = 'N')]
    hard_nodes: bool,
    #[arg(short = 'B')]
    hard_bytes: bool,
    path: String,
}

impl DelQuota {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let path = self.path;
        let none = |chosen: bool| chosen.then_some(quota::NONE);
        let limits = quota::NewLimits {
            nodes: none(self.nodes),
            bytes: none(self.bytes),
            hard_nodes: none(self.hard_nodes),
            hard_bytes: none(self.hard_bytes),
        };
        let action = match self.nodes || self.bytes || self.hard_nodes || self.hard_bytes {
            true => quota::Action::Set { path, limits },
            false => quota::Action::Rm { path },
        };
        quota::Quota { action }.run(context)
    }
}
