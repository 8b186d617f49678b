//! What the errors of a TLS connection mean, and what can be done about them.

use std::io;

use rustls::{AlertDescription, CertRevocationListError, CertificateError, Error};

use crate::error::{ConnectError, ConnectFailure, Phrase};
use crate::security::tls::custom_verifiers::{NOT_PINNED, is_marked_as_ca};

/// Explains an error that rustls has caused. Returns `None` for any other error.
pub(crate) fn reason(error: &io::Error) -> Option<ConnectError> {
    let error = error.get_ref()?.downcast_ref::<Error>()?;
    let (failure, why) = match error {
        Error::InvalidCertificate(problem) => {
            (ConnectFailure::ServerCertificate, describe_certificate_error(problem))
        }
        Error::InvalidCertRevocationList(problem) => {
            (ConnectFailure::ServerCertificate, describe_list_error(problem))
        }
        Error::General(why) if why.starts_with(NOT_PINNED) => {
            (ConnectFailure::ServerCertificate, why.clone())
        }
        Error::AlertReceived(alert) => return Some(alert_reason(*alert)),
        Error::PeerIncompatible(why) => (
            ConnectFailure::Tls,
            format!("no TLS version or cipher in common with the server: {why:?}"),
        ),
        // A server without TLS replies with bytes that are not a TLS message.
        Error::InvalidMessage(_) => {
            let why =
                "the server's answer to the TLS handshake is not TLS: this may not be a TLS port";
            (ConnectFailure::Unreachable, why.to_owned())
        }
        other => (ConnectFailure::Unreachable, format!("TLS: {other}")),
    };
    Some(ConnectError::new(failure, why))
}

/// Explains a connection that the server has closed during the TLS handshake. Whether the close
/// shows as an EOF, a reset or a failed write depends on timing.
pub(crate) fn in_handshake(error: io::Error) -> io::Error {
    use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
    // With TLS 1.3, ZooKeeper 3.8.0 refuses the client's algorithms without an alert.
    let why = format!(
        "the server closed the connection in the TLS handshake: this may not be a TLS port, this \
         host may have too many connections to it (maxClientCnxns), or its certificate chain needs a \
         signature algorithm that the client does not offer ({RING_LIMITS})"
    );
    match error.kind() {
        BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof => {
            io::Error::new(error.kind(), why)
        }
        _ => error,
    }
}

fn describe_certificate_error(problem: &CertificateError) -> String {
    match problem {
        CertificateError::UnknownIssuer => {
            format!("the server's certificate is not signed by a trusted CA: see {}", Phrase::CaFile)
        }
        CertificateError::NotValidForNameContext { presented, .. } if presented.is_empty() => {
            format!(
                "{problem}: Java accepts such a certificate by its common name. Issue it again with a \
                 subjectAltName, or see {}",
                Phrase::CaOnly
            )
        }
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            format!("{problem}: add the name to the certificate, or see {}", Phrase::CaOnly)
        }
        CertificateError::InvalidPurpose => {
            "the extendedKeyUsage of the server's certificate lacks serverAuth".into()
        }
        CertificateError::Revoked => "the server's certificate is revoked, or that of a CA in its chain".into(),
        CertificateError::UnknownRevocationStatus => {
            "the file of revocation lists does not cover the server's chain. It needs a list of each CA, \
             also of the root, signed by the key that this chain uses: see `Tls::crl_file`"
                .into()
        }
        ca if is_marked_as_ca(ca) => {
            format!(
                "the server's certificate is that of a CA, as `openssl req -x509` makes it. It is accepted only if \
                 it is itself in the file of the trusted CAs, and there is no revocation list: see {}",
                Phrase::CaFile
            )
        }
        old if is_before_version_3(old) => {
            "the server's certificate, or one in its chain, is of X.509 version 1, which this client does not \
             accept. Issue it again with an extension, which makes it version 3: openssl x509 -req … -extfile FILE, \
             where FILE has the line subjectAltName=DNS:NAME-OF-THE-SERVER"
                .into()
        }
        CertificateError::BadSignature => {
            "the server's certificate has a wrong signature: its CA has the name of a trusted one, but another key"
                .into()
        }
        CertificateError::UnsupportedSignatureAlgorithmContext { .. }
        | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            format!(
                "the client's crypto provider cannot verify a signature of the server or of its chain \
                 ({RING_LIMITS}): see \"Cryptography\" at `Tls`"
            )
        }
        // rustls has no variants for these errors.
        CertificateError::Other(other) => match format!("{:?}", other.0).as_str() {
            "UnsupportedCriticalExtension" => {
                "a certificate of the server's chain has a critical extension that this client does not \
                 support, such as certificatePolicies: issue it again with that extension not critical"
                    .into()
            }
            "NameConstraintViolation" => {
                "the name constraints of a CA do not permit the server's certificate, or include a \
                 constraint on directory names (dirName), which this client does not support"
                    .into()
            }
            _ => format!("the server's certificate is not valid: {}", other.0),
        },
        other => format!("the server's certificate is not valid: {other}"),
    }
}

