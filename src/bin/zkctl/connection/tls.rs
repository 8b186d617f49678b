//! The options for TLS: certificates, keys, stores and their passwords.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use clap::Args;
use zookeeper_blocking::text::{self, TextError};
use zookeeper_blocking::{Secret, Tls, TlsPassword};

use crate::failure::Failure;
use crate::help::GLOBAL;
use crate::text_file::expand;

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

    /// The client's certificate for TLS (PEM, PKCS12 or JKS), and its key unless --key is given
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

    /// Read the password of the key from this file, if it differs from that of its store [default:
    /// $ZKCTL_KEY_PASSWORD]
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
            tls = Some(
                Tls::new()
                    .ca_file(ca)
                    .ca_password(password(ca_password_file, "ZKCTL_CA_PASSWORD")?),
            );
        }
        let Some(cert) = file(&self.cert, profile.cert) else { return Ok(tls) };

        let cert_password_file = file(&self.cert_password_file, profile.cert_password_file);
        let key_password_file = file(&self.key_password_file, profile.key_password_file);
        let tls = tls
            .unwrap_or_default()
            .identity_files(&cert, file(&self.key, profile.key).as_ref().unwrap_or(&cert))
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
    /// The passwords that were read from pipes, for later clients: a pipe can be read only once.
    static PIPES: Mutex<BTreeMap<PathBuf, Secret>> = Mutex::new(BTreeMap::new());
    let Some(file) = file else {
        return Ok(std::env::var_os(variable).unwrap_or_default().into_encoded_bytes().into());
    };
    if file.is_file() {
        return Ok(TlsPassword::file(file));
    }
    let mut pipes = PIPES.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = pipes.get(&file) {
        return Ok(known.clone().into());
    }
    let read = File::open(&file).map_err(TextError::from).and_then(text::read_password);
    let read = read.map_err(|error| Failure::usage(format!("{}: {error}", file.display())))?;
    Ok(pipes.entry(file).or_insert(read).clone().into())
}
