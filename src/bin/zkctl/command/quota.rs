use clap::{Args, Subcommand};
use serde::Serialize;
use zookeeper_blocking::{Client, Version, path};

use crate::context::Context;
use crate::existence::exists;
use crate::failure::Failure;

/// Show or change how many nodes and bytes a subtree may have
///
/// The server logs a warning when a limit is exceeded. It refuses what exceeds a hard limit, if it
/// runs with enforceQuota=true. The root cannot have a quota.
#[derive(Args, Debug)]
pub(crate) struct Quota {
    #[command(subcommand)]
    pub(crate) action: Action,
}

#[derive(Subcommand, Debug)]
pub(crate) enum Action {
    /// Print the limits and what is used
    Get {
        /// The node
        path: String,
    },
    /// Set limits; -1 removes one, and the others stay as they are
    Set {
        /// The node
        path: String,
        #[command(flatten)]
        limits: NewLimits,
    },
    /// Remove all limits
    Rm {
        /// The node
        path: String,
    },
}

#[derive(Args, Debug)]
#[group(required = true, multiple = true)]
pub(crate) struct NewLimits {
    /// The number of nodes, with that of the path itself
    #[arg(short = 'n', long, value_name = "COUNT", allow_negative_numbers = true)]
    pub(crate) nodes: Option<i64>,

    /// The bytes of data
    #[arg(short = 'b', long, value_name = "BYTES", allow_negative_numbers = true)]
    pub(crate) bytes: Option<i64>,

    /// The number of nodes, as a hard limit
    #[arg(short = 'N', long, value_name = "COUNT", allow_negative_numbers = true)]
    pub(crate) hard_nodes: Option<i64>,

    /// The bytes of data, as a hard limit
    #[arg(short = 'B', long, value_name = "BYTES", allow_negative_numbers = true)]
    pub(crate) hard_bytes: Option<i64>,
}

#[derive(Serialize)]
struct Usage<'a> {
    path: &'a str,
    what: &'static str,
    used: Option<i64>,
    limit: Option<i64>,
    hard_limit: Option<i64>,
}

impl Quota {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        // The limits of a path are in nodes below this one, which no chroot contains.
        let (client, chroot) = context.client_without_chroot()?;
        let place = |path: &str| {
            let path = context.path(path);
            format!("{QUOTAS}{}", format!("{chroot}{path}").trim_end_matches('/'))
        };
        match self.action {
            Action::Get { path } => get(context, &client, &context.path(&path), &place(&path)),
            Action::Set { path, limits } => {
                check_place(&place(&path))?;
                // Fails if there is no such node.
                context.client()?.get_data(&context.path(&path))?;
                check_count(&client, limits.nodes)?;
                set(&client, &place(&path), &limits)
            }
            Action::Rm { path } => remove(&client, &place(&path)),
        }
    }
}

fn get(context: &Context, client: &Client, path: &str, place: &str) -> Result<(), Failure> {
    let limits = match client.get_data(&format!("{place}/{LIMITS}")) {
        Err(error) if error.is_no_node() => return Err(Failure::No),
        limits => Numbers::parse(&limits?.0),
    };
    let used = Numbers::parse(&client.get_data(&format!("{place}/{USED}"))?.0);
    if context.output.is_text() {
        context.output.bytes(b"              USED        LIMIT   HARD LIMIT\n")?;
    }
    for (what, name, hard) in
        [("nodes", "count", "countHardLimit"), ("bytes", "bytes", "byteHardLimit")]
    {
        let usage = Usage {
            path,
            what,
            used: used.get(name),
            limit: limits.get(name),
            hard_limit: limits.get(hard),
        };
        let [used, limit, hard] = [usage.used, usage.limit, usage.hard_limit]
            .map(|number| number.map_or_else(|| "-".into(), |number| number.to_string()));
        context.output.record(&usage, format_args!("{what} {used:>12} {limit:>12} {hard:>12}"))?;
    }
    Ok(())
}

fn set(client: &Client, place: &str, new: &NewLimits) -> Result<(), Failure> {
    check_others(client, place)?;
    let limits = format!("{place}/{LIMITS}");
    let used = format!("{place}/{USED}");
    let change = |data: &[u8]| {
        let mut numbers = Numbers::parse(data);
        numbers.set("count", new.nodes);
        numbers.set("bytes", new.bytes);
        numbers.set("countHardLimit", new.hard_nodes);
        numbers.set("byteHardLimit", new.hard_bytes);
        numbers.to_string().into_bytes()
    };
    match client.update(&limits, |data| Some(change(data))) {
        Err(error) if error.is_no_node() => {}
        updated => return Ok(updated.map(drop)?),
    }
    client.ensure_path(place)?;
    // The server counts what is used when the second node is created.
    let created = client.transaction().create(limits, change(b"")).create(used, "count=0,bytes=0");
    Ok(created.commit().map(drop)?)
}

