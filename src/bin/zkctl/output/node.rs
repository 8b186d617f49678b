//! A node as a record: the JSON of `get`, `stat`, `ls`, `export` and others.

use std::fmt::{self, Display};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Serialize, Serializer};
use zookeeper_blocking::Stat;

#[derive(Serialize, Default)]
pub(crate) struct Node<'a> {
    pub(crate) path: &'a str,
    #[serde(flatten)]
    pub(crate) data: Option<Data<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) stat: Option<StatFields<'a>>,
}

/// The field `data` if it is text, and `data_b64` otherwise.
#[derive(Serialize)]
#[serde(untagged)]
pub(crate) enum Data<'a> {
    Text {
        data: &'a str,
    },
    Binary {
        #[serde(serialize_with = "as_base64")]
        data_b64: &'a [u8],
    },
}

impl<'a> From<&'a [u8]> for Data<'a> {
    fn from(data: &'a [u8]) -> Self {
        match std::str::from_utf8(data) {
            Ok(data) => Self::Text { data },
            Err(_) => Self::Binary { data_b64: data },
        }
    }
}

fn as_base64<S: Serializer>(data: &&[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&STANDARD.encode(data))
}

/// The metadata as JSON. Nothing is formatted unless it is printed: a walk has millions of nodes.
pub(crate) struct StatFields<'a>(&'a Stat);

impl<'a> From<&'a Stat> for StatFields<'a> {
    fn from(stat: &'a Stat) -> Self {
        Self(stat)
    }
}

impl Serialize for StatFields<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        StatRecord::from(self.0).serialize(serializer)
    }
}

/// Ids are hexadecimal text, because JavaScript and jq round large numbers.
#[derive(Serialize)]
struct StatRecord {
    czxid: Hex,
    mzxid: Hex,
    pzxid: Hex,
    ctime: String,
    mtime: String,
    ctime_ms: i64,
    mtime_ms: i64,
    version: i32,
    cversion: i32,
    aversion: i32,
    ephemeral_owner: Hex,
    data_length: i32,
    num_children: i32,
}

impl From<&Stat> for StatRecord {
    fn from(stat: &Stat) -> Self {
        Self {
            czxid: Hex(stat.czxid),
            mzxid: Hex(stat.mzxid),
            pzxid: Hex(stat.pzxid),
            ctime: time(stat.ctime_ms),
            mtime: time(stat.mtime_ms),
            ctime_ms: stat.ctime_ms,
            mtime_ms: stat.mtime_ms,
            version: stat.version,
            cversion: stat.cversion,
            aversion: stat.aversion,
            ephemeral_owner: Hex(stat.ephemeral_owner),
            data_length: stat.data_length,
            num_children: stat.num_children,
        }
    }
}

/// An id of a session or a transaction: `0x1000017f4ba0002`.
#[derive(Default)]
pub(crate) struct Hex(pub(crate) i64);

impl Display for Hex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:#x}", self.0)
    }
}

impl Serialize for Hex {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// Reads an id that [`Hex`] has printed, or a decimal id.
pub(crate) fn parse_id(text: &str) -> Result<i64, String> {
    let id = match text.strip_prefix("0x") {
        // A session id is negative if the id of its server is 128 or more.
        Some(hex) => u64::from_str_radix(hex, 16).map(|id| id as i64),
        None => text.parse(),
    };
    id.map_err(|_| "expected an id such as 0x1000017f4ba0002".into())
}

/// `1 node`, `2 nodes`.
pub(crate) fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Returns the beginning of the data on one line, for display.
pub(crate) fn shortened(data: &[u8]) -> String {
    let Ok(text) = std::str::from_utf8(data) else {
        return format!("({} bytes)", data.len());
    };
    let mut shown: String = text.chars().take(MAX_SHOWN_CHARS).collect();
    if shown.len() < text.len() {
        shown.push('…');
    }
    shown.escape_debug().to_string().replace("\\\"", "\"").replace("\\'", "'")
}

/// Milliseconds since the epoch as RFC 3339 in UTC.
pub(crate) fn time(ms: i64) -> String {
    // A snapshot may contain any time, and zkctl must be able to print it.
    jiff::Timestamp::from_millisecond(ms).map_or_else(|_| ms.to_string(), |time| time.to_string())
}

/// The lines of `stat`, with the names that zkCli.sh uses.
pub(crate) fn format_stat(stat: &Stat) -> String {
    format!(
        "cZxid = {:#x}\nctime = {}\nmZxid = {:#x}\nmtime = {}\npZxid = {:#x}\ncversion = {}\ndataVersion = {}\n\
         aclVersion = {}\nephemeralOwner = {:#x}\ndataLength = {}\nnumChildren = {}",
        stat.czxid,
        time(stat.ctime_ms),
        stat.mzxid,
        time(stat.mtime_ms),
        stat.pzxid,
        stat.cversion,
        stat.version,
        stat.aversion,
        stat.ephemeral_owner,
        stat.data_length,
        stat.num_children,
    )
}

/// How much of the data [`shortened`] shows.
const MAX_SHOWN_CHARS: usize = 60;
