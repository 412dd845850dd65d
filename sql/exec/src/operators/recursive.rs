//! Recursive queries. Each iteration computes its rows from those of the previous one, which may be on disk.

use super::spill::RowCollector;
use super::{Exec, Operator, Outer};
use trandb_sql_expr::plan::{Expr, Plan};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::hashing::{ByHash, hash};
use trandb_sql_types::value::{Row, equal, weight};

/// The limit on iterations of a recursive query.
const ROUNDS_MAX: usize = 1_000_000;

pub(super) struct Recursive<'p> {
    /// The ID by which `step` refers to the working table.
    id: usize,
    step: &'p Plan,
    outer: Outer,
    /// The current iteration.
    running: Operator<'p>,
    rounds: usize,
    is_deferred: Option<fn(&Expr) -> bool>,
    /// The step has CTEs, through which its subqueries may read the working table.
    has_ctes: bool,
    /// The rows of the current iteration.
    fresh: RowCollector,
    /// The statement memory charged for the working table.
    last_bytes: usize,
    /// All rows so far, if duplicates are removed. They must fit in memory.
    seen: Option<ByHash<Vec<Row>>>,
}

impl<'p> Recursive<'p> {
    pub(super) fn new(id: usize, (start, step): (&'p Plan, &'p Plan), all: bool, outer: Outer) -> Self {
        Self {
            id,
            step,
            running: Operator::new(start, outer.clone()),
            outer,
            rounds: 0,
            is_deferred: None,
            has_ctes: has_ctes(step),
            fresh: RowCollector::default(),
            last_bytes: 0,
            seen: (!all).then(ByHash::default),
        }
    }

    /// See [`Operator::evaluate_on_demand`].
    pub(super) fn evaluate_on_demand(&mut self, is_deferred: fn(&Expr) -> bool) {
        self.is_deferred = Some(is_deferred);
        self.running.evaluate_on_demand(is_deferred);
    }

    /// Returns the next batch, which may be empty, or `None` at the end.
    pub(super) async fn next(&mut self, exec: &mut Exec<'_>) -> Result<Option<Vec<Row>>> {
        if let Some(mut rows) = self.running.next(exec).await? {
            if let Some(seen) = &mut self.seen {
                rows.retain(|row| {
                    let same = seen.entry(hash(row)).or_default();
                    let is_new = !same.iter().any(|other| equal(other, row));
                    if is_new {
                        same.push(row.clone());
                    }
                    is_new
                });
                exec.charge(weight(&rows))?;
            }
            self.fresh.add(rows.iter().cloned(), weight(&rows), exec).await?;
            return Ok(Some(rows));
        }
        let fresh = std::mem::take(&mut self.fresh);
        if fresh.rows.is_empty() && fresh.kept.is_none() {
            exec.release(std::mem::take(&mut self.last_bytes));
            return Ok(None);
        }
        self.rounds += 1;
        if self.rounds > ROUNDS_MAX {
            let message = format!("a recursive query is limited to {ROUNDS_MAX} iterations");
            return Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message));
        }
        exec.release(std::mem::replace(&mut self.last_bytes, fresh.bytes));
        let fresh = fresh.share(exec).await?;
        exec.caches.named.insert(self.id, fresh);
        if self.has_ctes {
            exec.forget_subqueries(self.step);
        }
        self.running = Operator::new(self.step, self.outer.clone());
        self.is_deferred.into_iter().for_each(|is_deferred| self.running.evaluate_on_demand(is_deferred));
        Ok(Some(Vec::new()))
    }
}

fn has_ctes(plan: &Plan) -> bool {
    matches!(plan, Plan::With { .. }) || plan.parts().1.into_iter().any(|(input, _)| has_ctes(input))
}
