//! Drops the keyspaces of tables and indexes that no catalog entry refers to. A node that fails during a load or a drop leaves them behind.
//!
//! A keyspace is dropped an hour after it was first seen, unless a transaction from before then is still open.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use trandb_sql_exec::kv::TableKeyspaces;
use trandb_sql_session::Session;
use trandb_sql_types::error::Result;

/// For each unreferenced keyspace that this node has seen, the cluster time from which its creator can no longer commit.
#[derive(Debug, Default)]
pub(crate) struct Orphans(Mutex<BTreeMap<String, u64>>);

impl Orphans {
    /// The keyspaces to drop. `referenced` is from a catalog that was read after they were listed.
    fn expired(&self, listed: TableKeyspaces, referenced: &BTreeSet<&str>) -> Vec<String> {
        let TableKeyspaces { names, now_ms, deadline_ms } = listed;
        let deadlines = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let unreferenced = names.into_iter().filter(|name| !referenced.contains(name.as_str()));
        *deadlines = unreferenced
            .map(|name| (name.clone(), deadlines.get(&name).copied().unwrap_or(deadline_ms)))
            .collect();
        deadlines.iter().filter(|(_, deadline)| **deadline <= now_ms).map(|(name, _)| name.clone()).collect()
    }
}

/// The job that drops orphaned keyspaces.
pub(super) async fn drop_orphaned_keyspaces(session: &Session) -> Result<()> {
    let shared = &session.shared;
    let listed = shared.database.table_keyspaces().await?;
    let catalog = shared.catalog(true).await?;
    let expired = shared.node.part::<Orphans>().expired(listed, &catalog.all_keyspaces().collect());
    for name in expired {
        session.check_cancelled()?;
        shared.database.drop_keyspace(&name).await?;
    }
    Ok(())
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
