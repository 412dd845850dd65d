//! The sessions of the cluster, as `pg_stat_activity` shows them.

use super::lock::AdvisoryMode;
use serde::{Deserialize, Serialize};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};
use trandb_api::txn::{Lock, LockMode as RowMode};
use trandb_sql_types::parse::ast::LockMode;

/// The state of a session.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum SessionState {
    /// Outside a transaction, waiting for its client.
    #[default]
    Idle,
    /// Running a statement.
    Active,
    /// In a transaction, waiting for its client.
    InTransaction,
    /// In a failed transaction, waiting for its client.
    Aborted,
}

/// One session. Times are microseconds since 2000.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
#[serde(default)]
pub struct Activity {
    /// Its `pg_backend_pid()`, unique in the cluster.
    pub pid: i32,
    /// The database that it is connected to.
    pub database: String,
    /// Its user.
    pub user: String,
    /// Its `application_name`.
    pub application: String,
    /// Its client's address.
    pub client: String,
    /// When it connected.
    pub started: i64,
    /// When its open transaction began.
    pub transaction_started: Option<i64>,
    /// When its latest statement began.
    pub query_started: Option<i64>,
    /// Its state.
    pub state: SessionState,
    /// When it entered that state.
    pub state_changed: i64,
    /// The beginning of its latest statement, without constants.
    pub query: Option<Arc<str>>,
    /// Its advisory and table locks, and the row lock that it waits for.
    pub locks: LockList,
    /// Its open transactions in the key-value database.
    #[serde(skip_serializing_if = "SharedList::is_empty")]
    pub transactions: TransactionList,
    /// The transactions that it waits for. Its node adds them when it reports the session.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub blockers: Vec<TransactionId>,
    /// The weak table locks of its transaction, and those that it waits for: each table with a [`LockMode`].
    #[serde(rename = "unlocked_tables", skip_serializing_if = "SharedList::is_empty")]
    pub weak_locks: SharedList<(u32, u8)>,
    /// Checksums of some rows that its transaction has locked and not changed.
    #[serde(skip_serializing_if = "SharedList::is_empty")]
    pub unchanged_rows: SharedList<u32>,
}

impl Activity {
    /// Whether it streams the changes of a replication slot.
    pub fn is_walsender(&self) -> bool {
        let command = self.query.as_deref().and_then(|query| query.split_whitespace().next());
        self.state == SessionState::Active
            && command.is_some_and(|word| word.eq_ignore_ascii_case("START_REPLICATION"))
    }
}

/// A process ID, and an entry of its [`Activity::weak_locks`].
pub type WeakLock = (i32, (u32, u8));

/// The timestamp and the node at which a key-value transaction began.
pub type TransactionId = (u64, u64);

/// The open transactions of a session: that of its statements, and those that only hold locks.
pub type TransactionList = SharedList<TransactionId>;

/// A list that a session changes and its node reports. All clones show the current state.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
pub struct SharedList<T>(Arc<Entries<T>>);

#[derive(Debug, Serialize, Deserialize)]
#[serde(transparent)]
struct Entries<T> {
    values: Mutex<Vec<T>>,
    /// The tasks that wait for a removal.
    #[serde(skip)]
    waiters: Mutex<Vec<Waker>>,
    /// Spares most removals the second lock. It is accessed under the first.
    #[serde(skip)]
    has_waiters: AtomicBool,
}

impl<T> Default for Entries<T> {
    fn default() -> Self {
        Self { values: Mutex::default(), waiters: Mutex::default(), has_waiters: AtomicBool::new(false) }
    }
}

/// The maximum number of waiters per list. A waiter that has timed out stays until the next removal, so a full list evicts its oldest.
const WAITERS_MAX: usize = 64;

impl<T: Clone + PartialEq> SharedList<T> {
    pub fn entries(&self) -> MutexGuard<'_, Vec<T>> {
        self.0.values.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn waiters(&self) -> MutexGuard<'_, Vec<Waker>> {
        self.0.waiters.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until a [`Listed`] entry is gone. The caller needs a timeout, because a waiter can be forgotten.
    pub async fn removal_of(&self, entry: &T) {
        std::future::poll_fn(|context| {
            let entries = self.entries();
            if !entries.contains(entry) {
                return Poll::Ready(());
            }
            let mut waiters = self.waiters();
            if waiters.len() == WAITERS_MAX {
                waiters.remove(0);
            }
            waiters.push(context.waker().clone());
            self.0.has_waiters.store(true, Ordering::Relaxed);
            Poll::Pending
        })
        .await;
    }

