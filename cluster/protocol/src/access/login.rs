//! `NOLOGIN` and `VALID UNTIL`, which the cluster stores.

use crate::error::Error;
use serde::{Deserialize, Serialize};

/// Whether a user may sign in. It applies to passwords, tokens and certificates.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Login {
    /// `NOLOGIN`.
    pub is_disabled: bool,
    /// `VALID UNTIL`, in milliseconds of Unix time; none means no expiry.
    pub valid_until_ms: Option<u64>,
}

impl Login {
    /// Whether the user may sign in at any time.
    pub fn is_unrestricted(&self) -> bool {
        *self == Self::default()
    }

    /// Checks `NOLOGIN`.
    ///
    /// # Errors
    /// `unauthenticated`.
    pub fn check_enabled(self) -> Result<(), Error> {
        if self.is_disabled {
            Err(Error::unauthenticated("the user is not permitted to log in"))
        } else {
            Ok(())
        }
    }

    /// Checks `VALID UNTIL`.
    ///
    /// # Errors
    /// `unauthenticated`.
    pub fn check_valid(self, now_ms: u64) -> Result<(), Error> {
        match self.valid_until_ms {
            Some(until_ms) if until_ms < now_ms => {
                Err(Error::unauthenticated("the user's credentials have expired"))
            }
            _ => Ok(()),
        }
    }
}
