//! A node with all that is needed to create it again, and its form in a file.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use zookeeper_blocking::{Acl, CreateMode, op};

use crate::acl::AclList;

/// A node of a subtree.
#[derive(Debug)]
pub(crate) struct Record {
    /// The path below the root of the subtree, such as `/a/b`. It is empty for the root itself.
    pub(crate) path: String,
    /// Nodes without data differ from those with empty data, though only Java programs see that.
    pub(crate) data: Option<Vec<u8>>,
    pub(crate) acl: Vec<Acl>,
    pub(crate) kind: Kind,
    pub(crate) has_children: bool,
}

/// Servers do not report which nodes are containers or have a TTL, so an export never has these
/// kinds. A file that was written by hand may.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Persistent,
    Container,
    Ttl(Duration),
}

impl Record {
    /// Returns the data. None and empty data are the same here, as they are for most users.
    pub(crate) fn bytes(&self) -> &[u8] {
        self.data.as_deref().unwrap_or_default()
    }

    /// Creates the node below another root.
    pub(crate) fn create(self, root: &str) -> op::Create<'static> {
        let create = op::Create::new(place(root, &self.path)).acl(self.acl);
        let create = match self.data {
            Some(data) => create.data(data),
            None => create.null_data(),
        };
        match self.kind {
            Kind::Persistent => create,
            Kind::Container => create.mode(CreateMode::Container),
            Kind::Ttl(ttl) => create.ttl(ttl),
        }
    }
}

/// The order of a walk: a node, everything below it, and then its next sibling.
pub(crate) fn order(one: &str, other: &str) -> Ordering {
    one.split('/').cmp(other.split('/'))
}

/// Whether a node is somewhere below another one.
pub(crate) fn is_below(path: &str, other: &str) -> bool {
    path.strip_prefix(other).is_some_and(|rest| rest.starts_with('/'))
}

/// Returns the path of a record below another root.
pub(crate) fn place(root: &str, path: &str) -> String {
    match (root, path) {
        (root, "") => root.to_owned(),
        ("/", path) => path.to_owned(),
        (root, path) => format!("{root}{path}"),
    }
}

/// A line of an export: `{"path":"/a","data":"x","acl":"world:anyone:r"}`.
///
/// Binary data is in `data_b64`; without both, the node has none. Without `acl`, everybody may do
/// everything.
#[derive(Serialize, Deserialize)]
pub(crate) struct Line<'a> {
    pub(crate) path: Cow<'a, str>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    data: Option<Cow<'a, str>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    data_b64: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    acl: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    container: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ttl_ms: Option<u64>,
}

impl<'a> Line<'a> {
    /// Returns the line for a node whose subtree has this root.
    pub(crate) fn new(root: &str, record: &'a Record) -> Self {
        let text = record.data.as_deref().map(std::str::from_utf8);
        let is_open = record.acl == [Acl::open()];
        Self {
            path: place(root, &record.path).into(),
            data: text.and_then(Result::ok).map(Cow::from),
            data_b64: match (&record.data, text) {
                (Some(data), Some(Err(_))) => Some(STANDARD.encode(data)),
                _ => None,
            },
            acl: (!is_open).then(|| AclList::text(&record.acl)),
            container: record.kind == Kind::Container,
            ttl_ms: match record.kind {
                Kind::Ttl(ttl) => ttl.as_millis().try_into().ok(),
                _ => None,
            },
        }
    }

    /// Returns the node, with its path as it is in the file.
    pub(crate) fn into_record(self) -> Result<Record, String> {
        let data = match (self.data, self.data_b64) {
            (Some(data), None) => Some(data.into_owned().into_bytes()),
            (None, Some(data)) => Some(STANDARD.decode(data).map_err(|error| error.to_string())?),
            (None, None) => None,
            (Some(_), Some(_)) => return Err("there are both data and data_b64".into()),
        };
        let acl = match self.acl {
            Some(acl) => acl.parse::<AclList>()?.into_entries(),
            None => vec![Acl::open()],
        };
        let kind = match self.ttl_ms {
            Some(ttl) => Kind::Ttl(Duration::from_millis(ttl)),
            None if self.container => Kind::Container,
            None => Kind::Persistent,
        };
        Ok(Record { path: self.path.into_owned(), data, acl, kind, has_children: false })
    }
}

#[cfg(test)]
mod tests {
    use zookeeper_blocking::Permissions;

    use super::*;

    #[test]
    fn records_are_in_the_order_of_a_walk() {
        let in_order = ["", "/a", "/a/b", "/a/b/c", "/a/d", "/a!", "/a-b", "/b"];
        for pair in in_order.windows(2) {
            assert_eq!(order(pair[0], pair[1]), Ordering::Less, "{pair:?}");
        }
    }

    #[test]
    fn nodes_come_back_from_their_lines() {
        let two = vec![Acl::read_open(), Acl::ip("::1", Permissions::ALL)];
        for (data, acl, kind, line) in [
            (None, vec![Acl::open()], Kind::Persistent, r#"{"path":"/r/a"}"#),
            (
                Some("".into()),
                vec![Acl::open()],
                Kind::Container,
                r#"{"path":"/r/a","data":"","container":true}"#,
            ),
            (
                Some(b"\xff\0".to_vec()),
                two,
                Kind::Ttl(Duration::from_secs(2)),
                r#"{"path":"/r/a","data_b64":"/wA=","acl":"world:anyone:r,ip:::1:cdrwa","ttl_ms":2000}"#,
            ),
        ] {
            let record = Record { path: "/a".into(), data, acl, kind, has_children: false };
            assert_eq!(serde_json::to_string(&Line::new("/r", &record)).unwrap(), line);
            let read = serde_json::from_str::<Line<'_>>(line).unwrap().into_record().unwrap();
            assert_eq!((read.path.as_str(), read.data), ("/r/a", record.data));
            assert_eq!((read.acl, read.kind), (record.acl, record.kind));
        }
    }
}
