//! Where a subtree is: on this ensemble, on another one, in a file or in a directory.

use std::path::Path;
use std::str::FromStr;

use super::directory::{Directory, DirectorySide};
use super::ensemble::{Ensemble, Subtree, overlap};
use super::export_file::ExportFile;
use super::side::{Purpose, Side, Target};
use crate::connection::connect_string::{check_no_credentials, split_servers};
use crate::context::Context;
use crate::failure::{Failure, NO_NODE};
use crate::text::home;
use crate::text::path_argument::absolute_path;

/// `/path`, `zk:/path`, `zk://servers/path`, `host:port/path`, `profile:/path`, `@file` or `@directory/`.
#[derive(Clone, Debug)]
pub(crate) enum Location {
    Here(String),
    /// A path on the current servers after `zk:`, which cannot mean a local directory.
    Prefixed(String),
    Servers(String),
    Profile {
        name: String,
        path: String,
    },
    File(String),
    Directory(String),
    /// A relative path that looks like a directory or a profile. It is a node only on a line of a
    /// script or of the shell, where relative paths are common.
    Unclear(String),
}

impl FromStr for Location {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.is_empty() {
            return Err("the path is empty".into());
        }
        let servers = || {
            // It is refused when it is opened, because clap would quote it.
            if check_no_credentials(text).is_err() {
                return Ok(Self::Servers(text.to_owned()));
            }
            let (servers, path) = split_servers(text);
            if path.is_empty() {
                return Err(format!(
                    "a path must follow the servers; write {servers}/ for the root"
                ));
            }
            if path.match_indices(',').any(|(at, _)| {
                path.get(at..).is_some_and(|rest| rest.contains('/') && names_servers(rest))
            }) {
                return Err("write all servers before the path, as in zk://ONE,TWO/PATH".into());
            }
            Ok(Self::Servers(text.to_owned()))
        };
        let profile = text.split_once(":/").filter(|(name, _)| !name.contains('/'));
        Ok(match (text.strip_prefix('@'), profile) {
            // As from `@$EMPTY/`.
            (Some(name), _) if name.split('/').all(str::is_empty) => {
                return Err("a file or a directory other than / must follow the @".into());
            }
            (Some(name), _) if name.ends_with('/') || home::expand(name).is_dir() => {
                Self::Directory(name.to_owned())
            }
            (Some(file), _) => Self::File(file.to_owned()),
            _ if text == "-" => Self::File(text.to_owned()),
            (None, Some(("zk" | "zks", path))) if path.starts_with('/') => servers()?,
            // As Solr's tools write it.
            (None, Some(("zk", path))) => Self::Prefixed(format!("/{path}")),
            (None, Some(("zks", _))) => return Err("write zks://SERVERS/PATH".into()),
            (None, Some(("file", path))) if path.starts_with("//") => {
                return Err(format!("write @/{} for a local path", path.trim_start_matches('/')));
            }
            (None, Some((name, path))) => {
                Self::Profile { name: name.to_owned(), path: format!("/{path}") }
            }
            (None, None) if names_servers(text) => servers()?,
            (None, None) if other_meaning(text).is_some() => Self::Unclear(text.to_owned()),
            (None, None) => Self::Here(text.to_owned()),
        })
    }
}

/// Whether a text begins with servers and their ports, as a connect string may. If it were taken as
/// a path, the copy would go to the wrong ensemble.
fn names_servers(text: &str) -> bool {
    let port =
        |host: &str| host.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    let hosts = text.split('/').next().unwrap_or_default();
    let mut hosts = hosts.split(',').filter(|host| !host.is_empty()).peekable();
    hosts.peek().is_some() && hosts.all(port)
}

/// Returns what else a relative path may mean, and how that is written.
fn other_meaning(text: &str) -> Option<String> {
    let (first, rest) = text.split_once('/').unwrap_or((text, ""));
    match (first, text.split_once(':')) {
        // The working directory, which is the chroot on a command line.
        (".", _) if text == "." => None,
        // The way to write a node that looks like servers.
        (".", _) if names_servers(rest) => None,
        ("." | ".." | "~", _) => {
            Some(format!("@{}/ for the directory", text.trim_end_matches('/')))
        }
        (_, Some((name, path))) if first.contains(':') => {
            Some(format!("{name}:/{path} for the profile"))
        }
        _ => None,
    }
}

/// The source and the target of a copy.
type Sides = (Box<dyn Side>, Box<dyn Target>);

impl Location {
    /// For commands that take only paths: refuses a text that `cp` takes for other servers. A node
    /// may be named HOST:PORT, so that form counts only with ZooKeeper's ports and a path.
    pub(crate) fn check_plain_path(text: &str) -> Result<(), String> {
        let is_plain = !["://", ":2181/", ":2281/"].iter().any(|it| text.contains(it));
        if is_plain && names_servers(text) { Ok(()) } else { Self::check_current_servers(text) }
    }

