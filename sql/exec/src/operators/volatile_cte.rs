//! A volatile `WITH` query runs only as far as its furthest reader has read.

use super::spill::{Part, SpilledRows};
use super::{BATCH, Exec, Operator, Outer, out_of_memory};
use std::sync::{Arc, Mutex, PoisonError};
use trandb_memory::{Charge, Kind};
use trandb_sql_expr::plan::{Expr, Plan};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::{Row, weight};

self_cell::self_cell!(
    struct Producer {
        owner: Arc<Plan>,
        #[not_covariant]
        dependent: Operator,
    }
);

/// The rows so far, and the operator that produces the rest.
pub(super) struct VolatileCte {
    /// None at the end. The mutex is never locked; it lets the executor be `Sync`.
    producer: Option<Mutex<Producer>>,
    /// The first rows, each part with the number of rows up to its end.
    spilled: Vec<(usize, Part)>,
    recent: Vec<Row>,
    recent_bytes: usize,
    /// The executor's own count is reset after a subquery, which may have been the reader.
    charge: Charge,
}

fn reads_tables(plan: &Plan) -> bool {
    let (exprs, inputs) = plan.parts();
    matches!(plan, Plan::Scan(_) | Plan::Partitioned(_) | Plan::Traverse(_))
        || exprs.into_iter().any(|expr| expr.any(&mut |part| part.subplan().is_some_and(reads_tables)))
        || inputs.into_iter().any(|(input, _)| reads_tables(input))
}

impl VolatileCte {
    /// None if the query should run at once: it has no effects, or the statement's changes could affect its rows.
    pub(super) fn of(plan: &Arc<Plan>, outer: &Outer, exec: &Exec<'_>) -> Option<Self> {
        let can_wait = (plan.is_volatile()
            || exec.caches.volatile_ctes.keys().any(|id| plan.cte_references(*id) > 0))
            && !plan.locks_rows()
            && plan.changes().is_empty()
            && (exec.written.is_none() || !reads_tables(plan));
        can_wait.then(|| Self {
            producer: Some(Mutex::new(Producer::new(plan.clone(), |plan| {
                Operator::new(plan, outer.clone())
            }))),
            spilled: Vec::new(),
            recent: Vec::new(),
            recent_bytes: 0,
            charge: exec.charge.account().charge(Kind::Statement),
        })
    }

    fn spilled_rows(&self) -> usize {
        self.spilled.last().map_or(0, |(end, _)| *end)
    }

    fn len(&self) -> usize {
        self.spilled_rows() + self.recent.len()
    }

    async fn produce(&mut self, is_deferred: Option<fn(&Expr) -> bool>, exec: &mut Exec<'_>) -> Result<()> {
        let is_first = self.len() == 0;
        let Some(producer) = &mut self.producer else { return Ok(()) };
        let executor = &mut *exec;
        let next = producer.get_mut().unwrap_or_else(PoisonError::into_inner).with_dependent_mut(
            move |_, operator| {
                if let Some(is_deferred) = is_deferred.filter(|_| is_first) {
                    operator.evaluate_on_demand(is_deferred);
                }
                operator.next(executor)
            },
        );
        let Some(mut rows) = next.await? else {
            self.producer = None;
            return Ok(());
        };

        let bytes = weight(&rows);
        if !exec.fits_in_memory(self.recent_bytes + bytes) && exec.may_keep(self.recent_bytes + bytes) {
            self.spill(exec).await?;
        }
        self.recent_bytes += bytes;
        if self.recent_bytes > exec.memory_max {
            return Err(exec.too_large_for_memory("A WITH query"));
        }
        self.recent.append(&mut rows);
        self.charge.resize(self.recent_bytes).map_err(out_of_memory)
    }

    async fn spill(&mut self, exec: &mut Exec<'_>) -> Result<()> {
        let mut kept = SpilledRows::default();
        for row in std::mem::take(&mut self.recent) {
            kept.push(&row, exec).await?;
        }
        for part in kept.into_parts(exec).await? {
            self.spilled.push((self.spilled_rows() + part.rows, part));
        }
        self.recent_bytes = 0;
        Ok(())
    }

    /// The rows from a position on; none at the end. A reader that evaluates nothing on demand needs all of them.
    async fn read(
        &mut self,
        from: usize,
        is_deferred: Option<fn(&Expr) -> bool>,
        exec: &mut Exec<'_>,
    ) -> Result<Vec<Row>> {
        while self.producer.is_some() && (is_deferred.is_none() || self.len() <= from) {
            self.produce(is_deferred, exec).await?;
        }
        match self.spilled.get(self.spilled.partition_point(|(end, _)| *end <= from)) {
            Some((end, part)) => Ok(part.read(exec).await?.split_off(from + part.rows - end)),
            None => Ok(self.recent[from - self.spilled_rows()..].iter().take(BATCH).cloned().collect()),
        }
    }
}

/// One reference to a [`VolatileCte`].
pub(super) struct CteReader {
    id: usize,
    position: usize,
}

impl CteReader {
    pub(super) fn new(id: usize) -> Self {
        Self { id, position: 0 }
    }

    /// The next rows; none at the end. See [`Operator::evaluate_on_demand`] for `is_deferred`.
    pub(super) async fn next(
        &mut self,
        is_deferred: Option<fn(&Expr) -> bool>,
        exec: &mut Exec<'_>,
    ) -> Result<Option<Vec<Row>>> {
        let cte = exec.caches.volatile_ctes.remove(&self.id);
        let mut cte = cte.ok_or_else(|| SqlError::internal("a WITH query was read after it had failed"))?;
        let rows = cte.read(self.position, is_deferred, exec).await?;
        exec.caches.volatile_ctes.insert(self.id, cte);
        self.position += rows.len();
        Ok(Some(rows).filter(|rows| !rows.is_empty()))
    }
}
