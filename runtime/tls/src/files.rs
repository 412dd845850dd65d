//! Certificates and keys in PEM files.

use crate::TlsError;
use rustls::RootCertStore;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::ParsedCertificate;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

/// A certificate chain and its private key.
pub(crate) struct Own {
    pub(crate) chain: Vec<CertificateDer<'static>>,
    pub(crate) key: PrivateKeyDer<'static>,
}

pub(crate) fn file_error(path: &Path, reason: impl ToString) -> TlsError {
    TlsError::File { path: path.to_owned(), reason: reason.to_string() }
}

pub(crate) fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let all: Result<Vec<_>, _> =
        CertificateDer::pem_file_iter(path).map_err(|error| file_error(path, error))?.collect();
    match all.map_err(|error| file_error(path, error))? {
        none if none.is_empty() => Err(file_error(path, "the file contains no certificate")),
        all => Ok(all),
    }
}

/// The trusted authorities in a directory's `ca.pem`.
pub(crate) fn authorities(directory: &Path) -> Result<Arc<RootCertStore>, TlsError> {
    authorities_in(&directory.join("ca.pem"))
}

pub(crate) fn machine_authorities() -> Result<Arc<RootCertStore>, TlsError> {
    let mut found = rustls_native_certs::load_native_certs();
    let mut store = RootCertStore::empty();
    if store.add_parsable_certificates(found.certs).0 == 0 {
        return Err(TlsError::NoAuthority(
            found.errors.pop().map_or_else(String::new, |error| error.to_string()),
        ));
    }
    Ok(Arc::new(store))
}

pub(crate) fn authorities_in(path: &Path) -> Result<Arc<RootCertStore>, TlsError> {
    let mut store = RootCertStore::empty();
    for certificate in certificates(path)? {
        store.add(certificate).map_err(|error| file_error(path, error))?;
    }
    Ok(Arc::new(store))
}

/// `NAME.pem` and `NAME.key`.
pub(crate) fn own(directory: &Path, name: &str) -> Result<Own, TlsError> {
    own_in(&directory.join(format!("{name}.pem")), &directory.join(format!("{name}.key")))
}

pub(crate) fn own_in(certificate: &Path, key: &Path) -> Result<Own, TlsError> {
    Ok(Own {
        chain: certificates(certificate)?,
        key: PrivateKeyDer::from_pem_file(key).map_err(|error| file_error(key, error))?,
    })
}

/// The modification times of a node's certificate files; none for a missing file.
pub(crate) fn written(directory: &Path) -> Vec<(PathBuf, Option<SystemTime>)> {
    let files = ["ca.pem", "node.pem", "node.key"].map(|name| directory.join(name));
    let at = |path: PathBuf| {
        let at = std::fs::metadata(&path).and_then(|metadata| metadata.modified()).ok();
        (path, at)
    };
    files.into_iter().map(at).collect()
}

/// Verifies a server's chain at time `now` against the authorities in a directory.
pub(crate) fn verify(directory: &Path, chain: &[CertificateDer<'_>], now: UnixTime) -> Result<(), TlsError> {
    let unfit = |error: rustls::Error| TlsError::Unfit {
        directory: directory.to_owned(),
        reason: format!("the certificate is not valid under ca.pem: {error}"),
    };
    let (first, rest) = chain.split_first().ok_or_else(|| unfit(rustls::Error::NoCertificatesPresented))?;
    let (parsed, authorities) = (ParsedCertificate::try_from(first).map_err(unfit)?, authorities(directory)?);
    let algorithms = crate::provider().signature_verification_algorithms.all;
    verify_server_cert_signed_by_trust_anchor(&parsed, &authorities, rest, now, algorithms).map_err(unfit)
}
