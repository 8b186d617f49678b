//! `ServiceInstance`: the record of an instance, in Curator's JSON.
//!
//! ```text
//! {"name":"mail","id":"7c4…","address":"h7","port":25,"sslPort":null,"payload":null,
//!  "registrationTimeUTC":1586597630241,"serviceType":"DYNAMIC","uriSpec":null}
//! ```
//!
//! The record is written as Jackson writes it: on one line, and in this order. A disabled instance
//! also has `"enabled":false` at the end. As in Curator, the reader accepts the members in any
//! order, and ignores unknown members.
//!
//! Source: Curator 5 `ServiceInstance`, `details/JsonInstanceSerializer`.

use std::borrow::Cow;
use std::fmt::Write as _;
use std::time::{SystemTime, UNIX_EPOCH};

use crate::path;
use crate::proto::stat::Stat;
use crate::recipes::common::json::{self, Value};
use crate::recipes::common::name_style::NameStyle;

/// The record of one instance of a service: its name, id, address, ports and payload.
///
/// A service builds one to register with a [`Discovery`](super::Discovery), and its clients get one
/// for each instance that they look up.
///
/// ```
/// use zookeeper_blocking::recipes::discovery::ServiceInstance;
///
/// let instance = ServiceInstance::new("mail").address("h7.example").port(25);
/// assert_eq!((instance.name.as_str(), instance.port), ("mail", Some(25)));
/// ```
///
/// # Records of other programs
/// Records are read as leniently as Curator reads them: numbers may be quoted or have fractions,
/// and unknown fields are ignored. These cases differ:
///
/// * A port outside 0 to 65535, such as Druid's -1, is `None`.
/// * A missing name or id is taken from the node's path. If such a record has no address either, it
///   is skipped: Curator lists every JSON object, even of another registry's format.
/// * `"enabled": null` leaves the instance enabled.
/// * A record in UTF-32 is skipped.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServiceInstance {
    /// The name of the service.
    pub name: String,
    /// Unique among the instances of the service. Random unless it is set.
    pub id: String,
    /// The host name or address. Empty if there is none.
    pub address: String,
    /// The port.
    pub port: Option<u16>,
    /// The port of the same service with TLS.
    pub ssl_port: Option<u16>,
    /// Any other data: the text of a JSON value. For Java clients, the value names its Java class
    /// in the field `@class`.
    pub payload: Option<String>,
    /// When the instance was registered, in milliseconds since the Unix epoch, by the clock of its
    /// process. 0 unless it is set. Informational only.
    pub registered_ms: i64,
    /// How long its node lives.
    pub kind: ServiceKind,
    /// How Java builds a URI from the instance: the text of a JSON value.
    pub uri_spec: Option<String>,
    /// Whether the instance may be used. A [`Picker`](super::Picker) skips disabled instances.
    pub enabled: bool,
    registration: RegistrationZxid,
}

/// The transaction that registered an instance, if the instance was read from a node. It is no part
/// of the record, so it does not count in comparisons.
#[derive(Clone, Copy, Debug, Eq)]
struct RegistrationZxid(Option<i64>);

impl PartialEq for RegistrationZxid {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

/// How long the node of an instance lives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ServiceKind {
    /// Until the process ends: an ephemeral node. The default.
    #[default]
    Dynamic,
    /// Like `Dynamic`, with a number in the name of the node. Can be read, but not registered.
    DynamicSequential,
    /// Until it is unregistered or deleted: a persistent node. Dropping its
    /// [`Registration`](super::Registration) deletes the node too.
    Permanent,
    /// The same as `Permanent`. Curator treats the two kinds alike too.
    Static,
}

