//! The variables of one call, and its expressions.
//!
//! An expression without a subquery is evaluated directly. Any other runs as its `SELECT`. Plans are cached for each combination of the
//! types of their variables, since a record variable changes its type.

use super::code::Code;
use super::inline::{InlinedCalls, InlinedFunction, inline_calls, may_inline};
use crate::planning::demand::Demand;
use crate::planning::prepared::PlanKey;
use crate::schema::table_locks::weak::rely_on;
use crate::statement::start::Ready;
use crate::statement_result::Typed;
use crate::{Open, Prepared, Session};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};
use trandb_memory::Charge;
use trandb_sql_catalog::definitions::Catalog;
use trandb_sql_catalog::privileges::Authority;
use trandb_sql_exec::locks::changed_definition;
use trandb_sql_exec::operators::Outer;
use trandb_sql_expr::eval::eval_integers;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::routines::CallSignature;
use trandb_sql_expr::functions::variables::{Declared, Variables};
use trandb_sql_expr::plan::{Expr, Kind, SubplanKind};
use trandb_sql_planner::bind::Binder;
use trandb_sql_types::budget::spend;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::plpgsql::Sql;
use trandb_sql_types::value::Value;

/// The cached plans of one statement. A trigger function has one for each table.
const VARIANTS_MAX: usize = 32;

/// The number of statements after which it yields to other tasks.
const STEPS_PER_TURN: usize = 1024;

/// The work that a statement counts for.
pub(super) const STEP_UNITS: usize = 256;

/// The state of the session for which plans were made. Equal states share one allocation.
pub(super) struct Generation {
    catalog: Weak<Catalog>,
    key: PlanKey,
    transitions: Option<(Type, Vec<String>)>,
    /// The declared type of each variable, by slot.
    declared: Mutex<BTreeMap<usize, Declared>>,
    /// The function's inlined form for each signature, if it has one.
    pub(super) inlined: Mutex<Vec<Arc<InlinedVariant>>>,
}

pub(super) type InlinedVariant = (Arc<CallSignature>, Option<Arc<InlinedFunction>>);

/// An expression that needs no statement.
pub(crate) struct Simple {
    pub(crate) expr: Expr,
    /// None if it needs an executor.
    calls: Option<InlinedCalls>,
}

pub(super) struct Cached {
    generation: Arc<Generation>,
    pub(super) variables: Arc<Variables>,
    simple: OnceLock<Option<Arc<Simple>>>,
    pub(super) prepared: OnceLock<Prepared>,
}

impl Cached {
    #[inline]
    fn fits(&self, generation: &Arc<Generation>, types: &[Declared]) -> bool {
        Arc::ptr_eq(&self.generation, generation)
            && self.variables.names.iter().all(|(name, ty)| types[name.slot] == *ty)
    }
}

#[derive(Default)]
pub(super) struct PlanCache {
    generations: Mutex<Vec<Arc<Generation>>>,
    /// By the ID of their statement.
    by_id: Mutex<Vec<Vec<Arc<Cached>>>>,
}

impl PlanCache {
    /// The generation for the session's current state.
    pub(super) fn generation(
        &self,
        session: &Session,
        authority: &Arc<Authority>,
        catalog: &Arc<Catalog>,
    ) -> Arc<Generation> {
        let transitions = session.nesting.frame.transitions.as_ref();
        let transitions =
            transitions.map(|all| (all.row_type, all.tables.iter().map(|(name, _)| name.clone()).collect()));
        find_or_add(
            &mut self.generations.lock().unwrap_or_else(PoisonError::into_inner),
            |known| {
                known.catalog.as_ptr() == Arc::as_ptr(catalog)
                    && session.is_current(&known.key, catalog, authority)
                    && known.transitions == transitions
            },
            || Generation {
                catalog: Arc::downgrade(catalog),
                key: session.plan_key(catalog, authority),
                transitions: transitions.clone(),
                declared: Mutex::default(),
                inlined: Mutex::default(),
            },
        )
    }
}

