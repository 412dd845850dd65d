//! Executes plans.
//!
//! Each plan becomes an [`Operator`] that returns its rows in batches, on demand. Scans, filters, projections, joins and limits stream
//! their rows. Sorts, aggregations and the like consume their whole input first, and spill to disk (`spill.rs`) beyond the statement's
//! memory limit.
//!
//! Most expressions are evaluated without waiting. Those with subqueries, sequences or user-defined functions go through [`Exec::compute`].

mod advisory;
mod caches;
pub mod chunks;
mod colocated;
pub mod compressed;
mod compute;
pub mod continuous;
pub mod dml;
mod fetch;
mod frame;
mod gather;
mod groups;
mod join;
mod key_set;
mod keys;
mod local_rows;
mod locking;
mod lookup;
mod measured;
mod memory;
mod nested;
mod operator;
mod postings;
mod project;
mod pushdown;
mod queue;
mod rank_limit;
mod recursive;
mod running_fragment;
mod scan;
mod sets;
mod short_query;
mod sort;
mod sort_prefix;
mod spatial;
mod spill;
mod subplan;
mod suspended;
mod system_scan;
mod traverse;
mod volatile_cte;
mod window;

pub(crate) use fetch::{find_unique, rows_with};

pub use measured::{Measured, place_of, place_of_node};
pub use memory::{out_of_memory, spill_bytes};
pub use nested::{Host, Invocation, TriggerCall};
pub use operator::Operator;
pub use short_query::{BoundQuery, ShortQuery};
pub use suspended::{PlanOwner, SuspendedQuery};

use crate::kv::{Database, Scratch};
use crate::lazy::Lazy;
use crate::locks::Locks;
use crate::operators::dml::Written;
use crate::sequences::Sequences;
use caches::Caches;
use futures_util::future::BoxFuture;
use spill::{RowCollector, Shared};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use trandb_api::Immediate;
use trandb_memory::{Charge, Kind as MemoryKind};
use trandb_sql_expr::eval::{Context, eval, eval_integers};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::{Expr, Kind, Plan};
use trandb_sql_types::budget::{Allowance, TURN, yield_now};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::{Row, Value, weight};

/// The rows that a statement processes before it yields: less than a millisecond of work.
const ROWS_PER_BATCH: usize = 4096;

/// The longest text that replaces the expression that computes it.
const CONSTANT_BYTES_MAX: usize = 64 << 10;

/// The rows of the enclosing queries, the innermost last.
pub type Outer = Arc<[Arc<[Value]>]>;

/// The rows in one batch.
const BATCH: usize = 1024;

/// For expressions without an enclosing query. Each `Outer::default()` would update one reference count that all threads share.
static NO_OUTER: LazyLock<Outer> = LazyLock::new(Outer::default);

/// The execution context of a statement.
pub struct Exec<'a> {
    /// The statement's transaction.
    pub store: nested::HostStore<'a>,
    /// The cluster, for operations outside of transactions.
    pub database: Arc<dyn Database>,
    /// The session.
    pub environment: &'a Environment,
    /// The statement's parameters.
    pub params: &'a [Value],
    /// The node's sequences.
    pub sequences: Arc<Sequences>,
    /// Advisory locks that this session holds.
    pub locks: Locks,
    /// Set when the statement is cancelled.
    pub is_cancelled: Arc<AtomicBool>,
    /// The statement's memory limit in bytes.
    pub memory_max: usize,
    /// Changes whose foreign keys are checked at the end of the statement. None: the statement has not begun to change rows.
    pub written: Option<Written>,
    /// A suspended query is resumed, so it skips rows to lock that its transaction has changed meanwhile.
    is_resumed: bool,
    /// While an `INSERT` computes the defaults of a row: the rows of its batch that still need theirs.
    defaults_left: usize,
    memory: usize,
    /// The most memory that its batches in transit have taken.
    transit: usize,
    /// The sum of the two.
    charge: Charge,
    /// The rows processed since it last yielded.
    worked: usize,
    /// The work allowed until it next yields.
    turn: Allowance,
    caches: Lazy<Caches>,
    /// The value of [`Environment::setting_changes`] for which the cached results of functions are valid.
    setting_changes: u64,
    /// The figures of plan nodes by address, if they are measured.
    measured: Option<BTreeMap<usize, Measured>>,
    /// The temporary file for spilled rows, created on first use.
    scratch: Option<Box<dyn Scratch>>,
}

impl<'a> Exec<'a> {
    /// Creates the context of a statement.
    #[inline(always)]
    #[allow(clippy::too_many_arguments, reason = "the arguments have different owners")]
    pub fn new(
        host: &'a mut dyn Host,
        database: Arc<dyn Database>,
        environment: &'a Environment,
        params: &'a [Value],
        sequences: Arc<Sequences>,
        locks: Locks,
        is_cancelled: Arc<AtomicBool>,
        memory_max: usize,
    ) -> Self {
        Self {
            charge: host.account().charge(MemoryKind::Statement),
            store: nested::HostStore(host),
            database,
            environment,
            params,
            sequences,
            locks,
            is_cancelled,
            memory_max,
            written: None,
            is_resumed: false,
            defaults_left: 0,
            memory: 0,
            transit: 0,
            worked: 0,
            turn: Allowance::of(TURN),
            caches: Lazy::default(),
            setting_changes: 0,
            measured: None,
            scratch: None,
        }
    }

    /// Registers rows under the ID by which plans refer to them.
    pub fn name_rows(&mut self, id: usize, rows: Vec<Row>) {
        self.caches.named.insert(id, Shared::Here(rows.into()));
    }

