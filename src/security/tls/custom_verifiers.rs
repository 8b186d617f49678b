//! The checks of a server's certificate that rustls does not have: pinned certificates,
//! certificates that are themselves trusted, and certificates for other names.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::hash::HashAlgorithm;
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    SupportedCipherSuite,
};

use crate::security::tls::fingerprint::Fingerprint;
use crate::security::tls::keystore::common_host_name;
use crate::security::tls::purpose;
use crate::security::tls::revocation::ChainVerifier;

/// Accepts what rustls accepts with the trusted CAs, and the exceptions that its fields describe.
#[derive(Debug)]
pub(super) struct Trusted {
    pub(super) chain: ChainVerifier,
    /// The certificates that the caller has passed as CAs. A server may present one of them, even
    /// if it is marked as a CA or its issuer is unknown. Its key could sign a server's certificate
    /// anyway.
    pub(super) given: Vec<CertificateDer<'static>>,
    pub(super) names: AcceptedNames,
}

#[derive(Debug)]
pub(super) enum AcceptedNames {
    /// The alternative names, as in rustls.
    Alternative,
    Any,
    /// Also the common name, if the certificate has no alternative names.
    Common,
}

impl ServerCertVerifier for Trusted {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let check_other_names = |error| match self.names {
            AcceptedNames::Alternative => Err(error),
            AcceptedNames::Any => Ok(()),
            AcceptedNames::Common => match common_host_name(certificate, intermediates) {
                Some(own) => check_common_name(&own, name),
                None => Err(error),
            },
        };
        // Both branches below check the name last, so a wrong name hides no other problem.
        let tolerate_name = |checked| match checked {
            Err(
                error @ Error::InvalidCertificate(
                    CertificateError::NotValidForName
                    | CertificateError::NotValidForNameContext { .. },
                ),
            ) => check_other_names(error),
            checked => checked,
        };
        if self.given.iter().any(|given| given == certificate) {
            tolerate_name(verify_given(certificate, name, now))?;
        } else {
            self.chain.verify(now, |rustls| {
                let checked =
                    rustls.verify_server_cert(certificate, intermediates, name, ocsp, now);
                tolerate_name(checked.map(drop))
            })?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chain.rustls.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chain.rustls.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chain.rustls.supported_verify_schemes()
    }
}

/// A common name stands for a host name, and never for an address.
fn check_common_name(own: &str, name: &ServerName<'_>) -> Result<(), Error> {
    if matches!(name, ServerName::DnsName(name) if own.eq_ignore_ascii_case(name.as_ref())) {
        return Ok(());
    }
    let presented = vec![format!("the host with its common name {own:?}")];
    Err(CertificateError::NotValidForNameContext { expected: name.to_owned(), presented }.into())
}

/// Checks the period, the purpose and the name of a certificate that is itself trusted.
fn verify_given(
    certificate: &CertificateDer<'_>,
    name: &ServerName<'_>,
    now: UnixTime,
) -> Result<(), Error> {
    let parsed = ParsedCertificate::try_from(certificate)?;
    // Without any CAs, rustls checks only the certificate itself. It begins with the period of
    // validity, which the tests verify.
    let no_cas = RootCertStore::empty();
    match verify_server_cert_signed_by_trust_anchor(&parsed, &no_cas, &[], now, &[]) {
        Err(Error::InvalidCertificate(CertificateError::UnknownIssuer)) => {}
        Err(Error::InvalidCertificate(problem)) if is_marked_as_ca(&problem) => {}
        checked => checked?,
    }
    purpose::verify_server_purpose(certificate)?;
    verify_server_name(&parsed, name)
}

/// Whether rustls has refused a certificate because it is marked as a CA. rustls has no variant for
/// that error.
pub(super) fn is_marked_as_ca(problem: &CertificateError) -> bool {
    format!("{problem:?}").contains("CaUsedAsEndEntity")
}

/// Accepts certificates by their fingerprints. The server must still prove that it has the key.
#[derive(Debug)]
pub(super) struct PinnedVerifier {
    pub(super) fingerprints: Vec<Fingerprint>,
    pub(super) provider: Arc<CryptoProvider>,
}

impl PinnedVerifier {
    fn fingerprint(&self, certificate: &[u8]) -> Option<Fingerprint> {
        let hash = self.provider.cipher_suites.iter().find_map(|suite| {
            let common = match suite {
                SupportedCipherSuite::Tls12(suite) => &suite.common,
                SupportedCipherSuite::Tls13(suite) => &suite.common,
            };
            let hash = common.hash_provider;
            if hash.algorithm() == HashAlgorithm::SHA256 { Some(hash) } else { None }
        })?;
        hash.hash(certificate).as_ref().try_into().ok().map(Fingerprint::new)
    }
}

impl ServerCertVerifier for PinnedVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self.fingerprint(certificate) {
            Some(known) if self.fingerprints.contains(&known) => {
                Ok(ServerCertVerified::assertion())
            }
            Some(other) => Err(Error::General(format!("{NOT_PINNED} {other}"))),
            None => Err(Error::General("the TLS provider has no SHA-256".into())),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signature, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

/// The start of the error for a certificate that is not in the list.
pub(super) const NOT_PINNED: &str =
    "the server's certificate is not among the pinned ones; its fingerprint is";
