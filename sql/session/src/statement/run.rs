//! Runs queries and the statements that change rows.

use super::cursors::CursorQuery;
use super::start::Ready;
use crate::errors::read_only_transaction;
use crate::planning::automatic_indexes::{Execution, Watched, begin_watched, end_watched, note_writes};
use crate::planning::demand::{Demand, Prefix};
use crate::planning::tokens::begin_token_read;
use crate::planning::{Planned, Summary};
use crate::schema::constraint_validity::{invalidate, invalidated_constraints};
use crate::schema::table_locks::wait::Wait;
use crate::schema::table_locks::weak::{rely_on_planned, use_tables};
use crate::statement_result::Outcome;
use crate::{Prepared, Receiver, Session, StatementResult};
use core::fmt::NumBuffer;
use trandb_api::{Immediate, boxed};
use trandb_sql_catalog::definitions::TEMPORARY;
use trandb_sql_catalog::store::{CATALOG, ReadScope};
use trandb_sql_exec::operators::dml::{Changed, require_fetched_key, run};
use trandb_sql_exec::operators::{BoundQuery, Exec, Operator, Outer, ShortQuery};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::environment::SideEffects;
use trandb_sql_expr::plan::{Change, ChangeKind};
use trandb_sql_planner::bind::{Field, Query};
use trandb_sql_types::error::{Result, SqlError, SqlReason, state};
use trandb_sql_types::parse::ast::{self, Statement};
use trandb_sql_types::value::{Row, Value, weight};

/// The result size from which rows are streamed during execution. A smaller result is buffered, so its statement can be retried.
pub(crate) const STREAMED_FROM: usize = 4 << 20;

/// Enough for the command tag of any statement with a plan.
const TAG_BYTES: usize = 32;

/// How often a statement starts again because its definitions have changed, before it fails with `40001`.
const RESTARTS_MAX: usize = 8;

/// The result of a plan.
struct Executed {
    /// None for a change without `RETURNING`.
    rows: Option<Vec<Row>>,
    /// The number of rows that it has returned or changed.
    count: u64,
    /// The rows before `rows`, which a [`Receiver`] has taken.
    taken: u64,
    /// The rest of a query whose rows were not all demanded.
    suspended: Option<Box<CursorQuery>>,
}

fn catalog_update(statement: &Statement) -> Option<Box<ast::Query>> {
    if let Statement::Dml(dml) = statement { invalidated_constraints(dml).map(Box::new) } else { None }
}

fn command_tag(planned: &Planned, count: u64) -> String {
    let command = match planned {
        Planned::Change(change, _) => match change.kind {
            ChangeKind::Insert { .. } => "INSERT 0 ",
            ChangeKind::Update { .. } => "UPDATE ",
            ChangeKind::Delete { .. } => "DELETE ",
            ChangeKind::Merge { .. } => "MERGE ",
        },
        _ => "SELECT ",
    };
    let mut tag = String::with_capacity(TAG_BYTES);
    tag.push_str(command);
    tag.push_str(count.format_into(&mut NumBuffer::new()));
    tag
}

impl Session {
    /// Runs a statement in the transaction that is open.
    pub(crate) async fn run(
        &mut self,
        prepared: &Prepared,
        statement: &Statement,
        params: &[Value],
        receiver: Option<(&mut dyn Receiver, &mut u64)>,
    ) -> Result<StatementResult> {
        if !matches!(statement, Statement::Query(_) | Statement::Dml(_) | Statement::Declare(_)) {
            self.sequence_values.expire_reserves();
            return boxed(|| self.run_utility(prepared, statement, params, receiver)).await;
        }
        if let Some(query) = catalog_update(statement) {
            let count = boxed(|| invalidate(self, (prepared, statement), *query, params)).await?;
            return Ok(StatementResult::Done(format!("UPDATE {count}")));
        }
        let mut slot = None;
        let (ready, Executed { rows, count, taken, suspended }) =
            self.plan_and_run((prepared, &mut slot), statement, params, receiver).await?;
        let is_outermost = !self.is_nested();
        if let Some(open) = self.open.as_mut().filter(|open| is_outermost && !open.is_implicit)
            && open.store.validates_reads()
        {
            open.store.validate_early().await?;
        }

        let tag = command_tag(&ready.planned, count);
        let result = match (rows, statement) {
            (None, _) => StatementResult::Done(tag),
            (Some(rows), Statement::Declare(declared)) => {
                let (opened, environment) =
                    ((ready.planned.fields().to_vec(), rows, suspended), ready.environment.clone());
                return boxed(|| self.declare(declared, prepared.full_text(), opened, environment)).await;
            }
            (Some(rows), _) => {
                self.routines.suspended = suspended;
                let names = ready.plans.summary.shows_names.then(|| ready.environment.clone());
                StatementResult::Rows { fields: ready.plans.shared_fields(), rows, tag, names, taken }
            }
        };
        if let Some(ready) = slot.filter(|_| is_outermost) {
            self.spare_environment.keep(ready.environment);
        }
        Ok(result)
    }