    /// A copy that later changes do not affect.
    pub fn detached(&self) -> Self {
        Self(Arc::new(Entries { values: Mutex::new(self.entries().clone()), ..Entries::default() }))
    }

    /// Lists an entry until the result is dropped.
    pub fn insert(&self, entry: T) -> Listed<T> {
        let mut entries = self.entries();
        entries.push(entry.clone());
        Listed { list: self.clone(), entry, position: entries.len() - 1 }
    }

    /// Whether both are clones of one list.
    pub fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    pub fn is_empty(&self) -> bool {
        self.entries().is_empty()
    }
}

/// An entry of a [`SharedList`], which is removed when this is dropped.
pub struct Listed<T: Clone + PartialEq> {
    list: SharedList<T>,
    entry: T,
    /// Where it was added. It may have moved since.
    position: usize,
}

impl<T: Clone + PartialEq> Drop for Listed<T> {
    fn drop(&mut self) {
        let mut entries = self.list.entries();
        let unmoved = Some(self.position).filter(|at| entries.get(*at) == Some(&self.entry));
        if let Some(at) = unmoved.or_else(|| entries.iter().rposition(|entry| *entry == self.entry)) {
            entries.swap_remove(at);
        }
        if self.list.0.has_waiters.load(Ordering::Relaxed) {
            self.list.0.has_waiters.store(false, Ordering::Relaxed);
            self.list.waiters().drain(..).for_each(Waker::wake);
        }
    }
}

/// The object and mode of a lock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LockTarget {
    Advisory(Vec<i64>),
    /// The OID, and the mode as `pg_locks` names it.
    Table(u32, String),
    /// A row or unique key of this table. It is listed only while it is awaited.
    Row(u32, String),
    SharedAdvisory(Vec<i64>),
}

impl LockTarget {
    pub fn advisory(numbers: &[i64], mode: AdvisoryMode) -> Self {
        match mode {
            AdvisoryMode::Shared => Self::SharedAdvisory(numbers.to_vec()),
            AdvisoryMode::Exclusive => Self::Advisory(numbers.to_vec()),
        }
    }

    /// The inverse of [`Self::advisory`].
    pub fn as_advisory(&self) -> Option<(&[i64], AdvisoryMode)> {
        match self {
            Self::SharedAdvisory(numbers) => Some((numbers, AdvisoryMode::Shared)),
            Self::Advisory(numbers) => Some((numbers, AdvisoryMode::Exclusive)),
            Self::Table(..) | Self::Row(..) => None,
        }
    }

    pub fn table(id: u32, mode: LockMode) -> Self {
        Self::Table(id, format!("{mode:?}Lock"))
    }

    /// None unless the keyspace belongs to a table. The modes are those of PostgreSQL's tuple locks.
    pub fn row(keyspace: &str, lock: Lock) -> Option<Self> {
        let table = super::table_of_keyspace(keyspace)?;
        let name = match lock.parts().0 {
            RowMode::KeyShare => "AccessShareLock",
            RowMode::Share => "RowShareLock",
            RowMode::Update => "ExclusiveLock",
            RowMode::Exclusive => "AccessExclusiveLock",
        };
        Some(Self::Row(table, name.to_owned()))
    }
}

/// The locks of a session, each with whether it is granted.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LockList(SharedList<(LockTarget, bool)>);

impl Default for LockList {
    fn default() -> Self {
        Self(SharedList(Arc::default()))
    }
}

impl LockList {
    pub fn entries(&self) -> MutexGuard<'_, Vec<(LockTarget, bool)>> {
        self.0.entries()
    }

    pub fn add(&self, target: LockTarget, is_granted: bool) -> ListedLock {
        self.0.insert((target, is_granted))
    }
}

/// An entry of a [`LockList`].
pub type ListedLock = Listed<(LockTarget, bool)>;

/// A signal from one session to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Signal {
    /// `pg_cancel_backend`: ends its running statement.
    Cancel,
    /// `pg_terminate_backend`: rolls back its transaction and closes its connection.
    Terminate,
}
