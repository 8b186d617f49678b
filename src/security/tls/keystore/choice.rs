//! Chooses among the keys of a store, by the criteria of Java's `PKIX` key manager.

use std::iter;
use std::sync::Arc;
use std::time::Duration;

use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::pki_types::UnixTime;
use rustls::sign::{CertifiedKey, SingleCertAndKey};

use super::certificate::Certificate;

pub(crate) fn resolver(
    first: CertifiedKey,
    others: Vec<CertifiedKey>,
) -> Arc<dyn ResolvesClientCert> {
    if others.is_empty() {
        return Arc::new(SingleCertAndKey::from(first));
    }
    Arc::new(BestKeyResolver(iter::once(first).chain(others).map(Arc::new).collect()))
}

#[derive(Debug)]
struct BestKeyResolver(Vec<Arc<CertifiedKey>>);

impl ResolvesClientCert for BestKeyResolver {
    /// If no key fits, the server still gets a certificate, so that it reports why it refuses the
    /// client.
    fn resolve(&self, cas: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let now = Duration::from_secs(UnixTime::now().as_secs());
        // Of equally good keys, `min_by_key` returns the first.
        let best = self.0.iter().min_by_key(|key| {
            let chain: Vec<_> =
                key.cert.iter().map_while(|bytes| Certificate::parse(bytes).ok()).collect();
            let scheme = schemes.iter().position(|one| key.key.choose_scheme(&[*one]).is_some());
            let fits = [
                scheme.is_some(),
                chain.iter().any(|certificate| cas.contains(&certificate.issuer)),
                chain.first().is_some_and(Certificate::is_for_clients),
                chain.first().is_some_and(|own| own.is_valid_at(now)),
            ];
            (std::cmp::Reverse(fits), scheme)
        });
        best.cloned()
    }

    fn has_certs(&self) -> bool {
        true
    }
}
