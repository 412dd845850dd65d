//! Makes certificates, for people who have no authority of their own.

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

/// What the authority of a key is called. A certificate names who has signed it, so the name must be the same each time, and that of another
/// cluster's authority another one.
fn authority_name(key: &KeyPair) -> String {
    format!("TranDB authority {:08x}", crc32c::crc32c(key.public_key_raw()))
}

const DAY: Duration = Duration::from_secs(86_400);

/// How many days the authority is good for: as long as anybody keeps a cluster.
const AUTHORITY_DAYS: u32 = 20 * 365;

/// The names that every node's certificate has.
const NODE_NAMES: [&str; 4] = [NODE_NAME, "localhost", "127.0.0.1", "::1"];

/// What is asked for.
#[derive(Debug, Clone)]
pub struct Wanted<'a> {
    /// Host names and IP addresses under which clients reach the nodes. This machine's own are included.
    pub hosts: &'a [String],
    /// The client's name.
    pub client: &'a str,
    /// How many days the certificates are good for.
    pub days: u32,
    /// What time it is.
    pub now: SystemTime,
}

/// What the certificates in a directory were issued for.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Issued {
    /// The hosts of `node.pem`, apart from the names that it always has.
    pub hosts: Vec<String>,
    /// The user of `client.pem`.
    pub client: Option<String>,
}

/// Reads what a renewal has to keep.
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

/// Makes all files that the [crate] names, and `ca.key`. The authority is kept if it is there.
///
/// # Errors
/// [`TlsError`] for an authority without its key, and for what cannot be read or written.
pub fn make(directory: &Path, wanted: &Wanted<'_>) -> Result<(), TlsError> {
    let issuer = authority(directory, wanted.now)?;
    let mut names = NODE_NAMES.to_vec();
    names.extend(wanted.hosts.iter().map(String::as_str));
    let mut node =
        params(&names, "node", wanted.days, wanted.now).map_err(|error| wrong(directory, error))?;
    node.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let client = client_params(wanted).map_err(|error| wrong(directory, error))?;
    issue(directory, "node", &node, &issuer)?;
    issue(directory, "client", &client, &issuer)
}

/// Creates `ca.pem`, `client.pem` and `client.key` in `target`, with the authority in `directory`. No other certificate changes.
///
/// # Errors
/// As [`make`].
pub fn make_client(directory: &Path, target: &Path, wanted: &Wanted<'_>) -> Result<(), TlsError> {
    let issuer = authority(directory, wanted.now)?;
    let client = client_params(wanted).map_err(|error| wrong(target, error))?;
    fs::create_dir_all(target).map_err(|error| wrong(target, error))?;
    fs::copy(directory.join("ca.pem"), target.join("ca.pem")).map_err(|error| wrong(target, error))?;
    issue(target, "client", &client, &issuer)
}

/// The authority of a directory, which is created if there is none.
fn authority(directory: &Path, now: SystemTime) -> Result<Issuer<'static, KeyPair>, TlsError> {
    let (certificate, key) = (directory.join("ca.pem"), directory.join("ca.key"));
    fs::create_dir_all(directory).map_err(|error| wrong(directory, error))?;
    let is_new = !certificate.exists();
    let signer = match (is_new, key.exists()) {
        (false, true) => {
            let text = fs::read_to_string(&key).map_err(|error| wrong(&key, error))?;
            KeyPair::from_pem(&text).map_err(|error| wrong(&key, error))?
        }
        (true, false) => KeyPair::generate().map_err(|error| wrong(directory, error))?,
        (false, false) => {
            return Err(wrong(
                &certificate,
                "its private key ca.key, which is needed to sign certificates, is missing",
            ));
        }
        (true, true) => return Err(wrong(&key, "its certificate ca.pem is missing")),
    };
    let unfit = |error: rcgen::Error| wrong(directory, error);
    let mut authority = params(&[], &authority_name(&signer), AUTHORITY_DAYS, now).map_err(unfit)?;
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    authority.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    if is_new {
        let signed = authority.self_signed(&signer).map_err(unfit)?;
        prepare(&key, &signer.serialize_pem())?;
        prepare(&certificate, &signed.pem())?;
        [&key, &certificate].into_iter().try_for_each(|path| put_in_place(path))?;
    }

    // Another authority has another name, and what is signed under this one would lock everybody out.
    let (issuer, probe_key) = (Issuer::new(authority, signer), KeyPair::generate().map_err(unfit)?);
    let probe = params(&[NODE_NAME], "node", 1, now)
        .and_then(|probe| probe.signed_by(&probe_key, &issuer))
        .map_err(unfit)?;
    let now = UnixTime::since_unix_epoch(now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default());
    crate::files::verify(directory, std::slice::from_ref(probe.der()), now).map_err(|_| {
        wrong(&certificate, "this authority was not created by TranDB with ca.key, so issue the certificates with its own tools")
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
    let key = KeyPair::generate().map_err(|error| wrong(directory, error))?;
    let signed = params.signed_by(&key, issuer).map_err(|error| wrong(directory, error))?;
    let files = [format!("{name}.key"), format!("{name}.pem")].map(|name| directory.join(name));
    prepare(&files[0], &key.serialize_pem())?;
    prepare(&files[1], &signed.pem())?;
    // Right after each other: for a moment they do not belong together.
    files.iter().try_for_each(|path| put_in_place(path))
}

fn wrong(path: &Path, reason: impl ToString) -> TlsError {
    TlsError::File { path: path.to_owned(), reason: reason.to_string() }
}

/// Of a certificate that is valid for these hosts, from a day ago on: clocks differ.
fn params(hosts: &[&str], name: &str, days: u32, now: SystemTime) -> Result<CertificateParams, rcgen::Error> {
    let hosts: Vec<String> = hosts.iter().map(|&host| host.to_owned()).collect();
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    // Strict clients, as of Python 3.13 on, want to be told which key has signed.
    params.use_authority_key_identifier_extension = true;
    params.not_before = (now - DAY).into();
    params.not_after = (now + DAY * days).into();
    Ok(params)
}

/// Writes a file beside its place, so that nobody reads half of it. Keys are for their owner only.
fn prepare(path: &Path, text: &str) -> Result<(), TlsError> {
    let is_key = path.extension().is_some_and(|extension| extension == "key");
    let new = beside(path);
    let put = || -> io::Result<()> {
        // Left by somebody who was interrupted, perhaps with other rights.
        match fs::remove_file(&new) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let mode = if is_key { 0o600 } else { 0o644 };
        OpenOptions::new().write(true).create_new(true).mode(mode).open(&new)?.write_all(text.as_bytes())
    };
    put().map_err(|error| wrong(path, error))
}

fn put_in_place(path: &Path) -> Result<(), TlsError> {
    fs::rename(beside(path), path).map_err(|error| wrong(path, error))
}

fn beside(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".new");
    name.into()
}