/// Returns the entry that fits. Otherwise a new one replaces the oldest.
pub(super) fn find_or_add<T>(
    entries: &mut Vec<Arc<T>>,
    fits: impl Fn(&T) -> bool,
    new: impl FnOnce() -> T,
) -> Arc<T> {
    if let Some(found) = entries.iter().find(|entry| fits(entry)) {
        return found.clone();
    }
    entries.truncate(VARIANTS_MAX - 1);
    entries.insert(0, Arc::new(new()));
    entries[0].clone()
}

impl Session {
    /// Whether an environment has the current transaction, catalog and settings.
    #[inline]
    pub(super) fn is_unchanged_since(&self, environment: &Environment) -> bool {
        self.open.as_ref().is_some_and(|open| {
            Arc::ptr_eq(&open.deferred, &environment.deferred)
                && Arc::ptr_eq(&open.catalog, &environment.catalog)
                && Arc::ptr_eq(self.settings.all(), &environment.settings)
                && open.begin == environment.modes
        })
    }

    /// The environment that the expressions and statements of the running function share. It has no variables.
    pub(crate) fn function_environment(
        &mut self,
        authority: Arc<Authority>,
        catalog: Arc<Catalog>,
    ) -> Arc<Environment> {
        let (frame, outermost) = (&self.nesting.frame, self.nesting.outermost.as_ref());
        let fits = |known: &&Arc<Environment>| {
            self.is_unchanged_since(known)
                && Arc::ptr_eq(&known.catalog, &catalog)
                && Arc::ptr_eq(&known.authority, &authority)
                && outermost.is_some_and(|(_, rows_made)| Arc::ptr_eq(rows_made, &known.rows_made))
                && known.frame.trigger_depth == frame.trigger_depth
                && known.frame.transitions.is_none()
                && frame.transitions.is_none()
                && known.hypothetical.all().is_empty()
                && self.hypothetical.all().is_empty()
        };
        if let Some(known) = self.routines.environments.get(&frame.depth).filter(fits) {
            return known.clone();
        }
        let mut environment = self.environment_as(authority, catalog);
        environment.frame.variables = None;
        let environment = Arc::new(environment);
        self.routines.environments.insert(frame.depth, environment.clone());
        environment
    }
}

/// The plan that a statement of a loop has used last.
struct Recent {
    cached: Arc<Cached>,
    ready: Option<Ready>,
}

pub(crate) struct Activation<'a> {
    pub(crate) session: &'a mut Session,
    pub(crate) code: &'a Code,
    /// The value and the type of each variable.
    pub(crate) values: Vec<Value>,
    pub(crate) types: Vec<Declared>,
    /// It is replaced when the session changes.
    state: Option<(Arc<Environment>, Arc<Generation>)>,
    /// The plan that each statement has used last, by its ID. None before the first loop.
    recent: Option<Vec<Option<Recent>>>,
    /// The size of the rows that it holds, once there are any.
    held: Option<(usize, Charge)>,
    /// The catalog to which the types of its variables belong.
    known: Option<Arc<Catalog>>,
}

/// The type that a value of the catalog `known` has in a transaction's present one. A record keeps its fields.
///
/// # Errors
/// `40001` if another transaction has changed these.
pub(super) fn present_type(ty: Type, value: &Value, known: &Catalog, open: &Open) -> Result<Type> {
    let Some((definer, now)) = known.type_definer(ty.oid()).zip(open.catalog.type_of(ty.oid())) else {
        return Ok(ty);
    };
    if *value == Value::Null || ty.attributes() == now.attributes() {
        return Ok(now);
    }
    let is_own = open.changed.contains(&definer)
        || known.type_of(ty.oid()).and_then(Type::attributes) == now.attributes();
    if is_own { Ok(ty) } else { Err(changed_definition(definer, known)) }
}

impl<'a> Activation<'a> {
    pub(super) fn new(session: &'a mut Session, code: &'a Code) -> Self {
        let known = session.open.as_ref().map(|open| open.catalog.clone());
        Self {
            session,
            code,
            values: Vec::new(),
            types: Vec::new(),
            state: None,
            recent: None,
            held: None,
            known,
        }
    }

