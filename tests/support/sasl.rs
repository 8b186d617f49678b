//! The login of the [small client](super::raw) with a password: DIGEST-MD5 (RFC 2831).

use std::io::Write;
use std::process::{Command, Stdio};

use super::raw::Raw;
use super::wire::{In, Out, op};

impl Raw {
    /// Logs in with a password. The error is the server's code, which is 0 if it only has no SASL,
    /// or goes on without it.
    #[track_caller]
    pub fn log_in(&mut self, user: &str, password: &str) -> Result<(), i32> {
        let challenge = String::from_utf8(self.sasl(b"")?.ok_or(0)?).expect("text");
        let nonce = challenge.split("nonce=\"").nth(1).expect("a nonce");
        let nonce = nonce.split('"').next().expect("the nonce's end");
        let (realm, uri, cnonce) = ("zk-sasl-md5", "zookeeper/zk-sasl-md5", "d2l0bmVzcw==");

        let secret = [&text(user), &b":"[..], realm.as_bytes(), b":", &text(password)].concat();
        let secret = md5(&secret);
        let secret = md5(&[&secret, format!(":{nonce}:{cnonce}").as_bytes()].concat());
        let proof = |who: &str| {
            let what = hex(&md5(format!("{who}:{uri}").as_bytes()));
            let all = format!("{}:{nonce}:00000001:{cnonce}:auth:{what}", hex(&secret));
            hex(&md5(all.as_bytes()))
        };
        let response = format!(
            "charset=utf-8,username=\"{user}\",realm=\"{realm}\",nonce=\"{nonce}\",nc=00000001,\
             cnonce=\"{cnonce}\",digest-uri=\"{uri}\",response={},qop=auth",
            proof("AUTHENTICATE")
        );
        let answer = self.sasl(response.as_bytes())?.ok_or(0)?;
        assert_eq!(String::from_utf8_lossy(&answer), format!("rspauth={}", proof("")));
        Ok(())
    }

    /// Sends one token and returns the server's, which may be null.
    pub fn sasl(&mut self, token: &[u8]) -> Result<Option<Vec<u8>>, i32> {
        let answer = self.call(op::SASL, &Out::new().buffer(token).0).expect("an answer");
        if answer.err != 0 {
            return Err(answer.err);
        }
        Ok(In(&answer.body).buffer().map(<[u8]>::to_vec))
    }

    /// What the server knows of this session, such as `sasl:alice`.
    #[track_caller]
    pub fn who_am_i(&mut self) -> Vec<String> {
        let answer = self.call(op::WHO_AM_I, &[]).expect("an answer");
        let mut from = In(&answer.body);
        (0..from.i32()).map(|_| format!("{}:{}", from.string(), from.string())).collect()
    }
}

/// Java hashes names and passwords in ISO 8859-1 if they fit.
fn text(text: &str) -> Vec<u8> {
    let latin: Option<Vec<u8>> = text.chars().map(|c| u8::try_from(u32::from(c)).ok()).collect();
    latin.unwrap_or_else(|| text.as_bytes().to_vec())
}

fn md5(bytes: &[u8]) -> Vec<u8> {
    let mut command = Command::new("openssl");
    command.args(["dgst", "-md5", "-binary"]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.spawn().expect("openssl");
    child.stdin.take().expect("piped").write_all(bytes).expect("it reads");
    child.wait_with_output().expect("it ends").stdout
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
