//! Statements about data.

use super::define::Definition;
use super::pause::{paused, paused_copy};
use super::planning::reads_tables;
use super::routines::Demand;
use super::{Answer, Planned, Prepared, Receiver, Session};
use std::sync::{Arc, PoisonError};
use trandb_sql_catalog::catalog::{Catalog, ObjectId, Relation, TEMPORARY};
use trandb_sql_catalog::store::LockTimeout;
use trandb_sql_exec::exec::dml::run;
use trandb_sql_exec::exec::{Exec, Operator};
use trandb_sql_exec::kv::KvTransaction;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::variables::TransitionTables;
use trandb_sql_expr::plan::{Change, ChangeKind};
use trandb_sql_planner::bind::{Field, Query};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{Ddl, Ident, QualifiedName, Statement};
use trandb_sql_types::types::Type;
use trandb_sql_types::value::{Row, Value, weight};

/// Bytes of rows from which on an answer is handed on while it is made. Smaller ones can be made again if something comes between.
const HANDED_ON_FROM: usize = 4 << 20;

/// Fails unless a relation exists and has these columns.
fn require_columns(name: &QualifiedName, columns: &[Ident], environment: &Environment) -> Result<()> {
    let Relation::Table(table) =
        environment.catalog.relation(&environment.catalog.object_name(name)?, &environment.path)?
    else {
        return Ok(());
    };
    columns.iter().find(|column| table.column_named(&column.name).is_none()).map_or(Ok(()), |column| {
        let message = format!("column \"{}\" of relation \"{}\" does not exist", column.name, table.name);
        Err(SqlError::new(state::UNDEFINED_COLUMN, message))
    })
}

/// The environment, if it is needed to show OIDs in these columns as names.
fn names_for(fields: &[Field], environment: &Arc<Environment>) -> Option<Arc<Environment>> {
    let has_names = |field: &Field| field.ty.contains(&Type::is_catalog_name);
    fields.iter().any(has_names).then(|| environment.clone())
}

impl Session {
    /// Runs a statement in the transaction that is open.
    pub(super) async fn run(
        &mut self,
        prepared: &Prepared,
        statement: &Statement,
        params: &[Value],
        receiver: Option<(&mut dyn Receiver, &mut u64)>,
    ) -> Result<Answer> {
        // Who keeps others from changing what there is must not wait for them, and who sees one moment gains nothing by it.
        let open = self.open.as_mut().ok_or_else(super::without_transaction)?;
        let may_wait = self.nesting.frame.depth == 0
            && !open.has_new_catalog
            && (!open.has_run || !open.store.has_single_snapshot());
        open.store.lock_timeout = LockTimeout::new(self.settings.all().get("lock_timeout"));
        if let Statement::Lock(lock) = statement {
            return Box::pin(self.lock_tables(lock)).await;
        }
        let mut catalog = self.next_catalog().await?;
        if !catalog.access.lockers.is_empty() {
            catalog = Box::pin(self.lock_for_statement(prepared, statement, catalog)).await?;
            self.transaction().catalog = catalog.clone();
        }
        self.begin_statement().await?;
        self.locate_cursor_row(statement, params)?;
        let mut is_new = self.transaction().has_new_catalog;
        if let Some(usable) = self.without_later_indexes(&catalog) {
            (is_new, catalog) = (true, usable);
        }
        let environment = Arc::new(self.environment(catalog.clone()));
        match statement {
            Statement::Query(_) | Statement::Dml(_) | Statement::Declare(_) => {
                if let Statement::Declare(declared) = statement {
                    self.check_declaration(declared)?;
                }
                let plans = self.planned(prepared, &catalog, is_new)?;
                let mut planned = self.plan_for(&plans, params, &environment)?;
                if may_wait && let Some(table) = paused(&planned, &catalog, environment.statement_time) {
                    return self.run_after_pause(table, prepared, statement, params, receiver).await;
                }
                self.note_unlocked_tables(&planned, &catalog);
                let execution =
                    super::advisor::Execution { prepared, plans: &plans, params, environment: &environment };
                let watched = match plans.watch {
                    Some(_) => Some(Box::pin(self.begin_watched(execution, &mut planned)).await?),
                    None => None,
                };
                if catalog.has_routines() || plans.calls_native {
                    self.describe_plan(&planned, plans.calls_stable);
                }
                let answer = match &*planned {
                    Planned::Query(query) => {
                        self.run_query(query, statement, params, &environment, receiver).await
                    }
                    Planned::Change(change, fields) => {
                        self.run_change((change, fields), statement, params, &environment).await
                    }
                    Planned::Other => Err(SqlError::internal("a statement has no plan")),
                };
                if let (Some(watched), Ok(_)) = (watched, &answer) {
                    self.end_watched(execution, watched, &planned);
                }
                self.end_statement();
                answer
            }
            Statement::Call(call) => {
                Box::pin(self.call_procedure(call, (&prepared.params, params), &environment)).await
            }
            Statement::Do { language, body } => {
                Box::pin(self.run_block(language.as_deref(), body, &environment)).await
            }
            Statement::Access(access) => {
                self.refuse_read_only(statement)?;
                Box::pin(self.run_access(access)).await
            }
            Statement::Explain { .. } => {
                Box::pin(self.explain(prepared, statement, params, &environment, may_wait)).await
            }
            Statement::Copy(copy) if may_wait && let Some(table) = paused_copy(&copy.kind, &environment) => {
                self.run_after_pause(table, prepared, statement, params, receiver).await
            }
            Statement::Copy(copy) => {
                self.note_copied_tables(prepared, statement, &catalog);
                Box::pin(self.copy(copy, &environment, receiver)).await
            }
            Statement::Maintain { analyzes, tables, columns, .. } => {
                tables
                    .iter()
                    .zip(columns)
                    .try_for_each(|(table, columns)| require_columns(table, columns, &environment))?;
                if *analyzes {
                    Box::pin(self.analyze(tables, &environment)).await?;
                }
                Ok(Answer::Done(statement.command()))
            }
            Statement::Ddl(ddl)
                if let Ddl::CreateTableAs(create) = &**ddl
                    && create.with_data
                    && trandb_sql_ddl::continuous::is_continuous(create) =>
            {
                self.refuse_read_only(statement)?;
                Box::pin(self.create_and_refresh(ddl)).await
            }
            Statement::Ddl(ddl) => {
                self.refuse_read_only(statement)?;
                let answer = Box::pin(self.define(Definition::Statement(ddl))).await?;
                match &**ddl {
                    Ddl::CreateFunction(create) => self.check_function(create.name.name(), &catalog, true)?,
                    Ddl::AlterFunction { function, .. } => {
                        self.check_function(function.name.name(), &catalog, false)?
                    }
                    _ => {}
                }
                Ok(answer)
            }
            // The statements that control a session get here only through `EXECUTE`.
            other => Err(SqlError::unsupported(format!("EXECUTE of {}", other.command()))),
        }
    }

