//! The commands. Each is a struct with its arguments and a method `run`, in a file of its own.

mod acl;
mod barrier;
mod batch;
mod bench;
mod completions;
mod config;
mod counter;
mod cp;
mod create;
mod diff;
mod du;
mod edit;
mod elect;
mod env;
mod exists;
mod export;
mod find;
mod four_letter;
mod get;
mod grep;
mod import;
mod lock;
mod ls;
mod man;
mod mirror;
mod mv;
mod owner;
mod party;
mod queue;
mod quota;
mod reconfig;
mod rm;
mod serve;
mod service;
mod set;
mod shards;
mod shell;
mod stat;
mod status;
mod sync;
mod tree;
mod txn;
mod ui;
mod wait;
mod watch;
mod whoami;
mod zkcli;

use clap::Subcommand;

use crate::context::Context;
use crate::failure::Failure;
use crate::request::Submit;

/// Declares [`Command`], with one line per command: its variant, which is its name, and its module.
macro_rules! commands {
    ($($(#[$attribute:meta])* $name:ident($module:ident),)*) => {
        #[derive(Subcommand, Debug)]
        pub(crate) enum Command {
            $($(#[$attribute])* $name($module::$name),)*
        }

        impl Command {
            pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
                if !self.only_prints() {
                    context.output.go_on_without_reader();
                }
                match self {
                    $(Self::$name(command) => command.run(context),)*
                }
            }
        }
    };
}

// The hidden commands are zkCli.sh's.
commands! {
    #[command(name = "4lw")]
    FourLetter(four_letter),
    Acl(acl),
    Barrier(barrier),
    Batch(batch),
    Bench(bench),
    Completions(completions),
    Config(config),
    Counter(counter),
    Cp(cp),
    Create(create),
    Diff(diff),
    Du(du),
    Edit(edit),
    Elect(elect),
    Env(env),
    Exists(exists),
    Export(export),
    Find(find),
    Get(get),
    Grep(grep),
    Import(import),
    Lock(lock),
    Ls(ls),
    Man(man),
    Mirror(mirror),
    Mv(mv),
    Owner(owner),
    Party(party),
    Queue(queue),
    Quota(quota),
    Reconfig(reconfig),
    Rm(rm),
    Serve(serve),
    Service(service),
    Set(set),
    Shards(shards),
    Shell(shell),
    Stat(stat),
    Status(status),
    Sync(sync),
    Tree(tree),
    Txn(txn),
    Ui(ui),
    Wait(wait),
    Watch(watch),
    #[command(name = "whoami")]
    WhoAmI(whoami),
    #[command(name = "zkcli")]
    ZkCli(zkcli),

    #[command(name = "addWatch", hide = true)]
    AddWatch(zkcli),
    #[command(hide = true)]
    Delete(zkcli),
    #[command(name = "deleteall", hide = true)]
    DeleteAll(zkcli),
    #[command(name = "getAcl", hide = true)]
    GetAcl(zkcli),
    #[command(name = "setAcl", hide = true)]
    SetAcl(zkcli),
    #[command(name = "getAllChildrenNumber", hide = true)]
    GetAllChildrenNumber(zkcli),
    #[command(name = "getEphemerals", hide = true)]
    GetEphemerals(zkcli),
    #[command(name = "listquota", hide = true)]
    ListQuota(zkcli),
    #[command(name = "setquota", hide = true)]
    SetQuota(zkcli),
    #[command(name = "delquota", hide = true)]
    DelQuota(zkcli),
}

impl Command {
    /// Returns the command if it sends exactly one request, so that a script can pipeline it.
    pub(crate) fn as_request(&self) -> Option<&dyn Submit> {
        match self {
            Self::Create(create) if !create.parents && !create.ephemeral => Some(create),
            Self::Delete(delete) if delete.rm.is_one_request() => Some(delete),
            Self::Get(get) => Some(get),
            Self::Ls(ls) if !ls.recursive => Some(ls),
            Self::Rm(rm) if rm.is_one_request() => Some(rm),
            Self::Set(set) if !set.create => Some(set),
            Self::SetAcl(set_acl) => set_acl.as_request(),
            Self::Stat(stat) => Some(stat),
            _ => None,
        }
    }

    /// Whether the command changes nothing and has no verdict, so that it is useless without a
    /// reader of stdout.
    pub(crate) fn only_prints(&self) -> bool {
        match self {
            Self::Completions(_)
            | Self::Config(_)
            | Self::Du(_)
            | Self::Export(_)
            | Self::Find(_)
            | Self::Get(_)
            | Self::GetAcl(_)
            | Self::GetAllChildrenNumber(_)
            | Self::GetEphemerals(_)
            | Self::Grep(_)
            | Self::ListQuota(_)
            | Self::Ls(_)
            | Self::Owner(_)
            | Self::Shards(_)
            | Self::Stat(_)
            | Self::Sync(_)
            | Self::Tree(_)
            | Self::WhoAmI(_) => true,
            Self::Acl(acl) => acl.only_prints(),
            Self::AddWatch(add) => add.watch.only_prints(),
            Self::Counter(counter) => counter.only_prints(),
            Self::Elect(elect) => elect.only_prints(),
            Self::Env(env) => env.only_prints(),
            Self::Lock(lock) => lock.only_prints(),
            Self::Man(man) => man.only_prints(),
            Self::Party(party) => party.only_prints(),
            Self::Queue(queue) => queue.only_prints(),
            Self::Quota(quota) => quota.only_prints(),
            Self::Service(service) => service.only_prints(),
            Self::Watch(watch) => watch.only_prints(),
            _ => false,
        }
    }
}

/// The commands in groups, for the help. Tests check that it names each command, and that its lines
/// fit in 80 columns.
pub(crate) const GROUPS: &str = "\
Data:
  ls       list a node's children         get      print a node's data
  stat     print a node's metadata        exists   test whether a node exists
  create   create a node                  set      write a node's data
  rm       delete a node or a subtree     edit     change the data in an editor
  wait     wait for a node or a change    acl      show or change permissions

Subtrees:
  tree     draw a subtree                 find     find nodes by conditions
  grep     search the data with a regex   du       show the size of each subtree
  cp       copy, even between ensembles   mirror   make a subtree match another
  export   back up a subtree              import   restore an export
  diff     compare two subtrees           quota    show or change size limits
  mv       move or rename a subtree

Scripts:
  batch    run commands in one session    txn      run writes as one transaction
  env      pass data as env variables     zkcli    run a zkCli.sh script

Coordination:
  lock     run a command under a lock     elect    run a command as the leader
  queue    hand work to other processes   barrier  wait for other processes
  counter  update a shared counter        party    join a group, or list it
  watch    print or react to changes      service  register or find a service
  shards   show which member of a fleet owns which items

Operations:
  status   check each server's health     owner    show who owns a lock or node
  config   list the ensemble's servers    reconfig change the ensemble's servers
  4lw      send a four-letter word        sync     let the server catch up
  whoami   show your identities           bench    benchmark reads and writes
  serve    run a server for tests, without Java

At the terminal:
  ui       browse nodes and servers       shell    type commands interactively
  man      write the manual pages         completions  set up Tab completion";

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    #[test]
    fn help_lists_each_command() {
        let args = crate::args::Args::command();
        for command in args.get_subcommands().filter(|command| !command.is_hide_set()) {
            let name = command.get_name();
            assert!(super::GROUPS.contains(&format!("  {name} ")), "the help does not list {name}");
        }
        let widest = super::GROUPS.lines().map(str::len).max();
        assert!(widest <= Some(80), "{widest:?} columns");
    }
}
