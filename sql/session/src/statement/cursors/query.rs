//! Suspends the query of a cursor, and resumes it at its own snapshot and as its own role.

use crate::Session;
use crate::planning::Planned;
use crate::planning::demand::Prefix;
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::store::{CATALOG, KeyspaceName};
use trandb_sql_exec::kv::CursorView;
use trandb_sql_exec::operators::SuspendedQuery;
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

/// Adds the keyspaces that a plan reads. False if they are not known.
fn add_keyspaces(plan: &Plan, keyspaces: &mut BTreeSet<KeyspaceName>) -> bool {
    match plan {
        Plan::Scan(scan) if scan.table.hypertable.is_none() => {
            let indexes = std::iter::once(&scan.table.rows).chain(&scan.table.indexes);
            keyspaces.extend(indexes.map(|index| index.keyspace.clone()));
        }
        Plan::Rows { calls, .. }
            if calls.iter().any(|(call, _)| matches!(call.source, RowsSource::Routine(_))) =>
        {
            return false;
        }
        Plan::Scan(_) | Plan::Partitioned(_) | Plan::System(_) | Plan::Traverse(_) => return false,
        Plan::Lock { .. } => _ = keyspaces.insert(CATALOG.into()),
        _ => {}
    }
    let (exprs, inputs) = plan.parts();
    !exprs.into_iter().any(Expr::needs_database)
        && inputs.into_iter().all(|(input, _)| add_keyspaces(input, keyspaces))
}

/// Moves the CTEs that are read once to their references, so that they run on demand too.
fn stream_ctes(plan: &mut Plan) {
    let Plan::With { id, rows, input, .. } = plan else { return };
    stream_ctes(input);
    if input.cte_references(*id) == 1 && input.inline_cte(*id, Arc::make_mut(rows)) {
        *plan = input.take();
    }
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
        mut planned: Arc<Planned>,
        environment: &Arc<Environment>,
        params: &[Value],
        mut prefix: Prefix,
    ) -> Result<(Vec<Row>, Option<Box<CursorQuery>>)> {
        // A function that is not volatile shares its caller's before-images, which a cursor cannot take along.
        if self.nesting.is_read_only && self.transaction().store.views.has_any_images() {
            prefix = Prefix { rows: usize::MAX, is_final: true };
        }
        let bytes_max = if prefix.is_final { usize::MAX } else { self.step_bytes() };
        if let Plan::With { .. } = (*planned).as_ref() {
            Arc::make_mut(&mut planned).rows_mut().into_iter().for_each(stream_ctes);
        }
        let mut query = SuspendedQuery::new(planned.clone());
        let (rows, has_ended) = query.fetch(self.exec(environment, params), prefix.rows, bytes_max).await?;
        if has_ended || prefix.is_final {
            return Ok((rows, None));
        }

        let mut keyspaces = BTreeSet::new();
        let keyspaces = add_keyspaces((*planned).as_ref(), &mut keyspaces).then_some(keyspaces);
        let is_shared = self.nesting.is_read_only;
        let view = self.transaction().store.suspend_statement(keyspaces, is_shared).await?;
        let (environment, params) = (environment.clone(), params.to_vec());
        Ok((rows, Some(Box::new(CursorQuery { query, planned, environment, params, view }))))
    }

    /// Returns the next rows, about `count` at most, and whether the query has ended.
    pub(super) async fn resume(
        &mut self,
        cursor: &mut CursorQuery,
        count: usize,
    ) -> Result<(Vec<Row>, bool)> {
        let CursorQuery { query, environment, params, view, .. } = cursor;
        self.sequence_values.expire_reserves();
        self.transaction().store.lock_timeout = self.settings.known().lock_timeout;
        self.transaction().store.resume_cursor(view)?;
        environment.follow_settings(self.settings.all());
        let (acting, outside) = (self.acting.clone(), self.nesting.clone());
        self.nesting.targets = Some(Arc::default());
        if self.authority().user() != environment.authority.user() {
            self.acting = Some(environment.authority.clone());
        }

        let bytes_max = self.step_bytes();
        let fetched = query.fetch(self.exec(environment, params), count, bytes_max).await;
        let fetched = match trandb_sql_types::budget::check_refused().and(fetched) {
            Ok(fetched) => self.apply_side_effects(environment).await.map(|()| fetched),
            failed => failed,
        };

        (self.acting, self.nesting) = (acting, outside);
        self.transaction().store.suspend_cursor(view);
        fetched
    }
}
