//! The format of Java's properties files.

use std::collections::BTreeMap;

/// Settings that have not been used yet.
#[derive(Debug)]
pub(super) struct Properties(BTreeMap<String, String>);

impl Properties {
    /// Parses lines of `key=value`, `key: value` or `key value`, with comments, escapes and
    /// continued lines.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let mut settings = BTreeMap::new();
        let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n");
        let mut lines = text.split(['\n', '\r']);
        while let Some(line) = lines.next() {
            let mut line = line.trim_start().to_owned();
            if line.is_empty() || line.starts_with(['#', '!']) {
                continue;
            }
            while ends_with_backslash(&line) {
                line.pop();
                line.push_str(lines.next().unwrap_or_default().trim_start());
            }
            let (key, value) = split(&line);
            if key.starts_with("-D")
                || ["-Dzookeeper.", " zookeeper.", " javax."]
                    .iter()
                    .any(|next| value.contains(next))
            {
                // It would be skipped like any setting of another library, even if it switches TLS
                // on.
                return Err(format!("{key}: write one setting per line, without `-D`"));
            }
            // `ZKConfig` removes the spaces at the end too.
            // The value may be a password, so it is not quoted.
            let broken = || format!("{key}: `\\u` is not followed by the code of a character");
            let (key, value) = unescape(key).zip(unescape(value)).ok_or_else(broken)?;
            settings.insert(key, value.trim().to_owned());
        }
        Ok(Self(settings))
    }

    pub(super) fn take(&mut self, key: &str) -> Option<String> {
        self.0.remove(key)
    }

    /// Whether the group has a setting that means something here.
    pub(super) fn has_any(&self, group: &str) -> bool {
        self.0.keys().any(|key| key.starts_with(group) && !WITHOUT_MEANING.contains(&key.as_str()))
    }

    /// Takes a setting that is `true` or `false`.
    pub(super) fn flag(&mut self, key: &str) -> Result<Option<bool>, String> {
        match self.take(key) {
            None => Ok(None),
            Some(value) if value.trim().eq_ignore_ascii_case("true") => Ok(Some(true)),
            Some(value) if value.trim().eq_ignore_ascii_case("false") => Ok(Some(false)),
            Some(value) => Err(format!("{key}: `{value}` is neither true nor false")),
        }
    }

    /// Refuses settings of TLS and SASL that are left, except for those that have no meaning here.
    pub(super) fn finish(self) -> Result<(), String> {
        let concerns = |key: &&String| {
            ["zookeeper.ssl.", "zookeeper.sasl.", "javax.net.ssl."]
                .iter()
                .any(|group| key.starts_with(group))
        };
        let unknown = |key: &&String| !WITHOUT_MEANING.contains(&key.as_str());
        match self.0.keys().filter(concerns).find(unknown) {
            Some(key) => Err(format!("{key} is not supported")),
            None => Ok(()),
        }
    }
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

/// Whether the line continues: an odd number of backslashes ends it.
fn ends_with_backslash(line: &str) -> bool {
    line.bytes().rev().take_while(|b| *b == b'\\').count() % 2 == 1
}

/// Splits at the first separator that is not escaped.
fn split(line: &str) -> (&str, &str) {
    let mut escaped = false;
    let end = line.find(|c: char| {
        let ends = !escaped && (matches!(c, '=' | ':') || c.is_whitespace());
        escaped = c == '\\' && !escaped;
        ends
    });
    let (key, rest) = line.split_at(end.unwrap_or(line.len()));
    let rest = rest.trim_start();
    (key, rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start())
}

fn unescape(text: &str) -> Option<String> {
    let mut out = String::new();
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match c {
            '\\' => match chars.next() {
                Some('n') => out.push('\n'),
                Some('t') => out.push('\t'),
                Some('r') => out.push('\r'),
                Some('f') => out.push('\u{c}'),
                Some('u') => {
                    let digits: String = chars.by_ref().take(4).collect();
                    out.push(u32::from_str_radix(&digits, 16).ok().and_then(char::from_u32)?);
                }
                Some(other) => out.push(other),
                None => {}
            },
            c => out.push(c),
        }
    }
    Some(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_read_as_java_reads_it() {
        let text = "# a comment\n! another\n\n a = 1 \nb:2\nc 3\nd=x\\\n   y\ne\\=f=\\u00e9\\\\\ng\nh=a=b\\tc\n";
        let mut read = Properties::parse(text).unwrap();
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
        assert!(read.0.is_empty(), "{read:?}");
        assert!(!Properties::parse("a=\\uzz").unwrap_err().contains("zz"));
        assert!(Properties::parse("FLAGS=\"-Dzookeeper.client.secure=true\"").is_err());
        assert!(Properties::parse("\u{feff}a=1").unwrap().take("a").is_some());
        assert!(Properties::parse("-Da=1").is_err());
        assert!(
            !Properties::parse("a=1 \\\n zookeeper.password=tiger").unwrap_err().contains("tiger")
        );
        let mut read = Properties::parse("# c\ra=1\\\r\n2\rb=3").unwrap();
        assert_eq!([read.take("a"), read.take("b")], [Some("12".into()), Some("3".into())]);
    }
}