    /// Returns the path of the node as it was typed, unless this is a file or a directory.
    pub(crate) fn node_path(self) -> Option<String> {
        match self {
            Self::Here(path)
            | Self::Prefixed(path)
            | Self::Unclear(path)
            | Self::Profile { path, .. } => Some(path),
            Self::Servers(text) => {
                check_no_credentials(&text).ok().map(|()| split_servers(&text).1.to_owned())
            }
            Self::File(_) | Self::Directory(_) => None,
        }
    }

    /// Refuses each text in which `cp` finds servers, and names both readings.
    pub(crate) fn check_current_servers(text: &str) -> Result<(), String> {
        let has_servers =
            text.starts_with("zk://") || text.starts_with("zks://") || names_servers(text);
        let other = match if has_servers { Ok(Self::Servers(text.into())) } else { text.parse() } {
            Ok(Self::Profile { name, path }) => format!("--profile {name} {path} for the profile"),
            Ok(Self::Servers(_)) => {
                let (servers, path) = split_servers(text);
                format!("-z {servers} {} for these servers", absolute_path("", path))
            }
            Ok(Self::Prefixed(path)) => format!("{path} for the current servers"),
            _ => return Ok(()),
        };
        Err(format!("write {other}, or ./{text} for a node with this name"))
    }

    /// Opens the subtree for reading.
    pub(crate) fn source(
        &self,
        context: &Context,
        purpose: Purpose,
    ) -> Result<Box<dyn Side>, Failure> {
        Ok(match self {
            Self::File(name) => Box::new(ExportFile::open(context, name, purpose)?),
            Self::Directory(name) => Box::new(DirectorySide::new(name, purpose)),
            _ => Box::new(self.subtree(context, purpose)?),
        })
    }

    /// Opens the subtree for writing. Nothing is written yet.
    pub(crate) fn target(&self, context: &Context) -> Result<Box<dyn Target>, Failure> {
        Ok(match self {
            Self::Directory(name) => Box::new(DirectorySide::new(name, Purpose::Target)),
            _ => Box::new(self.subtree(context, Purpose::Target)?),
        })
    }

    /// Opens both sides of a copy. Fails if one contains the other, since the copy would change
    /// its own source.
    pub(crate) fn sides(
        context: &Context,
        from: &Self,
        to: &Self,
        purpose: Purpose,
    ) -> Result<Sides, Failure> {
        if let Self::Here(path) = from {
            let is_local = !context.is_line && path != "." && home::expand(path).is_dir();
            let node = context.path(path);
            if is_local && matches!(context.client()?.exists(&node), Ok(None)) {
                let why = format!("{node}: no such node (write @{path} for the directory)");
                return Err(Failure::Refused { code: NO_NODE, why });
            }
        }
        match (from, to) {
            (Self::File(one) | Self::Directory(one), Self::Directory(other)) => {
                let [one, other] = [one, other].map(|name| Directory::new(name));
                let is_stdin = matches!(from, Self::File(name) if name == "-");
                if !is_stdin && (one.contains(&other)? || other.contains(&one)?) {
                    return Err(Failure::usage(OVERLAP));
                }
            }
            (Self::File(_) | Self::Directory(_), _) | (_, Self::Directory(_)) => {}
            _ => {
                to.check_no_directory(context)?;
                let (from, to) = Self::subtrees(context, from, to)?;
                return Ok((Box::new(from), Box::new(to)));
            }
        }
        let source = from.source(context, purpose).map_err(|failure| match (failure, from) {
            (Failure::Usage(why), Self::File(name)) if name != "-" => Failure::usage(format!(
                "{why} (this must be an export; `zkctl set -c PATH @{name}` stores a file as data)"
            )),
            (failure, _) => failure,
        })?;
        Ok((source, to.target(context)?))
    }

    /// Points out a target node that looks like a local directory.
    fn check_no_directory(&self, context: &Context) -> Result<(), Failure> {
        let Self::Here(path) = self else { return Ok(()) };
        let mut named = Path::new(path).ancestors().filter(|it| it.file_name().is_some());
        let local = named.find(|it| it.is_dir());
        let is_relative = !path.starts_with('/');
        // One common name proves little: /dev and /app are usual both as nodes and as directories.
        let is_local = local.is_some() && (path.ends_with('/') || named.next().is_some());
        let node = context.path(path);
        let advice = format!("write @{}/ for the directory", path.trim_end_matches('/'));
        let is_new =
            is_relative && local.is_some() && matches!(context.client()?.exists(&node), Ok(None));
        if is_new || is_local {
            context
                .note(format_args!("{node}: this is a node, so no file is written; {advice}"))?;
        }
        Ok(())
    }

