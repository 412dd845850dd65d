//! PostgreSQL's connection strings, as `key=value` pairs or as a URL.
//!
//! No error quotes the string: after a mistake in quoting, any part of it can be a part of the password.

mod parse;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::time::Duration;
use trandb_tls::{ClientTls, TlsError, Verification};

const DEFAULT_PORT: u16 = 5432;

/// The options that take any text.
const TEXT_OPTIONS: &str = "host hostaddr port dbname user password options application_name fallback_application_name sslrootcert sslcert sslkey";

/// The options that take one of these values.
const CHOICES: [(&str, &[&str]); 4] = [
    ("sslmode", &["disable", "allow", "prefer", "require", "verify-ca", "verify-full"]),
    ("channel_binding", &["disable", "prefer"]),
    ("gssencmode", &["disable", "prefer"]),
    ("target_session_attrs", &["any"]),
];

/// The other options of libpq.
const UNSUPPORTED_OPTIONS: &str = "passfile client_encoding keepalives keepalives_idle keepalives_interval keepalives_count \
    tcp_user_timeout replication sslcompression sslpassword sslcrl sslcrldir sslsni requirepeer requiressl ssl_min_protocol_version \
    ssl_max_protocol_version krbsrvname gsslib service";

/// The reason why a connection string was rejected.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConnInfoError {
    /// libpq rejects it too.
    #[error("invalid connection string: {0}")]
    Invalid(&'static str),
    /// It needs a feature of libpq that is missing here.
    #[error("unsupported connection string: {0}")]
    Unsupported(String),
}

/// Whether a connection is encrypted. [`ConnInfo::tls`] decides how the server is verified.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SslMode {
    /// Never.
    Disable,
    /// If the server refuses an unencrypted connection.
    Allow,
    /// If the server accepts that.
    Prefer,
    /// Always: `require`, `verify-ca` and `verify-full`.
    Require,
}

/// One of the servers that a client tries in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Server {
    /// The name that its certificate must have. Like `address`, it starts with `/` for a Unix-domain socket.
    pub host: String,
    /// `host:port`.
    pub address: String,
}

/// The options of a connection string. Neither the environment nor any file supplies defaults.
#[derive(Clone, PartialEq, Eq)]
pub struct ConnInfo {
    /// By libpq's names. `parse` validates them, and leaves out the empty ones.
    pub options: BTreeMap<String, String>,
}

impl fmt::Debug for ConnInfo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.options.keys()).finish()
    }
}

fn check_option(key: &str, value: &str) -> Result<(), ConnInfoError> {
    let is_in = |list: &str| list.split(' ').any(|known| known == key);
    match CHOICES.iter().find(|(known, _)| *known == key) {
        _ if value.contains('\0') => Err(ConnInfoError::Invalid("a value contains a zero byte")),
        Some((_, choices)) if value.is_empty() || choices.contains(&value) => Ok(()),
        Some((_, choices)) => {
            Err(ConnInfoError::Unsupported(format!("{key} must be one of: {}", choices.join(", "))))
        }
        None if key == "connect_timeout" => value
            .parse::<i32>()
            .map(drop)
            .map_err(|_| ConnInfoError::Invalid("connect_timeout is not an integer")),
        None if is_in(TEXT_OPTIONS) => Ok(()),
        None if is_in(UNSUPPORTED_OPTIONS) => {
            Err(ConnInfoError::Unsupported(format!("remove the option {key}")))
        }
        None => Err(ConnInfoError::Invalid("it has an unknown option")),
    }
}

