//! A node as a line of an export.

use std::borrow::Cow;
use std::fmt;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::de::{self, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use zookeeper_blocking::Acl;

use crate::nodes::acl::{AclList, check_acl};
use crate::transfer::exclude::{Exclude, MAX_EXCLUDES, Reach};
use crate::transfer::nodes_in_doubt::NodesInDoubt;
use crate::transfer::record::{NodeKind, Origin, Record, place};
use crate::transfer::side::Purpose;

/// The version of the format. Files of the first releases have none.
const FORMAT: u32 = 1;
/// The largest data whose line stays below the limit of a line, also in base64.
pub(in crate::transfer) const MAX_DATA: usize = 90 << 20;

/// A parsed value takes up to a hundred times the memory of its text.
const MAX_VALUES: usize = 2_000_000;

/// A line of an export: `{"path":"/a","data":"x","acl":"world:anyone:r"}`.
///
/// Each line is a node. What is said about the whole export is in fields of its first and its last
/// line. A file may have several exports below one root, and further fields, which are ignored.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::transfer) struct Line<'a> {
    path: Cow<'a, str>,
    /// `null` is a node without data.
    #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    data: Option<Option<Cow<'a, str>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    data_b64: Option<String>,
    #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    acl: Option<Option<String>>,
    /// The node really has this ACL, though it looks like a mistake.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    unchecked_acl: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    container: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    ttl_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    counter: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) format: Option<u32>,
    /// If true, a line without `acl` is a node with which everybody may do everything, unless a
    /// line above it has `inherit_acl`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) has_acls: Option<bool>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    excluded: Vec<String>,
    /// The number of nodes in the file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) count: Option<u64>,
    /// If true, a line below this one that has no `acl` has its parent's ACL.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(in crate::transfer) inherit_acl: bool,
    /// How many nodes show another moment than the others, and the first of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) in_doubt: Option<u64>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) in_doubt_paths: Vec<String>,
}

/// The fields of [`Line`].
const FIELDS: [&str; 15] = [
    "path",
    "data",
    "data_b64",
    "acl",
    "unchecked_acl",
    "container",
    "ttl_ms",
    "counter",
    "format",
    "has_acls",
    "excluded",
    "count",
    "inherit_acl",
    "in_doubt",
    "in_doubt_paths",
];
/// What people write for some of them, without capitals and underscores.
const SYNONYMS: [(&str, &str); 3] = [("value", "data"), ("database64", "data"), ("ttl", "ttl_ms")];

/// Distinguishes a field that is `null` from one that is missing.
fn present<'de, D: Deserializer<'de>, T: Deserialize<'de>>(from: D) -> Result<Option<T>, D::Error> {
    T::deserialize(from).map(Some)
}

impl<'a> Line<'a> {
    /// Returns the line for a node whose subtree has this root.
    pub(in crate::transfer) fn new(root: &str, record: &'a Record) -> Self {
        let (data, data_b64) = match record.data.as_deref().map(std::str::from_utf8).transpose() {
            Ok(text) if text.is_none_or(fits_as_text) => (Some(text.map(Cow::from)), None),
            _ => (None, Some(STANDARD.encode(record.bytes()))),
        };
        let is_open = record.acl == [Acl::open()];
        Self {
            path: place(root, &record.path).into(),
            data,
            data_b64,
            acl: if is_open { None } else { Some(Some(AclList::text(&record.acl))) },
            unchecked_acl: check_acl(&record.acl).is_err(),
            container: record.kind == NodeKind::Container,
            ttl_ms: match record.kind {
                NodeKind::Ttl(ttl) => ttl.as_millis().try_into().ok(),
                _ => None,
            },
            counter: if record.counter == 0 { None } else { Some(record.counter) },
            format: None,
            has_acls: None,
            excluded: Vec::new(),
            count: None,
            inherit_acl: false,
            in_doubt: None,
            in_doubt_paths: Vec::new(),
        }
    }

    /// Marks the first line of an export.
    pub(in crate::transfer) fn begin(
        &mut self,
        has_acls: bool,
        excludes: impl Iterator<Item = Exclude>,
    ) {
        self.format = Some(FORMAT);
        self.has_acls = Some(has_acls);
        self.excluded = excludes.filter_map(|exclude| exclude.text().map(Into::into)).collect();
    }

    /// Marks the last line of an export that has all nodes.
    pub(in crate::transfer) fn end(&mut self, count: u64, in_doubt: NodesInDoubt) {
        self.count = Some(count);
        self.in_doubt = Some(in_doubt.count).filter(|count| *count > 0);
        self.in_doubt_paths = in_doubt.paths;
    }

