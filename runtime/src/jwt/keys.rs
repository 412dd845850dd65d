//! The issuer's keys: from a file, or from where the issuer says that they are.

use super::Key;
use crate::config::JwtConfig;
use crate::fetch::fetch;
use serde::Deserialize;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};
use tokio::time::Instant;

/// How often the file is looked at, while anybody signs in.
const LOOK: Duration = Duration::from_secs(1);

/// After this time keys are fetched again: the issuer may have withdrawn one.
const OLD: Duration = Duration::from_secs(15 * 60);

/// How long a token waits for keys that are merely old to be fetched again. Then it is checked against the old ones.
const REFRESH_WAIT: Duration = Duration::from_millis(500);

/// How long fetched keys are trusted while the issuer cannot be reached. Then all of its tokens are refused.
const TRUSTED: Duration = Duration::from_secs(24 * 60 * 60);

/// Pause between two fetches, however many tokens are shown that no known key has signed.
const PAUSE: Duration = Duration::from_secs(10);

#[derive(Debug, Deserialize)]
struct KeySet {
    keys: Vec<Key>,
}

/// The fields that we need of an issuer's description (OpenID Connect Discovery).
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
    /// Held during a fetch, so that tokens of unknown keys wait for the same answer.
    fetching: tokio::sync::Mutex<()>,
}

struct State {
    keys: Arc<[Key]>,
    /// When the file that the keys are from was written.
    written: Option<SystemTime>,
    /// When the source was last asked.
    asked: Option<Instant>,
    /// When it last gave keys.
    got: Option<Instant>,
    /// Why it last gave none.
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

async fn ask(issuer: &str) -> Result<Arc<[Key]>, String> {
    let address = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
    let said: Discovery = serde_json::from_slice(&fetch(&address).await?)
        .map_err(|error| format!("{address} does not describe an issuer: {error}"))?;
    if said.issuer != issuer {
        return Err(format!("{address} describes another issuer, {}", said.issuer));
    }
    let set = fetch(&said.jwks_uri).await?;
    parse(&set).map_err(|why| format!("{}: {why}", said.jwks_uri))
}

impl Keys {
    /// # Errors
    /// Why the file cannot be read. An issuer may be away while a node starts.
    pub(super) fn open(config: &JwtConfig) -> Result<Self, String> {
        let mut state = State { keys: Arc::new([]), written: None, asked: None, got: None, problem: None };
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
        } else if is_past(self.fetched(), OLD) {
            let keys = self.clone();
            let refresh = tokio::spawn(async move { keys.fetch_if_older_than(OLD).await });
            // The fetch goes on after the timeout.
            let _ = tokio::time::timeout(REFRESH_WAIT, refresh).await;
        }
        self.trusted()
    }

    /// The same, after a token that none of them has signed: there may be a new one.
    pub(super) async fn again(&self) -> (Arc<[Key]>, Option<String>) {
        self.fetch_if_older_than(PAUSE).await;
        self.trusted()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn fetched(&self) -> Option<Instant> {
        self.state().got
    }

    fn trusted(&self) -> (Arc<[Key]>, Option<String>) {
        let state = self.state();
        let has_expired = matches!(self.source, Source::Issuer(_)) && is_past(state.got, TRUSTED);
        (if has_expired { Arc::new([]) } else { state.keys.clone() }, state.problem.clone())
    }

    fn reload(&self, path: &Path) {
        let mut state = self.state();
        if !is_past(state.asked, LOOK) {
            return;
        }
        state.asked = Some(Instant::now());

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
            if !is_past(state.got, age) || !is_past(state.asked, PAUSE) {
                return;
            }
            // Set first, so that a caller who gives up does not make the next one ask at once.
            state.asked = Some(Instant::now());
        }

        let answer = ask(issuer).await;
        let mut state = self.state();
        match answer {
            Ok(keys) => (state.keys, state.got, state.problem) = (keys, Some(Instant::now()), None),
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
