//! `cert create`: issues certificates for installations without their own certificate authority.

use super::args::Format;
use super::failure::{Failure, USAGE};
use super::output::Rows;
use serde_json::json;
use std::fs::OpenOptions;
use std::io::{ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, UNIX_EPOCH};
use trandb_runtime::clock::{Clock, SystemClock};
use trandb_runtime::net::machine_name;
use trandb_runtime::random::Random;
use trandb_tls::{Issued, TlsError, Wanted, issued, make, make_client};

/// The default client name in a new certificate directory.
const CLIENT_DEFAULT: &str = "admin";

#[derive(clap::Subcommand)]
pub(crate) enum Command {
    /// Create node and client certificates, and a certificate authority if none exists. Run it again to renew
    /// them: nodes reload certificates without a restart.
    Create(Create),
}

#[derive(clap::Args)]
pub(crate) struct Create {
    /// Output directory.
    #[arg(long, value_name = "DIR")]
    dir: PathBuf,
    /// Comma-separated host names and IP addresses that clients use to reach the nodes; this machine's are
    /// always included. Defaults to those of the existing certificate.
    #[arg(long, value_name = "HOSTS", value_delimiter = ',')]
    hosts: Vec<String>,
    /// Client name. If DIR/client.pem belongs to another user, the files are written to DIR/clients/NAME and
    /// existing files are unchanged.
    #[arg(long, value_name = "NAME", value_parser = client_name)]
    client: Option<String>,
    /// Validity period of the certificates, in days.
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=3650))]
    days: u32,
}

/// The name becomes part of a path.
fn client_name(name: &str) -> Result<String, String> {
    match name.is_empty() || name.starts_with('.') || name.contains('/') {
        true => Err("a client name must not be empty, contain a slash, or begin with a dot".to_owned()),
        false => Ok(name.to_owned()),
    }
}

pub(crate) fn run(command: Command, format: Format, out: &mut dyn Write) -> Result<ExitCode, Failure> {
    let Command::Create(Create { dir, hosts, client, days }) = command;
    let shared = issued(&dir).map_err(refused)?.client;
    let other = client.as_deref().filter(|&name| shared.as_deref().is_some_and(|shared| shared != name));
    let mut rows = Rows::new(&["file", "what", "for"]);
    if other.is_none() || !hosts.is_empty() {
        create(&dir, &hosts, client.as_deref().filter(|_| other.is_none()), days)?;
        for (file, what, who) in [
            ("ca.pem", "CA certificate", "nodes and clients"),
            ("ca.key", "CA private key", "signing certificates only: keep it secret"),
            ("node.pem, node.key", "certificate and key of nodes", "nodes"),
            ("client.pem, client.key", "certificate and key of a client", "clients"),
        ] {
            rows.push(vec![json!(file), json!(what), json!(who)]);
        }
    }
    let clients = match other {
        Some(client) => vec![(format!("clients/{client}"), client.to_owned())],
        None if client.is_none() => additional_clients(&dir)?,
        None => Vec::new(),
    };
    for (target, client) in clients {
        make_client(&dir, &dir.join(&target), &wanted(&[], &client, days)).map_err(refused)?;
        rows.push(vec![
            json!(target),
            json!("ca.pem, client.pem and client.key, for --tls-dir"),
            json!(client),
        ]);
    }
    rows.print(format, out)?;
    Ok(ExitCode::SUCCESS)
}

/// Lists the subdirectories of `clients` that contain a certificate, each with its user name.
fn additional_clients(dir: &Path) -> Result<Vec<(String, String)>, Failure> {
    let entries = match std::fs::read_dir(dir.join("clients")) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut clients = Vec::new();
    for entry in entries {
        let entry = entry?;
        if let Some(user) = issued(&entry.path()).map_err(refused)?.client {
            clients.push((format!("clients/{}", entry.file_name().to_string_lossy()), user));
        }
    }
    clients.sort();
    Ok(clients)
}

/// Creates or renews all certificates in a directory. The CA is kept, as are the hosts and the client name unless they are given.
pub(super) fn create(dir: &Path, hosts: &[String], client: Option<&str>, days: u32) -> Result<(), Failure> {
    let Issued { hosts: old_hosts, client: old_client } = issued(dir).map_err(refused)?;
    let mut hosts = if hosts.is_empty() { old_hosts.clone() } else { hosts.to_vec() };
    let machine = machine_name();
    if !machine.is_empty() && !hosts.contains(&machine) {
        hosts.push(machine);
    }
    let client = client.or(old_client.as_deref()).unwrap_or(CLIENT_DEFAULT);
    make(dir, &wanted(&hosts, client, days)).map_err(refused)?;

    let dropped: Vec<String> = old_hosts.into_iter().filter(|host| !hosts.contains(host)).collect();
    if !dropped.is_empty() {
        eprintln!(
            "trandb: node.pem is no longer valid for {}: --hosts replaces the list",
            dropped.join(", ")
        );
    }
    Ok(())
}

fn wanted<'a>(hosts: &'a [String], client: &'a str, days: u32) -> Wanted<'a> {
    Wanted { hosts, client, days, now: UNIX_EPOCH + Duration::from_millis(SystemClock.now_ms()) }
}

fn refused(error: TlsError) -> Failure {
    Failure::new(USAGE, error.to_string())
}

/// Creates a file with a random password, unless it exists.
pub(super) fn create_password(path: &Path) -> Result<PathBuf, Failure> {
    let mut bytes = [0; 16];
    Random::from_entropy().fill(&mut bytes);
    let text: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    match OpenOptions::new().write(true).create_new(true).mode(0o600).open(path) {
        Ok(mut file) => writeln!(file, "{text}")?,
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
        Err(error) => return Err(error.into()),
    }
    Ok(path.to_owned())
}
