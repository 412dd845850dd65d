//! The fields of an X.509 certificate that rustls does not expose (RFC 5280, section 4.1).

use crate::{TlsError, files};
use std::net::IpAddr;
use std::path::Path;
use yasna::models::TaggedDerValue;
use yasna::tags::TAG_UTCTIME;
use yasna::{ASN1Result, BERReader, Tag};

const SUBJECT_ALT_NAME: [u64; 4] = [2, 5, 29, 17];

/// A certificate's names and expiry time. Its signature is not checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificate {
    /// DNS names and IP addresses.
    pub names: Vec<String>,
    /// The end of its validity, in seconds since 1970.
    pub expires_s: i64,
}

impl Certificate {
    /// Reads all certificates of a PEM file: at least one.
    ///
    /// # Errors
    /// [`TlsError`] if the file is missing or malformed.
    pub fn read_all(path: &Path) -> Result<Vec<Self>, TlsError> {
        let malformed =
            |error| TlsError::File { path: path.to_owned(), reason: format!("malformed: {error}") };
        files::certificates(path)?
            .iter()
            .map(|der| yasna::parse_der(der, certificate).map_err(malformed))
            .collect()
    }
}

/// When a DER certificate expires, in seconds since 1970. None if it cannot be parsed.
pub(crate) fn expires_s(der: &[u8]) -> Option<i64> {
    yasna::parse_der(der, certificate).ok().map(|parsed| parsed.expires_s)
}

fn certificate(reader: BERReader<'_, '_>) -> ASN1Result<Certificate> {
    reader.read_sequence(|parts| {
        let certificate = signed_part(parts.next())?;
        let (_algorithm, _signature) = (parts.next().read_der()?, parts.next().read_der()?);
        Ok(certificate)
    })
}

fn signed_part(reader: BERReader<'_, '_>) -> ASN1Result<Certificate> {
    reader.read_sequence(|fields| {
        let _version =
            fields.read_optional(|field| field.read_tagged(Tag::context(0), |version| version.read_u8()))?;
        for _ in ["serial number", "algorithm", "issuer"] {
            fields.next().read_der()?;
        }
        let expires_s = fields.next().read_sequence(|validity| {
            time(validity.next())?;
            time(validity.next())
        })?;
        let mut names = Vec::new();
        while let Some(field) = fields.read_optional(|field| field.read_tagged_der())? {
            if field.tag() == Tag::context(3) {
                names = yasna::parse_der(field.value(), |all| all.collect_sequence_of(names_in))?.concat();
            }
        }
        Ok(Certificate { names, expires_s })
    })
}

fn time(reader: BERReader<'_, '_>) -> ASN1Result<i64> {
    Ok(match reader.lookahead_tag()? == TAG_UTCTIME {
        true => reader.read_utctime()?.datetime().unix_timestamp(),
        false => reader.read_generalized_time()?.datetime().unix_timestamp(),
    })
}

/// The names in one extension; none unless it is the subject's alternative names.
fn names_in(reader: BERReader<'_, '_>) -> ASN1Result<Vec<String>> {
    reader.read_sequence(|extension| {
        let id = extension.next().read_oid()?;
        let _is_critical = extension.read_optional(|field| field.read_bool())?;
        let value = extension.next().read_bytes()?;
        if id.components()[..] != SUBJECT_ALT_NAME {
            return Ok(Vec::new());
        }
        let names = yasna::parse_der(&value, |all| all.collect_sequence_of(|name| name.read_tagged_der()))?;
        Ok(names.iter().filter_map(host).collect())
    })
}

fn host(name: &TaggedDerValue) -> Option<String> {
    let bytes = name.value();
    if name.tag() == Tag::context(2) {
        return String::from_utf8(bytes.to_vec()).ok();
    }
    let address =
        <[u8; 4]>::try_from(bytes).map(IpAddr::from).or(<[u8; 16]>::try_from(bytes).map(IpAddr::from));
    address.ok().filter(|_| name.tag() == Tag::context(7)).map(|address| address.to_string())
}
