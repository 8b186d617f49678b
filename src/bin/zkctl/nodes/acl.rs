//! Access control lists on the command line: `world:anyone:r,auth::cdrwa`.

use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use zookeeper_blocking::{Acl, Permissions};

use crate::failure::Failure;

/// The entries of one argument, separated by commas.
#[derive(Clone, Debug)]
pub(crate) struct AclList(Vec<Acl>);

impl AclList {
    pub(crate) fn entries(&self) -> impl Iterator<Item = Acl> + '_ {
        self.0.iter().cloned()
    }

    /// Checks an argument. Unlike a file, which may be a backup, it must have no empty name.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        check_acl(&self.0).map_err(Failure::usage)?;
        if self.0.iter().any(|entry| entry.scheme == "digest" && entry.id.starts_with(':')) {
            return Err(Failure::usage(
                "the digest entry has an empty name; write digest:NAME:HASH:PERMISSIONS",
            ));
        }
        match self.0.iter().find(|entry| entry.id.is_empty() && entry.scheme != "auth") {
            Some(Acl { scheme, .. }) => Err(Failure::usage(format!(
                "the {scheme} entry has an empty name, which no user has; write {scheme}:NAME:PERMISSIONS"
            ))),
            None => Ok(()),
        }
    }

    pub(crate) fn into_entries(self) -> Vec<Acl> {
        self.0
    }

    /// Formats the entries so that they can be parsed again.
    pub(crate) fn text(entries: &[Acl]) -> String {
        entries.iter().map(Acl::to_string).collect::<Vec<_>>().join(",")
    }
}

/// Refuses entries that servers accept, but that lock out the users who were meant. A node may have
/// such an entry already, so the parser itself accepts it.
pub(crate) fn check_acl(acl: &[Acl]) -> Result<(), String> {
    acl.iter().try_for_each(check_single_entry)?;
    check_hashes(acl)
}

/// Refuses an entry whose id looks like the end of one entry and the start of the next.
pub(crate) fn check_single_entry(entry: &Acl) -> Result<(), String> {
    let Acl { scheme, id, .. } = entry;
    if !has_separating_comma(entry) && !has_inner_permissions(entry) {
        return Ok(());
    }
    let may_be_secret = |text: &str| text.contains("digest") || text.contains("auth");
    let single = if may_be_secret(scheme) || may_be_secret(id) {
        "one entry with a long id".to_owned()
    } else {
        format!("one {scheme} entry for {id:?}")
    };
    Err(format!(
        "the ACL can be read as {single}, or as several entries with a typo; write SCHEME:ID:PERMISSIONS with the letters cdrwa, and only a comma between entries"
    ))
}

/// As in `sasl:bob:read,sasl:alice:r`. In the name of a certificate, `KEY=` follows a comma.
fn has_separating_comma(Acl { scheme, id, .. }: &Acl) -> bool {
    let starts_entry = |part: &str| match (scheme.as_str(), part.split_once(':')) {
        // USER:HASH, where the user may have any name.
        ("digest", _) => id.matches(':').nth(1).is_some(),
        (_, Some((start, _))) => !start.contains('='),
        ("ip" | "sasl" | "world", None) => !part.contains('='),
        (_, None) => false,
    };
    let id = if scheme == "x509" { without_literal_commas(id) } else { id.clone() };
    scheme.contains(',') || id.split(',').skip(1).any(starts_entry)
}

/// Drops the escaped commas and the quoted values from the name of a certificate.
fn without_literal_commas(name: &str) -> String {
    let name = name.replace(r"\,", "");
    if name.matches('"').count() % 2 == 1 { name } else { name.split('"').step_by(2).collect() }
}

/// As in `sasl:bob:r;sasl:alice:r`, where the comma is mistyped or missing.
fn has_inner_permissions(Acl { scheme, id, .. }: &Acl) -> bool {
    const SCHEMES: [&str; 6] = ["auth", "digest", "ip", "sasl", "world", "x509"];
    // Between two entries, these ids get at least two colons. Alone, they have at most one.
    let is_simple = matches!(scheme.as_str(), "digest" | "world")
        || (scheme == "sasl" && id.contains([';', ' ']));
    if is_simple && id.matches(':').nth(1).is_some() {
        return true;
    }
    let is_permission = |letter| "cdrwa-".contains(letter);
    let starts_comment = |field: &str| {
        let rest = field.trim_start_matches(is_permission);
        rest.len() < field.len() && rest.trim_start().starts_with(['#', ';'])
    };
    // A name such as system:serviceaccount:auth:web has no permissions before the scheme.
    let ends_with_scheme = |previous: &str, field: &str| {
        SCHEMES.iter().filter_map(|scheme| field.strip_suffix(scheme)).any(|before| {
            if before.is_empty() {
                return previous.chars().all(is_permission);
            }
            before.trim_start_matches(is_permission).chars().nth(1).is_none()
                || !before.ends_with(|last: char| last.is_alphanumeric() || "-_./".contains(last))
        })
    };
    let Some((_, rest)) = id.split_once(':') else { return false };
    let mut fields = rest.split(':');
    // Users of zkCli.sh write auth:USER:PASSWORD, of which servers ignore both.
    let is_last_comment = fields.next_back().is_some_and(starts_comment) && scheme != "auth";
    is_last_comment
        || id
            .split(':')
            .zip(fields)
            .any(|(previous, field)| starts_comment(field) || ends_with_scheme(previous, field))
}

