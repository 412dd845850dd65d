//! The sessions of a node that have taken weak table locks: the modes of queries and DML, which a session only records in its own list.
//! A schema change finds them here. They include the sessions of jobs, which no other list has.

use crate::{NodeState, Session};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use trandb_sql_catalog::store::{Activity, WeakLock};
use trandb_sql_exec::locks::is_transaction_entry;

/// See the [module](self).
#[derive(Default)]
pub struct TableUsers(Mutex<BTreeMap<u64, Activity>>);

/// A session's entry, which is removed when this is dropped.
pub(crate) struct Registration {
    node: Arc<NodeState>,
    number: u64,
}

impl TableUsers {
    fn entries(&self) -> MutexGuard<'_, BTreeMap<u64, Activity>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until this node's sessions of a process no longer have a lock.
    pub async fn release_of(&self, (pid, lock): WeakLock) {
        let may_have = |user: &&Activity| user.pid == pid || is_transaction_entry(&lock);
        let lists =
            Vec::from_iter(self.entries().values().filter(may_have).map(|user| user.weak_locks.clone()));
        for list in lists {
            list.removal_of(&lock).await;
        }
    }

    /// Adds the sessions that hold or await weak locks now, and that a list lacks.
    pub fn complete(&self, sessions: &mut Vec<Activity>) {
        let users =
            Vec::from_iter(self.entries().values().filter(|user| !user.weak_locks.is_empty()).cloned());
        for user in users {
            if !sessions.iter().any(|listed| listed.weak_locks.is_same(&user.weak_locks)) {
                sessions.push(user);
            }
        }
    }
}

impl Session {
    /// Makes the session's list of weak locks visible to strong locks.
    pub(super) fn register_table_user(&self) {
        self.table_user.get_or_init(|| {
            let node = self.shared.node.clone();
            let mut entries = node.table_users.entries();
            let number = entries.last_key_value().map_or(0, |(last, _)| last + 1);
            entries.insert(number, self.worker_activity(self.connection));
            drop(entries);
            Registration { node, number }
        });
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.node.table_users.entries().remove(&self.number);
    }
}
