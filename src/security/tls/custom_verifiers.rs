//! The checks of a server's certificate that rustls does not have: pinned certificates, and
//! certificates for other names. By default rustls itself verifies the name; see
//! [`source`](super::source).

use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::hash::HashAlgorithm;
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{
    CertificateError, DigitallySignedStruct, Error, SignatureScheme, SupportedCipherSuite,
};

use crate::security::tls::fingerprint::Fingerprint;
use crate::security::tls::keystore::has_common_name;

/// Accepts certificates that fail only rustls' check of the host name. The rest of the certificate
/// is checked as usual.
#[derive(Debug)]
pub(super) struct RelaxedNameVerifier(
    pub(super) Arc<WebPkiServerVerifier>,
    pub(super) AcceptedNames,
);

#[derive(Debug, PartialEq, Eq)]
pub(super) enum AcceptedNames {
    Any,
    /// The common name, if the certificate has no alternative names.
    Common,
}

impl ServerCertVerifier for RelaxedNameVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self.0.verify_server_cert(certificate, intermediates, name, ocsp, now) {
            // rustls checks the name last, so all other checks have passed. The tests verify that
            // order.
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if self.1 == AcceptedNames::Any
                || has_common_name(certificate, intermediates, name) =>
            {
                Ok(ServerCertVerified::assertion())
            }
            checked => checked,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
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
