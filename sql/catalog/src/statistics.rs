//! The statistics of the statements that this node has run, for `pg_stat_statements`.
//!
//! Statements that differ only in their constants count as one, so no values are kept. Each user's runs are counted separately.

use crate::advisor::Workload;
use crate::definitions::ObjectId;
use crate::row_version::checksum;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

pub use crate::statement_cost::{Cost, Counted};

/// The limit on tracked statements. At the limit, the least often executed ones are evicted.
const STATEMENTS_MAX: usize = 2000;

/// A longer text is truncated.
const TEXT_MAX: usize = 2000;

/// A node reports its costliest statements to other nodes up to this size. Each counts as its text and a fixed size.
const REPORT_BYTES_MAX: usize = 256 << 10;
const REPORT_ENTRY_BYTES: usize = 200;

/// See the [module](self).
#[derive(Debug, Default)]
pub struct Statements {
    counted: Mutex<BTreeMap<(u64, u32), Counted>>,
    /// The observations of the index advisor.
    pub workload: Workload,
    /// The totals by database and table.
    pub counters: crate::counters::Counters,
}

/// The indexes that this node is building, each with its table and the number of rows that are done.
#[derive(Debug, Default)]
pub struct Builds(Mutex<BTreeMap<ObjectId, (ObjectId, usize)>>);

impl Builds {
    pub fn all(&self) -> MutexGuard<'_, BTreeMap<ObjectId, (ObjectId, usize)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A statement's text without its constants, and its lookup key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Text {
    /// The hash of the text.
    pub hash: u64,
    /// The text.
    pub text: Arc<str>,
}

impl Statements {
    fn all(&self) -> MutexGuard<'_, BTreeMap<(u64, u32), Counted>> {
        self.counted.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts a run. `tokens` is called whenever the number of runs has doubled.
    pub fn count(&self, text: &Text, user: &str, cost: Cost, tokens: &dyn Fn() -> Option<Arc<str>>) {
        let key = (text.hash, checksum(&[user.as_bytes()]));
        let mut all = self.all();
        if let Some(known) = all.get_mut(&key).filter(|known| *known.user == *user) {
            known.cost.merge(cost);
            if known.cost.calls.is_power_of_two() {
                known.tokens = tokens().or(known.tokens.take());
            }
            return;
        }
        if all.len() >= STATEMENTS_MAX {
            let mut calls: Vec<u64> = all.values().map(|known| known.cost.calls).collect();
            let (_, middle, _) = calls.select_nth_unstable(STATEMENTS_MAX / 2);
            let few = *middle;
            all.retain(|_, known| known.cost.calls > few);
        }
        all.insert(key, Counted { text: text.text.clone(), user: user.into(), cost, tokens: tokens() });
    }

    /// All tracked statements, by text.
    pub fn list(&self) -> Vec<Counted> {
        let mut all: Vec<_> = self.all().values().cloned().collect();
        all.sort_by(|left, right| (&left.text, &left.user).cmp(&(&right.text, &right.user)));
        all
    }

    /// Those with the most total time, for another node.
    pub fn costliest(&self) -> Vec<Counted> {
        let mut all = self.list();
        all.sort_by_key(|counted| Reverse(counted.cost.total));

        let mut bytes = 0;
        all.retain(|counted| {
            bytes += counted.text.len() + REPORT_ENTRY_BYTES;
            bytes <= REPORT_BYTES_MAX
        });
        all
    }

    /// Resets the statistics.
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
    use std::time::Duration;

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
    fn rarely_run_statements_are_evicted() {
        let statements = Statements::default();
        let cost = Cost::of_run(Duration::from_millis(2), 1, Some(3));
        let often = without_constants("often");
        (0..10).for_each(|_| statements.count(&often, "ada", cost, &|| None));
        for number in 0..3 * STATEMENTS_MAX {
            statements.count(&without_constants(&format!("t{number}")), "ada", cost, &|| None);
        }
        let all = statements.list();
        assert!(all.len() <= STATEMENTS_MAX);
        let kept = all.iter().find(|known| known.text == often.text).expect("is kept").cost;
        assert_eq!((kept.calls, kept.rows, kept.total), (10, 30, Duration::from_millis(20)));
    }
}
