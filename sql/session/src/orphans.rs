//! Drops the keyspaces of tables and indexes that no catalog entry refers to. A node that fails during a load or a drop leaves them behind.
//!
//! A keyspace is dropped once it has existed for longer than a transaction can last, so the one that created it cannot commit any more.
//!
//! **Caveat:** a node looks for them only after a statement of one of its clients.

use super::Session;
use futures_util::future::BoxFuture;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use trandb_sql_exec::kv::TableKeyspaces;
use trandb_sql_types::error::Result;

/// Between two searches, in microseconds.
const INTERVAL_MICROS: i64 = 600_000_000;

/// The state of the search on a node.
#[derive(Debug, Default)]
pub(super) struct Orphans(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    due_micros: Option<i64>,
    /// For each unreferenced keyspace, the cluster time from which its creator can no longer commit.
    deadlines_ms: BTreeMap<String, u64>,
}

impl Orphans {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_due(&self, now_micros: i64) -> bool {
        let mut state = self.state();
        let due = state.due_micros.get_or_insert(now_micros + INTERVAL_MICROS);
        let is_due = *due <= now_micros;
        if is_due {
            *due = now_micros + INTERVAL_MICROS;
        }
        is_due
    }

    /// The keyspaces to drop. `referenced` is from a catalog that was read after they were listed.
    fn expired(&self, listed: TableKeyspaces, referenced: &BTreeSet<&str>) -> Vec<String> {
        let TableKeyspaces { names, now_ms, deadline_ms } = listed;
        let deadlines = &mut self.state().deadlines_ms;
        let unreferenced = names.into_iter().filter(|name| !referenced.contains(name.as_str()));
        *deadlines = unreferenced
            .map(|name| (name.clone(), deadlines.get(&name).copied().unwrap_or(deadline_ms)))
            .collect();
        deadlines.iter().filter(|(_, deadline)| **deadline <= now_ms).map(|(name, _)| name.clone()).collect()
    }
}

impl Session {
    /// Work for another task, now and then: it drops orphaned keyspaces.
    pub fn orphaned_keyspaces(&self) -> Option<BoxFuture<'static, Result<()>>> {
        let shared =
            self.shared.of_node.orphans.is_due(self.shared.database.now()).then(|| self.shared.clone())?;
        Some(Box::pin(async move {
            let listed = shared.database.table_keyspaces().await?;
            let catalog = shared.catalog(true).await?;
            for name in shared.of_node.orphans.expired(listed, &catalog.all_keyspaces().collect()) {
                shared.database.drop_keyspace(&name).await?;
            }
            Ok(())
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_keyspace_is_dropped_only_after_its_creator_must_have_ended() {
        let orphans = Orphans::default();
        let search = |now_ms, names: &[&str], referenced: &[&str]| {
            let names = names.iter().map(|name| (*name).to_owned()).collect();
            orphans.expired(
                TableKeyspaces { names, now_ms, deadline_ms: now_ms + 100 },
                &referenced.iter().copied().collect(),
            )
        };
        assert_eq!(search(0, &["used", "loading", "orphan"], &["used"]), [""; 0]);
        assert_eq!(search(99, &["used", "loading", "orphan", "late"], &["used"]), [""; 0]);
        assert_eq!(search(100, &["used", "loading", "orphan", "late"], &["used", "loading"]), ["orphan"]);
        assert_eq!(search(199, &["used", "late"], &["used"]), ["late"]);
    }
}
