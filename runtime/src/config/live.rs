//! The configuration of a running node, and the settings that a reload can change.

use super::rules::Violation;
use super::sections::Config;
use crate::node_request::ReloadReport;
use arc_swap::ArcSwap;
use std::ops::Deref;
use std::sync::Arc;
use toml::Table;

/// The settings in effect. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct LiveConfig(Arc<ArcSwap<Config>>);

impl LiveConfig {
    /// Starts with these settings.
    pub fn new(config: Config) -> Self {
        Self(Arc::new(ArcSwap::from_pointee(config)))
    }

    /// The current settings. Do not hold the result across an `await`: it would miss a reload.
    pub fn get(&self) -> impl Deref<Target = Arc<Config>> + use<> {
        self.0.load()
    }

    /// Applies the reloadable settings of `wanted`. Callers must not run concurrently.
    ///
    /// # Errors
    /// A rule that they violate in combination with the settings that need a restart. The configuration is then unchanged.
    pub(crate) fn apply(&self, wanted: &Config) -> Result<ReloadReport, Violation> {
        let current = self.0.load_full();
        let next = with_reloadable(&current, wanted);
        next.validate()?;

        let report =
            ReloadReport { applied: differences(&current, &next), needs_restart: differences(&next, wanted) };
        self.0.store(Arc::new(next));
        Ok(report)
    }
}

/// Code must read each setting that is named here from a [`LiveConfig`]. `config/node.toml` lists them for operators.
fn with_reloadable(current: &Config, wanted: &Config) -> Config {
    let mut next = current.clone();
    next.limits = wanted.limits.clone();
    next.txn = wanted.txn.clone();
    next.memory = wanted.memory.clone();
    next.shutdown = wanted.shutdown.clone();
    next.postgres.statement_bytes_max = wanted.postgres.statement_bytes_max;
    next.node.log_level = wanted.node.log_level.clone();
    next.node.log_format = wanted.node.log_format;
    next
}

/// The dotted keys whose values differ, in alphabetical order.
fn differences(before: &Config, after: &Config) -> Vec<String> {
    let table = |config: &Config| Table::try_from(config).expect("every section is plain data");
    let (old, new) = (table(before), table(after));
    let mut keys = Vec::new();
    for (section, values) in &new {
        let changed = values.as_table().into_iter().flatten().filter(|(key, value)| {
            old.get(section.as_str()).and_then(|values| values.get(key.as_str())) != Some(*value)
        });
        keys.extend(changed.map(|(key, _)| format!("{section}.{key}")));
    }

    // The tables hide secrets.
    let secrets = [
        ("auth.admin_password", before.auth.admin_password != after.auth.admin_password),
        ("node.join", before.node.join != after.node.join),
        ("peer.secret", before.peer.secret != after.peer.secret),
        ("storage.key", before.storage.key != after.storage.key),
        ("storage.old_key", before.storage.old_key != after.storage.old_key),
    ];
    keys.extend(secrets.into_iter().filter(|(_, differs)| *differs).map(|(key, _)| key.to_owned()));
    keys.sort();
    keys.dedup();
    keys
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(text: &str) -> Config {
        Config::from_toml(text, "test").expect("valid")
    }

    #[test]
    fn a_reload_applies_some_settings_and_keeps_naming_the_others() {
        let live = LiveConfig::default();
        let wanted = parsed("limits.connections = 7\nnode.threads = 3\nnode.log_level = 'debug'");

        let report = live.apply(&wanted).expect("valid");
        assert_eq!(report.applied, ["limits.connections", "node.log_level"]);
        assert_eq!(report.needs_restart, ["node.threads"]);
        assert_eq!((live.get().limits.connections, live.get().node.threads), (7, 0));

        let again = live.apply(&wanted).expect("valid");
        assert_eq!(again, ReloadReport { applied: Vec::new(), ..report });
    }

    #[test]
    fn a_changed_secret_needs_a_restart() {
        let live = LiveConfig::new(parsed("peer.secret = 'the first secret of this cluster'"));
        let report = live.apply(&parsed("peer.secret = 'the other secret of this cluster'")).expect("valid");
        assert_eq!(report.needs_restart, ["peer.secret"]);
    }
}
