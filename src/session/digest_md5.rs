//! DIGEST-MD5, the SASL mechanism with a user name and a password.
//!
//! ```text
//! client                                              server
//!   empty token                                   ─▶
//!                                                 ◀─  realm, nonce
//!   user, both nonces, hash of all and the password ─▶
//!                                                 ◀─  rspauth: another hash, which proves that the server
//!                                                     knows the password too
//! ```
//!
//! Source: RFC 2831, and `SaslServerCallbackHandler` for what ZooKeeper's servers require of it.

use std::fmt;

use crate::error::{ConnectError, ConnectFailure};
use crate::proto::code::Code;
use crate::secret::Secret;
use crate::session::sasl::{Mechanism, SaslStep, unavailable};

/// One exchange.
pub(crate) struct DigestMd5 {
    user: String,
    password: Secret,
    /// The client's nonce, which must be new for each exchange.
    nonce: String,
    stage: DigestStage,
}

enum DigestStage {
    /// The empty token has been sent.
    Started,
    /// The client's hash has been sent. The server must reply with the hash `rspauth`.
    Proving { rspauth: String },
}

impl DigestMd5 {
    /// Creates an exchange. `nonce` must consist of letters and digits.
    pub(crate) fn new(user: String, password: Secret, nonce: String) -> Self {
        Self { user, password, nonce, stage: DigestStage::Started }
    }

    /// Answers the challenge with the hash of the password.
    fn prove(&mut self, challenge: &[u8]) -> Result<Secret, String> {
        let Challenge { realm, nonce } = Challenge::parse(challenge)?;
        let Self { user, password, nonce: client_nonce, .. } = self;
        let mut identity = Secret::default();
        push_hash_input(&mut identity, user.as_bytes());
        identity.push(b":");
        push_hash_input(&mut identity, realm.as_bytes());
        identity.push(b":");
        push_hash_input(&mut identity, password.expose());
        let mut first = Secret::from(&md5::compute(identity.expose()).0);
        first.push(format!(":{nonce}:{client_nonce}").as_bytes());
        let first = md5_hex(first.expose());
        let response = |method: &str| {
            let second = md5_hex(format!("{method}:{SERVICE}").as_bytes());
            md5_hex(format!("{first}:{nonce}:00000001:{client_nonce}:auth:{second}").as_bytes())
        };
        self.stage = DigestStage::Proving { rspauth: response("") };
        let response = response("AUTHENTICATE");
        let answer = format!(
            "charset=utf-8,username=\"{user}\",realm=\"{realm}\",nonce=\"{nonce}\",nc=00000001,\
             cnonce=\"{client_nonce}\",digest-uri=\"{SERVICE}\",response={response},qop=auth"
        );
        Ok(answer.into())
    }

    fn refusal_error(&self, code: Code) -> ConnectError {
        let user = &self.user;
        match self.stage {
            DigestStage::Started if code == Code::AuthFailed => {
                ConnectError::new(ConnectFailure::SaslUnavailable, NOT_ACCEPTED)
            }
            // A server that requires SASL answers every failure with this code.
            DigestStage::Started if code == Code::SessionClosedRequireSaslAuth => {
                ConnectError::new(ConnectFailure::Credentials, NOT_ACCEPTED)
            }
            DigestStage::Started => ConnectError::new(
                ConnectFailure::Credentials,
                format!("the server rejected the start of the authentication: {code}"),
            ),
            DigestStage::Proving { .. } => ConnectError::new(
                ConnectFailure::Credentials,
                format!("the server rejected the user `{user}` or the password"),
            ),
        }
    }
}

const NOT_ACCEPTED: &str = "the server does not accept DIGEST-MD5: use Kerberos, or if the server \
                            is meant to accept passwords, set zookeeper.fips-mode=false there";

impl Mechanism for DigestMd5 {
    fn first(&mut self) -> Secret {
        // Empty, not null: the server closes the connection after a null token.
        Secret::default()
    }

