//! The options for TLS: certificates, keys, stores and their passwords.

use std::path::PathBuf;

use clap::Args;
use zookeeper_blocking::{Secret, Tls, TlsPassword};

use super::read_once::read_once;
use crate::failure::Failure;
use crate::files::text_file::decode;
use crate::text::help::GLOBAL;
use crate::text::home::expand;

/// The settings of the options, or those of a profile.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = GLOBAL, about = None, long_about = None)]
pub(super) struct TlsArgs {
    /// Trust only these CAs (PEM, PKCS12 or JKS), and connect by TLS
    #[arg(long, global = true, value_name = "FILE")]
    pub(super) ca: Option<PathBuf>,

    /// Read the password of the store of --ca from this file [default: $ZKCTL_CA_PASSWORD]
    #[arg(long, global = true, value_name = "FILE")]
    pub(super) ca_password_file: Option<PathBuf>,

    /// The client's certificate for TLS (PEM, PKCS12 or JKS). Without --key, this file must contain
    /// the key too
    #[arg(long, global = true, value_name = "FILE")]
    pub(super) cert: Option<PathBuf>,

    /// Read the password of the store of --cert, or of an encrypted key, from this file [default:
    /// $ZKCTL_CERT_PASSWORD]
    #[arg(long, global = true, value_name = "FILE")]
    pub(super) cert_password_file: Option<PathBuf>,

    /// Use the key with this alias in the store of --cert [default: one that suits the server]
    #[arg(long, global = true, value_name = "NAME")]
    pub(super) cert_alias: Option<String>,

    /// The key of the client's certificate (PEM)
    #[arg(long, global = true, value_name = "FILE", requires = "cert")]
    pub(super) key: Option<PathBuf>,

    /// Read the password of the key from this file, if it differs from the password of the key's
    /// store [default: $ZKCTL_KEY_PASSWORD]
    #[arg(long, global = true, value_name = "FILE")]
    pub(super) key_password_file: Option<PathBuf>,
}

impl TlsArgs {
    /// Returns the client's settings, if the options or the profile name a file.
    pub(super) fn settings(&self, mut profile: Self) -> Result<Option<Tls>, Failure> {
        let file =
            |option: &Option<PathBuf>, from_profile| option.as_ref().map(expand).or(from_profile);
        // The profile's passwords and alias apply only to the profile's own files.
        if self.ca.is_some() {
            profile.ca_password_file = None;
        }
        if self.cert.is_some() {
            profile.cert_password_file = None;
            profile.key_password_file = None;
            profile.cert_alias = None;
        }

        let mut tls = None;
        if let Some(ca) = file(&self.ca, profile.ca) {
            let ca_password_file = file(&self.ca_password_file, profile.ca_password_file);
            // The library reads a regular file again when it changes.
            let trusted = match ca.is_file() {
                true => Tls::new().ca_file(ca),
                false => Tls::new().ca_pem(read_once(&ca)?.expose()),
            };
            tls = Some(trusted.ca_password(password(ca_password_file, "ZKCTL_CA_PASSWORD")?));
        }
        let Some(cert) = file(&self.cert, profile.cert) else { return Ok(tls) };

        let cert_password_file = file(&self.cert_password_file, profile.cert_password_file);
        let key_password_file = file(&self.key_password_file, profile.key_password_file);
        let key = file(&self.key, profile.key).unwrap_or_else(|| cert.clone());
        let tls = tls.unwrap_or_default();
        let tls = if cert.is_file() && key.is_file() {
            tls.identity_files(cert, key)
        } else if cert == key {
            tls.identity_pem(read_once(&cert)?)
        } else {
            let [cert, key] = [cert, key].map(|file| decode(&file, read_once(&file)?.expose()));
            tls.identity_pem(Secret::from([cert?.as_str(), key?.as_str()].concat()))
        };
        let tls = tls
            .identity_password(password(cert_password_file, "ZKCTL_CERT_PASSWORD")?)
            .key_password(password(key_password_file, "ZKCTL_KEY_PASSWORD")?);
        let alias = self.cert_alias.clone().or(profile.cert_alias);
        Ok(Some(match alias {
            Some(alias) => tls.identity_alias(alias),
            None => tls,
        }))
    }
}

/// A password comes from a file or the environment, because every user of the machine can read
/// arguments.
fn password(file: Option<PathBuf>, variable: &str) -> Result<TlsPassword, Failure> {
    let Some(file) = file else {
        return Ok(std::env::var_os(variable).unwrap_or_default().into_encoded_bytes().into());
    };
    if file.is_file() {
        return Ok(TlsPassword::file(file));
    }
    let text = decode(&file, read_once(&file)?.expose())?;
    Ok(text.lines().next().unwrap_or_default().into())
}