    /// Refuses a local name as the target of a move. The usual advice for such a name is a
    /// directory, which a move refuses too.
    pub(super) fn check_move_target(&self, context: &Context) -> Result<(), Failure> {
        match self {
            Self::File(name) => {
                return Err(Failure::usage(format!(
                    "@{name}: mv writes no file; see `zkctl export`"
                )));
            }
            Self::Unclear(text)
                if !context.is_line
                    && other_meaning(text).is_some_and(|it| it.starts_with('@')) =>
            {
                let node = context.path(text);
                return Err(Failure::usage(format!(
                    "{text}: mv takes no directory; write {node} for the node"
                )));
            }
            _ => {}
        }
        Ok(())
    }

    /// As [`sides`](Self::sides), for two subtrees of ensembles.
    pub(super) fn subtrees(
        context: &Context,
        from: &Self,
        to: &Self,
    ) -> Result<(Subtree, Subtree), Failure> {
        let from = from.subtree(context, Purpose::Copy { checks_acls: false })?;
        let to = to.subtree(context, Purpose::Target)?;
        if overlap(context, &from, &to)? { Err(Failure::usage(OVERLAP)) } else { Ok((from, to)) }
    }

    /// Connects to the ensemble.
    fn subtree(&self, context: &Context, purpose: Purpose) -> Result<Subtree, Failure> {
        let (connection, path) = match self {
            // A source does no harm unless there is such a directory: a missing node is an error.
            Self::Unclear(text)
                if !context.is_line
                    && (purpose == Purpose::Target || home::expand(text).is_dir()) =>
            {
                let other = other_meaning(text).unwrap_or_default();
                let node = context.path(text);
                return Err(Failure::usage(format!(
                    "{text}: write {other}, or {node} for the node"
                )));
            }
            Self::Here(path) | Self::Prefixed(path) | Self::Unclear(path) => {
                let client = context.client()?.clone();
                let ensemble = Ensemble { client, connection: context.connection.clone() };
                let subtree = Subtree::new(ensemble, context.path(path), purpose);
                // A login would stay in the session of the later lines.
                if !(context.is_line && subtree.may_log_in()?) {
                    return Ok(subtree);
                }
                (context.connection.clone(), subtree.root)
            }
            Self::Directory(name) => {
                let why = "only cp, mirror and diff take a directory";
                return Err(Failure::usage(format!("@{name}: {why}")));
            }
            Self::File(name) => {
                return Err(Failure::usage(format!(
                    "@{name}: a file cannot be written like this; see `zkctl export`, or write @{name}/ for a new directory"
                )));
            }
            Self::Servers(text) => {
                check_no_credentials(text)?;
                let (servers, path) = split_servers(text);
                (context.connection.at(servers), path.to_owned())
            }
            Self::Profile { name, path } => (context.connection.of_profile(name)?, path.clone()),
        };
        let client = connection.builder(connection.servers())?.connect()?;
        context.signals.close_at_exit(&client);
        Ok(Subtree::new(Ensemble { client, connection }, absolute_path("", &path), purpose))
    }
}

const OVERLAP: &str = "one of the subtrees contains the other";

#[cfg(test)]
mod tests {
    use super::Location;

    #[test]
    fn locations_are_told_apart() {
        for (text, expected) in [
            ("/a", r#"Here("/a")"#),
            ("a/b", r#"Here("a/b")"#),
            ("/a:/b", r#"Here("/a:/b")"#),
            ("zk://h1,h2:1/a", r#"Servers("zk://h1,h2:1/a")"#),
            ("h1:1,h2:2181/a", r#"Servers("h1:1,h2:2181/a")"#),
            ("h1:1,,h2:1,/a", r#"Servers("h1:1,,h2:1,/a")"#),
            ("h1:1/", r#"Servers("h1:1/")"#),
            ("./h1:1/a", r#"Here("./h1:1/a")"#),
            ("staging:/a", r#"Profile { name: "staging", path: "/a" }"#),
            ("@a.json", r#"File("a.json")"#),
            ("-", r#"File("-")"#),
            ("@new/", r#"Directory("new/")"#),
            ("@.", r#"Directory(".")"#),
            (".", r#"Here(".")"#),
            ("zk:/configs/a", r#"Prefixed("/configs/a")"#),
            ("./a", r#"Unclear("./a")"#),
            ("staging:a/b", r#"Unclear("staging:a/b")"#),
            ("a/b:c", r#"Here("a/b:c")"#),
        ] {
            assert_eq!(format!("{:?}", text.parse::<Location>().expect("any text")), expected);
        }
        for wrong in
            ["", "@", "@/", "@//", "zks:/a", "file:///a", "h1:1", "zk://h1", "zk://h1:1/a,h2:1/a"]
        {
            assert!(wrong.parse::<Location>().is_err(), "{wrong}");
        }
    }
}
