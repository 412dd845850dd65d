//! Decodes the errors of other nodes.

use serde::de::Error;
use serde::{Deserialize, Deserializer};
use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

/// An SQLSTATE. Without the alias, serde would borrow it from the input.
pub(super) type State = &'static str;

/// More than the code has. Decoding a further one fails.
const STATES_MAX: usize = 1024;

const STATE_BYTES: usize = 5;

/// Interns a state, because the crates define theirs as constants and no list has them all.
pub(super) fn state<'de, D: Deserializer<'de>>(deserializer: D) -> Result<State, D::Error> {
    static KNOWN: Mutex<BTreeSet<State>> = Mutex::new(BTreeSet::new());
    let text = String::deserialize(deserializer)?;
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(state) = known.get(text.as_str()) {
        return Ok(state);
    }
    if text.len() != STATE_BYTES || known.len() >= STATES_MAX {
        return Err(D::Error::custom("invalid SQLSTATE"));
    }
    let state: State = text.leak();
    known.insert(state);
    Ok(state)
}
