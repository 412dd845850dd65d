//! Builds the client, credentials, folders and runtime of a command from its options and environment.

use super::args::{ADDR_DEFAULT, Global};
use super::failure::{self, Failure};
use std::env::VarError;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use trandb_client::{Client, Credentials, Dialer, Hidden, TcpDialer, TlsDialer};

pub(crate) async fn connect(global: &Global) -> Result<Client, Failure> {
    connect_with(builder(global)?, global).await
}

pub(crate) async fn connect_with(
    builder: trandb_client::Builder,
    global: &Global,
) -> Result<Client, Failure> {
    let client = builder.connect(&global.addr).await.map_err(|error| {
        let mut failure = Failure::from(error);
        // A first-time user may not have started a node yet.
        if failure.exit == failure::UNAVAILABLE && global.addr == ADDR_DEFAULT {
            failure.message.push_str("; start a node with `trandb-node`, or try `trandb demo`");
        }
        failure
    })?;
    Ok(match &global.keyspace {
        Some(keyspace) => client.with_keyspace(keyspace),
        None => client,
    })
}

/// Creates a client that connects on first use, for nodes that are still starting.
pub(crate) fn client(global: &Global, addrs: &str) -> Result<Client, Failure> {
    Ok(builder(global)?.build(addrs)?)
}

pub(crate) fn builder(global: &Global) -> Result<trandb_client::Builder, Failure> {
    let builder = Client::builder()
        .name(concat!("trandb/", env!("CARGO_PKG_VERSION")))
        .timeout(Duration::from_millis(global.timeout_ms))
        .dialer(dialer(global.tls_dir.as_deref())?);
    Ok(match credentials(global)? {
        Some(Credentials::Password { user, password }) => builder.user(user, password.0),
        Some(Credentials::Token(token)) => builder.token(token.0),
        None => builder,
    })
}

/// The user and password, or the token, that the command line or environment names.
pub(crate) fn credentials(global: &Global) -> Result<Option<Credentials>, Failure> {
    let text = |file: &Option<PathBuf>, variable: &str| match file {
        Some(path) => read_secret(path).map(Some),
        None => match std::env::var(variable) {
            Ok(text) if !text.trim().is_empty() => Ok(Some(text)),
            Err(VarError::NotPresent) => Ok(None),
            _ => Err(Failure::new(failure::USAGE, format!("{variable} is set, but empty or not UTF-8"))),
        },
    };
    match (&global.login, &global.password_file, &global.token_file) {
        (Some(_), _, Some(_)) => {
            return Err(Failure::new(failure::USAGE, "give either --user or --token-file"));
        }
        (None, Some(_), _) => return Err(Failure::new(failure::USAGE, "--password-file needs --user")),
        _ => {}
    }
    if let Some(user) = global.login.clone() {
        let password = text(&global.password_file, "TRANDB_PASSWORD")?.ok_or_else(|| {
            let why = format!(
                "a password is required for {user}: use --password-file or the variable TRANDB_PASSWORD"
            );
            Failure::new(failure::USAGE, why)
        })?;
        return Ok(Some(Credentials::Password { user, password: Hidden(password) }));
    }
    Ok(text(&global.token_file, "TRANDB_TOKEN")?.map(|token| Credentials::Token(Hidden(token))))
}

/// The dialer for nodes: TLS with the certificates in `tls_dir` if it is given, otherwise plain TCP.
pub(crate) fn dialer(tls_dir: Option<&Path>) -> Result<Arc<dyn Dialer>, Failure> {
    Ok(match tls_dir {
        Some(directory) => Arc::new(TlsDialer::from_directory(directory)?),
        None => Arc::new(TcpDialer),
    })
}

/// The `trandb` directory under the path in `variable`, or else under `below_home` in the home directory. It is not created.
pub(crate) fn user_folder(variable: &str, below_home: &str) -> Option<PathBuf> {
    let set = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let kind = set(variable).or_else(|| set("HOME").map(|home| home.join(below_home)))?;
    Some(kind.join("trandb"))
}

pub(crate) fn runtime() -> Result<tokio::runtime::Runtime, Failure> {
    Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?)
}

/// Reads a secret from a file, without the trailing newline that editors add.
pub(super) fn read_secret(path: &Path) -> Result<String, Failure> {
    let text = std::fs::read_to_string(path)
        .map_err(|error| Failure::new(failure::USAGE, format!("{}: {error}", path.display())))?;
    let text = text.strip_suffix('\n').unwrap_or(&text);
    if text.trim_start_matches('\u{feff}').trim().is_empty() {
        return Err(Failure::new(failure::USAGE, format!("{} is empty", path.display())));
    }
    Ok(text.strip_suffix('\r').unwrap_or(text).to_owned())
}