    /// Updates the transaction's catalog for the next statement.
    pub(super) async fn next_catalog(&mut self) -> Result<Arc<Catalog>> {
        if !self.nesting.is_catalog_fixed {
            self.transaction().catalog = self.statement_catalog().await?;
        }
        Ok(self.transaction().catalog.clone())
    }

    /// Takes a new snapshot, unless the statement shares that of its function's caller.
    pub(super) async fn begin_statement(&mut self) -> Result<()> {
        self.nesting.targets = None;
        self.transaction().has_run = true;
        if self.nesting.is_read_only { Ok(()) } else { self.transaction().store.begin_statement().await }
    }

    pub(super) fn describe_plan(&mut self, planned: &Planned, calls_stable: bool) {
        let (changes, reads) = match planned {
            Planned::Query(query) => (query.plan.changes(), reads_tables(&query.plan)),
            Planned::Change(change, _) => ([vec![&**change], change.source().changes()].concat(), true),
            Planned::Other => return,
        };
        self.describe_statement(changes.iter().map(|change| change.table.id).collect(), reads, calls_stable);
    }

    /// Records what the functions that a statement calls must not disturb.
    pub(super) fn describe_statement(&mut self, targets: Vec<ObjectId>, reads: bool, calls_stable: bool) {
        self.nesting.targets = Some(targets);
        if !self.nesting.is_read_only {
            let view = &mut self.transaction().store.views.current;
            (view.reads_nothing, view.hides_own_writes) = (!reads && !calls_stable, calls_stable);
        }
    }

    pub(super) fn end_statement(&mut self) {
        self.nesting.targets = None;
        if !self.nesting.is_read_only {
            self.transaction().store.views.reset();
        }
    }

    async fn run_query(
        &mut self,
        query: &Query,
        statement: &Statement,
        params: &[Value],
        environment: &Arc<Environment>,
        receiver: Option<(&mut dyn Receiver, &mut u64)>,
    ) -> Result<Answer> {
        let changes = !query.plan.changes().is_empty();
        if (self.is_nested() || environment.modes.read_only) && (changes || query.plan.locks_rows()) {
            self.refuse_read_only(statement)?;
        }
        let names = names_for(&query.fields, environment);
        let is_cursor = match statement {
            Statement::Declare(declared) => !declared.with_hold,
            _ => self.nesting.demand == Demand::Cursor,
        };
        let unfetched = match is_cursor {
            true => Box::pin(self.find_unlocked(query, params, environment)).await?,
            false => None,
        };
        let mut exec = self.exec(environment, params);
        let (rows, taken) = match receiver.filter(|_| matches!(statement, Statement::Query(_)) && !changes) {
            _ if unfetched.is_some() => (Vec::new(), 0),
            None => (exec.collect(&query.plan, &Arc::from([])).await?, 0),
            Some((receiver, taken)) => {
                (hand_on(&mut exec, query, names.as_deref(), receiver, taken).await?, *taken)
            }
        };
        self.do_as_told(environment).await?;

        let (fields, tag) = (query.fields.clone(), format!("SELECT {}", taken + rows.len() as u64));
        match statement {
            Statement::Declare(declared) => self.declare(declared, (fields, rows), names, unfetched),
            _ => {
                self.routines.unfetched = unfetched;
                Ok(Answer::Rows { fields, rows, tag, names, taken })
            }
        }
    }

