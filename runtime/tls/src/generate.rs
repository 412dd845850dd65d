//! Generates certificates, for operators who have no certificate authority of their own.

use crate::files::file_error;
use crate::{Certificate, NODE_NAME, TlsError, USER_SUFFIX};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyPair, KeyUsagePurpose,
};
use rustls::pki_types::UnixTime;
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// The authority's name, derived from its key. A certificate names its issuer, so the name must be stable, and differ between clusters.
fn authority_name(key: &KeyPair) -> String {
    format!("TranDB authority {:08x}", crc32c::crc32c(key.public_key_raw()))
}

const DAY: Duration = Duration::from_secs(86_400);

/// The authority's validity in days, chosen to outlast a cluster.
const AUTHORITY_DAYS: u32 = 20 * 365;

/// The names that every node's certificate has.
const NODE_NAMES: [&str; 4] = [NODE_NAME, "localhost", "127.0.0.1", "::1"];

/// The parameters of the certificates to issue.
#[derive(Debug, Clone)]
pub struct Wanted<'a> {
    /// Host names and IP addresses under which clients reach the nodes. This machine's own are included.
    pub hosts: &'a [String],
    /// The client's name.
    pub client: &'a str,
    /// The certificates' validity in days.
    pub days: u32,
    /// The current time.
    pub now: SystemTime,
}

/// The names for which the certificates in a directory were issued.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Issued {
    /// The hosts of `node.pem`, apart from the names that it always has.
    pub hosts: Vec<String>,
    /// The user of `client.pem`.
    pub client: Option<String>,
}

/// Reads the names that a renewal must keep.
///
/// # Errors
/// [`TlsError`] for a certificate that exists and cannot be read.
pub fn issued(directory: &Path) -> Result<Issued, TlsError> {
    let names = |file: &str| {
        let path = directory.join(file);
        if path.exists() {
            Certificate::read_all(&path).map(|mut all| all.swap_remove(0).names)
        } else {
            Ok(Vec::new())
        }
    };
    let hosts = names("node.pem")?.into_iter().filter(|name| !NODE_NAMES.contains(&name.as_str())).collect();
    let client =
        names("client.pem")?.iter().find_map(|name| name.strip_suffix(USER_SUFFIX)).map(str::to_owned);
    Ok(Issued { hosts, client })
}

/// Creates all files that the [crate] documentation lists, and `ca.key`. An existing authority is kept.
///
/// # Errors
/// [`TlsError`] if the authority has no key, or a file cannot be read or written.
pub fn make(directory: &Path, wanted: &Wanted<'_>) -> Result<(), TlsError> {
    let issuer = authority(directory, wanted.now)?;
    let mut names = NODE_NAMES.to_vec();
    names.extend(wanted.hosts.iter().map(String::as_str));
    let mut node =
        params(&names, "node", wanted.days, wanted.now).map_err(|error| file_error(directory, error))?;
    node.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let client = client_params(wanted).map_err(|error| file_error(directory, error))?;
    issue(directory, "node", &node, &issuer)?;
    issue(directory, "client", &client, &issuer)
}

/// Creates `ca.pem`, `client.pem` and `client.key` in `target`, with the authority in `directory`. No other certificate changes.
///
/// # Errors
/// As [`make`].
pub fn make_client(directory: &Path, target: &Path, wanted: &Wanted<'_>) -> Result<(), TlsError> {
    let issuer = authority(directory, wanted.now)?;
    let client = client_params(wanted).map_err(|error| file_error(target, error))?;
    fs::create_dir_all(target).map_err(|error| file_error(target, error))?;
    fs::copy(directory.join("ca.pem"), target.join("ca.pem")).map_err(|error| file_error(target, error))?;
    issue(target, "client", &client, &issuer)
}

