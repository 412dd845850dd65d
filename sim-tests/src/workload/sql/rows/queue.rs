//! A queue that workers read with `FOR UPDATE SKIP LOCKED`. Each job must be taken exactly once.

use super::Problem;
use crate::workload::sql::session::Session;
use rand::RngExt;
use rand::rngs::StdRng;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::sleep;

/// Can be repeated.
pub(super) const SCHEMA: &str = "CREATE TABLE IF NOT EXISTS jobs (id int PRIMARY KEY, takes int NOT NULL)";

/// Jobs are added when fewer than this many seem to wait, and this many at once.
const BACKLOG: usize = 4;

const READY: &str = "SELECT id FROM jobs WHERE takes = 0 ORDER BY id";

/// The outcomes reported to clients.
#[derive(Debug, Default)]
struct Ledger {
    last_id: i64,
    added: BTreeSet<i64>,
    taken: BTreeSet<i64>,
    /// How many jobs transactions of unknown outcome may have taken.
    in_doubt: usize,
}

impl Ledger {
    fn took(&mut self, jobs: &[[i64; 1]]) -> Result<(), Problem> {
        for &[id] in jobs {
            if !self.taken.insert(id) {
                return Err(Problem::Violation(format!("job {id} was taken twice")));
            }
            tracing::debug!("an SQL job was taken");
        }
        Ok(())
    }

    /// Checks the rows of `id` and `takes`. Returns whether all jobs are taken.
    fn check(&self, rows: &[[i64; 2]]) -> Result<bool, Problem> {
        if let Some([id, takes]) =
            rows.iter().find(|[id, takes]| *takes > 1 || *takes == 0 && self.taken.contains(id))
        {
            return Err(Problem::Violation(format!("job {id} was taken, and counts {takes} takes")));
        }
        if let Some(id) = self.added.iter().find(|id| rows.iter().all(|row| row[0] != **id)) {
            return Err(Problem::Violation(format!("job {id} was acknowledged and is missing")));
        }
        Ok(rows.iter().all(|[_, takes]| *takes == 1))
    }
}

#[derive(Default)]
pub(super) struct Queue(RefCell<Ledger>);

impl Queue {
    pub(super) async fn step(&self, session: &mut Session, random: &mut StdRng) -> Result<(), Problem> {
        let is_short = {
            let ledger = self.0.borrow();
            ledger.added.len() < ledger.taken.len() + ledger.in_doubt + BACKLOG
        };
        if is_short {
            return self.add(session).await;
        }

        let limit = random.random_range(1..=2);
        let result = if random.random() {
            self.take(session, &format!("LIMIT {limit}")).await
        } else {
            self.take_in_block(session, limit, random).await
        };
        if matches!(&result, Err(Problem::Failed(failure)) if !failure.is_definite()) {
            self.0.borrow_mut().in_doubt += limit;
        }
        result
    }

    /// Takes all remaining jobs, and checks the table. Returns false if a job is still locked.
    pub(super) async fn drain(&self, session: &mut Session) -> Result<bool, Problem> {
        self.take(session, "").await?;
        let rows = session.integers("SELECT id, takes FROM jobs").await?;
        self.0.borrow().check(&rows)
    }

    async fn add(&self, session: &mut Session) -> Result<(), Problem> {
        let first = self.0.borrow().last_id + 1;
        let last = first + BACKLOG as i64 - 1;
        self.0.borrow_mut().last_id = last;
        session.query(&format!("INSERT INTO jobs SELECT generate_series({first}, {last}), 0")).await?;
        self.0.borrow_mut().added.extend(first..=last);
        Ok(())
    }

    async fn take(&self, session: &mut Session, limit: &str) -> Result<(), Problem> {
        let sql = format!(
            "UPDATE jobs SET takes = takes + 1 WHERE id IN ({READY} {limit} FOR UPDATE SKIP LOCKED) RETURNING id"
        );
        let jobs = session.integers(&sql).await?;
        self.0.borrow_mut().took(&jobs)
    }

    async fn take_in_block(
        &self,
        session: &mut Session,
        limit: usize,
        random: &mut StdRng,
    ) -> Result<(), Problem> {
        let jobs =
            session.integers::<1>(&format!("BEGIN; {READY} LIMIT {limit} FOR UPDATE SKIP LOCKED")).await?;
        // Other workers have to skip these jobs meanwhile.
        sleep(Duration::from_millis(random.random_range(0..100))).await;
        for [id] in &jobs {
            session.query(&format!("UPDATE jobs SET takes = takes + 1 WHERE id = {id}")).await?;
        }

        if random.random_ratio(1, 5) {
            session.query("ROLLBACK").await?;
            return Ok(());
        }
        session.query("COMMIT").await?;
        self.0.borrow_mut().took(&jobs)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jobs_that_are_lost_or_taken_twice_are_found() {
        let mut ledger = Ledger { added: [1, 2].into(), ..Ledger::default() };
        assert!(ledger.took(&[[1]]).is_ok());
        assert!(ledger.took(&[[1]]).is_err());

        assert!(matches!(ledger.check(&[[1, 1], [2, 1]]), Ok(true)));
        assert!(matches!(ledger.check(&[[1, 1], [2, 0]]), Ok(false)));
        for rows in [&[[1, 0], [2, 1]][..], &[[1, 1], [2, 2]], &[[1, 1]]] {
            assert!(ledger.check(rows).is_err(), "{rows:?}");
        }
    }
}
