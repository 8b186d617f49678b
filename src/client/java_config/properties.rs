//! The settings in the properties file of a Java client.

use std::collections::BTreeMap;
use std::fmt::Display;

use zeroize::Zeroizing;

use super::syntax::{self, JavaProperty};

/// The settings of a file. Their names are compared in lower case, because Kafka writes them that
/// way.
pub(super) struct Properties<'a> {
    file: &'a str,
    settings: BTreeMap<String, Setting>,
}

struct Setting {
    /// The name as it is spelled in the file.
    name: String,
    line: usize,
    /// `None` once the value has been taken. It may be a password.
    value: Option<Zeroizing<String>>,
}

/// The setting that switches TLS on.
pub(super) const SECURE_KEY: &str = "zookeeper.client.secure";

/// The trust store of the whole Java process.
pub(super) const JVM_TRUST_STORE: &str = "javax.net.ssl.trustStore";

impl<'a> Properties<'a> {
    /// The errors quote nothing, since any text may be a password.
    pub(super) fn parse(file: &'a str, text: &str) -> Result<Self, String> {
        let at = |line: usize, why: &str| format!("{file}: line {line}: {why}");
        let mut settings = BTreeMap::<_, Setting>::new();
        let mut mentions_tls = None;
        for property in syntax::properties(text) {
            let JavaProperty { line: number, name, value } =
                property.map_err(|error| format!("{file}: {error}"))?;
            let value = Zeroizing::new(value);
            if name.starts_with("-D") || contains_setting(&value) {
                // Otherwise this line would be ignored silently, like a setting of another library.
                return Err(at(number, "write one setting per line, without `-D`"));
            }
            let bare = name.trim_start_matches(['"', '\'', '“', '‘']);
            let groups = ["zookeeper.ssl.", "zookeeper.sasl.", "javax.net.ssl."];
            if bare != name && groups.iter().any(|group| bare.starts_with(group)) {
                return Err(at(number, "write the name without quotes"));
            }
            let mut lower = Zeroizing::new([name.as_str(), "=", value.as_str()].concat());
            lower.make_ascii_lowercase();
            // Kafka's authorizer has a connection of its own.
            if (lower.contains(SECURE_KEY) || lower.contains(KAFKA_SECURE_KEY))
                && !lower.starts_with("authorizer.")
            {
                mentions_tls = mentions_tls.or(Some(number));
            }
            let (key, value) = normalize(&name, &value);
            let setting = Setting { name, line: number, value: Some(value.into()) };
            // If a name is repeated, the last value counts, as in Java. But two aliases of one
            // setting must agree, because Kafka and ZooKeeper each read only one.
            let differs = |other: &&Setting| {
                other.name != setting.name
                    && other.value != setting.value
                    && key.starts_with("zookeeper.")
            };
            if let Some(other) = settings.get(&key).filter(differs) {
                return Err(at(number, &format!("this contradicts line {}", other.line)));
            }
            settings.insert(key, setting);
        }
        match mentions_tls {
            Some(line) if !settings.contains_key(SECURE_KEY) => Err(at(
                line,
                &format!(
                    "this would not switch TLS on; write {SECURE_KEY}=true on a line of its own"
                ),
            )),
            _ => Ok(Self { file, settings }),
        }
    }

    pub(super) fn take(&mut self, key: &str) -> Option<String> {
        let mut value = self.settings.get_mut(&key.to_ascii_lowercase())?.value.take()?;
        Some(std::mem::take(&mut *value))
    }

    /// Takes a path or a password. An empty value, as templates leave it, counts as missing.
    pub(super) fn take_resolved(&mut self, key: &str) -> Result<Option<String>, String> {
        let value = self.take(key).filter(|value| !value.is_empty());
        let is_reference = |value: &String| value.starts_with("${") && value.ends_with('}');
        if self.settings.contains_key("config.providers")
            && value.as_ref().is_some_and(is_reference)
        {
            return Err(self.error_message(key, "Kafka's config providers are not supported"));
        }
        Ok(value)
    }

