//! The lines of `--auth-file` and of `$ZKCTL_AUTH`, and the logins of `addauth`.

use std::sync::Arc;

use parking_lot::Mutex;
use zookeeper_blocking::{Acl, ClientBuilder, Permissions, Sasl, Secret};

use crate::failure::Failure;
use crate::failure::login_hints;

/// The schemes and credentials that `addauth` has added to a session. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct AddedLogins(Arc<Mutex<Vec<(String, Secret)>>>);

impl AddedLogins {
    pub(crate) fn push(&self, scheme: &str, credential: &str) {
        self.0.lock().push((scheme.to_owned(), credential.into()));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.lock().is_empty()
    }

    pub(super) fn add_to(&self, builder: ClientBuilder) -> ClientBuilder {
        let logins = self.0.lock().clone();
        logins.into_iter().fold(builder, |builder, (scheme, secret)| builder.auth(scheme, secret))
    }

    /// Returns the ids by which ACLs name the `digest` logins.
    pub(super) fn digest_ids(&self) -> Vec<String> {
        let logins = self.0.lock();
        let digests = logins.iter().filter(|(scheme, _)| scheme == "digest");
        digests
            .filter_map(|(_, secret)| digest_id(std::str::from_utf8(secret.expose()).ok()?))
            .collect()
    }
}

/// The schemes that mean the same for all servers. A server's plugins may add others.
const STANDARD_SCHEMES: [&str; 5] = ["digest", "sasl", "x509", "ip", "ensemble"];

/// Each connection sends all of them first, and each write is checked against all.
const MAX_LOGINS: usize = 100;

/// Adds the credentials of each line. Messages name the `source`, and never quote a line, which may
/// hold a password.
pub(super) fn add(
    mut builder: ClientBuilder,
    source: &str,
    text: &str,
) -> Result<ClientBuilder, Failure> {
    let lines = (1..).zip(text.lines().map(str::trim));
    let lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
    if lines.clone().count() > MAX_LOGINS {
        return Err(Failure::usage(format!(
            "{source}: there may be at most {MAX_LOGINS} credentials"
        )));
    }
    for (number, line) in lines {
        let malformed = || {
            Failure::usage(format!(
                "{source}: line {number}: credentials must be sasl:USER:PASSWORD, kerberos, or \
                 SCHEME:CREDENTIALS such as digest:USER:PASSWORD; for a keytab, use --jaas"
            ))
        };
        if line.eq_ignore_ascii_case("kerberos") {
            builder = builder.sasl(Sasl::kerberos());
            continue;
        }
        let (scheme, credential) = split(line).ok_or_else(malformed)?;
        if !STANDARD_SCHEMES.contains(&scheme) {
            login_hints::record_unusual_scheme(source, number);
        }
        builder = if scheme == "sasl" {
            let (user, password) = credential.split_once(':').ok_or_else(malformed)?;
            builder.sasl(Sasl::digest(user, Secret::from(password)))
        } else {
            builder.auth(scheme, credential)
        };
    }
    Ok(builder)
}

/// Returns the ids by which ACLs name the `digest` credentials of the lines.
pub(super) fn digest_ids(text: &str) -> Vec<String> {
    let digests = text
        .lines()
        .filter_map(|line| split(line.trim()))
        .filter(|(scheme, _)| *scheme == "digest");
    digests.filter_map(|(_, credential)| digest_id(credential)).collect()
}

fn digest_id(credential: &str) -> Option<String> {
    let (user, password) = credential.split_once(':')?;
    Some(Acl::digest(user, password, Permissions::ALL).id)
}

/// Splits `SCHEME:CREDENTIALS`, or `[addauth] SCHEME CREDENTIALS` as in zkCli.sh.
fn split(line: &str) -> Option<(&str, &str)> {
    let command = line.strip_prefix("addauth").filter(|rest| rest.starts_with(char::is_whitespace));
    let line = command.map_or(line, str::trim_start);
    let (scheme, rest) = line.split_at(line.find(|c: char| c == ':' || c.is_whitespace())?);
    let known = STANDARD_SCHEMES.into_iter().find(|known| known.eq_ignore_ascii_case(scheme));
    let credential = match rest.strip_prefix(':') {
        Some(credential) => credential,
        None if known.is_some() || command.is_some() => rest.trim_start(),
        None => return None,
    };
    if scheme.eq_ignore_ascii_case("kerberos") {
        return None;
    }
    Some((known.unwrap_or(scheme), credential))
}
