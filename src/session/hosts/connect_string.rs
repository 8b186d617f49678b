//! The parser of connect strings.
//!
//! It accepts unambiguous strings, and refuses what looks like a typo. A typo after the chroot
//! matters most: the client would connect, and work in the wrong subtree.

use std::net::{Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use crate::path;
use crate::session::hosts::host::{DEFAULT_PORT, Host};

/// A parsed connect string: `host[:port],host[:port],…[/chroot]`.
///
/// The parser is the one that [`Client::builder`](crate::Client::builder) uses, so you can validate
/// your configuration without connecting.
///
/// ```
/// use zookeeper_blocking::ConnectString;
///
/// let parsed: ConnectString = "zks://zk1.example,[::1]:2281/app".parse()?;
/// assert_eq!(Vec::from_iter(parsed.hosts()), [("zk1.example", 2181), ("::1", 2281)]);
/// assert_eq!((parsed.chroot(), parsed.is_secure()), ("/app", true));
/// # Ok::<(), String>(())
/// ```
#[doc(alias("ConnectStringParser"))]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectString {
    /// The hosts in the order in which they were written; at least one.
    pub(crate) hosts: Vec<Host>,
    /// The chroot; empty if there is none.
    pub(crate) chroot: String,
    /// Whether the connect string starts with `zks://`, which stands for TLS.
    pub(crate) is_secure: bool,
}

impl FromStr for ConnectString {
    /// What is invalid, and where.
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::parse(text)
    }
}

impl ConnectString {
    /// Returns the name or the address of each server, and its port, in the written order.
    pub fn hosts(&self) -> impl Iterator<Item = (&str, u16)> {
        self.hosts.iter().map(|host| (&*host.name, host.port))
    }

    /// Returns the chroot, which is "/" if there is none.
    pub fn chroot(&self) -> &str {
        if self.chroot.is_empty() { "/" } else { &self.chroot }
    }

    /// Whether the string begins with `zks://`, which stands for TLS.
    pub fn is_secure(&self) -> bool {
        self.is_secure
    }

    /// Parses a connect string, as [`Client::builder`](crate::Client::builder) describes it. The
    /// error says what is invalid, and where.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        // A password may contain `/` or `://`, so any part of the text may be a part of it.
        Self::parse_trimmed(text.trim())
            .map_err(|why| if text.contains('@') { CREDENTIALS_MESSAGE.into() } else { why })
    }

    fn parse_trimmed(text: &str) -> Result<Self, String> {
        let rest = match text.split_once("://") {
            None => text,
            Some(("zk" | "zks", rest)) => rest,
            Some(("dns-srv", _)) => return Err("dns-srv:// is not supported yet".into()),
            Some((scheme, _)) => {
                return Err(format!(
                    "`{scheme}://` is not supported; use zk://, zks:// or no scheme"
                ));
            }
        };
        if rest.contains("://") {
            return Err("write the scheme only once, before the first host".into());
        }
        let (hosts, chroot) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let hosts = parse_hosts(hosts)?;
        let chroot = parse_chroot(chroot, &hosts)?.into();
        Ok(Self { hosts, chroot, is_secure: text.starts_with("zks://") })
    }
}

const CREDENTIALS_MESSAGE: &str = "the connect string is invalid, and has an `@`. If it contains a \
                                   user name, add credentials with `auth` instead";

fn parse_hosts(text: &str) -> Result<Vec<Host>, String> {
    if text.contains('@') {
        return Err(CREDENTIALS_MESSAGE.into());
    }
    // Skip empty entries, which configuration templates often leave behind.
    let entries = || text.split(',').map(str::trim).filter(|entry| !entry.is_empty());
    let hosts = entries().map(|entry| parse_host(entry).map_err(|why| host_error(entry, &why)));
    let hosts: Vec<_> = hosts.collect::<Result<_, _>>()?;
    let Some((entry, first)) = entries().zip(&hosts).next() else {
        return Err("the connect string contains no host".into());
    };
    // If any name is usable, a name that can never resolve is tolerated like a host that is down.
    if hosts.iter().all(|host| never_resolves(&host.name)) {
        return Err(host_error(entry, &invalid_name(&first.name)));
    }
    Ok(hosts)
}