    /// After its transaction may have moved to a later catalog: gives the variables their present types.
    #[inline]
    pub(crate) fn follow_types(&mut self) -> Result<()> {
        let Some((open, known)) = self.session.open.as_ref().zip(self.known.as_mut()) else { return Ok(()) };
        if !Arc::ptr_eq(known, &open.catalog) {
            let known = std::mem::replace(known, open.catalog.clone());
            for ((ty, _), value) in self.types.iter_mut().zip(&self.values) {
                *ty = present_type(*ty, value, &known, open)?;
            }
        }
        Ok(())
    }

    /// Sets the parameters, and returns the type of the result.
    pub(super) fn pass(&mut self, signature: &CallSignature, args: &[Value]) -> Declared {
        let mut args = args.iter().cloned();
        self.values.extend(
            self.code
                .modes
                .iter()
                .map(|mode| mode.is_input().then(|| args.next()).flatten().unwrap_or(Value::Null)),
        );
        self.types.clone_from(&signature.parameters);
        signature.returns
    }

    /// The session, for a change of its transaction or settings.
    pub(super) fn change_session(&mut self) -> &mut Session {
        self.state = None;
        self.session
    }

    fn state(&mut self) -> &(Arc<Environment>, Arc<Generation>) {
        let Self { session, code, state, .. } = self;
        state.take_if(|(environment, _)| !session.is_unchanged_since(environment));
        state.get_or_insert_with(|| {
            let (authority, catalog) = (session.authority(), session.transaction().catalog.clone());
            let generation = code.plans.generation(session, &authority, &catalog);
            (session.function_environment(authority, catalog), generation)
        })
    }

    pub(crate) fn environment(&mut self) -> Arc<Environment> {
        self.state().0.clone()
    }

    /// The type of a variable, which is resolved once for each generation.
    pub(super) fn declared_type(
        &mut self,
        slot: usize,
        resolve: impl FnOnce(&Environment) -> Result<Declared>,
    ) -> Result<Declared> {
        let (environment, generation) = self.state();
        let mut declared = generation.declared.lock().unwrap_or_else(PoisonError::into_inner);
        match declared.entry(slot) {
            Entry::Occupied(known) => Ok(*known.get()),
            Entry::Vacant(entry) => Ok(*entry.insert(resolve(environment)?)),
        }
    }

    /// From now on, statements are likely to run again.
    pub(super) fn begin_loop(&mut self) {
        self.recent.get_or_insert_default();
    }

    /// The plan that a statement has used last, if it is still valid.
    #[inline]
    fn recent(&self, sql: &Sql) -> Option<(&Arc<Cached>, &Environment)> {
        let (cached, (environment, generation)) =
            (&self.recent.as_ref()?.get(sql.id)?.as_ref()?.cached, self.state.as_ref()?);
        (cached.fits(generation, &self.types) && self.session.is_unchanged_since(environment))
            .then_some((cached, &**environment))
    }

    pub(super) fn cached(&mut self, sql: &Sql) -> Arc<Cached> {
        if let Some((cached, _)) = self.recent(sql) {
            return cached.clone();
        }
        let cached = self.shared_plan(sql);
        if let Some(recent) = &mut self.recent {
            recent.resize_with(recent.len().max(sql.id + 1), || None);
            recent[sql.id] = Some(Recent { cached: cached.clone(), ready: None });
        }
        cached
    }

    /// The session, the variables and, in a loop, the last execution of a statement. [`Self::cached`] must have just returned its plan.
    #[inline]
    pub(super) fn parts_for(&mut self, sql: &Sql) -> (&mut Session, &[Value], Option<&mut Option<Ready>>) {
        let Self { session, values, state, recent, .. } = self;
        let ready = recent.as_mut().and_then(|recent| recent.get_mut(sql.id)?.as_mut()).map(|recent| {
            let is_current =
                |ready: &Ready| state.as_ref().is_some_and(|(now, _)| Arc::ptr_eq(now, &ready.environment));
            recent.ready.take_if(|ready| !is_current(ready));
            &mut recent.ready
        });
        (session, values, ready)
    }

