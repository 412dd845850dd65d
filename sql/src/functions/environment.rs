//! The state of a session, as functions see it.

use crate::catalog::{Catalog, SystemTable, Table};
use crate::deferred::Deferred;
use crate::privileges::Authority;
use crate::statistics::{Builds, Statements};
use crate::store::Begin;
use crate::value::Row;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

/// Descriptions of the catalog that need the binder, which is a later layer.
pub trait Introspection: std::fmt::Debug + Sync {
    /// Returns a stored query as a session would write it.
    fn shown_query(&self, text: &str, environment: &Environment) -> String;

    /// The same for a stored expression.
    fn shown_expression(&self, text: &str, table: Option<&Table>, environment: &Environment) -> String;

    /// Computes the rows of a system table.
    fn rows(&self, table: &SystemTable, environment: &Environment) -> Vec<Row>;
}

/// The session state that functions can read.
#[derive(Debug)]
pub struct Environment {
    /// The catalog.
    pub catalog: Arc<Catalog>,
    /// The session's user.
    pub user: String,
    /// That user's privileges.
    pub authority: Arc<Authority>,
    /// The search path.
    pub path: Arc<[String]>,
    /// When the transaction began.
    pub now: i64,
    /// The transaction's modes.
    pub modes: Begin,
    /// When the statement began.
    pub statement_time: i64,
    /// The connection's number.
    pub connection: i32,
    /// Settings by name.
    pub settings: Arc<BTreeMap<String, String>>,
    /// The state of the random number generator.
    pub random: AtomicU64,
    /// Pending `set_config` calls: the name, the new value, and whether it is local to the transaction.
    pub wishes: Mutex<Vec<(String, Option<String>, bool)>>,
    /// Pending `pg_notify` calls: channel and payload.
    pub told: Mutex<Vec<(String, String)>>,
    /// The number of row IDs that the statement has generated.
    pub rows_made: AtomicU64,
    /// Deferred foreign key checks.
    pub deferred: Arc<Deferred>,
    /// This node's statement statistics.
    pub statements: Arc<Statements>,
    /// Indexes that this node is building.
    pub builds: Arc<Builds>,
    /// None where a plan fragment runs, which needs no catalog.
    pub introspection: Option<&'static dyn Introspection>,
}

impl Environment {
    /// An environment for plan fragments, which know only the start times of the transaction and the statement.
    pub(crate) fn of_times((now, statement_time): (i64, i64)) -> Self {
        Self {
            catalog: Arc::default(),
            user: String::new(),
            authority: Authority::internal(),
            path: Arc::default(),
            now,
            modes: Begin::default(),
            statement_time,
            connection: 0,
            settings: Arc::default(),
            random: AtomicU64::default(),
            wishes: Mutex::default(),
            told: Mutex::default(),
            rows_made: AtomicU64::default(),
            deferred: Arc::default(),
            statements: Arc::default(),
            builds: Arc::default(),
            introspection: None,
        }
    }

    /// Returns a setting, including changes by this statement.
    pub fn setting(&self, name: &str) -> Option<String> {
        let name = name.to_lowercase();
        if let Some(mode) = self.modes.setting(&name) {
            return Some(mode.to_owned());
        }
        let wishes = self.wishes.lock().unwrap_or_else(PoisonError::into_inner);
        let wish = wishes.iter().rfind(|(wanted, ..)| wanted.to_lowercase() == name);
        wish.and_then(|(_, value, _)| value.clone()).or_else(|| self.settings.get(&name).cloned())
    }

    /// Returns a stored query as the session would write it.
    pub(crate) fn shown_query(&self, text: &str) -> String {
        self.introspection.map_or_else(|| text.to_owned(), |layer| layer.shown_query(text, self))
    }

    /// The same for an expression, over the rows of a table if there is one.
    pub(crate) fn shown_expression(&self, text: &str, table: Option<&Table>) -> String {
        self.introspection.map_or_else(|| text.to_owned(), |layer| layer.shown_expression(text, table, self))
    }

    /// Returns the rows of a system table that this node knows by itself.
    pub(crate) fn system_rows(&self, table: &SystemTable) -> Vec<Row> {
        self.introspection.map(|layer| layer.rows(table, self)).unwrap_or_default()
    }

    /// A random number.
    pub fn random(&self) -> u64 {
        // SplitMix64.
        const STEP: u64 = 0x9e37_79b9_7f4a_7c15;
        let next = self.random.fetch_add(STEP, Ordering::Relaxed).wrapping_add(STEP);
        let mixed = (next ^ next >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ mixed >> 31
    }

    /// Generates an increasing ID for a row of a table without a primary key.
    pub fn row_id(&self) -> [u8; 16] {
        let number = self.rows_made.fetch_add(1, Ordering::Relaxed) as u32;
        let parts = u128::from(self.statement_time as u64) << 64
            | u128::from(number) << 32
            | u128::from(self.random() as u32);
        parts.to_be_bytes()
    }
}