impl ConnInfo {
    /// Parses either form. If an option is repeated, its last value applies.
    ///
    /// # Errors
    /// The syntax, an option or a value is invalid or unsupported.
    pub fn parse(text: &str) -> Result<Self, ConnInfoError> {
        let mut options = BTreeMap::new();
        for (key, value) in parse::options(text).map_err(ConnInfoError::Invalid)? {
            check_option(&key, &value)?;
            options.insert(key, value);
        }
        options.retain(|_, value| !value.is_empty());

        let info = Self { options };
        if info.get("sslcert").is_some() != info.get("sslkey").is_some() {
            return Err(ConnInfoError::Unsupported("sslcert and sslkey must be given together".to_owned()));
        }
        info.servers()?;
        Ok(info)
    }

    /// The value of an option.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.options.get(key).map(String::as_str)
    }

    /// The options as `key='value'` pairs, including the password.
    pub fn to_key_values(&self) -> String {
        let quoted = |value: &str| value.replace('\\', "\\\\").replace('\'', "\\'");
        let pairs: Vec<String> =
            self.options.iter().map(|(key, value)| format!("{key}='{}'", quoted(value))).collect();
        pairs.join(" ")
    }

    /// The servers to try. The default is `localhost:5432`.
    ///
    /// # Errors
    /// A port is invalid, or the lists of hosts and ports do not match.
    pub fn servers(&self) -> Result<Vec<Server>, ConnInfoError> {
        let list =
            |key: &str| self.get(key).map_or_else(Vec::new, |list| list.split(',').collect::<Vec<&str>>());
        let (hosts, addresses, ports) = (list("host"), list("hostaddr"), list("port"));
        let count = hosts.len().max(addresses.len()).max(1);
        if [hosts.len(), addresses.len()].iter().any(|length| ![0, count].contains(length))
            || ![0, 1, count].contains(&ports.len())
        {
            return Err(ConnInfoError::Invalid("the numbers of hosts, addresses and ports differ"));
        }

        let mut servers = Vec::new();
        for at in 0..count {
            let [host, address, port] = [hosts.get(at), addresses.get(at), ports.get(at).or(ports.first())]
                .map(|item| item.copied().filter(|text| !text.is_empty()));
            let port = port.map_or(Some(DEFAULT_PORT), |port| port.parse().ok()).filter(|port| *port != 0);
            let port = port.ok_or(ConnInfoError::Invalid("a port is not a number from 1 to 65535"))?;
            let host = host.or(address).unwrap_or("localhost");
            let address = match address.unwrap_or(host) {
                ipv6 if ipv6.contains(':') => format!("[{ipv6}]:{port}"),
                other => format!("{other}:{port}"),
            };
            servers.push(Server { host: host.to_owned(), address });
        }
        Ok(servers)
    }

    /// The time limit for each server, if the string sets one.
    pub fn connect_timeout(&self) -> Option<Duration> {
        self.get("connect_timeout")?
            .parse::<u64>()
            .ok()
            .filter(|seconds| *seconds > 0)
            .map(Duration::from_secs)
    }

    /// Whether to encrypt.
    pub fn ssl_mode(&self) -> SslMode {
        match self.get("sslmode") {
            Some("disable") => SslMode::Disable,
            Some("allow") => SslMode::Allow,
            None | Some("prefer") if self.get("sslrootcert") != Some("system") => SslMode::Prefer,
            _ => SslMode::Require,
        }
    }

    /// Loads the certificates. As in libpq, `sslrootcert` makes every mode verify the authority.
    ///
    /// # Errors
    /// A file is missing or invalid.
    pub fn tls(&self) -> Result<ClientTls, TlsError> {
        let verification = match (self.get("sslmode"), self.get("sslrootcert")) {
            // A public authority issues certificates to anyone, so the host must be checked too.
            (_, Some("system")) | (Some("verify-ca"), None) => Verification::Host(None),
            (Some("verify-full"), file) => Verification::Host(file.map(Path::new)),
            (_, Some(file)) => Verification::Authority(Some(Path::new(file))),
            (_, None) => Verification::None,
        };
        ClientTls::verifying(
            verification,
            self.get("sslcert").map(Path::new).zip(self.get("sslkey").map(Path::new)),
        )
    }
}