    /// Runs a function's query or change, which needs no command tag, in the open transaction. `ready` keeps its plan for the next
    /// execution, and must be cleared if the function's environment changes.
    pub(crate) async fn run_in_function(
        &mut self,
        (prepared, ready): (&Prepared, &mut Option<Ready>),
        statement: &Statement,
        params: &[Value],
    ) -> Result<Outcome> {
        if ready.is_none()
            && let Some(query) = catalog_update(statement)
        {
            let count = boxed(|| invalidate(self, (prepared, statement), *query, params)).await?;
            return Ok(Outcome { rows: None, count: Some(count), is_change: true });
        }
        let (ready, executed) = self.plan_and_run((prepared, ready), statement, params, None).await?;
        self.routines.suspended = executed.suspended;
        Ok(Outcome {
            rows: executed.rows.map(|rows| (ready.plans.shared_fields(), rows)),
            count: Some(executed.count),
            is_change: matches!(statement, Statement::Dml(_)),
        })
    }

    /// Plans a statement, takes its table locks and runs it. It starts again if it meets a later catalog before it has had any effect.
    async fn plan_and_run<'r>(
        &mut self,
        (prepared, slot): (&Prepared, &'r mut Option<Ready>),
        statement: &Statement,
        params: &[Value],
        mut receiver: Option<(&mut dyn Receiver, &mut u64)>,
    ) -> Result<(&'r Ready, Executed)> {
        let mut restarts = 0;
        slot.take_if(|ready| !self.repeat_statement(ready));
        loop {
            let ready = match slot {
                Some(ready) => ready,
                None => match self.plan_statement(prepared, statement, params).await {
                    Err(error)
                        if error.state().starts_with("42")
                            && boxed(|| self.wait_for_change(statement, prepared.params.clone())).await? =>
                    {
                        continue;
                    }
                    planned => slot.insert(planned?),
                },
            };
            let uses = rely_on_planned(
                self,
                (&ready.plans, &ready.planned),
                &ready.environment.catalog,
                ready.users.clone(),
            );
            if !self.holds_weak_locks(&uses) && use_tables(self, &uses, Wait::of(self)).await? {
                *slot = None;
                continue;
            }
            drop(uses);
            let before = (self.transaction().store.effects, self.notices.len());
            let lent = receiver
                .as_mut()
                .map(|(receiver, taken)| (&mut **receiver as &mut dyn Receiver, &mut **taken));
            match self.run_ready(ready, prepared, statement, params, lent).await {
                Err(error)
                    if error.is(SqlReason::OutdatedDefinition)
                        && restarts < RESTARTS_MAX
                        && !self.nesting.is_read_only
                        && before == (self.transaction().store.effects, self.notices.len())
                        && receiver.as_ref().is_none_or(|(_, taken)| **taken == 0)
                        && self.locks.permit_retry(&error) =>
                {
                    (*slot, restarts) = (None, restarts + 1);
                    self.shared.catalog(true).await?;
                }
                executed => return Ok((slot.as_ref().expect("it has run"), executed?)),
            }
        }
    }

    async fn run_ready(
        &mut self,
        ready: &mut Ready,
        prepared: &Prepared,
        statement: &Statement,
        params: &[Value],
        receiver: Option<(&mut dyn Receiver, &mut u64)>,
    ) -> Result<Executed> {
        let (plans, environment) = (&*ready.plans, &ready.environment);
        let summary = &plans.summary;
        if summary.reads_tables {
            self.sequence_values.expire_reserves();
        } else if let Some(open) = self
            .open
            .as_mut()
            .filter(|open| open.store.has_single_snapshot() && !open.store.is_single_statement())
        {
            // No read will take the transaction's snapshot.
            open.store.observe(&CATALOG.into()).await?;
        }
        let execution = Execution { prepared, plans, params, environment };
        let watched = match &plans.watch {
            Some(watch) if !watch.has_automatic && ready.is_generic() => Some(Watched::without_indexes(self)),
            Some(_) => Some(boxed(|| begin_watched(self, execution, &mut ready.planned)).await?),
            None => None,
        };
        if environment.catalog.has_routines() || plans.calls_native {
            self.describe_statement(summary.targets.clone(), summary.reads_tables, plans.calls_stable);
        }

        if let Planned::Query(query) = &*plans.generic
            && !self.nesting.is_read_only
            && ready.is_generic()
            && *plans.read_scope.get_or_init(|| query.plan.read_scope()) == Some(ReadScope::Key)
        {
            self.transaction().store.views.current.reads_one_key = true;
        }

        let executed = match &*ready.planned {
            Planned::Query(query) => self.run_query((query, ready), statement, params, receiver).await,
            Planned::Change(change, _) => {
                let receiver = receiver.map(|(receiver, taken)| (receiver, taken, ready.planned.fields()));
                self.run_change((change, summary), statement, params, environment, receiver).await
            }
            Planned::Other => Err(SqlError::internal("a statement has no plan")),
        };
        if let (Some(watched), Ok(Executed { suspended: None, .. })) = (watched, &executed) {
            end_watched(self, execution, watched, &ready.planned);
        }
        self.end_statement();
        executed
    }

