//! Prepared statements and their cached plans.

use super::explain_options::is_generic;
use super::memory::statement_bytes;
use super::tokens::describe_tokens;
use super::{Planned, Plans, explain_options};
use crate::errors::failed;
use crate::schema::table_locks::wait::Wait;
use crate::schema::table_locks::weak::take_weak_locks;
use crate::settings::{Known, show_fields};
use crate::statement_result::count_in;
use crate::{Session, StatementResult};
use futures_util::future::BoxFuture;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};
use std::time::Duration;
use trandb_memory::{Charge, Kind};
use trandb_sql_catalog::definitions::Catalog;
use trandb_sql_catalog::privileges::Authority;
use trandb_sql_catalog::statistics::{Cost, Text, without_constants};
use trandb_sql_exec::locks::HeldTables;
use trandb_sql_expr::functions::Environment;
use trandb_sql_planner::bind::Field;
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{DmlKind, NamedOption, Statement, Transaction};

/// The limit on a session's named prepared statements.
const PREPARED_MAX: usize = 10_000;

/// The inputs that a cached plan depends on.
pub(crate) struct PlanKey {
    stamp: (i64, u64, Option<i64>, bool),
    /// See [`moment_key`].
    moment: Option<(i64, Option<u64>)>,
    authority: Weak<Authority>,
    settings: Arc<Known>,
}

/// The inputs of the past privileges that a plan was bound with: a version of the catalog, and a timestamp if grants have followed it.
fn moment_key(catalog: &Catalog, authority: &Authority) -> Option<(i64, Option<u64>)> {
    catalog.moment().map(|(at, then)| (then.version, authority.has_grants_after(at).then_some(at)))
}

/// A prepared statement, which can run any number of times.
pub struct Prepared {
    pub(crate) statement: Option<Statement>,
    /// Types of its parameters.
    pub params: Vec<Type>,
    /// The modifiers of the first parameters, which hold their declared or inferred domains.
    pub(crate) domains: Vec<Modifier>,
    /// The statement's result columns, or `None` if it returns no rows.
    pub fields: Option<Vec<Field>>,
    /// The client has received the column descriptions once, and decodes all results by them.
    keeps_fields: bool,
    plan: Mutex<Option<(PlanKey, Arc<Plans>)>>,
    /// The statement's plan is newer than its parameter types and columns.
    pub(crate) is_replanned: AtomicBool,
    /// How often it was planned since the count was last read.
    plans: AtomicU64,
    /// The bits of its latest plan's estimate of rows. NaN without one.
    estimated_rows: AtomicU64,
    /// The statement's text without constants.
    text: OnceLock<Text>,
    /// The statement's complete text.
    pub(crate) source: Option<Arc<str>>,
    /// The text of the `PREPARE` that has named it.
    pub(crate) prepare_command: Option<Box<str>>,
    /// When it got its name.
    pub(crate) named_at: i64,
    /// The memory charged for the statement, once it has a name.
    charge: Option<Charge>,
}

impl Prepared {
    /// Keeps the estimate of its latest plan for `trandb_cluster_statements`.
    pub(crate) fn set_estimated_rows(&self, rows: Option<f64>) {
        self.estimated_rows.store(rows.unwrap_or(f64::NAN).to_bits(), Ordering::Relaxed);
    }

    pub(crate) fn new(statement: Option<Statement>, params: Vec<Type>, fields: Option<Vec<Field>>) -> Self {
        let (plan, plans, text) = (Mutex::default(), AtomicU64::new(0), OnceLock::new());
        Self {
            statement,
            params,
            domains: Vec::new(),
            fields,
            keeps_fields: false,
            is_replanned: AtomicBool::new(false),
            plan,
            plans,
            estimated_rows: AtomicU64::new(f64::NAN.to_bits()),
            text,
            source: None,
            prepare_command: None,
            named_at: 0,
            charge: None,
        }
    }

    /// The OIDs of its parameters' types, or of their domains.
    pub fn parameter_oids(&self) -> impl Iterator<Item = u32> {
        let domains = self.domains.iter().chain(std::iter::repeat(&Modifier::NONE));
        self.params.iter().zip(domains).map(|(ty, domain)| domain.type_oid(*ty))
    }

    /// Whether the client can decode the results of a new plan.
    fn has_same_columns(&self, planned: &Planned) -> bool {
        let now = match (planned, &self.statement) {
            (Planned::Other, _) | (_, Some(Statement::Explain { .. })) => return true,
            (Planned::Query(query), _) => &query.fields,
            (Planned::Change(_, fields), _) => fields,
        };
        let described = self.fields.as_ref().filter(|_| self.keeps_fields);
        described.is_none_or(|described| {
            described.iter().map(|field| field.ty.oid()).eq(now.iter().map(|field| field.ty.oid()))
        })
    }