    /// For an open node that would otherwise inherit its parent's ACL.
    pub(in crate::transfer) fn state_open_acl(&mut self) {
        self.acl = Some(Some(Acl::open().to_string()));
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
        if text.len() > MAX_VALUES && count_values(text) > MAX_VALUES {
            return Err(format!("a line may have at most {MAX_VALUES} JSON values"));
        }
        let parsed = match serde_json::from_str::<Self>(text) {
            Err(error) if error.to_string().starts_with("unknown field") => {
                Self::parse_known_fields(text)
            }
            parsed => parsed,
        };
        let format = match &parsed {
            Ok(line) => line.format,
            // A newer format may have other fields.
            Err(_) => serde_json::from_str(text).ok().map(|Mark { format }| format),
        };
        if let Some(format) = format.filter(|format| *format != FORMAT) {
            return Err(format!("this zkctl reads the format {FORMAT}, not {format}"));
        }
        match parsed {
            Ok(line) => Ok(line),
            Err(error) if error.is_eof() => {
                Err(format!("the line is cut off, or continues on the next; {ONE_A_LINE}"))
            }
            Err(error) => Err(error.to_string().replace(" at line 1 column ", " at column ")),
        }
    }

    /// The slow way, for a line with further fields. A misspelt field stays, and is refused.
    fn parse_known_fields(text: &str) -> serde_json::Result<Self> {
        let mut fields = serde_json::Deserializer::from_str(text);
        let mut fields =
            fields.deserialize_map(FieldsVisitor).and_then(|it| fields.end().map(|()| it))?;
        let has_data = fields.contains_key("data") || fields.contains_key("data_b64");
        let has =
            |field: &str| fields.contains_key(field) || (has_data && field.starts_with("data"));
        let missing: Vec<&str> = FIELDS.into_iter().filter(|field| !has(field)).collect();
        fields.retain(|name, _| {
            FIELDS.contains(&name.as_str()) || missing.iter().any(|field| resembles(name, field))
        });
        serde_json::from_value(fields.into())
    }

    /// Returns the node, with its path as it is in the file. Without `acl`, the origin of its ACL
    /// is unknown: it depends on the first line of its export.
    pub(super) fn into_record(self, purpose: Purpose) -> Result<Record, String> {
        let if_missing = if purpose.is_exact() { Origin::Stated } else { Origin::Omitted };
        let mut record = Record::new(self.path.into_owned());
        let has_data = self.data.is_some() || self.data_b64.is_some();
        record.data_origin = if has_data { Origin::Stated } else { if_missing };
        record.data = match (self.data.flatten(), self.data_b64) {
            (Some(data), None) => Some(data.into_owned().into_bytes()),
            (None, Some(data)) => {
                Some(STANDARD.decode(data).map_err(|error| format!("data_b64: {error}"))?)
            }
            (None, None) => None,
            (Some(_), Some(_)) => return Err("there are both data and data_b64".into()),
        };
        if let Some(acl) = self.acl.map(Option::unwrap_or_default) {
            record.acl_origin = Origin::Stated;
            if !acl.is_empty() {
                record.acl = acl.parse::<AclList>()?.into_entries();
            } else if !purpose.is_exact() {
                record.acl_origin = Origin::Empty;
            }
        }
        if !self.unchecked_acl && purpose.checks_acls() {
            let advice = r#"if it is right, add "unchecked_acl":true; --exact takes it as it is"#;
            check_acl(&record.acl).map_err(|why| format!("{why}; {advice}"))?;
        }
        if self.excluded.len() > MAX_EXCLUDES {
            return Err(format!("excluded: there may be at most {MAX_EXCLUDES} patterns"));
        }
        for text in &self.excluded {
            record.excludes.extend(Exclude::parse(text).map_err(|why| format!("excluded: {why}"))?);
        }
        // A line that matches was added, or belongs to another export in the file.
        for exclude in &mut record.excludes {
            exclude.reach = Reach::Missing;
        }
        record.kind = match self.ttl_ms {
            Some(ttl) => NodeKind::Ttl(Duration::from_millis(ttl)),
            None if self.container => NodeKind::Container,
            None => NodeKind::Persistent,
        };
        record.counter = self.counter.unwrap_or(0);
        if i32::try_from(record.counter).is_err() {
            return Err(format!("a counter is at most {}", i32::MAX));
        }
        Ok(record)
    }
}

/// Collects the fields of a line, and refuses a known field that occurs twice.
struct FieldsVisitor;

impl<'de> Visitor<'de> for FieldsVisitor {
    type Value = serde_json::Map<String, serde_json::Value>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut fields = Self::Value::new();
        while let Some((name, value)) = map.next_entry::<String, _>()? {
            let known = FIELDS.into_iter().find(|field| *field == name);
            if let (Some(_), Some(field)) = (fields.insert(name, value), known) {
                return Err(de::Error::duplicate_field(field));
            }
        }
        Ok(fields)
    }
}