impl ServiceInstance {
    /// Creates an instance of the service `name`, with a random id.
    pub fn new(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            id: NameStyle::Kazoo.unique_name(""),
            address: String::new(),
            port: None,
            ssl_port: None,
            payload: None,
            registered_ms: 0,
            kind: ServiceKind::Dynamic,
            uri_spec: None,
            enabled: true,
            registration: RegistrationZxid(None),
        }
    }

    /// Sets the id, which must be a legal name of a node and unique within the service. With a
    /// fixed id, Curator notices a restart only if you also set [`registered`](Self::registered).
    pub fn id(mut self, id: impl Into<String>) -> Self {
        self.id = id.into();
        self
    }

    /// Sets the host.
    pub fn address(mut self, address: impl Into<String>) -> Self {
        self.address = address.into();
        self
    }

    /// Sets the port.
    pub fn port(mut self, port: u16) -> Self {
        self.port = Some(port);
        self
    }

    /// Sets the port of the same service with TLS.
    pub fn ssl_port(mut self, port: u16) -> Self {
        self.ssl_port = Some(port);
        self
    }

    /// Sets the payload: the text of a JSON value.
    ///
    /// If Java's consumers name a class for payloads, as Spring Cloud does, the payload must name
    /// that class in `@class`. Otherwise their `queryForInstances` fails for the whole service.
    pub fn payload(mut self, json: impl Into<String>) -> Self {
        self.payload = Some(json.into());
        self
    }

    /// Sets the time of the registration: usually the current time.
    pub fn registered(mut self, time: SystemTime) -> Self {
        let since_epoch = time.duration_since(UNIX_EPOCH).unwrap_or_default();
        self.registered_ms = i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX);
        self
    }

    /// Sets how long the node lives.
    pub fn kind(mut self, kind: ServiceKind) -> Self {
        self.kind = kind;
        self
    }

    /// Sets how Java builds a URI: the text of a JSON value.
    pub fn uri_spec(mut self, json: impl Into<String>) -> Self {
        self.uri_spec = Some(json.into());
        self
    }

    /// Sets whether the instance may be used.
    pub fn enabled(mut self, enabled: bool) -> Self {
        self.enabled = enabled;
        self
    }

    /// Whether the records are equal apart from their payloads, and not known to be from different
    /// registrations. A running instance may publish its load or position in the payload.
    pub(super) fn is_same_registration(&self, other: &Self) -> bool {
        self.registration.0.zip(other.registration.0).is_none_or(|(own, other)| own == other)
            && self.without_payload() == other.without_payload()
    }

    fn without_payload(&self) -> impl PartialEq {
        let Self {
            name, id, address, port, ssl_port, registered_ms, kind, uri_spec, enabled, ..
        } = self;
        (name, id, address, port, ssl_port, registered_ms, kind, uri_spec, enabled)
    }

    /// Whether both instances were read from nodes, and this instance was registered first.
    pub(super) fn is_older_than(&self, other: &Self) -> bool {
        self.registration.0.zip(other.registration.0).is_some_and(|(own, other)| own < other)
    }

    /// Returns the record as JSON. Fails if the payload or the `uri_spec` is not JSON.
    pub(crate) fn encode(&self) -> Result<String, &'static str> {
        let mut text = String::from("{\"name\":");
        json::write_text(&self.name, &mut text);
        text.push_str(",\"id\":");
        json::write_text(&self.id, &mut text);
        text.push_str(",\"address\":");
        json::write_text(&self.address, &mut text);
        for (name, port) in [("port", self.port), ("sslPort", self.ssl_port)] {
            let port = port.map_or_else(|| NULL.to_owned(), |port| port.to_string());
            // Writing to a String cannot fail.
            let _ = write!(text, ",\"{name}\":{port}");
        }
        let payload = self.payload.as_deref().unwrap_or(NULL);
        let uri_spec = self.uri_spec.as_deref().unwrap_or(NULL);
        for (value, why) in
            [(payload, "the payload is not JSON"), (uri_spec, "the uri_spec is not JSON")]
        {
            if !json::is_value(value) {
                return Err(why);
            }
        }
        let registered = self.registered_ms;
        let kind = self.kind.wire_name();
        let _ = write!(
            text,
            ",\"payload\":{payload},\"registrationTimeUTC\":{registered},\"serviceType\":\"{kind}\",\"uriSpec\":{uri_spec}"
        );
        if !self.enabled {
            text.push_str(",\"enabled\":false");
        }
        text.push('}');
        Ok(text)
    }

    /// Parses the record of the node at `path`. Returns `None` if `data` is not the record of an
    /// instance.
    pub(crate) fn decode(path: &str, data: &[u8], stat: &Stat) -> Option<Self> {
        let instance = Self::parse(path, decode_text(data)?.trim_start_matches('\u{feff}'))?;
        // After a crash, a provider takes its persistent node over with a write. But if the record
        // has a payload, a write more likely updates that.
        let is_write_a_restart = !stat.is_ephemeral() && instance.payload.is_none();
        let zxid = if is_write_a_restart { stat.mzxid } else { stat.czxid };
        Some(Self { registration: RegistrationZxid(Some(zxid)), ..instance })
    }

    fn parse(path: &str, text: &str) -> Option<Self> {
        // Jackson ignores what follows the object.
        let (members, _) = json::parse_first_object(text)?;
        // If two members have the same name, the last counts, as in Jackson. A `null` counts as a
        // missing member.
        let find = |name| {
            let known = members.iter().rev().find(|(known, _)| known == name).map(|(_, it)| it);
            known.filter(|value| **value != Value::Other(NULL))
        };
        let text = |name| match find(name) {
            None => Some(None),
            Some(value) => value.scalar().map(Some),
        };
        let number = |name| match text(name)?.map(str::trim) {
            None | Some("" | NULL) => Some(None),
            Some(number) => parse_integer(number).map(Some),
        };
        let port = |name| Some(number(name)?.and_then(|port| u16::try_from(port).ok()));
        let raw = |name| {
            find(name).map(|value| match value {
                Value::Other(raw) => (*raw).to_owned(),
                Value::Text(text) => {
                    let mut raw = String::new();
                    json::write_text(text, &mut raw);
                    raw
                }
            })
        };
        let name = text("name")?;
        let id = text("id")?;
        let address = text("address")?;
        if address.is_none() && (name.is_none() || id.is_none()) {
            return None;
        }
        Some(Self {
            name: name.or_else(|| path::parent(path).map(path::name))?.to_owned(),
            id: id.unwrap_or_else(|| path::name(path)).to_owned(),
            address: address.unwrap_or_default().to_owned(),
            port: port("port")?,
            ssl_port: port("sslPort")?,
            payload: raw("payload"),
            registered_ms: number("registrationTimeUTC")?.unwrap_or(0),
            kind: match text("serviceType")? {
                None => ServiceKind::Dynamic,
                Some(word) => ServiceKind::from_wire_name(word.trim())?,
            },
            uri_spec: raw("uriSpec"),
            enabled: !text("enabled").flatten().is_some_and(is_false),
            registration: RegistrationZxid(None),
        })
    }
}