    fn answer(&mut self, reply: Result<Option<&[u8]>, Code>) -> Result<SaslStep, ConnectError> {
        let token = reply.map_err(|code| self.refusal_error(code))?;
        match (&self.stage, token) {
            (DigestStage::Started, None) => Err(unavailable()),
            (DigestStage::Started, Some(challenge)) => {
                self.prove(challenge).map(SaslStep::Send).map_err(|why| {
                    let why = format!("the server's DIGEST-MD5 challenge is not valid: {why}");
                    ConnectError::new(ConnectFailure::SaslUnavailable, why)
                })
            }
            (DigestStage::Proving { rspauth }, Some(proof)) => {
                if proof.strip_prefix(b"rspauth=") == Some(rspauth.as_bytes()) {
                    return Ok(SaslStep::Done);
                }
                let why = "the server did not prove that it knows the password";
                Err(ConnectError::new(ConnectFailure::Credentials, why))
            }
            // With `zookeeper.allowSaslFailedClients`, the server answers a wrong password this
            // way, and serves the client without knowing who it is.
            (DigestStage::Proving { .. }, None) => Err(self.refusal_error(Code::Ok)),
        }
    }
}

impl fmt::Debug for DigestMd5 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DigestMd5").field("user", &self.user).finish_non_exhaustive()
    }
}

/// The fields of the server's first token that the client needs.
#[derive(Debug, PartialEq, Eq)]
struct Challenge {
    realm: String,
    nonce: String,
}

impl Challenge {
    /// Parses `name=value,name="value",…`.
    fn parse(token: &[u8]) -> Result<Self, String> {
        if token.len() > MAX_CHALLENGE_LEN {
            return Err(format!("{} bytes", token.len()));
        }
        let text = std::str::from_utf8(token).map_err(|_| "not UTF-8")?;
        let mut realm = None;
        let mut nonce = None;
        let mut algorithm = None;
        let mut offers_auth = true;
        let mut rest = text.trim();
        while !rest.is_empty() {
            let (name, value) = rest.split_once('=').ok_or("a directive without a value")?;
            let (value, left) = split_value(value)?;
            rest = left;
            match name.trim() {
                // A server may offer several realms, and any of them will do.
                "realm" => realm = realm.or(Some(value)),
                "nonce" if nonce.is_some() => return Err("two nonces".into()),
                "nonce" => nonce = Some(value),
                "algorithm" => algorithm = Some(value),
                "qop" => offers_auth = value.split(',').any(|qop| qop.trim() == "auth"),
                _ => {}
            }
        }
        if !offers_auth {
            return Err(
                "the server requires a security layer, which ZooKeeper does not have".into()
            );
        }
        if algorithm.as_deref() != Some("md5-sess") {
            return Err("the algorithm is not md5-sess".into());
        }
        let nonce = nonce.filter(|nonce| !nonce.is_empty()).ok_or("no nonce")?;
        let realm = realm.unwrap_or_default();
        // The nonce and the realm are sent back between quotes.
        if [&nonce, &realm].iter().any(|value| value.contains(UNQUOTABLE)) {
            return Err(
                "a quote, a backslash or a control character in the nonce or the realm".into()
            );
        }
        Ok(Self { realm, nonce })
    }
}

/// Splits off a value, with or without quotes, and the comma behind it.
fn split_value(text: &str) -> Result<(String, &str), String> {
    let Some(quoted) = text.strip_prefix('"') else {
        let (value, rest) = text.split_once(',').unwrap_or((text, ""));
        return Ok((value.trim().to_owned(), rest));
    };
    let mut value = String::new();
    let mut chars = quoted.char_indices();
    while let Some((at, c)) = chars.next() {
        match c {
            '"' => {
                let rest = quoted.get(at + 1..).unwrap_or_default().trim_start();
                let rest = match rest.strip_prefix(',') {
                    Some(rest) => rest,
                    None if rest.is_empty() => rest,
                    None => return Err("text behind a closing quote".into()),
                };
                return Ok((value, rest));
            }
            '\\' => value.extend(chars.next().map(|(_, c)| c)),
            c => value.push(c),
        }
    }
    Err("a quote is not closed".into())
}

