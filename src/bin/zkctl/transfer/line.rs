//! A node as a line of an export.

use std::borrow::Cow;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Deserializer, Serialize};
use zookeeper_blocking::Acl;

use super::record::{Kind, Record, place};
use crate::acl::AclList;

/// The version of the format. Files of the first releases have none.
const FORMAT: u32 = 1;

/// A line of an export: `{"path":"/a","data":"x","acl":"world:anyone:r"}`.
///
/// Each line is a node. What is said about the whole file is in fields of the first and the last.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Line<'a> {
    path: Cow<'a, str>,
    /// `null` is a node without data.
    #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    data: Option<Option<Cow<'a, str>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    data_b64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    acl: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    container: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    ttl_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    counter: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) format: Option<u32>,
    /// If true, a line without `acl` is a node with which everybody may do everything.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) has_acls: Option<bool>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) excluded: Vec<String>,
    /// The number of nodes in the file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) count: Option<u64>,
}

/// Distinguishes a field that is `null` from one that is missing.
fn present<'de, D: Deserializer<'de>, T: Deserialize<'de>>(from: D) -> Result<Option<T>, D::Error> {
    T::deserialize(from).map(Some)
}

impl<'a> Line<'a> {
    /// Returns the line for a node whose subtree has this root.
    pub(super) fn new(root: &str, record: &'a Record) -> Self {
        let (data, data_b64) = match record.data.as_deref().map(std::str::from_utf8).transpose() {
            Ok(text) => (Some(text.map(Cow::from)), None),
            Err(_) => (None, Some(STANDARD.encode(record.bytes()))),
        };
        Self {
            path: place(root, &record.path).into(),
            data,
            data_b64,
            acl: (record.acl != [Acl::open()]).then(|| AclList::text(&record.acl)),
            container: record.kind == Kind::Container,
            ttl_ms: match record.kind {
                Kind::Ttl(ttl) => ttl.as_millis().try_into().ok(),
                _ => None,
            },
            counter: (record.counter > 0).then_some(record.counter),
            format: None,
            has_acls: None,
            excluded: Vec::new(),
            count: None,
        }
    }

    /// Marks the first line of an export.
    pub(super) fn begin(&mut self, has_acls: bool, excluded: Vec<String>) {
        (self.format, self.has_acls, self.excluded) = (Some(FORMAT), Some(has_acls), excluded);
    }

    pub(super) fn parse(text: &str) -> Result<Self, String> {
        #[derive(Deserialize)]
        struct Mark {
            format: u32,
        }
        const ONE_A_LINE: &str = "each line must be one JSON object, as `jq -c` prints them";
        if !text.trim_start().starts_with('{') {
            return Err(ONE_A_LINE.into());
        }
        let parsed = serde_json::from_str::<Self>(text);
        let format = match &parsed {
            Ok(line) => line.format,
            // A newer format may have other fields.
            Err(_) => serde_json::from_str(text).ok().map(|Mark { format }| format),
        };
        if let Some(format) = format.filter(|format| *format != FORMAT) {
            return Err(format!("this zkctl reads the format {FORMAT}, not {format}"));
        }
        parsed.map_err(|error| match error.is_eof() {
            true => format!("the line is cut off, or continues on the next; {ONE_A_LINE}"),
            false => error.to_string().replace(" at line 1 column ", " at column "),
        })
    }

    /// Returns the node, with its path as it is in the file.
    pub(super) fn into_record(self) -> Result<Record, String> {
        let mut record = Record::new(self.path.into_owned());
        record.has_data = self.data.is_some() || self.data_b64.is_some();
        record.data = match (self.data.flatten(), self.data_b64) {
            (Some(data), None) => Some(data.into_owned().into_bytes()),
            (None, Some(data)) => {
                Some(STANDARD.decode(data).map_err(|error| format!("data_b64: {error}"))?)
            }
            (None, None) => None,
            (Some(_), Some(_)) => return Err("there are both data and data_b64".into()),
        };
        if let Some(acl) = self.acl {
            (record.acl, record.has_acl) = (acl.parse::<AclList>()?.into_entries(), true);
        }
        record.kind = match self.ttl_ms {
            Some(ttl) => Kind::Ttl(Duration::from_millis(ttl)),
            None if self.container => Kind::Container,
            None => Kind::Persistent,
        };
        record.counter = self.counter.unwrap_or(0);
        match i32::try_from(record.counter) {
            Ok(_) => Ok(record),
            Err(_) => Err(format!("a counter is at most {}", i32::MAX)),
        }
    }
}

#[cfg(test)]
mod tests {
    use zookeeper_blocking::Permissions;

    use super::*;

    #[test]
    fn nodes_come_back_from_their_lines() {
        let two = vec![Acl::read_open(), Acl::ip("::1", Permissions::ALL)];
        for (data, acl, kind, line) in [
            (None, vec![Acl::open()], Kind::Persistent, r#"{"path":"/r/a","data":null}"#),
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
            let record = Record { data, acl, kind, ..Record::new("/a".into()) };
            assert_eq!(serde_json::to_string(&Line::new("/r", &record)).unwrap(), line);
            let read = Line::parse(line).unwrap().into_record().unwrap();
            assert_eq!((read.path.as_str(), read.data), ("/r/a", record.data));
            assert_eq!((read.acl, read.kind, read.has_data), (record.acl, record.kind, true));
        }
    }
}