    /// Returns the error message for a setting. The message names the file and, if the setting is
    /// present, its line.
    pub(super) fn error_message(&self, key: &str, why: impl Display) -> String {
        match self.settings.get(&key.to_ascii_lowercase()) {
            Some(Setting { name, line, .. }) => {
                format!("{}: line {line}: {}: {why}", self.file, without_password(name))
            }
            None => format!("{}: {why}", self.file),
        }
    }

    /// Returns the keys that are not used yet, except for the keys that this client ignores.
    fn unused_keys(&self) -> impl Iterator<Item = &String> {
        let is_relevant = |key: &str| {
            !IGNORED_KEYS.iter().any(|other| other.eq_ignore_ascii_case(key))
                && !IGNORED_GROUPS.iter().any(|group| key.starts_with(group))
        };
        self.settings.iter().filter_map(move |(key, Setting { value, .. })| {
            let is_unset = value.as_ref()?.is_empty() && key.ends_with("store.location");
            if !is_unset && is_relevant(key) { Some(key) } else { None }
        })
    }

    /// Whether the group has an unused setting that this client does not ignore.
    pub(super) fn has_unused_in_group(&self, group: &str) -> bool {
        self.unused_keys().any(|key| key.starts_with(group))
    }

    /// Takes a setting that is `true` or `false`.
    pub(super) fn take_flag(&mut self, key: &str) -> Result<Option<bool>, String> {
        let value = self.take(key).map(|value| value.to_ascii_lowercase().parse());
        let why = "the rest of the line must be true or false, without quotes or a comment";
        value.transpose().map_err(|_| self.error_message(key, why))
    }

    /// Fails if one of these groups has an unused setting.
    pub(super) fn refuse_unused(&self, groups: &[&str]) -> Result<(), String> {
        match self.unused_keys().find(|key| groups.iter().any(|group| key.starts_with(group))) {
            Some(key) => Err(self.error_message(key, "this setting is not supported")),
            None => Ok(()),
        }
    }
}

const KAFKA_SECURE_KEY: &str = "zookeeper.ssl.client.enable";

/// Cuts a setting's name after the word "password". If the user mistyped the `=`, the rest of the
/// name is the password itself.
fn without_password(name: &str) -> String {
    const WORD: &str = "password";
    let end = name.to_ascii_lowercase().find(WORD).map(|at| at + WORD.len());
    match end.and_then(|end| name.split_at_checked(end)) {
        Some((start, rest)) if !rest.is_empty() && !rest.eq_ignore_ascii_case("path") => {
            format!("{start}...")
        }
        _ => name.to_owned(),
    }
}

/// Whether a value contains another setting, and not just a name such as `zookeeper.example`.
fn contains_setting(value: &str) -> bool {
    // If a path ends in a backslash, the parser appends the next line to it, without a space.
    let has_value = |rest: &str| {
        let after = rest.trim_start_matches(|c: char| c.is_alphanumeric() || c == '.');
        after.trim_start().starts_with('=')
    };
    if value.split("zookeeper.ssl.").skip(1).any(has_value) {
        return true;
    }
    ["-Dzookeeper.", " zookeeper.", " javax."].iter().any(|start| {
        value.split(start).skip(1).any(|rest| {
            let after = rest.trim_start_matches(|c: char| c.is_alphanumeric() || ".-_".contains(c));
            after.trim_start().starts_with('=')
                || ["ssl.", "sasl.", "net.ssl."].iter().any(|group| rest.starts_with(group))
        })
    })
}

/// Translates a Kafka setting to the name and value that ZooKeeper's client uses. Returns every
/// name in lower case.
///
/// Source: Kafka's `ZkConfigs.java`.
fn normalize(name: &str, value: &str) -> (String, String) {
    let name = name.to_ascii_lowercase();
    let (key, value) = match name.as_str() {
        KAFKA_SECURE_KEY => (SECURE_KEY, value),
        "zookeeper.ssl.enabled.protocols" => ("zookeeper.ssl.enabledprotocols", value),
        "zookeeper.ssl.cipher.suites" => ("zookeeper.ssl.ciphersuites", value),
        "zookeeper.ssl.crl.enable" => ("zookeeper.ssl.crl", value),
        "zookeeper.ssl.ocsp.enable" => ("zookeeper.ssl.ocsp", value),
        "zookeeper.ssl.endpoint.identification.algorithm"
            if value.is_empty() || value.eq_ignore_ascii_case("https") =>
        {
            ("zookeeper.ssl.hostnameverification", if value.is_empty() { "false" } else { "true" })
        }
        other => (other, value),
    };
    (key.to_owned(), value.to_owned())
}

