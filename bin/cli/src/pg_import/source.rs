//! Connects to PostgreSQL, directly and through its client programs.

use super::connection::{Connection, Result, Server};
use crate::failure::{FAILED, Failure, USAGE};
use crate::sql::connect::Tls;
use postgres::config::SslMode as ClientSslMode;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use trandb_runtime::conninfo::{ConnInfo, SslMode};

const POSTGRES: Server = Server("PostgreSQL");

/// The options that default to a variable of libpq.
const VARIABLES: [(&str, &str); 9] = [
    ("host", "PGHOST"),
    ("port", "PGPORT"),
    ("dbname", "PGDATABASE"),
    ("user", "PGUSER"),
    ("password", "PGPASSWORD"),
    ("sslmode", "PGSSLMODE"),
    ("sslrootcert", "PGSSLROOTCERT"),
    ("sslcert", "PGSSLCERT"),
    ("sslkey", "PGSSLKEY"),
];

/// The options that the `postgres` crate takes as they are.
const CLIENT_OPTIONS: [&str; 9] = [
    "host",
    "hostaddr",
    "port",
    "dbname",
    "user",
    "password",
    "options",
    "application_name",
    "connect_timeout",
];

#[derive(Clone)]
pub(super) struct Source {
    pub(super) info: ConnInfo,
    programs: PathBuf,
}

fn invalid(error: impl ToString) -> Failure {
    Failure::new(USAGE, error.to_string())
}

impl Source {
    pub(super) fn new(url: &str, programs: Option<PathBuf>) -> Result<Self> {
        let mut info = ConnInfo::parse(url).map_err(invalid)?;
        for (option, variable) in VARIABLES {
            if let Ok(value) = std::env::var(variable) {
                info.options.entry(option.to_owned()).or_insert(value);
            }
        }
        info.options.entry("connect_timeout".to_owned()).or_insert_with(|| "10".to_owned());

        let info = ConnInfo::parse(&info.to_key_values()).map_err(invalid)?;
        if ["host", "user", "dbname"].iter().any(|option| info.get(option).is_none()) {
            return Err(invalid(
                "the URL needs a user, a host and a database: postgresql://USER@HOST/DATABASE",
            ));
        }
        Ok(Self { info, programs: programs.unwrap_or_default() })
    }

    /// The same server, whose sessions start with `name=value`.
    pub(super) fn with_setting(&self, setting: &str) -> Self {
        let mut source = self.clone();
        source.info.options.entry("options".to_owned()).or_default().extend([" -c ", setting]);
        source
    }

    pub(super) fn connect(&self) -> Result<Connection> {
        let mut plain = self.info.clone();
        plain.options.retain(|option, _| CLIENT_OPTIONS.contains(&option.as_str()));
        let mut config = plain.to_key_values().parse::<postgres::Config>().map_err(invalid)?;
        config.keepalives_idle(std::time::Duration::from_secs(30)).ssl_mode(match self.info.ssl_mode() {
            SslMode::Disable => ClientSslMode::Disable,
            SslMode::Allow | SslMode::Prefer => ClientSslMode::Prefer,
            SslMode::Require => ClientSslMode::Require,
        });

        let tls = Tls(Some(self.info.tls().map_err(invalid)?));
        Connection::new(config.connect(tls).map_err(|error| POSTGRES.failure(&error))?, POSTGRES)
    }

    /// Starts a client program with further connection options. Other users can read its arguments, so the password is in its environment.
    pub(super) fn spawn(&self, program: &str, options: &str, arguments: &[&str]) -> Result<Child> {
        let mut info = self.info.clone();
        let mut command = Command::new(self.programs.join(program));
        for (variable, _) in
            std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"PG"))
        {
            command.env_remove(variable);
        }
        command
            .envs(info.options.remove("password").map(|password| ("PGPASSWORD", password)))
            .args(arguments)
            .args(["--no-password", "--dbname", &format!("{} {options}", info.to_key_values())])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command.spawn().map_err(|error| {
            let advice = "install PostgreSQL's client programs, or name their directory with --postgres-bin";
            Failure::new(FAILED, format!("cannot run {program}: {error}; {advice}"))
        })
    }
}

/// Returns the output of a program. If it has failed because the server went away, the failure is that of `source`, and can be retried.
pub(super) fn finish(child: Child, source: &mut Connection) -> Result<Vec<u8>> {
    let output = child.wait_with_output()?;
    if output.status.success() {
        return Ok(output.stdout);
    }
    source.execute("SELECT 1")?;
    Err(Failure::new(
        FAILED,
        format!("{} ({})", String::from_utf8_lossy(&output.stderr).trim(), output.status),
    ))
}