fn describe_list_error(problem: &CertRevocationListError) -> String {
    use CertRevocationListError as List;
    let why = match problem {
        List::BadSignature | List::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "a revocation list has the name of a CA of the server's chain, but is damaged or signed by another key".into()
        }
        List::UnsupportedSignatureAlgorithmContext { .. } => {
            format!("the client's crypto provider cannot verify the signature of a revocation list ({RING_LIMITS})")
        }
        List::IssuerInvalidForCrl => {
            "the keyUsage of a CA of the server's chain does not allow it to sign revocation lists".into()
        }
        other => format!("a revocation list is not valid ({other:?})"),
    };
    format!("{why}: see `Tls::crl_file`")
}

/// The common signature algorithms that the default provider lacks.
const RING_LIMITS: &str = "ring lacks P-521, and ECDSA with SHA-512";

/// Whether rustls has refused a certificate for its X.509 version. rustls has no variant for that
/// error.
pub(super) fn is_before_version_3(problem: &CertificateError) -> bool {
    format!("{problem:?}").contains("UnsupportedCertVersion")
}

fn alert_reason(alert: AlertDescription) -> ConnectError {
    use AlertDescription as Alert;
    match alert {
        Alert::BadCertificate | Alert::CertificateRequired | Alert::NoCertificate => {
            ConnectError::new(
                ConnectFailure::ClientCertificate,
                format!("the server requires a client certificate: see {}", Phrase::IdentityFiles),
            )
        }
        Alert::CertificateUnknown
        | Alert::UnknownCA
        | Alert::CertificateExpired
        | Alert::CertificateRevoked
        | Alert::UnsupportedCertificate
        | Alert::AccessDenied => ConnectError::new(
            ConnectFailure::ClientCertificate,
            "the server does not accept the client's certificate: it may have expired, be signed by a CA that \
             the server does not trust, or not be meant for clients",
        ),
        // Java sends this alert for both causes, and does not show the chain.
        Alert::HandshakeFailure => ConnectError::new(
            ConnectFailure::Tls,
            format!(
                "the server rejected the TLS handshake: its certificate chain needs a signature algorithm that \
                 the client's crypto provider does not offer ({RING_LIMITS}), or it allows none of the client's \
                 ciphers. The server's log says which"
            ),
        ),
        Alert::ProtocolVersion | Alert::InsufficientSecurity => ConnectError::new(
            ConnectFailure::Tls,
            format!("no TLS version or cipher in common with the server ({alert:?})"),
        ),
        other => ConnectError::new(
            ConnectFailure::Unreachable,
            format!("TLS: the server sent the alert {other:?}"),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permanent_errors_are_distinguished_from_temporary_errors() {
        use ConnectFailure::{ClientCertificate, Tls, Unreachable};
        let alert = Error::AlertReceived;
        for (error, failure, words) in [
            (alert(AlertDescription::CertificateRequired), ClientCertificate, "requires a client"),
            (alert(AlertDescription::UnknownCA), ClientCertificate, "does not accept"),
            (alert(AlertDescription::ProtocolVersion), Tls, "in common"),
            (rustls::PeerIncompatible::Tls12NotOffered.into(), Tls, "in common"),
            (alert(AlertDescription::InternalError), Unreachable, "InternalError"),
            (Error::General("no memory".into()), Unreachable, "no memory"),
        ] {
            let found = reason(&io::Error::other(error)).unwrap();
            assert!(found.failure == failure && found.why.contains(words), "{found:?}");
        }
    }
}
