//! Tests the SASL client with arbitrary tokens from a server.

use crate::session::digest_md5::DigestMd5;
use crate::session::sasl::{Mechanism, SaslStep};

/// Answers up to three tokens of a server. Zero bytes separate the tokens in `data`.
///
/// Checks that nothing panics, that memory use depends only on the received bytes, that the answer
/// to a challenge is short and never contains the password, and that the login needs a proof.
pub fn challenge(data: &[u8], allow: &dyn Fn(usize)) {
    const PASSWORD: &str = "open sesame";
    let mut client = DigestMd5::new("bob".into(), PASSWORD.into(), "nonce".into());
    client.first();
    for (step, token) in data.split(|byte| *byte == 0).take(3).enumerate() {
        allow(4096 + 8 * token.len());
        let answer = client.answer(Ok(Some(token)));
        allow(usize::MAX);
        assert!(!matches!(answer, Ok(SaslStep::Done)), "nobody can guess the proof");
        match answer {
            Ok(SaslStep::Send(answer)) => {
                assert_eq!(step, 0, "there is one challenge");
                let answer = String::from_utf8_lossy(answer.expose()).into_owned();
                assert!(answer.len() < 512 + 2 * token.len() && !answer.contains(PASSWORD));
                assert_eq!(answer.matches('"').count(), 10, "no value ends early: {answer}");
            }
            _ => return,
        }
    }
}
