//! Counters that only grow. A statement must see every value that a client saw before the statement was sent, and no two committed
//! increments may produce the same value.
//!
//! The first counters have a twin row that is incremented in the same transaction, and usually lies in another partition if data is
//! spread. A statement that reads both rows must find them equal.

use super::Problem;
use crate::settings::pick;
use crate::workload::sql::session::Session;
use rand::RngExt;
use rand::rngs::StdRng;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::sleep;

const COUNTERS: usize = 4;

/// The counters below this one have twins.
const TWINNED: usize = 3;

/// The twin of row `id` is row `id + TWIN`.
const TWIN: usize = 10;

/// Can be repeated.
pub(super) const SCHEMA: &str = "
    CREATE TABLE IF NOT EXISTS counters (id int PRIMARY KEY, n int NOT NULL);
    INSERT INTO counters SELECT unnest(ARRAY[0, 1, 2, 3, 10, 11, 12]), 0 ON CONFLICT DO NOTHING";

const LEVELS: [&str; 5] =
    ["READ COMMITTED", "READ COMMITTED", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"];

/// The clients' knowledge of one counter.
#[derive(Debug, Default)]
struct Known {
    /// The highest value that is known to be committed.
    floor: i64,
    /// The increments that may have committed.
    ceiling: i64,
    /// The results of acknowledged increments.
    produced: BTreeSet<i64>,
}

impl Known {
    /// Checks the value of a read that was sent when the floor was `floor`.
    fn read(&mut self, value: i64, floor: i64) -> Result<(), String> {
        if value < floor {
            return Err(format!("stale read: {value} after {floor} was committed"));
        }
        if value > self.ceiling {
            return Err(format!("read of {value} after at most {} increments", self.ceiling));
        }
        self.floor = self.floor.max(value);
        Ok(())
    }

    /// The same for the result of a committed increment.
    fn incremented(&mut self, value: i64, floor: i64) -> Result<(), String> {
        if value <= floor || !self.produced.insert(value) {
            return Err(format!("lost update: a second increment produced {value}"));
        }
        self.read(value, floor)
    }
}

/// The ways to increment a row.
#[derive(Clone, Copy)]
enum Method {
    Update,
    Upsert,
    /// `SELECT FOR UPDATE`, and then an update to a constant.
    Locked,
    /// A read without a lock, and then an update that is filtered on the value.
    Optimistic,
}

const METHODS: [Method; 5] =
    [Method::Update, Method::Update, Method::Upsert, Method::Locked, Method::Optimistic];

#[derive(Default)]
pub(super) struct Counters(RefCell<[Known; COUNTERS]>);

impl Counters {
    /// Reads a few times in a `READ COMMITTED` block, or in autocommit mode.
    pub(super) async fn read(&self, session: &mut Session, random: &mut StdRng) -> Result<(), Problem> {
        let is_block = random.random_ratio(3, 4);
        if is_block {
            session.query("BEGIN").await?;
        }
        for _ in 0..random.random_range(1..=3) {
            // Other sessions commit meanwhile.
            sleep(Duration::from_millis(random.random_range(0..40))).await;
            let (sql, rows) = query(random);
            self.check_query(session, &sql, rows).await?;
        }
        if is_block {
            session.query("COMMIT").await?;
            tracing::debug!("an SQL block has read in real-time order");
        }
        Ok(())
    }

    /// Checks all rows.
    pub(super) async fn audit(&self, session: &mut Session) -> Result<(), Problem> {
        self.check_query(session, "SELECT id, n FROM counters", COUNTERS + TWINNED).await
    }

    pub(super) async fn increment(&self, session: &mut Session, random: &mut StdRng) -> Result<(), Problem> {
        let (counter, method) = (random.random_range(0..COUNTERS), pick(random, &METHODS));
        let floor = self.0.borrow()[counter].floor;
        let is_block = counter < TWINNED || matches!(method, Method::Locked) || random.random_ratio(1, 4);
        if is_block {
            session.query(&format!("BEGIN ISOLATION LEVEL {}", pick(random, &LEVELS))).await?;
        }

        let (sql, expected) = self.statement(session, counter, method).await?;
        let rows = if is_block {
            session.integers(&sql).await?
        } else {
            self.commit(session, counter, &sql).await?
        };
        let Some(&[value]) = rows.first() else {
            let expected =
                expected.ok_or_else(|| Problem::Violation(format!("no row was changed by {sql}")))?;
            if is_block {
                session.query("ROLLBACK").await?;
            } else {
                self.0.borrow_mut()[counter].ceiling -= 1;
            }
            // The filter may reject the row only if another increment has committed.
            return self.check(counter, &sql, |known| known.read(expected + 1, 0));
        };

        let mut twin = value;
        if counter < TWINNED {
            let (sql, _) = self.statement(session, counter + TWIN, pick(random, &METHODS[..4])).await?;
            twin = session.integers::<1>(&sql).await?.first().map_or(-1, |&[twin]| twin);
        }
        if is_block {
            self.commit(session, counter, "COMMIT").await?;
        }

        // A transaction that has lost a lock may see anything, so only one that has committed is checked.
        if twin != value {
            return Err(Problem::Violation(format!(
                "lost update: counter {counter} became {value}, and its twin {twin}"
            )));
        }
        if expected.is_some() {
            tracing::debug!("a filtered SQL update has committed");
        }
        self.check(counter, &sql, |known| known.incremented(value, floor))
    }

    /// The statement that increments a row, and the value that its filter expects, if it has one.
    async fn statement(
        &self,
        session: &mut Session,
        id: usize,
        method: Method,
    ) -> Result<(String, Option<i64>), Problem> {
        let mut current = async |locking: &str| {
            let sql = format!("SELECT n FROM counters WHERE id = {id}{locking}");
            let value = session.integers::<1>(&sql).await?.first().map(|&[value]| value);
            value.ok_or_else(|| Problem::Violation(format!("no row was returned by {sql}")))
        };
        let update = |to: &str, filter: &str| {
            format!("UPDATE counters SET n = {to} WHERE id = {id}{filter} RETURNING n")
        };
        Ok(match method {
            Method::Update => (update("n + 1", ""), None),
            Method::Upsert => (
                format!(
                    "INSERT INTO counters VALUES ({id}, 0) ON CONFLICT (id) DO UPDATE SET n = counters.n + 1 RETURNING n"
                ),
                None,
            ),
            Method::Locked => (update(&(current(" FOR UPDATE").await? + 1).to_string(), ""), None),
            Method::Optimistic => {
                let value = current("").await?;
                (update(&(value + 1).to_string(), &format!(" AND n = {value}")), Some(value))
            }
        })
    }

    /// Runs a statement that may commit an increment.
    async fn commit(
        &self,
        session: &mut Session,
        counter: usize,
        sql: &str,
    ) -> Result<Vec<[i64; 1]>, Problem> {
        self.0.borrow_mut()[counter].ceiling += 1;
        let result = session.integers(sql).await;
        if result.as_ref().is_err_and(|failure| failure.is_definite()) {
            self.0.borrow_mut()[counter].ceiling -= 1;
        }
        Ok(result?)
    }

    /// Runs a query for `count` rows of `id` and `n`.
    async fn check_query(&self, session: &mut Session, sql: &str, count: usize) -> Result<(), Problem> {
        let floors = self.0.borrow().each_ref().map(|known| known.floor);
        let rows: Vec<[i64; 2]> = session.integers(sql).await?;
        if rows.len() != count {
            return Err(Problem::Violation(format!("{sql} returns {rows:?} instead of {count} rows")));
        }
        for &[id, value] in &rows {
            let counter = id as usize % TWIN;
            if rows.iter().any(|&[twin, other]| twin == id + TWIN as i64 && other != value) {
                return Err(Problem::Violation(format!("{sql} sees half of a transaction: {rows:?}")));
            }
            self.check(counter, sql, |known| known.read(value, floors[counter]))?;
        }
        Ok(())
    }

    fn check(
        &self,
        counter: usize,
        sql: &str,
        check: impl FnOnce(&mut Known) -> Result<(), String>,
    ) -> Result<(), Problem> {
        check(&mut self.0.borrow_mut()[counter])
            .map_err(|why| Problem::Violation(format!("{why}, in counter {counter}, by {sql}")))
    }
}

/// A query on one key or several, and the number of its rows.
fn query(random: &mut StdRng) -> (String, usize) {
    let id = random.random_range(0..TWINNED);
    let twin = id + TWIN;
    let (filter, rows) = match random.random_range(0..6) {
        0 => (format!("id = {}", random.random_range(0..COUNTERS)), 1),
        1 => (format!("id = {twin}"), 1),
        2 => (format!("id IN ({id}, {twin})"), 2),
        3 => (format!("id BETWEEN 0 AND {}", 2 * TWIN), COUNTERS + TWINNED),
        4 => (format!("id = {id} UNION ALL SELECT id, n FROM counters WHERE id = {twin}"), 2),
        _ => (format!("id = {id} AND n = (SELECT n FROM counters WHERE id = {twin})"), 1),
    };
    (format!("SELECT id, n FROM counters WHERE {filter}"), rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stale_reads_and_lost_updates_are_found() {
        let mut known = Known { ceiling: 3, ..Known::default() };
        assert_eq!(known.incremented(2, 0), Ok(()));
        assert_eq!(known.incremented(1, 0), Ok(()));
        assert_eq!(known.read(1, 0), Ok(()));
        assert_eq!(known.floor, 2);

        assert!(known.read(1, 2).is_err_and(|why| why.contains("stale read")));
        assert!(known.read(4, 2).is_err_and(|why| why.contains("at most 3")));
        assert!(known.incremented(2, 0).is_err_and(|why| why.contains("lost update")));
        assert!(known.incremented(3, 3).is_err_and(|why| why.contains("lost update")));
    }
}
