//! Where a subtree is: on this ensemble, on another one, or in a file.

use std::str::FromStr;

use super::ensemble::{Ensemble, Subtree};
use super::file::Export;
use super::tree_target::TreeTarget;
use super::{Source, Target};
use crate::context::{Context, absolute_path, split_servers};
use crate::failure::Failure;

/// `/path`, `zk://servers/path`, `host:port/path`, `profile:/path` or `@file`.
#[derive(Clone, Debug)]
pub(crate) enum Location {
    Here(String),
    Servers(String),
    Profile { name: String, path: String },
    File(String),
}

impl FromStr for Location {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.is_empty() {
            return Err("the path is empty".into());
        }
        let profile = text.split_once(":/").filter(|(name, _)| !name.contains('/'));
        Ok(match (text.strip_prefix('@'), profile) {
            (Some(file), _) => Self::File(file.to_owned()),
            _ if text == "-" => Self::File(text.to_owned()),
            (None, Some(("zk" | "zks", _))) => Self::Servers(text.to_owned()),
            (None, Some((name, path))) => {
                Self::Profile { name: name.to_owned(), path: format!("/{path}") }
            }
            (None, None) if names_servers(text) => Self::Servers(text.to_owned()),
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

impl Location {
    /// Opens the subtree for reading.
    pub(crate) fn source(&self, context: &Context) -> Result<Box<dyn Source>, Failure> {
        if let Self::File(name) = self {
            return Ok(Box::new(Export::open(context, name)?));
        }
        let (ensemble, root) = self.open(context)?;
        Ok(Box::new(Subtree { ensemble, root }))
    }

    /// Opens the subtree for writing. Nothing is written yet.
    pub(crate) fn target(&self, context: &Context) -> Result<Box<dyn Target>, Failure> {
        let (ensemble, root) = self.open(context)?;
        Ok(Box::new(TreeTarget::new(Subtree { ensemble, root })))
    }

    /// A subtree that contains its own copy would grow while it is copied.
    pub(crate) fn check_apart(&self, other: &Self, context: &Context) -> Result<(), Failure> {
        let (Self::Here(one), Self::Here(other)) = (self, other) else { return Ok(()) };
        let [one, other] =
            [one, other].map(|path| context.path(path).trim_end_matches('/').to_owned() + "/");
        match one.starts_with(&other) || other.starts_with(&one) {
            true => Err(Failure::usage("one of the subtrees contains the other")),
            false => Ok(()),
        }
    }

    /// Connects to the ensemble, and returns the path there.
    pub(crate) fn open(&self, context: &Context) -> Result<(Ensemble, String), Failure> {
        let (connection, path) = match self {
            Self::Here(path) => {
                let (client, connection) = (context.client()?.clone(), context.connection.clone());
                return Ok((Ensemble { client, connection }, context.path(path)));
            }
            Self::File(name) => {
                return Err(Failure::usage(format!(
                    "@{name}: a file cannot be written like this; see `zkctl export`"
                )));
            }
            Self::Servers(text) => {
                let (servers, path) = split_servers(text);
                (context.connection.at(servers), path)
            }
            Self::Profile { name, path } => (context.connection.of_profile(name)?, path.as_str()),
        };
        let client = connection.builder(connection.servers())?.connect()?;
        context.signals.close_at_exit(&client);
        Ok((Ensemble { client, connection }, absolute_path("", path)))
    }
}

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
            ("h1:1", r#"Servers("h1:1")"#),
            ("./h1:1/a", r#"Here("./h1:1/a")"#),
            ("staging:/a", r#"Profile { name: "staging", path: "/a" }"#),
            ("@a.json", r#"File("a.json")"#),
            ("-", r#"File("-")"#),
        ] {
            assert_eq!(format!("{:?}", text.parse::<Location>().expect("any text")), expected);
        }
    }
}