/// Settings that need no error if they are unused: they choose a Java provider, concern only
/// servers, or belong to a store that is not used.
const IGNORED_KEYS: &[&str] = &[
    // ZooKeeper's client never uses the key store of the Java process.
    "javax.net.ssl.keyStore",
    "javax.net.ssl.keyStorePassword",
    "javax.net.ssl.keyStoreType",
    JVM_TRUST_STORE,
    "javax.net.ssl.trustStorePassword",
    "javax.net.ssl.trustStoreType",
    // This setting has an effect only with `canonicalize.hostname=false`, and in that case this
    // client makes no DNS lookup for the principal.
    "zookeeper.sasl.client.allowReverseDnsLookup",
    "zookeeper.sasl.serverconfig",
    "zookeeper.ssl.authProvider",
    "zookeeper.ssl.client.keyStore.password",
    "zookeeper.ssl.client.keyStore.passwordPath",
    "zookeeper.ssl.client.keyStore.type",
    "zookeeper.ssl.clientAuth",
    "zookeeper.ssl.clientHostnameVerification",
    "zookeeper.ssl.handshakeDetectionTimeoutMillis",
    "zookeeper.ssl.sslProvider",
    "zookeeper.ssl.key.password",
    "zookeeper.ssl.keyStore.password",
    "zookeeper.ssl.keyStore.passwordPath",
    "zookeeper.ssl.keyStore.type",
    "zookeeper.ssl.trustStore.password",
    "zookeeper.ssl.trustStore.passwordPath",
    "zookeeper.ssl.trustStore.type",
];

/// The settings that only servers use, in lower case.
const IGNORED_GROUPS: &[&str] = &["zookeeper.ssl.quorum.", "zookeeper.ssl.server.truststore."];

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Properties<'static>, String> {
        Properties::parse("file", text)
    }

    #[test]
    fn file_is_read_as_java_reads_it() {
        let text = "# a comment\n! another\n\n a = 1 \nb:2\nc 3\nd=x\\\n   y\ne\\=f=\\u00e9\\\\\ng\nh=a=b\\tc\n";
        let mut read = parse(text).unwrap();
        for (key, value) in [
            ("a", "1"),
            ("b", "2"),
            ("c", "3"),
            ("d", "xy"),
            ("e=f", "é\\"),
            ("g", ""),
            ("h", "a=b\tc"),
        ] {
            assert_eq!(read.take(key).as_deref(), Some(value), "{key}");
        }
        assert_eq!(read.unused_keys().count(), 0);
    }

    #[test]
    fn broken_line_is_named_and_not_quoted() {
        for line in [
            "tiger=\\uzz",
            "FLAGS=\"-Dzookeeper.client.secure=true -Dpassword=tiger\"",
            "-Dtiger=1",
            "a=1 \\\n zookeeper.password=tiger",
            "export zookeeper.client.secure=true",
            "\"zookeeper.ssl.client.enable\": true",
            "directory=C:\\tiger\\\nzookeeper.client.secure=true",
        ] {
            let why = parse(&format!("# first\n{line}")).err().expect(line);
            assert!(why.starts_with("file: line 2: ") && !why.contains("tiger"), "{why}");
        }
    }

    #[test]
    fn two_names_of_a_setting_must_agree() {
        let with = |line: &str| parse(&format!("{SECURE_KEY}=true\n{line}"))?.take_flag(SECURE_KEY);
        assert_eq!(with("zookeeper.ssl.client.enable=true"), Ok(Some(true)));
        assert_eq!(with("zookeeper.client.secure=false"), Ok(Some(false)));
        let why = with("zookeeper.ssl.client.enable=false").unwrap_err();
        assert_eq!(why, "file: line 2: this contradicts line 1");
    }
}