fn parse_host(text: &str) -> Result<Host, String> {
    let (name, port) = match text.strip_prefix('[') {
        Some(rest) => {
            let (name, port) = rest.split_once(']').ok_or("the bracket is not closed")?;
            if !is_ipv6(name) {
                return Err("the brackets do not contain an IPv6 address".into());
            }
            match port.strip_prefix(':') {
                Some(port) => (name, port),
                None if port.is_empty() => (name, port),
                None => return Err("only a port may follow the bracket".into()),
            }
        }
        // Ambiguous: the last group may be meant as the port, which is how Java reads it.
        None if is_ipv6(text) => return Err("an IPv6 address must be in brackets".into()),
        None => match text.rsplit_once(':').unwrap_or((text, "")) {
            (name, _) if name.contains(':') && !is_ipv6(name) => {
                return Err("a host has only one port, its client port".into());
            }
            name_and_port => name_and_port,
        },
    };
    if name.is_empty() {
        return Err("the name is empty".into());
    }
    if name.contains(|c: char| c.is_whitespace() || c.is_control() || "[]\\?#".contains(c)) {
        return Err(invalid_name(name));
    }
    Ok(Host { name: name.into(), port: parse_port(port)? })
}

fn parse_port(text: &str) -> Result<u16, String> {
    match text.parse() {
        _ if text.is_empty() => Ok(DEFAULT_PORT),
        // `u16::from_str` accepts a plus sign.
        Ok(port @ 1..) if !text.starts_with('+') => Ok(port),
        _ => Err(format!("`{}` is not a port from 1 to 65535", escaped(text))),
    }
}

/// Whether the text is an IPv6 address, with or without a zone.
fn is_ipv6(text: &str) -> bool {
    let (address, zone) = text.split_once('%').unwrap_or((text, ""));
    address.parse::<Ipv6Addr>().is_ok() && !zone.contains(':')
}

/// Whether the name contains the syntax of a shell or a template, or an invisible character.
fn never_resolves(name: &str) -> bool {
    let is_foreign =
        |c: char| "\"'`$%{}()<>;=".contains(c) || !c.is_ascii() && !c.is_alphanumeric();
    !is_ipv6(name) && name.contains(is_foreign)
}

fn invalid_name(name: &str) -> String {
    format!("`{}` is not a valid host name", escaped(name))
}

fn host_error(entry: &str, why: &str) -> String {
    let advice = match entry {
        _ if entry.contains(is_separator) => "; separate hosts with commas",
        _ if entry.contains(QUOTES) => "; remove the quotes",
        _ => "",
    };
    format!("host `{}`: {why}{advice}", escaped(entry))
}

/// Returns the chroot, which is empty if there is none.
fn parse_chroot<'a>(text: &'a str, hosts: &[Host]) -> Result<&'a str, String> {
    let chroot = match text.strip_suffix(LITERAL_SUFFIX) {
        _ if matches!(text, "" | "/") => return Ok(""),
        Some(chroot) if chroot.len() > 1 => chroot,
        _ => match describe_typo(text, hosts) {
            Some(description) => {
                return Err(format!(
                    "{description}; if the node has this name, append `{LITERAL_SUFFIX}`"
                ));
            }
            None => text,
        },
    };
    match path::validate(chroot) {
        Ok(()) => Ok(chroot),
        Err(why) => {
            let why = path::append_forbidden_character(why.into(), chroot);
            Err(format!("chroot `{}`: {why}", path::escaped(chroot)))
        }
    }
}

