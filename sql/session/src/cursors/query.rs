//! Suspends the query of a cursor, and resumes it at its own snapshot and as its own role.

use crate::planning::{Planned, Plans};
use crate::views::CursorView;
use crate::Session;
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::store::CATALOG;
use trandb_sql_exec::exec::SuspendedQuery;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::{Expr, Plan, RowsSource};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value};

/// The most rows, in bytes, that a query produces before it is suspended again.
const STEP_BYTES_MAX: usize = 4 << 20;

/// The rest of a query, with the state of the statement that began it.
pub(crate) struct CursorQuery {
    query: SuspendedQuery,
    planned: Arc<Planned>,
    environment: Arc<Environment>,
    params: Vec<Value>,
    pub(super) view: CursorView,
}

/// How much of a query its statement runs.
#[derive(Clone, Copy)]
pub(crate) struct Prefix {
    pub(crate) rows: usize,
    /// Nobody will fetch the other rows.
    pub(crate) is_final: bool,
}

/// Adds the keyspaces that a plan reads. False if they are not known.
fn add_keyspaces(plan: &Plan, keyspaces: &mut BTreeSet<Arc<str>>) -> bool {
    match plan {
        Plan::Scan(scan) if scan.table.hypertable.is_none() => {
            let indexes = std::iter::once(&scan.table.rows).chain(&scan.table.indexes);
            keyspaces.extend(indexes.map(|index| index.keyspace.clone()));
        }
        Plan::Rows { calls, .. } if calls.iter().any(|(call, _)| matches!(call.source, RowsSource::Routine(_))) => return false,
        Plan::Scan(_) | Plan::Partitioned(_) | Plan::System(_) | Plan::Traverse(_) => return false,
        Plan::Lock { .. } => _ = keyspaces.insert(CATALOG.into()),
        _ => {}
    }
    let (exprs, inputs) = plan.parts();
    !exprs.into_iter().any(Expr::needs_database) && inputs.into_iter().all(|(input, _)| add_keyspaces(input, keyspaces))
}

impl CursorQuery {
    pub(crate) fn is_volatile(&self) -> bool {
        Plan::is_volatile((*self.planned).as_ref())
    }

    /// Its memory, apart from the executor's.
    pub(super) fn bytes(&self) -> usize {
        self.planned.bytes() + self.params.iter().map(Value::weight).sum::<usize>()
    }
}

impl Session {
    fn step_bytes(&self) -> usize {
        STEP_BYTES_MAX.min(self.shared.statement_bytes_max / 4).min(self.account.spill_bytes() / 4)
    }

    /// Returns the first rows of the running statement's query, and the rest of it unless it has ended.
    pub(crate) async fn run_prefix(
        &mut self,
        (plans, planned): (&Plans, &Arc<Planned>),
        environment: &Arc<Environment>,
        params: &[Value],
        mut prefix: Prefix,
    ) -> Result<(Vec<Row>, Option<Box<CursorQuery>>)> {
        // A function that is not volatile shares its caller's before-images, which a cursor cannot take along.
        if self.nesting.is_read_only && self.transaction().store.views.has_any_images() {
            prefix = Prefix { rows: usize::MAX, is_final: true };
        }
        let bytes_max = if prefix.is_final { usize::MAX } else { self.step_bytes() };
        let mut query = SuspendedQuery::new(planned.clone());
        let (rows, has_ended) = query.fetch(self.exec(environment, params), prefix.rows, bytes_max).await?;
        if has_ended || prefix.is_final {
            return Ok((rows, None));
        }

        let mut keyspaces = BTreeSet::new();
        let is_known = add_keyspaces((**planned).as_ref(), &mut keyspaces);
        let reads = plans.summary.reads_tables || plans.calls_stable;
        let keyspaces = if reads { is_known.then_some(keyspaces) } else { Some(BTreeSet::new()) };
        let is_shared = self.nesting.is_read_only;
        let view = self.transaction().store.suspend_statement(keyspaces, is_shared).await?;
        let (planned, environment, params) = (planned.clone(), environment.clone(), params.to_vec());
        Ok((rows, Some(Box::new(CursorQuery { query, planned, environment, params, view }))))
    }

    /// Returns the next rows, about `count` at most, and whether the query has ended.
    pub(super) async fn resume(&mut self, cursor: &mut CursorQuery, count: usize) -> Result<(Vec<Row>, bool)> {
        let CursorQuery { query, environment, params, view, .. } = cursor;
        self.given.expire_reserves();
        self.transaction().store.lock_timeout = self.settings.known().lock_timeout;
        self.transaction().store.resume_cursor(view).await?;
        environment.follow_settings(self.settings.all());
        let (acting, targets) = (self.acting.clone(), self.nesting.targets.replace(Arc::default()));
        if self.authority().user() != environment.authority.user() {
            self.acting = Some(environment.authority.clone());
        }

        let bytes_max = self.step_bytes();
        let fetched = query.fetch(self.exec(environment, params), count, bytes_max).await;
        let fetched = match trandb_sql_types::budget::check_refused().and(fetched) {
            Ok(fetched) => self.do_as_told(environment).await.map(|()| fetched),
            failed => failed,
        };

        (self.acting, self.nesting.targets) = (acting, targets);
        self.transaction().store.suspend_cursor(view).await?;
        fetched
    }
}
