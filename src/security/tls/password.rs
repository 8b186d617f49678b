//! The password of a store or of an encrypted key.

use std::fs::File;
use std::path::{Path, PathBuf};

use crate::secret::Secret;
use crate::security::tls::text;

/// The password of a key store, a trust store or an encrypted key, for [`Tls`](crate::Tls).
///
/// Create it from text, bytes or a [`Secret`], or let the client read it from a [file](Self::file).
/// It can be up to 1,024 bytes long, and an empty password is the same as none. A PKCS12 store may
/// encode the empty password either as OpenSSL does, or as Windows, .NET and Bouncy Castle do.
#[derive(Clone, Debug)]
pub struct TlsPassword(PasswordSource);

#[derive(Clone, Debug)]
enum PasswordSource {
    File(PathBuf),
    Given(Secret),
}

impl TlsPassword {
    /// Takes the password from the first line of a file. Spaces in that line belong to the
    /// password.
    ///
    /// The client reads the file whenever it needs the password. So you can replace a store and its
    /// password together.
    #[doc(alias("passwordPath"))]
    pub fn file(file: impl AsRef<Path>) -> Self {
        Self(PasswordSource::File(file.as_ref().to_owned()))
    }

    pub(super) fn path(&self) -> Option<&PathBuf> {
        match &self.0 {
            PasswordSource::File(file) => Some(file),
            PasswordSource::Given(_) => None,
        }
    }

    /// Returns the password, which is empty if there is none.
    pub(super) fn read(password: Option<&Self>) -> Result<Secret, String> {
        let password = match password.map(|password| &password.0) {
            None => Secret::default(),
            Some(PasswordSource::Given(password)) => password.clone(),
            Some(PasswordSource::File(file)) => File::open(file)
                .and_then(text::read_password)
                .map_err(|error| format!("the password file {}: {error}", file.display()))?,
        };
        match password.expose().len() {
            ..=MAX_PASSWORD_LEN => Ok(password),
            _ => Err(format!("the password has more than {MAX_PASSWORD_LEN} bytes")),
        }
    }
}

impl<T: Into<Secret>> From<T> for TlsPassword {
    fn from(password: T) -> Self {
        Self(PasswordSource::Given(password.into()))
    }
}

/// The maximum length of a password in bytes. It limits the work for JKS, which hashes the password
/// again for each 20 bytes of a key.
const MAX_PASSWORD_LEN: usize = 1024;