    async fn run_change(
        &mut self,
        (change, fields): (&Change, &[Field]),
        statement: &Statement,
        params: &[Value],
        environment: &Arc<Environment>,
    ) -> Result<Answer> {
        let is_temporary =
            change.table.schema == TEMPORARY && environment.catalog.table(change.table.id).is_some();
        match is_temporary && change.source().changes().is_empty() && !change.source().locks_rows() {
            true => self.refuse_nested_write(statement)?,
            false => self.refuse_read_only(statement)?,
        }
        let changed = run(change, &mut self.exec(environment, params)).await?;
        self.do_as_told(environment).await?;
        self.note_writes(change, changed.count, environment);

        let tag = match &change.kind {
            ChangeKind::Insert { .. } => format!("INSERT 0 {}", changed.count),
            ChangeKind::Update { .. } => format!("UPDATE {}", changed.count),
            ChangeKind::Delete { .. } => format!("DELETE {}", changed.count),
            ChangeKind::Merge { .. } => format!("MERGE {}", changed.count),
        };
        Ok(match change.returning {
            Some(_) => Answer::Rows {
                fields: fields.to_vec(),
                rows: changed.rows,
                tag,
                names: names_for(fields, environment),
                taken: 0,
            },
            None => Answer::Done(tag),
        })
    }

    /// Sets what functions of a statement have set, and tells channels what these have told them.
    pub(super) async fn do_as_told(&mut self, environment: &Environment) -> Result<()> {
        let pending_settings =
            std::mem::take(&mut *environment.pending_settings.lock().unwrap_or_else(PoisonError::into_inner));
        for (name, value, is_local) in pending_settings {
            self.refuse_if_restricted("set_config")?;
            self.change_setting(&name, value.as_deref(), is_local)?;
        }
        let notifications =
            std::mem::take(&mut *environment.notifications.lock().unwrap_or_else(PoisonError::into_inner));
        self.notify(notifications).await
    }

    fn refuse_nested_write(&self, statement: &Statement) -> Result<()> {
        if self.is_nested() {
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

    pub(super) fn refuse_read_only(&self, statement: &Statement) -> Result<()> {
        self.refuse_nested_write(statement)?;
        if self.open.as_ref().is_some_and(|open| open.begin.read_only) {
            let message = format!("cannot execute {} in a read-only transaction", statement.command());
            return Err(SqlError::new(state::READ_ONLY_SQL_TRANSACTION, message));
        }
        Ok(())
    }

    pub(super) fn exec<'a>(&'a mut self, environment: &'a Environment, params: &'a [Value]) -> Exec<'a> {
        let (database, sequences) = (self.shared.database.clone(), self.shared.sequences.clone());
        let (locks, is_cancelled) = (self.locks.clone(), self.is_cancelled.clone());
        let memory_max = self.shared.statement_bytes_max.saturating_sub(self.nesting.memory);
        let mut exec =
            Exec::new(self, database, environment, params, sequences, locks, is_cancelled, memory_max);
        for (position, (_, rows)) in
            environment.frame.transitions.iter().flat_map(|all| &all.tables).enumerate()
        {
            exec.share_rows(TransitionTables::id(position), rows.clone());
        }
        exec
    }
}

/// Runs a query, and hands rows on as soon as they are many. Answers the last ones.
pub(super) async fn hand_on(
    exec: &mut Exec<'_>,
    query: &Query,
    names: Option<&Environment>,
    receiver: &mut dyn Receiver,
    taken: &mut u64,
) -> Result<Vec<Row>> {
    let mut running = Operator::new(&query.plan, Arc::from([]));
    let (mut rows, mut bytes) = (Vec::new(), 0);
    while let Some(mut more) = running.next(exec).await? {
        let weight = weight(&more);
        exec.charge(weight)?;
        bytes += weight;
        rows.append(&mut more);
        if bytes >= HANDED_ON_FROM.min(exec.memory_max / 2) {
            *taken += rows.len() as u64;
            receiver.take(&query.fields, std::mem::take(&mut rows), names).await?;
            exec.release(std::mem::take(&mut bytes));
        }
    }
    Ok(rows)
}
