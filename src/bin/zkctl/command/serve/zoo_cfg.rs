//! Reads the settings of a zoo.cfg.

use std::collections::BTreeMap;
use std::fs::File;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use zookeeper_blocking::{JavaConfig, JavaProperty};

use super::settings::{self, Settings, is_taken};
use crate::context::Context;
use crate::failure::Failure;
use crate::text::home;
use crate::text::units::buffer_size;

pub(super) const HELP: &str = "\
--config reads the following settings, which must be spelled like this: clientPort, \
clientPortAddress, the client address of server.N, dataDir, tickTime, minSessionTimeout, \
maxSessionTimeout, syncLimit, extendedTypesEnabled, localSessionsEnabled and \
DigestAuthenticationProvider.superDigest. It also reads these system properties of Apache's server \
from the file: readonlymode.enabled, znode.container.checkIntervalMs and jute.maxbuffer. zkctl \
names each other setting, and ignores it.

clientPortAddress defaults to 127.0.0.1, and extendedTypesEnabled defaults to true. If several \
servers have the same client address, the first gets it, and the others take the following ports. \
As on Apache's servers, readonlymode.enabled grants a session only with localSessionsEnabled. \
Release 3.4 does not need that second setting.";

/// Fills in the settings that no option has set.
pub(super) fn complete(
    context: &Context,
    file: &Path,
    settings: &mut Settings,
) -> Result<(), Failure> {
    let name = file.display();
    let invalid = |why: String| Failure::usage(format!("{name}: {why}"));
    let opened = File::open(home::expand(file)).map_err(|error| Failure::io(&name, error))?;
    let properties =
        JavaConfig::default().with_properties(name.to_string(), opened)?.properties()?;
    let mut config = ZooCfg::new(properties);
    let count = config.0.len();
    config.apply(settings).map_err(invalid)?;
    if config.0.len() == count {
        return Err(invalid("it has no setting of a ZooKeeper server, such as clientPort".into()));
    }
    if settings.refuses_read_only_clients() {
        context.note(format_args!(
            "{name}: a read-only member grants no session without localSessionsEnabled=true"
        ))?;
    }
    if !config.0.is_empty() {
        let keys: Vec<_> = config.0.into_keys().collect();
        context.note(format_args!("{name}: ignored: {}", keys.join(", ")))?;
    }
    Ok(())
}

/// The settings that have not been used yet.
struct ZooCfg(BTreeMap<String, JavaProperty>);

impl ZooCfg {
    fn new(properties: Vec<JavaProperty>) -> Self {
        let settings = properties.into_iter().map(|setting| {
            // Apache's server turns an unknown key into the system property `zookeeper.KEY`, so
            // both names are in use.
            let key = setting.name.strip_prefix("zookeeper.").unwrap_or(&setting.name);
            (key.to_owned(), setting)
        });
        Self(settings.collect())
    }

    fn apply(&mut self, to: &mut Settings) -> Result<(), String> {
        self.apply_address(to)?;
        set_if_unset(&mut to.data, self.take("dataDir", directory)?);
        set_if_unset(&mut to.tick, self.take("tickTime", millis)?);
        set_if_unset(&mut to.sweep_interval, self.take("znode.container.checkIntervalMs", millis)?);
        let super_user = self.take("DigestAuthenticationProvider.superDigest", settings::secret)?;
        set_if_unset(&mut to.super_user, super_user);
        let read_only = self.take("readonlymode.enabled", flag)?.unwrap_or(false);
        let local_sessions = self.take("localSessionsEnabled", flag)?.unwrap_or(false);
        if read_only && !to.read_only_mode {
            to.read_only_mode = true;
            to.local_sessions = Some(local_sessions);
        }
        to.min_session_timeout = self.take("minSessionTimeout", timeout)?.flatten();
        to.max_session_timeout = self.take("maxSessionTimeout", timeout)?.flatten();
        to.sync_limit = self.take("syncLimit", number)?;
        set_if_unset(&mut to.max_buffer, self.take("jute.maxbuffer", buffer_size)?);
        to.ttl_nodes = self.take("extendedTypesEnabled", flag)?;
        Ok(())
    }