/// If the end of the chroot looks like a typo, returns a description of the typo. Does not quote
/// the value of an option, which may be a password.
fn describe_typo(chroot: &str, hosts: &[Host]) -> Option<String> {
    let mut parts = chroot.split(is_separator);
    let first = parts.next()?;
    let last = chroot.chars().last()?;
    let has_comment = chroot.match_indices('#').any(|(at, _)| {
        let (before, after) = chroot.split_at(at);
        // `/build #7` is a node's name, not a comment.
        before.ends_with(char::is_whitespace) && !after.chars().nth(1).is_some_and(char::is_numeric)
    });
    let further_host =
        parts.find(|part| is_host(part, chroot, first, hosts)).or_else(|| listed_name(chroot));
    if let Some(option) = find_option(chroot) {
        Some(format!("the connect string takes no options, but `{option}` follows the chroot"))
    } else if has_comment {
        Some("a comment follows the chroot".into())
    } else if let Some(host) = further_host {
        Some(format!(
            "the chroot must follow the last host, but `{}` comes after it: \
             write `host1:2181,host2:2181/app`",
            escaped(host)
        ))
    } else if is_separator(last) {
        Some(format!("the chroot ends with `{last}`"))
    } else if QUOTES.contains(&last) && chroot.matches(last).count() % 2 == 1 {
        Some("the chroot ends with an unbalanced quote".into())
    } else {
        None
    }
}

/// Finds `?key=` or `;key=`.
fn find_option(chroot: &str) -> Option<&str> {
    chroot.match_indices(['?', ';']).find_map(|(at, _)| {
        let (key, _) = chroot.get(at + 1..)?.split_once('=')?;
        let is_key = key.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
        if is_key && !key.is_empty() { chroot.get(at..at + key.len() + 2) } else { None }
    })
}

/// Whether a part of the chroot looks like one more host, as in `/app,host2:2181/app`, the syntax
/// of some other systems. `first` is the chroot up to the first separator.
fn is_host(part: &str, chroot: &str, first: &str, hosts: &[Host]) -> bool {
    let (host, path) = part.split_at(part.find('/').unwrap_or(part.len()));
    // After a space, only a high port counts: `12:30` is a time, and `a:1` is a node's name.
    let min_port = if chroot.contains(&format!(",{part}")) { 1 } else { 1024 };
    let port = host.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
    let has_port = port.is_some_and(|port| port >= min_port);
    has_port
        || !path.is_empty() && path == first
        || host.parse::<Ipv4Addr>().is_ok()
        || hosts.iter().any(|listed| look_like_one_ensemble(&listed.name, host))
}

/// Finds a host name that continues a list, as in `/app, backup`. Without the space, the text is an
/// ordinary name of a node, such as `/eu,us`. So is a number, as in `/May 5, 2024`.
fn listed_name(chroot: &str) -> Option<&str> {
    let entries = chroot.split([',', ';']).skip(1);
    entries.filter(|entry| entry.starts_with(char::is_whitespace)).map(str::trim).find(|entry| {
        let (host, _path) = entry.split_once('/').unwrap_or((entry, ""));
        parse_host(host).is_ok_and(|Host { name, .. }| {
            name.contains(|c: char| c.is_ascii_alphabetic()) && !never_resolves(&name)
        })
    })
}

/// Whether two host names seem to belong to one ensemble: they differ only in their numbers, in the
/// part after the last hyphen, or in the part before the domain.
fn look_like_one_ensemble(listed: &str, other: &str) -> bool {
    let unnumbered = |name: &str| name.replace(|c: char| c.is_ascii_digit(), "");
    let stems = listed.rsplit_once('-').zip(other.rsplit_once('-'));
    let domains = listed.split_once('.').zip(other.split_once('.'));
    listed.parse::<Ipv4Addr>().is_err()
        && (listed != other && unnumbered(listed) == unnumbered(other)
            || stems.is_some_and(|((one, _), (two, _))| one == two)
            || domains.is_some_and(|((_, one), (_, two))| one == two))
}

/// Whether this character is commonly written between hosts.
fn is_separator(c: char) -> bool {
    c == ',' || c == ';' || c.is_whitespace()
}

/// Makes invisible characters visible.
fn escaped(text: &str) -> String {
    let plain = text.escape_debug().to_string();
    plain.replace("\\\"", "\"").replace("\\'", "'")
}

const QUOTES: [char; 2] = ['"', '\''];

/// The suffix that marks a chroot as intended, although it looks like a typo. No valid path ends
/// with this suffix. C programs and `zkctl` need it, because they can name a chroot only in the
/// connect string.
const LITERAL_SUFFIX: &str = "/.";
