//! What statements cost that the sessions of this node have run. Clients read it in `pg_stat_statements`.
//!
//! Statements that differ only in their constants count as one, so no values are kept. Each user's runs are counted separately.

use crate::advisor::Workload;
use crate::catalog::ObjectId;
use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Statements that are kept at the most. Beyond it, those that were run least often make room.
const STATEMENTS_MAX: usize = 2000;

/// Of a longer statement only the beginning is kept.
const TEXT_MAX: usize = 2000;

/// What one statement has cost so far.
#[derive(Debug, Default, Clone, Copy, PartialEq)]
pub struct Cost {
    /// How often it was run.
    pub calls: u64,
    /// How often it failed.
    pub failures: u64,
    /// How often it had to be planned for that.
    pub plans: u64,
    /// Rows that it has answered or changed.
    pub rows: u64,
    /// All time together.
    pub total: Duration,
    /// The fastest run.
    pub least: Duration,
    /// The slowest run.
    pub most: Duration,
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
        }
    }

    fn add(&mut self, other: Self) {
        self.least = if self.calls == 0 { other.least } else { self.least.min(other.least) };
        self.most = self.most.max(other.most);
        self.calls += other.calls;
        self.failures += other.failures;
        self.plans += other.plans;
        self.rows += other.rows;
        self.total += other.total;
    }
}

/// See the [module](self).
#[derive(Debug, Default)]
pub struct Statements {
    counted: Mutex<HashMap<u64, Counted>>,
    /// The observations of the index advisor.
    pub workload: Workload,
    /// The totals by database and table.
    pub counters: crate::counters::Counters,
}

/// One user's runs of one statement.
#[derive(Debug, Clone)]
pub struct Counted {
    /// The statement without its constants.
    pub text: Arc<str>,
    /// The user.
    pub user: Arc<str>,
    /// The cost so far.
    pub cost: Cost,
}

/// The indexes that this node is building, each with its table and the number of rows that are done.
#[derive(Debug, Default)]
pub struct Builds(Mutex<BTreeMap<ObjectId, (ObjectId, usize)>>);

impl Builds {
    pub fn all(&self) -> MutexGuard<'_, BTreeMap<ObjectId, (ObjectId, usize)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A statement's text without its constants, and by what it is found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Text {
    hash: u64,
    /// The text.
    pub text: Arc<str>,
}

impl Statements {
    fn all(&self) -> MutexGuard<'_, HashMap<u64, Counted>> {
        self.counted.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts a run.
    pub fn count(&self, text: &Text, user: &str, cost: Cost) {
        let mut hasher = DefaultHasher::new();
        (text.hash, user).hash(&mut hasher);
        let key = hasher.finish();
        let mut all = self.all();
        if let Some(known) = all.get_mut(&key) {
            return known.cost.add(cost);
        }
        if all.len() >= STATEMENTS_MAX {
            let mut calls: Vec<u64> = all.values().map(|known| known.cost.calls).collect();
            let (_, middle, _) = calls.select_nth_unstable(STATEMENTS_MAX / 2);
            let few = *middle;
            all.retain(|_, known| known.cost.calls > few);
        }
        all.insert(key, Counted { text: text.text.clone(), user: user.into(), cost });
    }

    /// All that are known, by their texts.
    pub fn list(&self) -> Vec<Counted> {
        let mut all: Vec<_> = self.all().values().cloned().collect();
        all.sort_by(|left, right| (&left.text, &left.user).cmp(&(&right.text, &right.user)));
        all
    }

    /// Begins anew.
    pub fn clear(&self) {
        self.all().clear();
        self.workload.clear();
    }
}

/// The `queryid` of a text without constants.
pub fn query_id(text: &str) -> i64 {
    let mut hasher = DefaultHasher::new();
    text.hash(&mut hasher);
    hasher.finish() as i64
}

/// A statement's text without its constants.
pub fn without_constants(text: &str) -> Text {
    let mut short = trandb_sql_types::parse::token::without_constants(text);
    if let Some((end, _)) = short.char_indices().nth(TEXT_MAX) {
        short.truncate(end);
        short += "…";
    }
    Text { hash: query_id(&short) as u64, text: short.into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn constants_are_left_out() {
        for (text, short) in [
            ("SELECT * FROM t WHERE a = 'it''s' AND b > 12.5;", "SELECT * FROM t WHERE a = ? AND b > ?"),
            (" select  $1,\n  E'a\\'b' -- don't\n", "select $1, ?"),
            ("INSERT INTO t VALUES (-1, $$x$$, b'1')", "INSERT INTO t VALUES (-?, ?, ?)"),
            ("not 'closed", "not ?"),
        ] {
            assert_eq!(&*without_constants(text).text, short, "{text}");
        }
        assert!(without_constants(&"x ".repeat(3000)).text.ends_with('…'));
    }

    #[test]
    fn what_is_seldom_run_makes_room() {
        let statements = Statements::default();
        let cost = Cost::of_run(Duration::from_millis(2), 1, Some(3));
        let often = without_constants("often");
        (0..10).for_each(|_| statements.count(&often, "ada", cost));
        for number in 0..3 * STATEMENTS_MAX {
            statements.count(&without_constants(&format!("t{number}")), "ada", cost);
        }
        let all = statements.list();
        assert!(all.len() <= STATEMENTS_MAX);
        let kept = all.iter().find(|known| known.text == often.text).expect("is kept").cost;
        assert_eq!((kept.calls, kept.rows, kept.total), (10, 30, Duration::from_millis(20)));
    }
}