    /// Runs a plan, and registers its rows under an ID.
    ///
    /// # Errors
    /// Expression and database errors.
    pub(crate) async fn name_rows_of(&mut self, id: usize, plan: &Plan, outer: &Outer) -> Result<()> {
        let mut running = Operator::new(plan, outer.clone());
        let mut all = RowCollector::default();
        while let Some(rows) = running.next(self).await? {
            let weight = weight(&rows);
            all.add(rows.into_iter(), weight, self).await?;
        }
        let shared = all.share(self).await?;
        self.caches.volatile_ctes.remove(&id);
        self.caches.named.insert(id, shared);
        Ok(())
    }

    #[inline]
    fn is_turn_over(&self) -> bool {
        self.worked > ROWS_PER_BATCH || !self.turn.is_left()
    }

    /// Counts processed rows. Periodically yields to other statements, and checks for cancellation.
    ///
    /// # Errors
    /// `57014`.
    #[inline]
    fn pause(&mut self, rows: usize) -> Immediate<'_, Result<()>> {
        self.worked += rows + 1;
        if !self.is_turn_over() {
            return Immediate::ready(self.check());
        }
        (self.worked, self.turn) = (0, Allowance::of(TURN));
        Immediate::waiting(|| async move {
            yield_now().await;
            self.check()
        })
    }

    /// Fails if the statement was cancelled.
    ///
    /// # Errors
    /// `57014`.
    #[inline]
    pub fn check(&self) -> Result<()> {
        match self.is_cancelled.load(Ordering::Relaxed) {
            true => Err(SqlError::canceled()),
            false => Ok(()),
        }
    }

    /// Evaluates an expression that does not wait for the database.
    ///
    /// # Errors
    /// Errors in the expression.
    #[inline]
    pub fn value(&self, expr: &Expr, row: &[Value], outer: &Outer) -> Result<Value> {
        eval_integers(expr, row, self.params).map_or_else(|| eval(expr, row, self.context(outer)), Ok)
    }

    fn context<'c>(&'c self, outer: &'c Outer) -> Context<'c> {
        Context { params: self.params, outer, slots: &self.caches.slots, environment: self.environment }
    }

    /// Returns the expression with its row-independent parts evaluated. This pays off for many rows.
    pub(crate) fn computed_once(&self, expr: &Expr) -> Expr {
        let mut known = expr.clone();
        known.replace(0, &mut |part, depth| {
            let is_cached = depth == 0 && matches!(&part.kind, Kind::Subplan(subplan) if !subplan.is_correlated && self.caches.slots.contains_key(&subplan.slot));
            if matches!(part.kind, Kind::Const(_)) || !is_cached && !is_same_for_all_rows(part) {
                return None;
            }
            // An error is ignored, because this part may never be evaluated.
            let value = self.value(part, &[], &Arc::from([])).ok()?;
            // The result may be sent to other nodes.
            (value.text_bytes() <= CONSTANT_BYTES_MAX).then_some(Expr { kind: Kind::Const(value), ..*part })
        });
        known
    }

    /// All rows of a plan.
    ///
    /// # Errors
    /// Expression and database errors.
    pub fn collect<'f>(&'f mut self, plan: &'f Plan, outer: &'f Outer) -> BoxFuture<'f, Result<Vec<Row>>> {
        Box::pin(async move {
            let mut running = Operator::new(plan, outer.clone());
            let mut all = Vec::new();
            while let Some(mut rows) = running.next(self).await? {
                self.charge(weight(&rows))?;
                match all.is_empty() {
                    true => all = rows,
                    false => all.append(&mut rows),
                }
            }
            Ok(all)
        })
    }

    /// The first rows of a plan.
    async fn first(&mut self, plan: &Plan, outer: &Outer, count: usize) -> Result<Vec<Row>> {
        let mut running = Operator::new(plan, outer.clone());
        let mut all = Vec::new();
        running.evaluate_lazily();
        while all.len() < count
            && let Some(rows) = running.next(self).await?
        {
            all.extend(rows);
        }
        all.truncate(count);
        Ok(all)
    }
}

/// The approximate size of the values computed for a row. A plain column reference shares its memory with the input row.
fn computed_weight<'e>(exprs: impl Iterator<Item = &'e Expr>, values: &[Value]) -> usize {
    let computed = exprs.zip(values).filter(|(expr, _)| !matches!(expr.kind, Kind::Column { .. }));
    computed.map(|(_, value)| value.weight() - size_of::<Value>()).sum()
}

/// Whether it has one value throughout the statement. `set_config` may change a setting meanwhile.
fn is_same_for_all_rows(expr: &Expr) -> bool {
    !expr.any(&mut |part| match &part.kind {
        Kind::Const(_) | Kind::Param(_) | Kind::Cast { .. } => false,
        Kind::Array(_) => part.ty.element().is_none_or(|element| element.is_record()),
        Kind::Call { function, .. } => function.is_volatile() || function.name == "current_setting",
        _ => true,
    })
}

/// The enclosing rows for a subplan of the current row.
pub(crate) fn within(outer: &Outer, row: &[Value]) -> Outer {
    outer.iter().cloned().chain([Arc::from(row)]).collect()
}

const ACCESS_METHODS: [&dyn dml::TableAccess; 2] = [&dml::RowTable, &chunks::ChunkedTable];

/// Write observers see every row of a table with a time dimension. Other tables may be patched, which bypasses them.
const WRITE_OBSERVERS: &[&dyn dml::WriteObserver] = &[&continuous::Invalidation];

/// The access method of a table.
fn table_access(table: &trandb_sql_catalog::definitions::Table) -> &'static dyn dml::TableAccess {
    let [rows, chunked] = ACCESS_METHODS;
    if table.hypertable.is_some() { chunked } else { rows }
}
