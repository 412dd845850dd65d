//! The sessions of the cluster, as `pg_stat_activity` shows them.

use serde::{Deserialize, Serialize};
use std::sync::Arc;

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
}

/// What one session can do to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Signal {
    /// `pg_cancel_backend`: ends its running statement.
    Cancel,
    /// `pg_terminate_backend`: rolls back its transaction and closes its connection.
    Terminate,
}
