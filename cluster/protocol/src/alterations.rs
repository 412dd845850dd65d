//! Changes that name some settings of a keyspace, and keep the others.
//!
//! The system group merges a change with the settings that it has, so concurrent changes of different settings all take effect.

use crate::keyspace::KeyspaceSettings;
use serde::{Deserialize, Serialize};

/// A keyspace's setting that has a default.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum KeyspaceSetting {
    /// [`KeyspaceSettings::replicas`].
    Replicas,
    /// [`KeyspaceSettings::history_ms`].
    HistoryMs,
    /// [`KeyspaceSettings::ttl_ms`].
    TtlMs,
    /// [`KeyspaceSettings::keys_max`].
    KeysMax,
    /// [`KeyspaceSettings::bytes_max`].
    BytesMax,
    /// [`KeyspaceSettings::requests_per_second`].
    RequestsPerSecond,
    /// [`KeyspaceSettings::bytes_per_second`].
    BytesPerSecond,
    /// [`KeyspaceSettings::audit`].
    Audit,
}

/// A change of a keyspace's settings.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyspaceAlteration {
    /// The new values. Fields at their defaults change nothing.
    pub set: KeyspaceSettings,
    /// The settings that return to their defaults.
    pub reset: Vec<KeyspaceSetting>,
}

impl KeyspaceAlteration {
    /// The settings after the change.
    pub fn apply(&self, mut old: KeyspaceSettings) -> KeyspaceSettings {
        for setting in &self.reset {
            match setting {
                KeyspaceSetting::Replicas => old.replicas = None,
                KeyspaceSetting::HistoryMs => old.history_ms = None,
                KeyspaceSetting::TtlMs => old.ttl_ms = None,
                KeyspaceSetting::KeysMax => old.keys_max = None,
                KeyspaceSetting::BytesMax => old.bytes_max = None,
                KeyspaceSetting::RequestsPerSecond => old.requests_per_second = None,
                KeyspaceSetting::BytesPerSecond => old.bytes_per_second = None,
                KeyspaceSetting::Audit => old.audit = false,
            }
        }

        let set = &self.set;
        KeyspaceSettings {
            replicas: set.replicas.or(old.replicas),
            history_ms: set.history_ms.or(old.history_ms),
            directory: old.directory.into_iter().chain(set.directory.clone()).collect(),
            ttl_ms: set.ttl_ms.or(old.ttl_ms),
            keys_max: set.keys_max.or(old.keys_max),
            bytes_max: set.bytes_max.or(old.bytes_max),
            requests_per_second: set.requests_per_second.or(old.requests_per_second),
            bytes_per_second: set.bytes_per_second.or(old.bytes_per_second),
            audit: set.audit || old.audit,
        }
    }
}
