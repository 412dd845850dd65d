//! The messages between nodes about SQL sessions. They have the same encoding as the types of these names in the SQL engine.

use crate::{NodeId, Timestamp, TxnId};
use serde::{Deserialize, Serialize};

/// A question to one node about its sessions. The answer lists the sessions concerned.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub enum SessionRequest {
    /// All of them.
    List,
    /// The one with this process ID.
    Find(i32),
    /// The same, which also receives a signal. The asking node has checked the privilege.
    Signal(i32, Signal),
    /// All of them, once this process no longer has this weak table lock, or after a second.
    ListAfterRelease(i32, (u32, u8)),
}

/// A signal from one session to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Signal {
    /// `pg_cancel_backend`: ends its running statement.
    Cancel,
    /// `pg_terminate_backend`: rolls back its transaction and closes its connection.
    Terminate,
}

/// The state of a session.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum SessionState {
    #[default]
    Idle,
    Active,
    InTransaction,
    Aborted,
}

/// A row of `pg_stat_activity`. Only the SQL service interprets it.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
#[serde(default)]
pub struct Activity {
    pid: i32,
    database: String,
    user: String,
    application: String,
    client: String,
    started: i64,
    transaction_started: Option<i64>,
    query_started: Option<i64>,
    state: SessionState,
    state_changed: i64,
    query: Option<String>,
    locks: Vec<(LockTarget, bool)>,
    /// The timestamp and the node of each of its open transactions.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    transactions: Vec<(u64, u64)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    blockers: Vec<(u64, u64)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unlocked_tables: Vec<(u32, u8)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unchanged_rows: Vec<u32>,
}

impl Activity {
    /// Adds the transactions that the session waits for, given those that each of its transactions waits for.
    pub fn add_blockers<'a>(&mut self, blockers_of: impl Fn(TxnId) -> &'a [TxnId]) {
        let own = self
            .transactions
            .iter()
            .map(|&(begin, node)| TxnId { begin: Timestamp(begin), node: NodeId(node) });
        self.blockers.extend(own.flat_map(blockers_of).map(|txn| (txn.begin.0, txn.node.0)));
    }
}

/// The object and mode of a lock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum LockTarget {
    Advisory(Vec<i64>),
    Table(u32, String),
    Row(u32, String),
    SharedAdvisory(Vec<i64>),
}