/// Refuses a path whose quota would be mixed up with the nodes of other quotas. The client refuses
/// what stops a server too, but only after the parents are created.
fn check_place(place: &str) -> Result<(), Failure> {
    let path = place.strip_prefix(QUOTAS).unwrap_or(place);
    let why = if path.is_empty() {
        "the root cannot have a quota: the servers would not start again"
    } else if format!("{path}/").starts_with(&format!("{QUOTAS}/")) {
        "the nodes of the quotas cannot have a quota"
    } else if path.starts_with(&format!("/{LIMITS}"))
        || path.split('/').any(|name| name == LIMITS || name == USED)
    {
        "servers would take this name for a part of a quota"
    } else if path.trim_matches(['/', ' ']).is_empty() {
        "servers would take this path for the root, which cannot have a quota"
    } else {
        return Ok(());
    };
    Err(Failure::usage(format!("{}: {why}", if path.is_empty() { "/" } else { path })))
}

/// Servers before 3.7 read the count as 32 bits, at the next write below the path, and then stop
/// for good.
fn check_count(client: &Client, count: Option<i64>) -> Result<(), Failure> {
    let is_new =
        || client.server_version().is_ok_and(|version| (version.major, version.minor) >= (3, 7));
    match count {
        Some(count) if count > i32::MAX.into() && !is_new() => Err(Failure::usage(format!(
            "--nodes must be at most {}: with more, servers before 3.7 would not start again",
            i32::MAX
        ))),
        _ => Ok(()),
    }
}

/// A node has at most one quota above, below and on it.
fn check_others(client: &Client, place: &str) -> Result<(), Failure> {
    let other = |path: &str| {
        let path = path.strip_prefix(QUOTAS).unwrap_or(path);
        Err(Failure::usage(format!("{path} has a quota already, and quotas cannot be nested")))
    };
    let mut above = path::parent(place);
    while let Some(path) = above.filter(|path| path.len() > QUOTAS.len()) {
        if exists(client, &format!("{path}/{LIMITS}"))? {
            return other(path);
        }
        above = path::parent(path);
    }
    for found in client.walk(place).paths() {
        let found = match found {
            Err(error) if error.is_no_node() => return Ok(()),
            found => found?,
        };
        match path::parent(&found) {
            Some(parent) if path::name(&found) == LIMITS && parent != place => {
                return other(parent);
            }
            _ => {}
        }
    }
    Ok(())
}

/// Also removes the ancestors that exist only for this quota.
fn remove(client: &Client, place: &str) -> Result<(), Failure> {
    let transaction = client.transaction().delete(format!("{place}/{LIMITS}"), Version::Any);
    match transaction.delete(format!("{place}/{USED}"), Version::Any).commit() {
        Err(error) if error.is_no_node() => return Err(Failure::No),
        deleted => drop(deleted?),
    }
    let mut next = Some(place);
    while let Some(path) = next.filter(|path| path.len() > QUOTAS.len()) {
        if client.delete(path, Version::Any).is_err() {
            // It has another child.
            return Ok(());
        }
        next = path::parent(path);
    }
    Ok(())
}

/// `count=5,bytes=-1=;countHardLimit=10`, where -1 means none.
///
/// Source: ZooKeeper `StatsTrack.java`. `count` and `bytes` come first, and the second `=` makes
/// old servers ignore the rest.
struct Numbers(Vec<(String, i64)>);

impl Numbers {
    fn parse(data: &[u8]) -> Self {
        let text = String::from_utf8_lossy(data);
        let number = |pair: &str| {
            let mut parts = pair.split('=');
            Some((parts.next()?.to_owned(), parts.next()?.parse().ok()?))
        };
        Self(text.split([',', ';']).filter_map(number).collect())
    }

    fn get(&self, name: &str) -> Option<i64> {
        let number = self.0.iter().find(|(known, _)| known == name);
        number.map(|(_, number)| *number).filter(|number| *number >= 0)
    }

    fn set(&mut self, name: &str, number: Option<i64>) {
        if let Some(number) = number {
            self.0.retain(|(known, _)| known != name);
            self.0.push((name.to_owned(), number));
        }
    }
}

impl std::fmt::Display for Numbers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let first = |name| self.get(name).unwrap_or(NONE);
        write!(f, "count={},bytes={}", first("count"), first("bytes"))?;
        let mut others: Vec<_> =
            self.0.iter().filter(|(name, _)| name != "count" && name != "bytes").collect();
        others.sort_unstable();
        for (index, (name, number)) in others.into_iter().enumerate() {
            write!(f, "{}{name}={number}", if index == 0 { "=;" } else { ";" })?;
        }
        Ok(())
    }
}

/// Stands for no limit.
pub(crate) const NONE: i64 = -1;
const QUOTAS: &str = "/zookeeper/quota";
const LIMITS: &str = "zookeeper_limits";
const USED: &str = "zookeeper_stats";

#[cfg(test)]
mod tests {
    use super::Numbers;

    #[test]
    fn limits_have_the_form_that_servers_read() {
        let mut numbers = Numbers::parse(b"count=4,bytes=5=;countHardLimit=10;byteHardLimit=11");
        assert_eq!(numbers.to_string(), "count=4,bytes=5=;byteHardLimit=11;countHardLimit=10");
        assert_eq!(numbers.get("countHardLimit"), Some(10));
        numbers.set("count", Some(-1));
        assert_eq!(numbers.get("count"), None);
        assert_eq!(Numbers::parse(b"").to_string(), "count=-1,bytes=-1");
    }
}