/// The authority of a directory, which is created if there is none.
fn authority(directory: &Path, now: SystemTime) -> Result<Issuer<'static, KeyPair>, TlsError> {
    let (certificate, key) = (directory.join("ca.pem"), directory.join("ca.key"));
    fs::create_dir_all(directory).map_err(|error| file_error(directory, error))?;
    let is_new = !certificate.exists();
    let signer = match (is_new, key.exists()) {
        (false, true) => {
            let text = fs::read_to_string(&key).map_err(|error| file_error(&key, error))?;
            KeyPair::from_pem(&text).map_err(|error| file_error(&key, error))?
        }
        (true, false) => KeyPair::generate().map_err(|error| file_error(directory, error))?,
        (false, false) => {
            return Err(file_error(
                &certificate,
                "its private key ca.key, which is needed to sign certificates, is missing",
            ));
        }
        (true, true) => return Err(file_error(&key, "its certificate ca.pem is missing")),
    };
    let unfit = |error: rcgen::Error| file_error(directory, error);
    let mut authority = params(&[], &authority_name(&signer), AUTHORITY_DAYS, now).map_err(unfit)?;
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    authority.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    if is_new {
        let signed = authority.self_signed(&signer).map_err(unfit)?;
        prepare(&key, &signer.serialize_pem())?;
        prepare(&certificate, &signed.pem())?;
        [&key, &certificate].into_iter().try_for_each(|path| put_in_place(path))?;
    }

    // A foreign authority has a different name, so certificates issued here would fail verification and lock everyone out.
    let (issuer, probe_key) = (Issuer::new(authority, signer), KeyPair::generate().map_err(unfit)?);
    let probe = params(&[NODE_NAME], "node", 1, now)
        .and_then(|probe| probe.signed_by(&probe_key, &issuer))
        .map_err(unfit)?;
    let now = UnixTime::since_unix_epoch(now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default());
    crate::files::verify(directory, std::slice::from_ref(probe.der()), now).map_err(|_| {
        file_error(&certificate, "this authority was not created by TranDB with ca.key, so issue the certificates with its own tools")
    })?;
    Ok(issuer)
}

fn client_params(wanted: &Wanted<'_>) -> Result<CertificateParams, rcgen::Error> {
    let user = format!("{}{USER_SUFFIX}", wanted.client);
    let mut client = params(&[&user], wanted.client, wanted.days, wanted.now)?;
    client.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    Ok(client)
}

/// Writes `NAME.key` and `NAME.pem`.
fn issue(
    directory: &Path,
    name: &str,
    params: &CertificateParams,
    issuer: &Issuer<'_, KeyPair>,
) -> Result<(), TlsError> {
    let key = KeyPair::generate().map_err(|error| file_error(directory, error))?;
    let signed = params.signed_by(&key, issuer).map_err(|error| file_error(directory, error))?;
    let files = [format!("{name}.key"), format!("{name}.pem")].map(|name| directory.join(name));
    prepare(&files[0], &key.serialize_pem())?;
    prepare(&files[1], &signed.pem())?;
    // Rename back to back, since key and certificate are mismatched in between.
    files.iter().try_for_each(|path| put_in_place(path))
}

/// The parameters of a certificate for these hosts. It is valid from one day ago, to allow for clock skew.
fn params(hosts: &[&str], name: &str, days: u32, now: SystemTime) -> Result<CertificateParams, rcgen::Error> {
    let hosts: Vec<String> = hosts.iter().map(|&host| host.to_owned()).collect();
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    // Strict clients, such as Python 3.13 and later, require the authority key identifier.
    params.use_authority_key_identifier_extension = true;
    params.not_before = (now - DAY).into();
    params.not_after = (now + DAY * days).into();
    Ok(params)
}

/// Writes a file under a temporary name, so that readers never see it incomplete. Keys are readable only by their owner.
fn prepare(path: &Path, text: &str) -> Result<(), TlsError> {
    let is_key = path.extension().is_some_and(|extension| extension == "key");
    let new = temporary_path(path);
    let put = || -> io::Result<()> {
        // An interrupted run may have left the file, possibly with other permissions.
        match fs::remove_file(&new) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let mode = if is_key { 0o600 } else { 0o644 };
        OpenOptions::new().write(true).create_new(true).mode(mode).open(&new)?.write_all(text.as_bytes())
    };
    put().map_err(|error| file_error(path, error))
}

fn put_in_place(path: &Path) -> Result<(), TlsError> {
    fs::rename(temporary_path(path), path).map_err(|error| file_error(path, error))
}

fn temporary_path(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".new");
    name.into()
}