    /// The plan of a statement that all calls of the function share.
    fn shared_plan(&mut self, sql: &Sql) -> Arc<Cached> {
        self.state();
        let (_, generation) = self.state.as_ref().expect("it was just brought up to date");
        let fits = |known: &Cached| known.fits(generation, &self.types);
        let mut plans = self.code.plans.by_id.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = plans.get(sql.id).into_iter().flatten().find(|known| fits(known)) {
            return known.clone();
        }

        let count = plans.len().max(sql.id + 1);
        plans.resize_with(count, Vec::new);
        let variants = &mut plans[sql.id];
        variants.retain(|known| known.generation.catalog.ptr_eq(&generation.catalog));
        find_or_add(variants, fits, || Cached {
            generation: generation.clone(),
            variables: Arc::new(self.code.variables(sql, &self.types)),
            simple: OnceLock::new(),
            prepared: OnceLock::new(),
        })
    }

    /// Binds something with the variables that an embedded text sees.
    pub(crate) fn bind<T>(&mut self, sql: &Sql, bind: impl FnOnce(&Binder<'_>) -> T) -> T {
        let (environment, variables) = (self.environment(), self.code.variables(sql, &self.types));
        bind(&Binder::new(&environment, Vec::new()).seeing(&variables))
    }

    fn bind_simple(&mut self, sql: &Sql) -> Option<Arc<Simple>> {
        let environment = self.environment();
        let expr = self.code.bind_expression(sql, &self.types, &environment)?;
        Some(Arc::new(Simple { calls: inline_calls(self.session, &expr, &environment), expr }))
    }

    /// The bound form of an expression that needs no statement. None for any other.
    pub(super) fn simple(&mut self, sql: &Sql) -> Option<Arc<Simple>> {
        sql.expr.as_ref()?;
        self.cached(sql).simple.get_or_init(|| self.bind_simple(sql)).clone()
    }

    /// Evaluates a simple expression, or a part of it, unless that needs an executor.
    #[inline]
    fn inlined(&self, simple: &Simple, part: &Expr, environment: &Environment) -> Result<Option<Value>> {
        if let Some(value) = eval_integers(part, &[], &self.values) {
            return Ok(Some(value));
        }
        let calls =
            simple.calls.as_ref().filter(|calls| calls.is_empty() || may_inline(&self.session.nesting));
        calls.map(|calls| calls.eval(part, &self.values, environment)).transpose()
    }

    /// Evaluates an expression of a loop without waiting. None if it is not known to allow that.
    #[inline]
    pub(super) fn evaluate_at_once(&self, sql: &Sql) -> Result<Option<Typed>> {
        let Some((cached, environment)) = self.recent(sql) else { return Ok(None) };
        let Some(Some(simple)) = cached.simple.get() else { return Ok(None) };
        Ok(self.inlined(simple, &simple.expr, environment)?.map(|value| (value, simple.expr.ty)))
    }

    /// Evaluates an operand within a simple expression.
    pub(super) async fn evaluate_part(&mut self, simple: &Simple, part: &Expr) -> Result<Value> {
        self.state();
        let (environment, _) = self.state.as_ref().expect("it was just brought up to date");
        if let Some(value) = self.inlined(simple, part, environment)? {
            return Ok(value);
        }
        Box::pin(self.compute(part)).await
    }

    /// Evaluates an expression that needs no statement. None for any other.
    pub(super) async fn evaluate_simple(&mut self, sql: &Sql) -> Result<Option<Typed>> {
        if sql.expr.is_none() {
            return Ok(None);
        }
        let cached = self.cached(sql);
        let Some(simple) = cached.simple.get_or_init(|| self.bind_simple(sql)) else {
            return Ok(None);
        };
        // `cached` has brought the state up to date.
        let (expr, (environment, _)) =
            (&simple.expr, self.state.as_ref().expect("the expression was just looked up"));
        if let Some(value) = self.inlined(simple, expr, environment)? {
            return Ok(Some((value, expr.ty)));
        }
        // After another session's schema change, it runs as a statement, which is bound again.
        let bound_at = environment.catalog.version;
        if Box::pin(self.session.next_catalog()).await?.version > bound_at {
            return self.follow_types().map(|()| None);
        }
        let value = Box::pin(self.compute(expr)).await?;
        let returned = self
            .session
            .routines
            .record_type
            .take()
            .filter(|_| expr.ty == Type::Record && matches!(expr.kind, Kind::Subplan(_)));
        Ok(Some((value, returned.unwrap_or(expr.ty))))
    }

    /// Evaluates an expression that may call functions or have effects.
    pub(crate) async fn compute(&mut self, expr: &Expr) -> Result<Value> {
        let environment = self.environment();
        let session = &mut *self.session;
        session.begin_statement();
        let mut routines = Vec::new();
        expr.any(&mut |part| {
            if let Kind::Subplan(subplan) = &part.kind
                && let SubplanKind::Routine(call) = &subplan.what
            {
                routines.push(call.routine.id);
            }
            false
        });
        rely_on(session, routines.into());
        session.describe_statement(
            Arc::default(),
            expr.any(&mut |part| part.subplan().is_some()),
            expr.any(&mut trandb_sql_planner::bind::routines::is_stable_call),
        );
        let value = self.session.exec(&environment, &self.values).compute(expr, &[], &Outer::default()).await;
        self.session.end_statement();
        let value = value?;
        self.session.apply_side_effects(&environment).await?;
        self.follow_types().map(|()| value)
    }

    pub(crate) async fn evaluate(&mut self, sql: &Sql) -> Result<Typed> {
        if let Some(typed) = self.evaluate_at_once(sql)? {
            return Ok(typed);
        }
        if let Some(typed) = self.evaluate_simple(sql).await? {
            return Ok(typed);
        }
        let (fields, mut rows) = self.execute(sql, Demand::First(2)).await?.rows.unwrap_or_default();
        let [field] = &fields[..] else {
            return Err(SqlError::new(
                state::SYNTAX_ERROR,
                format!("query returned {} columns", fields.len()),
            ));
        };
        if rows.len() > 1 {
            return Err(SqlError::new(state::CARDINALITY_VIOLATION, "query returned more than one row"));
        }
        Ok((rows.pop().and_then(|mut row| row.pop()).unwrap_or(Value::Null), field.ty))
    }

    /// Counts memory that the function holds.
    pub(crate) fn charge(&mut self, bytes: usize) -> Result<()> {
        let limit = self.session.shared.statement_bytes_max;
        if self.session.nesting.memory + bytes > limit {
            let detail = format!(
                "The rows of a function exceed the memory limit of {} MiB per statement.",
                limit >> 20
            );
            return Err(SqlError::new(state::OUT_OF_MEMORY, "out of memory").detail(detail));
        }
        let (held, charge) =
            self.held.get_or_insert_with(|| (0, self.session.account.charge(trandb_memory::Kind::Statement)));
        charge.resize(*held + bytes).map_err(trandb_sql_exec::operators::out_of_memory)?;
        *held += bytes;
        self.session.nesting.memory += bytes;
        spend(bytes)
    }

    pub(crate) fn release(&mut self, bytes: usize) {
        self.session.nesting.memory -= bytes;
        if let Some((held, charge)) = &mut self.held {
            *held -= bytes;
            charge.set(*held);
        }
    }

    /// Counts a statement. Periodically yields, and checks for cancellation.
    pub(crate) async fn step(&mut self) -> Result<()> {
        if self.count_step()? { Box::pin(self.end_turn()).await } else { Ok(()) }
    }

    /// Only counts a statement. Returns whether [`Self::end_turn`] is due.
    #[inline]
    pub(super) fn count_step(&mut self) -> Result<bool> {
        spend(STEP_UNITS)?;
        self.session.routines.steps += 1;
        Ok(self.session.routines.steps >= STEPS_PER_TURN)
    }

    pub(super) async fn end_turn(&mut self) -> Result<()> {
        self.session.routines.steps = 0;
        trandb_sql_types::budget::yield_now().await;
        if self.session.is_cancelled.load(std::sync::atomic::Ordering::Relaxed) {
            Err(SqlError::canceled())
        } else {
            Ok(())
        }
    }
}