/// Checks that the user name can be sent.
pub(crate) fn check_user(user: &str) -> Result<(), &'static str> {
    if user.is_empty() {
        return Err("the user name is empty");
    }
    if user.contains(UNQUOTABLE) {
        return Err("the user name contains a quote, a backslash or a control character");
    }
    Ok(())
}

const UNQUOTABLE: fn(char) -> bool = |c| c == '"' || c == '\\' || c.is_control();

/// Appends a part of the hash input. Text is converted to ISO 8859-1 if all its characters fit;
/// other input is appended unchanged.
fn push_hash_input(out: &mut Secret, part: &[u8]) {
    let latin = |c: char| u8::try_from(u32::from(c));
    match std::str::from_utf8(part) {
        Ok(text) if text.chars().all(|c| latin(c).is_ok()) => {
            text.chars().flat_map(latin).for_each(|byte| out.push(&[byte]));
        }
        _ => out.push(part),
    }
}

fn md5_hex(bytes: &[u8]) -> String {
    format!("{:x}", md5::compute(bytes))
}

/// The `digest-uri`. `ZooKeeperSaslServer` and its clients use this value for every server.
const SERVICE: &str = "zookeeper/zk-sasl-md5";

/// The largest challenge that RFC 2831 allows, in bytes.
const MAX_CHALLENGE_LEN: usize = 2048;

#[cfg(test)]
mod tests {
    use super::*;

    const CHALLENGE: &str = "realm=\"zk-sasl-md5\",nonce=\"YcLiEg+zBLe8WBE1WPcw4InImRtrF+5nMR2+Kn91\",\
                             charset=utf-8,algorithm=md5-sess";

    fn bob(password: &str) -> DigestMd5 {
        DigestMd5::new("bob".into(), password.into(), "3q2+78r+ur4=".into())
    }

    fn sent_token(step: Result<SaslStep, ConnectError>) -> String {
        match step {
            Ok(SaslStep::Send(token)) => String::from_utf8(token.expose().to_vec()).unwrap(),
            other => panic!("{other:?}"),
        }
    }

    /// The exchange with a server 3.8.0, as it was recorded.
    #[test]
    fn exchange_is_that_of_a_real_server() {
        let mut bob = bob("bobsecret");
        assert_eq!(bob.first().expose(), b"");
        let answer = sent_token(bob.answer(Ok(Some(CHALLENGE.as_bytes()))));
        assert_eq!(
            answer,
            "charset=utf-8,username=\"bob\",realm=\"zk-sasl-md5\",\
             nonce=\"YcLiEg+zBLe8WBE1WPcw4InImRtrF+5nMR2+Kn91\",nc=00000001,cnonce=\"3q2+78r+ur4=\",\
             digest-uri=\"zookeeper/zk-sasl-md5\",response=946f7ac964abd25d3f66a5eb3157a673,qop=auth"
        );
        let proof = b"rspauth=f6838b2167ca17891f7d1d22f2fbd1a9";
        assert!(matches!(bob.answer(Ok(Some(proof))), Ok(SaslStep::Done)));
    }

    #[test]
    fn null_token_is_no_success() {
        let mut unknown = bob("bobsecret");
        assert_eq!(unknown.answer(Ok(None)).unwrap_err(), unavailable());

        let mut wrong = bob("wrong");
        sent_token(wrong.answer(Ok(Some(CHALLENGE.as_bytes()))));
        let refused = wrong.answer(Ok(None)).unwrap_err();
        assert_eq!(refused.failure, ConnectFailure::Credentials);
        assert!(refused.why.contains("`bob`") && !refused.why.contains("wrong"), "{refused:?}");
    }

