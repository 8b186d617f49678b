//! A node as a line of an export.

use std::borrow::Cow;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use zookeeper_blocking::Acl;

use super::record::{Kind, Record, place};
use crate::acl::AclList;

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
        let has_acl = self.acl.is_some();
        let acl = match self.acl {
            Some(acl) => acl.parse::<AclList>()?.into_entries(),
            None => vec![Acl::open()],
        };
        let kind = match self.ttl_ms {
            Some(ttl) => Kind::Ttl(Duration::from_millis(ttl)),
            None if self.container => Kind::Container,
            None => Kind::Persistent,
        };
        Ok(Record {
            has_data: data.is_some(),
            has_acl,
            data,
            acl,
            kind,
            ..Record::new(self.path.into_owned())
        })
    }
}
