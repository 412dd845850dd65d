//! Evaluates the parts of expressions that need the database: subqueries and sequences.

use super::{Exec, Outer, within};
use std::sync::Arc;
use trandb_api::boxed;
use trandb_sql_catalog::definitions::SequenceFunction;
use trandb_sql_expr::eval::quantified;
use trandb_sql_expr::plan::{Expr, Fold, Kind, Plan, Subplan, SubplanKind, Test};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::hashing::{HashIndex, hash};
use trandb_sql_types::value::{Array, Comparison, Row, Value, equal};

/// The interval at which a sleeping statement checks for cancellation, in microseconds.
const SLEEP_MICROS: u64 = 50_000;

/// The cached result of an uncorrelated subquery.
pub(super) struct Found {
    rows: Vec<Row>,
    by_hash: HashIndex,
    has_null: bool,
}

impl Found {
    fn new(rows: Vec<Row>) -> Self {
        let by_hash = HashIndex::new(rows.iter().map(|row| hash(row)));
        let has_null = rows.iter().flatten().any(Value::is_null);
        Self { rows, by_hash, has_null }
    }

    fn has(&self, wanted: &[Value]) -> bool {
        self.by_hash.places(wanted).any(|at| equal(&self.rows[at], wanted))
    }
}

impl Exec<'_> {
    /// Discards the cached results of the subqueries in a plan, because their input rows have changed.
    pub(super) fn forget_subqueries(&mut self, plan: &Plan) {
        let (exprs, plans) = plan.parts();
        plans.into_iter().for_each(|(plan, _)| self.forget_subqueries(plan));
        for expr in exprs {
            expr.any(&mut |part| {
                if let (Kind::Subplan(subplan), Some(plan)) = (&part.kind, part.subplan()) {
                    self.caches.slots.remove(&subplan.slot);
                    self.caches.sets.remove(&subplan.slot);
                    self.forget_subqueries(plan);
                }
                false
            });
        }
    }

    pub(super) async fn subplan(&mut self, subplan: &Subplan, row: &[Value], outer: &Outer) -> Result<Value> {
        let before = self.memory;
        let value = self.compute_subplan(subplan, row, outer).await?;
        // Release the subquery's memory, unless its result stays cached for other rows.
        if !matches!(subplan.what, SubplanKind::Quantified { .. }) {
            self.set_memory(before);
        }
        Ok(value)
    }

    async fn compute_subplan(&mut self, subplan: &Subplan, row: &[Value], outer: &Outer) -> Result<Value> {
        Ok(match &subplan.what {
            SubplanKind::Scalar(plan) => {
                let mut rows = self.first(plan, &within(outer, row), 2).await?;
                if rows.len() > 1 {
                    let message = "more than one row returned by a subquery used as an expression";
                    return Err(SqlError::new(state::CARDINALITY_VIOLATION, message));
                }
                rows.pop().and_then(|mut row| row.pop()).unwrap_or(Value::Null)
            }
            SubplanKind::Exists(plan) => {
                Value::Bool(!self.first(plan, &within(outer, row), 1).await?.is_empty())
            }
            SubplanKind::Array(plan) => {
                let rows = self.collect(plan, &within(outer, row)).await?;
                Value::Array(Arc::new(Array::of(rows.into_iter().flatten().collect())))
            }
            SubplanKind::Quantified { left, plan, test, all } => {
                let found = self.subquery_rows(subplan.slot, plan, row, outer).await?;
                if found.rows.is_empty() {
                    return Ok(Value::Bool(*all));
                }
                let wanted = self.compute_all(left, row, outer).await?;
                self.holds(&wanted, &found, test, *all)?
            }
            SubplanKind::Sequence { function, args } => {
                let args = self.compute_all(args, row, outer).await?;
                self.sequence(*function, &args).await?
            }
            SubplanKind::Routine(call) => {
                let args = self.compute_all(&call.args, row, outer).await?;
                boxed(|| self.call(call, &args)).await?
            }
            SubplanKind::Fold(fold) => boxed(|| self.fold(fold, row, outer)).await?,
            SubplanKind::Watermark(log, ty) => boxed(|| super::continuous::watermark(log, *ty, self)).await?,
            SubplanKind::Snapshot => Value::text(self.store.snapshot().await?.to_string()),
            SubplanKind::Sleep { args } => {
                let Value::Float(seconds) = self.compute(&args[0], row, outer).await? else {
                    return Ok(Value::Null);
                };
                self.sequence_values().expire_reserves();
                let mut left = (seconds.clamp(0.0, 1e9) * 1e6) as u64;
                while left > 0 {
                    self.check()?;
                    let now = left.min(SLEEP_MICROS);
                    self.database.sleep(now).await;
                    left -= now;
                }
                Value::text("")
            }
            SubplanKind::Signal { signal, args } => {
                self.store.0.require_own_session()?;
                let Value::Int(pid) = self.compute(&args[0], row, outer).await? else {
                    return Ok(Value::Null);
                };
                self.store.await_predecessors().await?;
                Value::Bool(
                    crate::system::signal(pid as i32, *signal, self.environment, &*self.database).await?,
                )
            }
            SubplanKind::Lock { function, args } => {
                let args = self.compute_all(args, row, outer).await?;
                self.sequence_values().expire_reserves();
                self.store.await_predecessors().await?;
                boxed(|| self.lock_function(*function, &args)).await?
            }
        })
    }

    async fn fold(&mut self, fold: &Fold, row: &[Value], outer: &Outer) -> Result<Value> {
        let mut state = self.compute(&fold.args[1], row, outer).await?;
        let Value::Array(inputs) = self.compute(&fold.args[0], row, outer).await? else { return Ok(state) };
        let mut awaits_first = fold.is_strict && state.is_null();
        for input in &inputs.elements {
            let Value::Record(args) = input else { continue };
            if fold.is_strict && args.iter().any(Value::is_null) {
                continue;
            }
            state = match args.first() {
                Some(first) if std::mem::take(&mut awaits_first) => first.clone(),
                _ => self.compute(&fold.step, &[&[state], &args[..]].concat(), outer).await?,
            };
            self.pause(0).await?;
        }
        Ok(state)
    }

    /// The rows of an `IN` subquery. They are cached unless it is correlated.
    async fn subquery_rows(
        &mut self,
        slot: usize,
        plan: &Plan,
        row: &[Value],
        outer: &Outer,
    ) -> Result<Arc<Found>> {
        if let Some(found) = self.caches.sets.get(&slot) {
            return Ok(found.clone());
        }
        let found = Arc::new(Found::new(self.collect(plan, &within(outer, row)).await?));
        if !plan.reaches(1) {
            self.caches.sets.insert(slot, found.clone());
        }
        Ok(found)
    }

    /// The values of an uncorrelated `IN` subquery with one column.
    pub(super) async fn subquery_values(&mut self, subquery: &Expr, outer: &Outer) -> Result<Vec<Value>> {
        let (Kind::Subplan(subplan), Some(plan)) = (&subquery.kind, subquery.subplan()) else {
            return Err(SqlError::internal("an access path has no subquery"));
        };
        Ok(self.subquery_rows(subplan.slot, plan, &[], outer).await?.rows.iter().flatten().cloned().collect())
    }

    /// Whether a test holds for one of the rows, or for all of them.
    fn holds(&self, wanted: &[Value], found: &Found, test: &Test, all: bool) -> Result<Value> {
        if let (Test::Compare(Comparison::Equal), false) | (Test::Compare(Comparison::NotEqual), true) =
            (test, all)
        {
            let has_null = wanted.iter().any(Value::is_null);
            if !has_null && found.has(wanted) {
                return Ok(Value::Bool(!all));
            }
            if !has_null && !found.has_null || found.rows.is_empty() {
                return Ok(Value::Bool(all));
            }
            // With several columns, the others can still decide.
            if wanted.len() == 1 {
                return Ok(Value::Null);
            }
        }
        let one = |values: &[Value]| match values {
            [value] => value.clone(),
            several => Value::Record(several.into()),
        };
        let rows: Vec<Value> = found.rows.iter().map(|row| one(row)).collect();
        quantified(test, (&one(wanted), wanted.len() > 1), &rows, all, self.environment)
    }

    async fn sequence(&mut self, function: SequenceFunction, args: &[Value]) -> Result<Value> {
        if function == SequenceFunction::Last {
            let catalog = &self.environment.catalog;
            let id = Value::Int(self.sequence_values().last_sequence(catalog)?.into());
            return Box::pin(self.sequence(SequenceFunction::Current, &[id])).await;
        }
        if function != SequenceFunction::Current
            && (self.environment.modes.read_only || self.environment.is_in_recovery())
        {
            let message = "cannot change a sequence in a read-only transaction";
            return Err(SqlError::new(state::READ_ONLY_SQL_TRANSACTION, message));
        }
        let Some(Value::Int(id)) = args.first() else { return Ok(Value::Null) };
        let id = *id as u32;
        let sequence = self
            .environment
            .catalog
            .sequence(id)
            .filter(|_| !self.environment.catalog.is_foreign(id))
            .cloned()
            .ok_or_else(|| SqlError::new(state::WRONG_OBJECT_TYPE, "the relation is not a sequence"))?;
        self.environment.authority.require_sequence(function, &sequence, &self.environment.catalog)?;
        match function {
            SequenceFunction::Next | SequenceFunction::Default => {
                let (sequence_values, catalog) = (self.store.0.sequence_values(), &self.environment.catalog);
                let number = self
                    .sequences
                    .draw(&sequence, self.defaults_left, sequence_values, catalog, &*self.database)
                    .await?;
                self.sequence_values().record_nextval(id, number);
                Ok(Value::Int(number))
            }
            SequenceFunction::Current => self.sequence_values().current(&sequence).map(Value::Int),
            SequenceFunction::Set => {
                let Some(Value::Int(number)) = args.get(1) else { return Ok(Value::Null) };
                self.store.0.require_own_session()?;
                self.locks.require_held().await?;
                self.sequence_values().discard_spares();
                self.sequence_values().discard_reserves();
                let is_called = args.get(2).is_none_or(Value::is_true);
                // No rollback undoes it.
                self.store.await_predecessors().await?;
                self.sequences.set(&sequence, *number, is_called, &*self.database).await?;
                if is_called {
                    self.sequence_values().record_value(id, *number);
                }
                Ok(Value::Int(*number))
            }
            SequenceFunction::Last => unreachable!("it was answered before"),
        }
    }
}
