//! The cumulative cost of a statement, which nodes also send to each other.

use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;

/// The cumulative cost of one statement.
#[derive(Debug, Default, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Cost {
    /// The number of executions.
    pub calls: u64,
    /// The number of failed executions.
    pub failures: u64,
    /// The number of times that it was planned.
    pub plans: u64,
    /// The rows that it has returned or changed.
    pub rows: u64,
    /// The total execution time.
    pub total: Duration,
    /// The fastest run.
    pub least: Duration,
    /// The slowest run.
    pub most: Duration,
    /// The sum of the planner's estimates of `rows`, over the successful runs. None if the statement uses no table.
    pub estimated_rows: Option<f64>,
}

impl Cost {
    /// The cost of one run.
    pub fn of_run(took: Duration, plans: u64, rows: Option<u64>) -> Self {
        Self {
            calls: 1,
            failures: u64::from(rows.is_none()),
            plans,
            rows: rows.unwrap_or(0),
            total: took,
            least: took,
            most: took,
            estimated_rows: None,
        }
    }

    /// Adds other runs of the statement.
    pub fn merge(&mut self, other: Self) {
        self.least = if self.calls == 0 { other.least } else { self.least.min(other.least) };
        self.most = self.most.max(other.most);
        self.calls += other.calls;
        self.failures += other.failures;
        self.plans += other.plans;
        self.rows += other.rows;
        self.total += other.total;
        if let Some(rows) = other.estimated_rows {
            *self.estimated_rows.get_or_insert(0.0) += rows;
        }
    }
}

/// One user's runs of one statement.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Counted {
    /// The statement without its constants.
    pub text: Arc<str>,
    /// The user.
    pub user: Arc<str>,
    /// The cost so far.
    pub cost: Cost,
    /// What `EXPLAIN (TOKENS)` says about a recent plan. None if it uses no table.
    #[serde(default)]
    pub tokens: Option<Arc<str>>,
}