    #[test]
    fn server_that_does_not_know_the_password_is_refused() {
        for proof in ["rspauth=f6838b2167ca17891f7d1d22f2fbd1a8", "rspauth=", "", "x"] {
            let mut bob = bob("bobsecret");
            sent_token(bob.answer(Ok(Some(CHALLENGE.as_bytes()))));
            let refused = bob.answer(Ok(Some(proof.as_bytes()))).unwrap_err();
            assert_eq!(refused.failure, ConnectFailure::Credentials, "{proof}");
        }
    }

    #[test]
    fn name_and_password_are_hashed_each_for_itself() {
        let hashed = |part: &[u8]| {
            let mut out = Secret::default();
            push_hash_input(&mut out, part);
            out.expose().to_vec()
        };
        assert_eq!(hashed("zoë".as_bytes()), b"zo\xeb");
        assert_eq!(hashed("pässwörd€".as_bytes()), "pässwörd€".as_bytes());
        assert_eq!(hashed(b"\xff\x00"), b"\xff\x00");
    }

    #[test]
    fn challenge_of_a_hostile_server_is_refused() {
        let long = format!("{CHALLENGE},x=\"{}\"", "a".repeat(1024 * 1024));
        for challenge in [
            "",
            "realm=\"x\",algorithm=md5-sess",
            "nonce=\"\",algorithm=md5-sess",
            "nonce=\"a\",nonce=\"b\",algorithm=md5-sess",
            "nonce=\"a",
            "nonce=\"a\"b,algorithm=md5-sess",
            "nonce=\"a\\\"b\",algorithm=md5-sess",
            "nonce",
            "nonce=\"a\",algorithm=md5",
            "nonce=\"a\",algorithm=md5-sess,qop=\"auth-int,auth-conf\"",
            &long,
        ] {
            let mut bob = bob("bobsecret");
            let refused = bob.answer(Ok(Some(challenge.as_bytes()))).unwrap_err();
            assert_eq!(refused.failure, ConnectFailure::SaslUnavailable, "{challenge:.60}");
        }
        assert!(bob("bobsecret").answer(Ok(Some(&[0xff]))).is_err());
    }

    #[test]
    fn challenge_may_have_several_realms_and_other_directives() {
        let text =
            "qop=\"auth,auth-int\", realm=\"a b\",realm=c, maxbuf=65536,nonce=n,algorithm=md5-sess";
        let challenge = Challenge::parse(text.as_bytes()).unwrap();
        assert_eq!(challenge, Challenge { realm: "a b".into(), nonce: "n".into() });
    }

    #[test]
    fn server_without_the_mechanism_is_distinguished_from_one_that_rejects_the_password() {
        let first = bob("x").answer(Err(Code::AuthFailed)).unwrap_err();
        assert_eq!(first.failure, ConnectFailure::SaslUnavailable);
        let mut bob = bob("x");
        sent_token(bob.answer(Ok(Some(CHALLENGE.as_bytes()))));
        let later = bob.answer(Err(Code::SessionClosedRequireSaslAuth)).unwrap_err();
        assert_eq!(later.failure, ConnectFailure::Credentials);
    }

    #[test]
    fn user_name_that_cannot_be_sent_is_refused() {
        assert_eq!(check_user("zoë"), Ok(()));
        for user in ["", "a\"b", "a\\b", "a\nb"] {
            assert!(check_user(user).is_err(), "{user:?}");
        }
    }

    #[test]
    fn escaped_quote_does_not_end_a_value() {
        assert_eq!(split_value(r#""a\",b",c=d"#), Ok((r#"a",b"#.into(), "c=d")));
    }

    #[test]
    fn other_refusal_of_the_start_does_not_mean_that_the_mechanism_is_missing() {
        let refused = bob("x").answer(Err(Code::SessionClosedRequireSaslAuth)).unwrap_err();
        assert_eq!(refused.failure, ConnectFailure::Credentials);
    }

    #[test]
    fn server_that_requires_sasl_and_refuses_the_start_gets_the_same_hint() {
        let refused = bob("x").answer(Err(Code::SessionClosedRequireSaslAuth)).unwrap_err();
        assert!(refused.why.contains("zookeeper.fips-mode=false"), "{}", refused.why);
    }
}