/// Parses a number, and drops its fraction.
fn parse_integer(text: &str) -> Option<i64> {
    text.parse().ok().or_else(|| text.parse::<f64>().ok().map(|number| number as i64))
}

/// Whether Jackson reads this string or literal as `false`.
fn is_false(text: &str) -> bool {
    matches!(text.trim(), "false" | "False" | "FALSE" | "0" | "-0" | "" | NULL)
}

impl ServiceKind {
    /// In the order of Curator's enum. Jackson also accepts the index of a kind.
    const ALL: [Self; 4] = [Self::Dynamic, Self::Static, Self::Permanent, Self::DynamicSequential];

    /// Returns Curator's name for this kind.
    fn wire_name(self) -> &'static str {
        match self {
            Self::Dynamic => "DYNAMIC",
            Self::DynamicSequential => "DYNAMIC_SEQUENTIAL",
            Self::Permanent => "PERMANENT",
            Self::Static => "STATIC",
        }
    }

    fn from_wire_name(word: &str) -> Option<Self> {
        match word.parse::<usize>() {
            Ok(index) => Self::ALL.get(index).copied(),
            Err(_) => Self::ALL.into_iter().find(|kind| kind.wire_name() == word),
        }
    }
}

const NULL: &str = "null";

/// Decodes a record as Jackson does: as UTF-16 if it has that byte order mark, or if its first
/// character has a zero byte, and otherwise as UTF-8.
fn decode_text(data: &[u8]) -> Option<Cow<'_, str>> {
    let decode_unit = match data {
        [0xfe, 0xff, ..] | [0, ..] => u16::from_be_bytes,
        [0xff, 0xfe, ..] | [_, 0, ..] => u16::from_le_bytes,
        _ => return std::str::from_utf8(data).ok().map(Cow::Borrowed),
    };
    let units = data.as_chunks::<2>().0.iter().copied().map(decode_unit);
    char::decode_utf16(units).collect::<Result<String, _>>().ok().map(Cow::Owned)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// As Spring Cloud registers it with Curator, but for the spaces of this page.
    const SPRING: &str = concat!(
        r#"{"name":"x","id":"7c4","address":"h","port":8004,"sslPort":null,"#,
        r#""payload":{"@class":"org.springframework.cloud.zookeeper.discovery.ZookeeperInstance","#,
        r#""id":"x:8004","name":"x","metadata":{"k":"v"}},"#,
        r#""registrationTimeUTC":1586597630241,"serviceType":"DYNAMIC","#,
        r#""uriSpec":{"parts":[{"value":"scheme","variable":true},{"value":"://","variable":false},"#,
        r#"{"value":"address","variable":true},{"value":":","variable":false},"#,
        r#"{"value":"port","variable":true}]}}"#,
    );

    fn decode(data: &[u8]) -> Option<ServiceInstance> {
        ServiceInstance::decode("/services/mail/node", data, &Stat::default())
    }

    fn mail() -> ServiceInstance {
        let mut instance = ServiceInstance::new("mail").id("7c4").address("h7").port(25);
        instance.registered_ms = 1_586_597_630_241;
        instance
    }

    #[test]
    fn record_may_have_a_byte_order_mark_or_be_utf_16() {
        let expected = decode(SPRING.as_bytes()).expect("a record");
        for text in [SPRING.to_owned(), format!("\u{feff}{SPRING}")] {
            let little = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
            let big = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
            for data in [text.into_bytes(), little, big] {
                assert_eq!(decode(&data).as_ref(), Some(&expected), "{data:?}");
            }
        }
    }

    #[test]
    fn record_of_curator_is_read_and_written_byte_by_byte() {
        let read = decode(SPRING.as_bytes()).expect("sound");
        assert_eq!((read.name.as_str(), read.id.as_str()), ("x", "7c4"));
        assert_eq!((read.address.as_str(), read.port, read.ssl_port), ("h", Some(8004), None));
        assert!(read.payload.as_deref().is_some_and(|json| json.starts_with("{\"@class\":")));
        assert_eq!((read.registered_ms, read.kind), (1_586_597_630_241, ServiceKind::Dynamic));
        assert!(read.enabled && read.uri_spec.is_some());
        assert_eq!(read.encode().as_deref(), Ok(SPRING));
    }

    #[test]
    fn fields_are_written_in_curators_order() {
        let text = concat!(
            r#"{"name":"mail","id":"7c4","address":"h7","port":25,"sslPort":null,"payload":null,"#,
            r#""registrationTimeUTC":1586597630241,"serviceType":"DYNAMIC","uriSpec":null}"#
        );
        assert_eq!(mail().encode().as_deref(), Ok(text));
        let off = mail().enabled(false).encode().expect("sound");
        assert!(off.ends_with(r#""uriSpec":null,"enabled":false}"#), "{off}");
        assert_eq!(decode(off.as_bytes()), Some(mail().enabled(false)));
    }

    #[test]
    fn name_and_id_are_enough_and_unknown_members_are_ignored() {
        let read = decode(br#"{ "id": "1", "more": [{}], "name": "mail" }"#);
        let read = read.expect("sound");
        assert_eq!((read.address.as_str(), read.port, read.kind), ("", None, ServiceKind::Dynamic));
        assert!(read.enabled && read.payload.is_none());
        let text =
            br#"{"name":"m","id":"1","payload":"\u00e9","serviceType":"STATIC","enabled":true}"#;
        let read = decode(text).expect("sound");
        assert_eq!(read.payload.as_deref(), Some("\"\\u00e9\""));
        assert_eq!(read.kind, ServiceKind::Static);
    }

    #[test]
    fn odd_members_do_not_drop_the_instance() {
        let text = br#"{"address":"h","port":"25","sslPort":-1,"registrationTimeUTC":17.25}"#;
        let mut wanted = ServiceInstance::new("mail").id("node").address("h").port(25);
        wanted.registered_ms = 17;
        assert_eq!(decode(text), Some(wanted));
    }

    #[test]
    fn other_data_is_not_an_instance() {
        for junk in [
            "",
            "{}",
            "null",
            r#"{"name":"m"}"#,
            r#"{"name":"m","id":null}"#,
            r#"{"name":"m","id":[]}"#,
            r#"{"name":"m","id":"1","port":"x"}"#,
            r#"{"name":"m","id":"1","more":[{"a":1]}}"#,
            r#"{"name":"m","id":"1","more":[1,]}"#,
            r#"{"name":"m","id":"1","serviceType":"OTHER"}"#,
        ] {
            assert_eq!(decode(junk.as_bytes()), None, "{junk}");
        }
        assert!(mail().payload("{").encode().is_err());
        assert!(mail().uri_spec("1 2").encode().is_err());
    }

    proptest! {
        #[test]
        fn what_is_written_is_read_again(
            name: String,
            id: String,
            address: String,
            port: Option<u16>,
            ssl_port: Option<u16>,
            registered_ms: i64,
            kind in proptest::sample::select(&ServiceKind::ALL[..]),
            enabled: bool,
            note: String,
        ) {
            let mut payload = String::from("{\"@class\": ");
            json::write_text(&note, &mut payload);
            payload.push('}');
            let instance = ServiceInstance {
                name,
                id,
                address,
                port,
                ssl_port,
                payload: Some(payload),
                registered_ms,
                kind,
                uri_spec: None,
                enabled,
                registration: RegistrationZxid(None),
            };
            let text = instance.encode().expect("sound");
            prop_assert_eq!(decode(text.as_bytes()), Some(instance));
        }

        #[test]
        fn nothing_panics(data: Vec<u8>, text: String) {
            let _ = decode(&data);
            let _ = decode(text.as_bytes());
        }
    }
}