    /// Sets its text, for statistics and `pg_stat_activity`.
    #[must_use]
    pub fn of_text(self, text: &str) -> Self {
        Self { text: without_constants(text).into(), source: Some(text.into()), ..self }
    }

    /// A statement of a function. It keeps its text only if the audit log records that.
    pub(crate) fn nested(statement: Option<Statement>, text: &str) -> Self {
        let is_audited = matches!(statement, Some(Statement::Access(_) | Statement::Subscription(_)));
        let prepared = Self::new(statement, Vec::new(), None);
        if is_audited { prepared.of_text(text) } else { prepared }
    }

    pub(crate) fn with_text_of(self, other: &Self) -> Self {
        Self { text: other.text().clone().into(), source: other.source.clone(), ..self }
    }

    /// An estimate of its memory, unless that is charged already.
    pub fn bytes(&self) -> usize {
        if self.charge.is_some() {
            return 0;
        }
        let plan = self.plan.lock().unwrap_or_else(PoisonError::into_inner);
        let text = self.prepare_command.as_deref().unwrap_or_else(|| self.full_text());
        statement_bytes(text) + plan.as_ref().map_or(0, |(_, plans)| plans.bytes())
    }

    /// The statement's text without constants.
    pub fn text(&self) -> &Text {
        let text = || self.statement.as_ref().map(Statement::command).unwrap_or_default();
        self.text.get_or_init(|| without_constants(&text()))
    }

    /// The statement's complete text if that was kept, or else [`Self::text`].
    pub(crate) fn full_text(&self) -> &str {
        self.source.as_deref().unwrap_or_else(|| &self.text().text)
    }

    /// Whether it is a `COPY` whose data is not text in the client's encoding.
    pub fn is_raw_copy(&self) -> bool {
        let Some(Statement::Copy(copy)) = &self.statement else { return false };
        copy.options.iter().any(|NamedOption { name, value }| {
            name == "encoding"
                || name == "format"
                    && value.as_ref().is_some_and(|format| format.eq_ignore_ascii_case("binary"))
        })
    }

    /// Whether it is `LISTEN`.
    pub fn is_listen(&self) -> bool {
        matches!(self.statement, Some(Statement::Listen(_)))
    }

    /// Whether it is `PREPARE`.
    pub fn is_prepare(&self) -> bool {
        matches!(self.statement, Some(Statement::Prepare { .. }))
    }

    /// The kind of statement.
    pub fn kind(&self) -> &'static str {
        match &self.statement {
            None => "empty",
            Some(statement) => match statement {
                Statement::Query(_) => "select",
                Statement::Dml(dml) => match dml.kind {
                    DmlKind::Insert(_) => "insert",
                    DmlKind::Update { .. } => "update",
                    DmlKind::Delete { .. } => "delete",
                    DmlKind::Merge(_) => "merge",
                },
                Statement::Copy(_) => "copy",
                Statement::Transaction(Transaction::Begin(_)) => "begin",
                Statement::Transaction(Transaction::Commit) => "commit",
                Statement::Transaction(Transaction::Rollback | Transaction::RollbackTo(_)) => "rollback",
                Statement::Fetch { .. } => "fetch",
                Statement::Set { .. }
                | Statement::Show(_)
                | Statement::Transaction(
                    Transaction::SetModes(_) | Transaction::SetDefaultModes(_) | Transaction::SetSnapshot(_),
                ) => "set",
                _ => "other",
            },
        }
    }
}

fn may_end_failure(statement: &Statement) -> bool {
    matches!(
        statement,
        Statement::Transaction(
            Transaction::Commit
                | Transaction::CommitAndChain
                | Transaction::RollbackAndChain
                | Transaction::Rollback
                | Transaction::RollbackTo(_)
        )
    )
}

impl Session {
    /// The prepared statement of this name. `PREPARE` and the protocol's Parse message share one namespace.
    ///
    /// # Errors
    /// `26000`.
    pub fn statement(&self, name: &str) -> Result<Arc<Prepared>> {
        self.prepared.get(name).cloned().ok_or_else(|| {
            let message = format!("prepared statement \"{name}\" does not exist");
            SqlError::new(state::INVALID_STATEMENT_NAME, message)
        })
    }