/// Refuses passwords in place of their hashes: no client could match such an entry.
pub(crate) fn check_hashes(acl: &[Acl]) -> Result<(), String> {
    // SHA-1, and the longer hashes that a server may be configured to use.
    let is_hash = |hash: Vec<u8>| matches!(hash.len(), 20 | 28 | 32 | 48 | 64);
    for entry in acl.iter().filter(|entry| entry.scheme == "digest") {
        let (_, hash) = entry.id.split_once(':').unwrap_or_default();
        if !STANDARD.decode(hash).is_ok_and(is_hash) {
            return Err(format!(
                "a digest entry needs the hash of a password; for your own, authenticate with --auth-file and use auth::{}",
                entry.permissions
            ));
        }
    }
    Ok(())
}

impl FromStr for AclList {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut entries = Vec::new();
        let mut entry = String::new();
        for part in text.split(',') {
            entry += if entry.is_empty() { part.trim_start() } else { part };
            // The ids of certificates contain commas too: only permissions end an entry.
            let permissions = part.rsplit_once(':').map(|(_, end)| end.parse::<Permissions>());
            match permissions {
                Some(Ok(_)) => entries.push(std::mem::take(&mut entry).parse::<Acl>()),
                _ => entry.push(','),
            }
        }
        if !entry.is_empty() {
            entries.push(entry.trim_end_matches(',').parse());
        }
        let entries: Result<_, _> = entries.into_iter().collect();
        entries.map(Self).map_err(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::AclList;

    const ENTRIES: [&str; 14] = [
        "world:anyone:r",
        "auth::cdrwa",
        "auth:bob:pass,word:cdrwa",
        "sasl:bob:rw",
        "sasl:kafka/host.example@EXAMPLE.COM:-",
        "digest:u:Jq7wMyA/w2Vd5WIDAKdu4OIIFEQ=:ra",
        "digest:Doe, Jo:Jq7wMyA/w2Vd5WIDAKdu4OIIFEQ=:r",
        "ip:10.0.0.0/8:cd",
        "ip:::1:a",
        "x509:CN=a,OU=b,O=c:rw",
        r"x509:CN=Jo Doe, O=Acme\, Inc.:r",
        "x509:O=system:nodes,CN=system:node:n1:r",
        "x509:spiffe://example.org/web:r",
        "x509:urn:li:membership:1:r",
    ];

    /// Returns the number of entries, or `None` if the text is refused.
    fn count(text: &str) -> Option<usize> {
        let acl: AclList = text.parse().ok()?;
        acl.check().ok().map(|()| acl.0.len())
    }

    #[test]
    fn acl_with_one_typo_is_refused_or_keeps_its_number_of_entries() {
        for seed in 0..40 {
            let mut dice = fastrand::Rng::with_seed(seed);
            let len = dice.usize(1..5);
            let entries: Vec<_> = (0..len).map(|_| dice.choice(ENTRIES).unwrap()).collect();
            let text = entries.join(",");
            assert_eq!(count(&text), Some(len), "{text}");
            for at in 0..text.len() {
                let any = dice.char(' '..='~').to_string();
                for typed in ["", ",", ":", ";", " ", "=", "#", "r", "x", &any] {
                    for rest in [&text[at..], &text[at + 1..]] {
                        let typo = format!("{}{typed}{rest}", &text[..at]);
                        assert!(count(&typo).is_none_or(|found| found == len), "{seed}: {typo}");
                    }
                }
            }
        }
    }

    #[test]
    fn ids_may_have_commas_and_colons() {
        for text in [
            "tls:CN=a,O=b:r",
            "iam:arn:aws:iam::1:role/a:r",
            "group:x,y:r",
            r"x509:CN=a,O=Acme\, Inc: EU:r",
            r#"x509:CN=a,O="Acme, Inc: EU":r"#,
            "x509:CN=system:serviceaccount:auth:web:r",
            "x509:CN=system:serviceaccount:kube-auth:web:r",
            "sasl:arn:aws:iam::1:role/a:r",
            "sasl:zk/fe80::1@REALM:r",
        ] {
            assert_eq!(count(text), Some(1), "{text}");
        }
    }

    #[test]
    fn entries_are_separated_by_commas_that_ids_may_contain() {
        let acl: AclList = "world:anyone:r,x509:CN=a,O=b:rw,ip:::1:a".parse().expect("an ACL");
        let entries: Vec<String> = acl.entries().map(|entry| entry.to_string()).collect();
        assert_eq!(entries, ["world:anyone:r", "x509:CN=a,O=b:rw", "ip:::1:a"]);
        for wrong in ["", "world:anyone", "world:anyone:r,", "world:anyone:r,x", "world:anyone:z"] {
            assert!(wrong.parse::<AclList>().is_err(), "{wrong}");
        }
    }
}