    /// How much of a query its statement runs, unless that is all.
    #[inline]
    fn prefix_of(
        &self,
        (query, short): (&Query, Option<&ShortQuery<'_>>),
        statement: &Statement,
    ) -> Option<Prefix> {
        let rows = match (statement, self.nesting.demand) {
            (Statement::Declare(_), _) | (_, Demand::Cursor) => 0,
            (_, Demand::All | Demand::First(_)) => return None,
            _ if short.is_some_and(ShortQuery::reads_one_row) => return None,
            (_, Demand::Portal(prefix)) => return Some(prefix),
            (_, Demand::Loop) => self.loop_rows(query.plan.is_volatile(), true),
        };
        Some(Prefix { rows, is_final: false })
    }

    async fn run_query(
        &mut self,
        (query, ready @ Ready { plans, planned, environment, .. }): (&Query, &Ready),
        statement: &Statement,
        params: &[Value],
        receiver: Option<(&mut dyn Receiver, &mut u64)>,
    ) -> Result<Executed> {
        let summary = &plans.summary;
        let changes = summary.has_nested_changes;
        if (self.is_nested() || environment.modes.read_only) && (changes || summary.locks_rows) {
            self.refuse_read_only(statement)?;
        }
        let custom = (!ready.is_generic()).then(|| BoundQuery::of(planned.clone()));
        let short = custom.as_ref().unwrap_or_else(|| plans.bound_query()).short();
        if let Some(prefix) = self.prefix_of((query, short), statement).filter(|_| !changes) {
            let (rows, suspended) =
                boxed(|| self.run_prefix(planned.clone(), environment, params, prefix)).await?;
            self.apply_side_effects(environment).await?;
            return Ok(Executed { count: rows.len() as u64, rows: Some(rows), taken: 0, suspended });
        }

        let has_own_snapshot = !self.nesting.is_read_only;
        let mut exec = self.exec(environment, params);
        if has_own_snapshot && plans.read_scope.get() != Some(&Some(ReadScope::Key)) {
            begin_token_read(plans, planned, &mut exec)?;
        }
        let receiver = receiver.filter(|_| matches!(statement, Statement::Query(_)) && !changes);
        let rows = match short {
            Some(short) if receiver.is_none() || short.returns_one_row() => short.run(&mut exec).await?,
            _ => None,
        };
        let (rows, taken) = match (rows, receiver) {
            (Some(rows), _) => (rows, 0),
            (None, None) => (exec.collect(&query.plan, &Outer::default()).await?, 0),
            (None, Some((receiver, taken))) => {
                let names = summary.shows_names.then_some(&**environment);
                (boxed(|| stream_rows(&mut exec, query, names, receiver, taken)).await?, *taken)
            }
        };
        self.apply_side_effects(environment).await?;
        Ok(Executed { count: taken + rows.len() as u64, rows: Some(rows), taken, suspended: None })
    }

    async fn run_change(
        &mut self,
        (change, summary): (&Change, &Summary),
        statement: &Statement,
        params: &[Value],
        environment: &Environment,
        receiver: Option<(&mut dyn Receiver, &mut u64, &[Field])>,
    ) -> Result<Executed> {
        let is_temporary =
            change.table.schema == TEMPORARY && environment.catalog.table(change.table.id).is_some();
        match is_temporary && !summary.has_nested_changes && !summary.locks_rows {
            true => self.refuse_nested_write(statement)?,
            false => self.refuse_read_only(statement)?,
        }
        let mut exec = self.exec(environment, params);
        let mut changed = run(change, &mut exec).await?;
        if changed.count == 0
            && let Some((_, Value::Record(fetched))) = &environment.frame.cursor_row
        {
            boxed(|| require_fetched_key(&change.table, fetched, &mut exec)).await?;
        }
        let (rows, taken) = match changed.take_rows() {
            Some(rows) => (rows, 0),
            None => {
                let names = summary.shows_names.then_some(environment);
                boxed(|| read_returned(&mut exec, &mut changed, names, receiver)).await?
            }
        };
        drop(exec);
        self.apply_side_effects(environment).await?;
        note_writes(self, change, changed.count, environment);

        let rows = change.returning.is_some().then_some(rows);
        Ok(Executed { rows, count: changed.count, taken, suspended: None })
    }

    /// Applies the statement's pending `set_config` and `pg_notify` calls.
    #[inline(always)]
    pub fn apply_side_effects<'f>(&'f mut self, environment: &Environment) -> Immediate<'f, Result<()>> {
        match environment.take_side_effects() {
            Some(effects) => Immediate::waiting(|| self.apply(effects)),
            None => Immediate::ready(Ok(())),
        }
    }

    async fn apply(&mut self, SideEffects { settings, notifications }: SideEffects) -> Result<()> {
        for (name, value, is_local) in settings {
            // The client is told of some settings.
            Box::pin(self.await_predecessors()).await?;
            self.refuse_if_restricted("set_config")?;
            self.change_setting(&name, value.as_deref(), is_local)?;
        }
        if notifications.is_empty() { Ok(()) } else { boxed(|| self.notify(notifications)).await }
    }

    fn refuse_nested_write(&self, statement: &Statement) -> Result<()> {
        if self.is_nested() && self.acting.is_some() {
            self.refuse_if_restricted(&statement.command())?;
        }
        if self.nesting.forbids_writes {
            return Err(SqlError::unsupported("a function that writes during a schema change"));
        }
        if self.nesting.is_read_only {
            return Err(SqlError::new(
                state::FEATURE_NOT_SUPPORTED,
                "a non-volatile function cannot modify or lock rows",
            ));
        }
        Ok(())
    }

    pub(crate) fn refuse_read_only(&self, statement: &Statement) -> Result<()> {
        self.refuse_nested_write(statement)?;
        if self.open.as_ref().is_some_and(|open| open.begin.read_only) {
            return Err(read_only_transaction(&statement.command()));
        }
        Ok(())
    }

    #[inline(always)]
    pub fn exec<'a>(&'a mut self, environment: &'a Environment, params: &'a [Value]) -> Exec<'a> {
        let (database, sequences) = (self.shared.database.clone(), self.shared.sequences.clone());
        let (locks, is_cancelled) = (self.locks.clone(), self.is_cancelled.clone());
        let memory_max = self.shared.statement_bytes_max.saturating_sub(self.nesting.memory);
        // A procedure may have begun another transaction.
        self.set_pipelined(self.is_pipelined);
        Exec::new(self, database, environment, params, sequences, locks, is_cancelled, memory_max)
    }
}

