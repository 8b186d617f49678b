//! The settings in the properties file of a Java client.

use std::collections::BTreeMap;
use std::fmt::Display;

use crate::text::{self, Property};

/// The settings of a file. Their names are compared in lower case, in which Kafka writes them.
pub(super) struct Properties<'a> {
    file: &'a str,
    settings: BTreeMap<String, Setting>,
}

struct Setting {
    /// As the file has it.
    name: String,
    line: usize,
    /// `None` once it has been used.
    value: Option<String>,
}

/// The setting that switches TLS on.
pub(super) const SECURE: &str = "zookeeper.client.secure";

impl<'a> Properties<'a> {
    /// The errors quote nothing, since any text may be a password.
    pub(super) fn parse(file: &'a str, text: &str) -> Result<Self, String> {
        let at = |line: usize, why: &str| format!("{file}: line {line}: {why}");
        let (mut settings, mut mentions_tls) = (BTreeMap::<_, Setting>::new(), None);
        for property in text::properties(text) {
            let Property { line: number, name, value } =
                property.map_err(|error| format!("{file}: {error}"))?;
            if name.starts_with("-D")
                || ["-Dzookeeper.", " zookeeper.", " javax."]
                    .iter()
                    .any(|next| value.contains(next))
            {
                // It would be skipped like any setting of another library.
                return Err(at(number, "write one setting per line, without `-D`"));
            }
            let lower = format!("{name}={value}").to_ascii_lowercase();
            if lower.contains(SECURE) || lower.contains(SECURE_OF_KAFKA) {
                mentions_tls = mentions_tls.or(Some(number));
            }
            let (key, value) = standard(&name, &value);
            let setting = Setting { name, line: number, value: Some(value) };
            // Java takes the last of equal names. Of different names, each program knows one.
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
        match mentions_tls.filter(|_| !settings.contains_key(SECURE)) {
            Some(line) => Err(at(
                line,
                &format!("this would not switch TLS on; write {SECURE}=true on a line of its own"),
            )),
            None => Ok(Self { file, settings }),
        }
    }

    pub(super) fn take(&mut self, key: &str) -> Option<String> {
        self.settings.get_mut(&key.to_ascii_lowercase())?.value.take()
    }

    /// Returns the message for a problem with a setting, which has the file and the line.
    pub(super) fn problem(&self, key: &str, why: impl Display) -> String {
        match self.settings.get(&key.to_ascii_lowercase()) {
            Some(Setting { name, line, .. }) => {
                format!("{}: line {line}: {name}: {why}", self.file)
            }
            None => format!("{}: {why}", self.file),
        }
    }

    /// Returns the keys that are not used yet, except for those that have no meaning here.
    fn left(&self) -> impl Iterator<Item = &String> {
        let left = self.settings.iter().filter(|(_, setting)| setting.value.is_some());
        left.map(|(key, _)| key)
            .filter(|key| !WITHOUT_MEANING.iter().any(|other| other.eq_ignore_ascii_case(key)))
    }

    /// Whether the group has a setting that means something here.
    pub(super) fn has_any(&self, group: &str) -> bool {
        self.left().any(|key| key.starts_with(group))
    }

    /// Takes a setting that is `true` or `false`.
    pub(super) fn flag(&mut self, key: &str) -> Result<Option<bool>, String> {
        let value = self.take(key).map(|value| value.to_ascii_lowercase().parse());
        let why = "the rest of the line must be true or false, without quotes or a comment";
        value.transpose().map_err(|_| self.problem(key, why))
    }

    /// Refuses the settings of these groups that are left.
    pub(super) fn refuse_rest(&self, groups: &[&str]) -> Result<(), String> {
        match self.left().find(|key| groups.iter().any(|group| key.starts_with(group))) {
            Some(key) => Err(self.problem(key, "this setting is not supported")),
            None => Ok(()),
        }
    }
}

const SECURE_OF_KAFKA: &str = "zookeeper.ssl.client.enable";

/// Returns a setting as ZooKeeper's client names it, in lower case.
///
/// Source: Kafka's `ZkConfig.java`.
fn standard(name: &str, value: &str) -> (String, String) {
    let name = name.to_ascii_lowercase();
    let (key, value) = match name.as_str() {
        SECURE_OF_KAFKA => (SECURE, value),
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

/// Settings that choose a Java provider, or concern servers only, or a store that is not used.
const WITHOUT_MEANING: &[&str] = &[
    "zookeeper.ssl.authProvider",
    "zookeeper.ssl.clientAuth",
    "zookeeper.ssl.clientHostnameVerification",
    "zookeeper.ssl.handshakeDetectionTimeoutMillis",
    "zookeeper.ssl.sslProvider",
    "zookeeper.ssl.keyStore.password",
    "zookeeper.ssl.keyStore.passwordPath",
    "zookeeper.ssl.keyStore.type",
    "zookeeper.ssl.trustStore.password",
    "zookeeper.ssl.trustStore.passwordPath",
    "zookeeper.ssl.trustStore.type",
];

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
        assert_eq!(read.left().count(), 0);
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
        let with = |line: &str| parse(&format!("{SECURE}=true\n{line}"))?.flag(SECURE);
        assert_eq!(with("zookeeper.ssl.client.enable=true"), Ok(Some(true)));
        assert_eq!(with("zookeeper.client.secure=false"), Ok(Some(false)));
        let why = with("zookeeper.ssl.client.enable=false").unwrap_err();
        assert_eq!(why, "file: line 2: this contradicts line 1");
    }
}