    fn apply_address(&mut self, to: &mut Settings) -> Result<(), String> {
        let host = self.0.remove("clientPortAddress").map(|host| host.value);
        let port = self.take("clientPort", port)?;
        let servers: Vec<_> =
            self.0.keys().filter(|key| key.starts_with("server.")).cloned().collect();
        // One process for each server line would create separate ensembles, each with its own tree.
        if servers.len() > 1 && to.members.is_none() && to.listen.len() < 2 {
            let count = servers.len();
            return Err(format!(
                "it names {count} servers, but zkctl serve cannot join other processes; \
                 --members {count} runs all of them in this one"
            ));
        }
        // Each server line is HOST:PORT:PORT[:ROLE][;[HOST:]CLIENT_PORT].
        let lines: Vec<_> = servers.iter().filter_map(|key| self.0.remove(key)).collect();
        if !to.listen.is_empty() {
            return Ok(());
        }
        to.listen = match (host, port) {
            (host, Some(port)) => vec![settings::resolve(&host.unwrap_or_default(), port)?],
            (Some(_), None) => return Err("clientPortAddress needs clientPort".into()),
            (None, None) => {
                let clients = lines.iter().filter_map(|line| line.value.split_once(';'));
                let addresses = clients
                    .take(to.members.map_or(1, usize::from))
                    .map(|(_, client)| settings::address(client.trim()))
                    .collect::<Result<_, _>>();
                addresses.and_then(with_distinct_ports).map_err(|why| {
                    format!("the client address of a server: {why} (--listen replaces it)")
                })?
            }
        };
        Ok(())
    }

    fn take<T>(
        &mut self,
        key: &str,
        parse: impl Fn(&str) -> Result<T, String>,
    ) -> Result<Option<T>, String> {
        let parse = |JavaProperty { line, name, value, .. }| {
            parse(&value).map_err(|why| format!("line {line}: {name}: {why}"))
        };
        self.0.remove(key).map(parse).transpose()
    }
}

/// Moves each member that repeats an earlier address to the next free port. Servers on separate
/// machines usually all use the same port.
fn with_distinct_ports(listed: Vec<SocketAddr>) -> Result<Vec<SocketAddr>, String> {
    let mut chosen = Vec::new();
    for mut address in listed.iter().copied() {
        if is_taken(address, &chosen) {
            while is_taken(address, &chosen) || is_taken(address, &listed) {
                let next = address.port().checked_add(1);
                address.set_port(next.ok_or("the members' ports would exceed 65535")?);
            }
        }
        chosen.push(address);
    }
    Ok(chosen)
}

fn set_if_unset<T>(setting: &mut Option<T>, value: Option<T>) {
    if setting.is_none() {
        *setting = value;
    }
}

fn directory(text: &str) -> Result<PathBuf, String> {
    if text.is_empty() { Err("expected a directory".into()) } else { Ok(text.into()) }
}

fn number<T: FromStr>(text: &str) -> Result<T, String> {
    text.parse().map_err(|_| "expected a whole number, and nothing after it".into())
}

fn port(text: &str) -> Result<u16, String> {
    u16::try_from(number::<u64>(text)?).map_err(|_| "expected a port up to 65535".into())
}

fn millis(text: &str) -> Result<Duration, String> {
    number(text).map(Duration::from_millis)
}

/// Reads a session timeout, where -1 stands for the default.
fn timeout(text: &str) -> Result<Option<Duration>, String> {
    if text == "-1" { Ok(None) } else { millis(text).map(Some) }
}

fn flag(text: &str) -> Result<bool, String> {
    text.to_ascii_lowercase().parse().map_err(|_| "expected true or false".into())
}

#[cfg(test)]
mod tests {
    use super::with_distinct_ports;

    #[test]
    fn equal_addresses_get_the_next_ports_that_no_member_has() {
        for (listed, expected) in [
            ("127.0.0.1:5 127.0.0.1:5 127.0.0.1:5", Some(vec![5, 6, 7])),
            ("0.0.0.0:5 127.0.0.1:5 127.0.0.1:6", Some(vec![5, 7, 6])),
            ("127.0.0.1:5 127.0.0.2:5 127.0.0.1:0 127.0.0.1:0", Some(vec![5, 5, 0, 0])),
            ("127.0.0.1:65535 127.0.0.1:65535", None),
        ] {
            let addresses = listed.split(' ').map(|address| address.parse().unwrap()).collect();
            let chosen = with_distinct_ports(addresses).ok();
            let ports = chosen.map(|chosen| chosen.iter().map(|it| it.port()).collect());
            assert_eq!(ports, expected, "{listed}");
        }
    }
}