/// Reads the rows of `RETURNING` from disk. Returns them if there is no receiver, and otherwise the number that it has taken.
async fn read_returned(
    exec: &mut Exec<'_>,
    changed: &mut Changed,
    names: Option<&Environment>,
    receiver: Option<(&mut dyn Receiver, &mut u64, &[Field])>,
) -> Result<(Vec<Row>, u64)> {
    let Some((receiver, taken, fields)) = receiver else {
        let mut all = Vec::new();
        while let Some(mut rows) = changed.next_spilled(exec).await? {
            exec.charge(weight(&rows))?;
            all.append(&mut rows);
        }
        return Ok((all, 0));
    };
    exec.store.await_predecessors().await?;
    while let Some(rows) = changed.next_spilled(exec).await? {
        *taken += rows.len() as u64;
        receiver.take(fields, rows, names).await?;
    }
    Ok((Vec::new(), *taken))
}

/// Runs a query, and streams its rows once they are numerous. Returns the remaining rows.
pub(super) async fn stream_rows(
    exec: &mut Exec<'_>,
    query: &Query,
    names: Option<&Environment>,
    receiver: &mut dyn Receiver,
    taken: &mut u64,
) -> Result<Vec<Row>> {
    let mut running = Operator::new(&query.plan, Outer::default());
    let (mut rows, mut bytes) = (Vec::new(), 0);
    while let Some(mut more) = running.next(exec).await? {
        let weight = weight(&more);
        exec.charge(weight)?;
        bytes += weight;
        rows.append(&mut more);
        if bytes >= STREAMED_FROM.min(exec.spill_bytes() / 2) {
            exec.store.await_predecessors().await?;
            *taken += rows.len() as u64;
            receiver.take(&query.fields, std::mem::take(&mut rows), names).await?;
            exec.release(std::mem::take(&mut bytes));
        }
    }
    Ok(rows)
}
