//! The sessions of a node that have taken weak table locks: the modes of queries and DML, which a session only records in its own list.
//! A schema change finds them here. They include the sessions of jobs, which no other list has.

use crate::NodeState;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use trandb_sql_catalog::store::{Activity, WeakLock};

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
        let lists = Vec::from_iter(
            self.entries().values().filter(|user| user.pid == pid).map(|user| user.weak_locks.clone()),
        );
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

impl Registration {
    pub(super) fn new(node: Arc<NodeState>, session: Activity) -> Self {
        let mut entries = node.table_users.entries();
        let number = entries.last_key_value().map_or(0, |(last, _)| last + 1);
        entries.insert(number, session);
        drop(entries);
        Self { node, number }
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.node.table_users.entries().remove(&self.number);
    }
}