/// Counts the elements of all arrays and objects in a JSON text, without parsing it.
fn count_values(text: &str) -> usize {
    let mut count = 0;
    let mut is_in_string = false;
    let mut bytes = text.bytes();
    while let Some(byte) = bytes.next() {
        match byte {
            b'\\' => _ = bytes.next(),
            b'"' => is_in_string = !is_in_string,
            b',' | b'[' | b'{' if !is_in_string => count += 1,
            _ => {}
        }
    }
    count
}

/// JSON needs up to six bytes for a character that it escapes.
fn fits_as_text(text: &str) -> bool {
    let is_escaped = |byte: &u8| matches!(byte, ..0x20 | b'"' | b'\\');
    text.len() <= MAX_DATA / 6
        || text.len() + 5 * text.bytes().filter(is_escaped).count() <= MAX_DATA
}

/// Whether a name is the name of a field but for one typo, its capitals and its underscores.
fn resembles(name: &str, field: &str) -> bool {
    let plain = |name: &str| name.to_lowercase().replace(['_', '-', ' '], "");
    let name = plain(name);
    SYNONYMS.contains(&(name.as_str(), field))
        || (name.len() <= field.len() + 1 && strsim::osa_distance(&name, &plain(field)) <= 1)
}

#[cfg(test)]
mod tests {
    use zookeeper_blocking::Permissions;

    use super::*;

    #[test]
    fn nodes_come_back_from_their_lines() {
        let two = vec![Acl::read_open(), Acl::ip("::1", Permissions::ALL)];
        for (data, acl, kind, line) in [
            (None, vec![Acl::open()], NodeKind::Persistent, r#"{"path":"/r/a","data":null}"#),
            (
                Some("".into()),
                vec![Acl::open()],
                NodeKind::Container,
                r#"{"path":"/r/a","data":"","container":true}"#,
            ),
            (
                Some(b"\xff\0".to_vec()),
                two,
                NodeKind::Ttl(Duration::from_secs(2)),
                r#"{"path":"/r/a","data_b64":"/wA=","acl":"world:anyone:r,ip:::1:cdrwa","ttl_ms":2000}"#,
            ),
        ] {
            let record = Record { data, acl, kind, ..Record::new("/a".into()) };
            assert_eq!(serde_json::to_string(&Line::new("/r", &record)).unwrap(), line);
            let read = Line::parse(line)
                .unwrap()
                .into_record(Purpose::Copy { checks_acls: true })
                .unwrap();
            assert_eq!((read.path.as_str(), read.data), ("/r/a", record.data));
            assert_eq!((read.acl, read.kind), (record.acl, record.kind));
            assert_eq!(read.data_origin, Origin::Stated);
        }
    }

    #[test]
    fn further_fields_are_ignored_unless_they_look_misspelt() {
        for (fields, is_accepted) in [
            (r#""comment":"x""#, true),
            (r#""stat":{"version":1},"owner":"me""#, true),
            (r#""data":"x","date":"today","value":1"#, true),
            (r#""date":"x""#, false),
            (r#""Data":"x""#, false),
            (r#""value":"x""#, false),
            (r#""dataB64":"eA==""#, false),
            (r#""comment":"x","acls":"world:anyone:r""#, false),
            (r#""ttl":1000"#, false),
            (r#""contianer":true"#, false),
        ] {
            let line = Line::parse(&format!(r#"{{"path":"/a",{fields}}}"#));
            assert_eq!(line.is_ok(), is_accepted, "{fields}");
        }
    }

    #[test]
    fn text_whose_escapes_would_make_the_line_too_long_is_base64() {
        let record = Record { data: Some(vec![0; 16 << 20]), ..Record::new("/a".into()) };
        assert!(Line::new("/", &record).data_b64.is_some());
        const { assert!(MAX_DATA / 3 * 4 + (1 << 20) < crate::text::lines::MAX_LINE) };
    }

    #[test]
    fn values_of_a_line_are_limited_but_not_the_commas_of_its_data() {
        let values = "0,".repeat(MAX_VALUES);
        let error = Line::parse(&format!(r#"{{"path":"/a","more":[{values}0]}}"#)).err();
        assert_eq!(error.unwrap(), "a line may have at most 2000000 JSON values");
        assert!(Line::parse(&format!(r#"{{"path":"/a","data":"\"{values}"}}"#)).is_ok());
    }

    #[test]
    fn list_of_fields_is_complete() {
        let error = serde_json::from_str::<Line<'_>>(r#"{"x":1}"#).err().unwrap().to_string();
        let known: Vec<&str> = error.split('`').skip(3).step_by(2).collect();
        assert_eq!(known, FIELDS);
    }
}
