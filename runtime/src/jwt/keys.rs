//! The issuer's public keys, read from a file or fetched through OpenID Connect Discovery.

use super::Key;
use crate::config::JwtConfig;
use crate::fetch::fetch;
use serde::Deserialize;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};
use tokio::time::Instant;

/// How often the file is checked for changes while users are signing in.
const FILE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The age at which keys are fetched again, because the issuer may have revoked one.
const REFRESH_AGE: Duration = Duration::from_secs(15 * 60);

/// How long a token waits for the refresh of stale keys. After that it is checked against the stale ones.
const REFRESH_WAIT: Duration = Duration::from_millis(500);

/// How long fetched keys are trusted while the issuer cannot be reached. Then all of its tokens are refused.
const TRUSTED_AGE_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// The minimum interval between fetches, regardless of how many tokens with an unknown key are presented.
const FETCH_INTERVAL_MIN: Duration = Duration::from_secs(10);

#[derive(Debug, Deserialize)]
struct KeySet {
    keys: Vec<Key>,
}

/// The required fields of an issuer's metadata (OpenID Connect Discovery).
#[derive(Debug, Deserialize)]
struct Discovery {
    issuer: String,
    jwks_uri: String,
}

enum Source {
    File(PathBuf),
    /// An issuer, by its address.
    Issuer(String),
}

/// See the [module](self).
pub(super) struct Keys {
    source: Source,
    state: Mutex<State>,
    /// Held during a fetch, so that tokens with unknown keys wait for the same response.
    fetching: tokio::sync::Mutex<()>,
}

struct State {
    keys: Arc<[Key]>,
    /// The modification time of the file when the keys were read.
    written: Option<SystemTime>,
    /// The time of the last attempt to load keys.
    attempted_at: Option<Instant>,
    /// The time of the last successful fetch.
    fetched_at: Option<Instant>,
    /// The error of the last fetch, if it failed.
    problem: Option<String>,
}

fn written(path: &Path) -> Option<SystemTime> {
    std::fs::metadata(path).and_then(|metadata| metadata.modified()).ok()
}

fn parse(text: &[u8]) -> Result<Arc<[Key]>, String> {
    let set: KeySet =
        serde_json::from_slice(text).map_err(|error| format!("it is not a valid key set: {error}"))?;
    Ok(set.keys.into())
}

fn read(path: &Path) -> Result<Arc<[Key]>, String> {
    parse(&std::fs::read(path).map_err(|error| error.to_string())?)
}

async fn discover(issuer: &str) -> Result<Arc<[Key]>, String> {
    let address = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
    let discovery: Discovery = serde_json::from_slice(&fetch(&address).await?)
        .map_err(|error| format!("{address} does not describe an issuer: {error}"))?;
    if discovery.issuer != issuer {
        return Err(format!("{address} describes another issuer, {}", discovery.issuer));
    }
    let set = fetch(&discovery.jwks_uri).await?;
    parse(&set).map_err(|why| format!("{}: {why}", discovery.jwks_uri))
}

impl Keys {
    /// # Errors
    /// The reason why the file cannot be read. An issuer may be unreachable while a node starts.
    pub(super) fn open(config: &JwtConfig) -> Result<Self, String> {
        let mut state =
            State { keys: Arc::new([]), written: None, attempted_at: None, fetched_at: None, problem: None };
        let source = if config.keys_file.as_os_str().is_empty() {
            Source::Issuer(config.issuer.clone())
        } else {
            state.written = written(&config.keys_file);
            state.keys = read(&config.keys_file).map_err(|error| format!("jwt.keys_file: {error}"))?;
            Source::File(config.keys_file.clone())
        };
        Ok(Self { source, state: Mutex::new(state), fetching: tokio::sync::Mutex::new(()) })
    }

    /// The current keys, and the error of the last fetch if it failed.
    pub(super) async fn now(self: &Arc<Self>) -> (Arc<[Key]>, Option<String>) {
        if let Source::File(path) = &self.source {
            self.reload(path);
        } else if is_past(self.fetched(), REFRESH_AGE) {
            let keys = self.clone();
            let refresh = tokio::spawn(async move { keys.fetch_if_older_than(REFRESH_AGE).await });
            // The fetch continues after the timeout.
            let _ = tokio::time::timeout(REFRESH_WAIT, refresh).await;
        }
        self.trusted()
    }

    /// The same after a token that no known key has signed. It fetches the keys first, because the issuer may have added one.
    pub(super) async fn again(&self) -> (Arc<[Key]>, Option<String>) {
        self.fetch_if_older_than(FETCH_INTERVAL_MIN).await;
        self.trusted()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn fetched(&self) -> Option<Instant> {
        self.state().fetched_at
    }

    fn trusted(&self) -> (Arc<[Key]>, Option<String>) {
        let state = self.state();
        let has_expired =
            matches!(self.source, Source::Issuer(_)) && is_past(state.fetched_at, TRUSTED_AGE_MAX);
        (if has_expired { Arc::new([]) } else { state.keys.clone() }, state.problem.clone())
    }

    fn reload(&self, path: &Path) {
        let mut state = self.state();
        if !is_past(state.attempted_at, FILE_CHECK_INTERVAL) {
            return;
        }
        state.attempted_at = Some(Instant::now());

        let written = written(path);
        if written != state.written {
            match read(path) {
                Ok(keys) => (state.keys, state.written) = (keys, written),
                Err(error) => tracing::warn!(error, "jwt.keys_file cannot be used; the old keys are kept"),
            }
        }
    }

    async fn fetch_if_older_than(&self, age: Duration) {
        let Source::Issuer(issuer) = &self.source else { return };
        let _turn = self.fetching.lock().await;
        {
            let mut state = self.state();
            if !is_past(state.fetched_at, age) || !is_past(state.attempted_at, FETCH_INTERVAL_MIN) {
                return;
            }
            // Set before the fetch, so that a cancelled caller does not make the next one fetch immediately.
            state.attempted_at = Some(Instant::now());
        }

        let answer = discover(issuer).await;
        let mut state = self.state();
        match answer {
            Ok(keys) => (state.keys, state.fetched_at, state.problem) = (keys, Some(Instant::now()), None),
            Err(error) => {
                tracing::warn!(
                    issuer,
                    error,
                    "the issuer's keys cannot be fetched; old ones are kept for a day"
                );
                state.problem = Some(error);
            }
        }
    }
}

fn is_past(time: Option<Instant>, pause: Duration) -> bool {
    time.is_none_or(|time| time.elapsed() >= pause)
}
