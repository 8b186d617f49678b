use std::fs;

use clap::Args;
use zookeeper_blocking::op;

use super::config;
use crate::context::Context;
use crate::failure::Failure;
use crate::output::write_stat;

/// Change the servers of the ensemble, and print the new configuration
///
/// A server is server.ID=HOST:PORT:PORT[:observer];CLIENTPORT. The servers need the setting
/// reconfigEnabled=true, and you the right to write /zookeeper/config, which at first only a
/// superuser has.
#[derive(Args, Debug)]
pub(crate) struct Reconfig {
    /// Servers that join, or whose addresses change
    #[arg(short, long, value_name = "SERVER", value_delimiter = ',')]
    add: Vec<String>,

    /// The ids of servers that leave
    #[arg(short, long, value_name = "ID", value_delimiter = ',')]
    remove: Vec<String>,

    /// The servers that there are afterwards, instead of all others
    #[arg(short, long, value_name = "SERVER", value_delimiter = ',', conflicts_with_all = ["add", "remove"])]
    members: Vec<String>,

    /// A file with the servers that there are afterwards, in the form that `zkctl config` prints
    #[arg(short, long, conflicts_with_all = ["add", "remove", "members"])]
    file: Option<String>,

    /// Change it only if the configuration has this version
    #[arg(short = 'v', long, value_name = "VERSION", value_parser = version)]
    version: Option<i64>,

    /// Also print the metadata of the node that has the configuration
    #[arg(short, long)]
    stat: bool,
}

impl Reconfig {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let mut change = op::Reconfig::new();
        if let Some(version) = self.version {
            change = change.from_version(version);
        }
        let members = match &self.file {
            Some(file) => {
                let text = fs::read_to_string(file).map_err(|error| Failure::io(file, error))?;
                let lines = text.lines().map(str::trim);
                lines.filter(|line| line.starts_with("server.")).map(str::to_owned).collect()
            }
            None => self.members,
        };
        if !members.is_empty() {
            change = change.members(servers(&members));
        } else if self.add.is_empty() && self.remove.is_empty() {
            return Err(Failure::usage("there is no change; see --add, --remove and --members"));
        }
        if !self.add.is_empty() {
            change = change.joining(servers(&self.add));
        }
        if !self.remove.is_empty() {
            change = change.leaving(self.remove.join(","));
        }
        let (config, stat) = context.client()?.call(change)?;
        config::print(context, &config)?;
        if self.stat && context.output.is_text() {
            context.output.bytes(format!("{}\n", write_stat(&stat)).as_bytes())?;
        }
        Ok(())
    }
}

/// Formats a list for the servers. Scripts for zkCli.sh write `5=host:…`.
fn servers(list: &[String]) -> String {
    let with_name = |server: &String| match server.starts_with("server.") {
        true => server.clone(),
        false => format!("server.{server}"),
    };
    list.iter().map(with_name).collect::<Vec<_>>().join(",")
}

/// Parses the version of a configuration, which is hexadecimal without a prefix.
fn version(text: &str) -> Result<i64, String> {
    i64::from_str_radix(text.trim_start_matches("0x"), 16).map_err(|error| error.to_string())
}