    /// Keeps a prepared statement under a name.
    ///
    /// # Errors
    /// `42P05` if the name is taken, `54000` if the session has too many, `53200` if it has no memory for it.
    pub fn add_statement(&mut self, name: String, prepared: Prepared) -> Result<()> {
        if self.prepared.contains_key(&name) {
            let message = format!("prepared statement \"{name}\" already exists");
            return Err(SqlError::new(state::DUPLICATE_PREPARED_STATEMENT, message));
        }
        if self.prepared.len() >= PREPARED_MAX {
            let message = format!("a session has at most {PREPARED_MAX} prepared statements");
            return Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message));
        }
        let charge = Some(self.charge(Kind::PreparedStatement, name.len() + prepared.bytes())?);
        self.prepared
            .insert(name, Arc::new(Prepared { named_at: self.shared.database.now(), charge, ..prepared }));
        Ok(())
    }

    /// Drops the prepared statement of this name, if there is one.
    pub fn close_statement(&mut self, name: &str) {
        self.prepared.remove(name);
    }

    /// Refuses a statement in a failed transaction, unless it ends that transaction.
    ///
    /// # Errors
    /// `25P02`.
    pub fn check_not_failed(&self, prepared: &Prepared) -> Result<()> {
        match &prepared.statement {
            Some(statement) if self.is_failed && !may_end_failure(statement) => Err(failed()),
            _ => Ok(()),
        }
    }

    /// Adds the names of the table and of its schema to an error that has only an OID.
    pub fn with_schema_name(&self, mut error: SqlError) -> BoxFuture<'_, SqlError> {
        Box::pin(async move {
            let Some(mut id) = error.fields().schema_id else { return error };
            let Ok(catalog) = self.catalog(false).await else { return error };
            if let Some(table) = catalog.table(id).filter(|_| error.fields().table.is_none()) {
                (error, id) = (error.of_table(&table.name, table.schema), table.schema);
            }
            match catalog.schema_name(id) {
                name if name.is_empty() => error,
                name => error.schema(name),
            }
        })
    }

    /// Prepares a statement, and infers the parameter types that the client has not declared.
    ///
    /// # Errors
    /// Name and type errors, and `42601` for several statements.
    pub fn prepare<'f>(&'f mut self, text: &'f str, params: Vec<Type>) -> BoxFuture<'f, Result<Prepared>> {
        Box::pin(async move {
            let result = async {
                let mut statements = self.parse(text).await?;
                if statements.len() > 1 {
                    let message = "cannot insert multiple commands into a prepared statement";
                    return Err(SqlError::new(state::SYNTAX_ERROR, message));
                }
                let statement = statements.pop().map(|(statement, _)| statement);
                let prepared = self.prepare_statement(statement, params).await?.of_text(text);
                Ok(Prepared { keeps_fields: true, ..prepared })
            }
            .await;
            self.note_failure(result)
        })
    }

    /// Prepares a statement whose columns and parameters the client will rely on. As in PostgreSQL, its tables stay locked until the end of the batch.
    ///
    /// # Errors
    /// Those of [`Self::prepare`], and of a wait for a lock.
    pub fn prepare_and_lock<'f>(
        &'f mut self,
        text: &'f str,
        params: &'f [Type],
    ) -> BoxFuture<'f, Result<Prepared>> {
        Box::pin(async move {
            let notices = self.notices.len();
            loop {
                let prepared = self.prepare(text, params.to_vec()).await?;
                let locked = self.lock_parsed(&prepared, Wait::of(self)).await;
                if self.note_failure(locked)? {
                    return Ok(prepared);
                }
                self.notices.truncate(notices);
            }
        })
    }

    /// Takes the same locks for a cached statement. False if it must be prepared again.
    pub async fn try_lock_parsed(&mut self, prepared: &Prepared) -> bool {
        self.lock_parsed(prepared, Wait::of(self).at_most(0)).await.unwrap_or(false)
    }

    /// Returns whether the statement's plan is current.
    async fn lock_parsed(&mut self, prepared: &Prepared, wait: Wait) -> Result<bool> {
        let planned = |(key, plans): &(PlanKey, Arc<Plans>)| (key.stamp.0, plans.clone());
        let plan = prepared.plan.lock().unwrap_or_else(PoisonError::into_inner).as_ref().map(planned);
        let Some((version, plans)) =
            plan.filter(|_| prepared.fields.is_some() || !prepared.params.is_empty())
        else {
            return Ok(true);
        };
        Ok(take_weak_locks(self, &plans.summary.relations, wait)
            .await?
            .is_none_or(|locked_at| locked_at == version))
    }

    /// Ends a batch in which no transaction has taken over the locks of [`Self::prepare_and_lock`].
    pub fn release_parse_locks(&mut self) {
        if self.parse_locks.transaction_entry.is_some() {
            self.parse_locks = HeldTables::default();
        }
    }

    /// Prepares a statement that is already parsed.
    ///
    /// # Errors
    /// Name and type errors.
    pub fn prepare_statement(
        &mut self,
        statement: Option<Statement>,
        params: Vec<Type>,
    ) -> BoxFuture<'_, Result<Prepared>> {
        Box::pin(async move {
            self.follow_renamed_roles();
            let Some(parsed) = &statement else {
                return Ok(Prepared::new(None, params, None));
            };
            if self.is_failed && !may_end_failure(parsed) {
                return Err(failed());
            }
            if let Statement::Unsupported(error) = parsed {
                return Err((**error).clone().into());
            }
            if let Statement::Call(call) = parsed {
                let (params, fields) = Box::pin(self.describe_call(call, params)).await?;
                return Ok(Prepared::new(statement, params, fields));
            }
            self.nesting.frame.cursor_row = None;
            let has_plan = matches!(
                parsed,
                Statement::Query(_) | Statement::Dml(_) | Statement::Declare(_) | Statement::Explain { .. }
            );
            if !has_plan {
                let fields = match parsed {
                    Statement::Fetch { cursor, returns_rows: true, .. } => {
                        self.cursor_format(&cursor.name).and_then(|(fields, _)| fields).map(<[_]>::to_vec)
                    }
                    Statement::Execute { name, .. } => {
                        self.prepared.get(&name.name).and_then(|own| own.fields.clone())
                    }
                    other => fields_of(other),
                };
                return Ok(Prepared::new(statement, params, fields));
            }
            if !self.nesting.keeps_catalog() {
                self.follow_other_changes().await?;
            }
            let mut catalog = self.catalog(false).await?;
            let mut authority = self.authority();
            let mut found = self.plan_as(parsed, &catalog, &authority, params.clone());
            // As in PostgreSQL, privileges are needed to run a statement and not to prepare it. It is planned again then.
            // `USAGE` on a schema is the exception.
            if found.as_ref().is_err_and(|error| {
                error.state() == state::INSUFFICIENT_PRIVILEGE && error.fields().schema.is_none()
            }) {
                authority = Authority::internal();
                found = self.plan_as(parsed, &catalog, &authority, params.clone());
            }
            // Another node may have just created the missing object, or an open transaction may be about to.
            if found.as_ref().is_err_and(|error| {
                error.state().starts_with("42") || error.state() == state::INVALID_SCHEMA_NAME
            }) {
                let mut newer = self.catalog(true).await?;
                while Box::pin(self.wait_for_change(parsed, params.clone())).await? {
                    self.follow_other_changes().await?;
                    newer = self.catalog(true).await?;
                }
                if newer.version != catalog.version {
                    found = self.plan_as(parsed, &newer, &authority, params);
                    catalog = newer;
                }
                // The change that has removed it may not have waited for this transaction.
                if found.is_err() && self.open.is_some() {
                    let committed = self.committed_catalog(false).await?;
                    self.transaction().store.locks.tables.weak.follow(&committed, &Default::default())?;
                }
            }
            let (planned, params) = found?;
            let params = if is_generic(parsed) { Vec::new() } else { params };
            let fields = match &*planned.generic {
                _ if matches!(parsed, Statement::Explain { .. }) => fields_of(parsed),
                Planned::Query(_) if matches!(parsed, Statement::Declare(_)) => None,
                Planned::Query(query) => Some(query.fields.clone()),
                Planned::Change(change, fields) => change.returning.is_some().then(|| fields.clone()),
                Planned::Other => None,
            };
            let is_new = self.open.as_ref().is_some_and(|open| open.has_new_catalog);
            let (estimated_rows, domains) = (planned.estimated_rows, planned.param_domains.clone());
            let plan = (!is_new && !planned.reads_clock)
                .then(|| (self.plan_key(&catalog, &authority), Arc::new(planned)));
            let prepared = Prepared {
                plan: Mutex::new(plan),
                plans: AtomicU64::new(1),
                domains,
                ..Prepared::new(statement, params, fields)
            };
            prepared.set_estimated_rows(estimated_rows);
            Ok(prepared)
        })
    }

    /// The key that a cached plan must match.
    pub(crate) fn plan_key(&self, catalog: &Catalog, authority: &Arc<Authority>) -> PlanKey {
        PlanKey {
            stamp: catalog.stamp(),
            moment: moment_key(catalog, authority),
            authority: Arc::downgrade(authority),
            settings: self.settings.known().clone(),
        }
    }

    fn plan_as(
        &self,
        statement: &Statement,
        catalog: &Arc<Catalog>,
        authority: &Arc<Authority>,
        params: Vec<Type>,
    ) -> Result<(Plans, Vec<Type>)> {
        let environment = Environment { authority: authority.clone(), ..self.environment(catalog.clone()) };
        self.plan(statement, &environment, params)
    }

    /// The plan of a statement for the catalog as it is now.
    pub(crate) fn planned(
        &self,
        prepared: &Prepared,
        catalog: &Arc<Catalog>,
        is_new: bool,
    ) -> Result<Arc<Plans>> {
        self.planned_as(&self.authority(), prepared, catalog, is_new)
    }

    /// The current plan of a statement, for a caller that has the result of [`Self::authority`] already.
    pub(crate) fn planned_as(
        &self,
        authority: &Arc<Authority>,
        prepared: &Prepared,
        catalog: &Arc<Catalog>,
        is_new: bool,
    ) -> Result<Arc<Plans>> {
        let is_new = is_new || self.nesting.frame.cursor_row.is_some();
        if let Some(plans) = self.cached_plans(prepared, catalog, authority).filter(|_| !is_new) {
            return Ok(plans);
        }
        let Some(statement) = &prepared.statement else { return Ok(Arc::new(Plans::none())) };
        prepared.plans.fetch_add(1, Ordering::Relaxed);
        let plans = Arc::new(self.plan_as(statement, catalog, authority, prepared.params.clone())?.0);
        if !prepared.has_same_columns(&plans.generic) {
            return Err(SqlError::result_type_changed());
        }
        prepared.set_estimated_rows(plans.estimated_rows);
        if !is_new && !plans.reads_clock {
            prepared.is_replanned.store(true, Ordering::Relaxed);
            *prepared.plan.lock().unwrap_or_else(PoisonError::into_inner) =
                Some((self.plan_key(catalog, authority), plans.clone()));
        }
        Ok(plans)
    }

    /// The plans of a statement, if they were made for this catalog and the session's current state.
    pub(super) fn cached_plans(
        &self,
        prepared: &Prepared,
        catalog: &Catalog,
        authority: &Arc<Authority>,
    ) -> Option<Arc<Plans>> {
        let plan = prepared.plan.lock().unwrap_or_else(PoisonError::into_inner);
        plan.as_ref()
            .filter(|(key, _)| self.is_current(key, catalog, authority))
            .map(|(_, plans)| plans.clone())
    }

    pub(crate) fn is_current(&self, key: &PlanKey, catalog: &Catalog, authority: &Arc<Authority>) -> bool {
        let known = self.settings.known();
        key.authority.as_ptr() == Arc::as_ptr(authority)
            && (key.stamp, key.moment) == (catalog.stamp(), moment_key(catalog, authority))
            && (Arc::ptr_eq(&key.settings, known) || key.settings.has_plans_of(known))
    }

    /// Counts an execution of a statement. Returns how often it had to be planned.
    pub fn count(&self, prepared: &Prepared, took: Duration, result: &Result<StatementResult>) -> u64 {
        let rows = result.as_ref().ok().map(|answer| match answer {
            StatementResult::Rows { rows, taken, .. } => rows.len() as u64 + taken,
            StatementResult::CopyOut { messages, .. } => messages.len() as u64,
            StatementResult::Done(tag) => count_in(tag).unwrap_or(0),
            StatementResult::Empty | StatementResult::CopyIn(_) => 0,
        });
        let plans = prepared.plans.swap(0, Ordering::Relaxed);
        let estimate = f64::from_bits(prepared.estimated_rows.load(Ordering::Relaxed));
        let estimated_rows = (rows.is_some() && estimate.is_finite()).then_some(estimate);
        let cost = Cost { estimated_rows, ..Cost::of_run(took, plans, rows) };
        let tokens = || {
            let plans = prepared.plan.lock().unwrap_or_else(PoisonError::into_inner).as_ref()?.1.clone();
            let describe =
                || describe_tokens(&plans.generic, &*self.shared.database, &self.cached_catalog(), None);
            (plans.summary.reads_tables || matches!(*plans.generic, Planned::Change(..)))
                .then(|| describe().into())
        };
        self.shared.node.statements.count(prepared.text(), &self.user, cost, &tokens);
        plans
    }
}

/// The result columns of a statement without a plan.
pub(crate) fn fields_of(statement: &Statement) -> Option<Vec<Field>> {
    match statement {
        Statement::Show(name) => Some(show_fields(name)),
        Statement::Explain { options, .. } => Some(explain_options::fields(options)),
        _ => None,
    }
}
