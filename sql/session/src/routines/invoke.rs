//! One call of a routine: its role, its settings and its limits.

use super::activation::present_type;
use super::code::{Body, Code};
use super::registry::native_of;
use super::{Activation, plpgsql};
use crate::natives::call::run_native;
use crate::planning::demand::Demand;
use crate::{Session, Settings, StatementResult};
use std::sync::Arc;
use trandb_api::boxed;
use trandb_sql_catalog::definitions::routines::Language;
use trandb_sql_catalog::definitions::{Catalog, Routine, Volatility};
use trandb_sql_catalog::privileges::Privileges;
use trandb_sql_exec::operators::Invocation;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::routines::CallSignature;
use trandb_sql_expr::functions::variables::TransitionTables;
use trandb_sql_planner::bind::routines::fields_of;
use trandb_sql_planner::bind::{Binder, Field};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast;
use trandb_sql_types::value::Value;

/// The deepest nesting of calls.
pub(super) const DEPTH_MAX: usize = 200;

/// The session's settings, and those that outlast the transaction, before a function's `SET` clauses.
type SavedSettings = (Settings, Settings);

impl Session {
    /// Whether a function is running.
    pub fn is_nested(&self) -> bool {
        self.nesting.frame.depth > 0
    }

    /// Runs a routine. The caller restores `nesting`.
    pub(super) async fn invoke(&mut self, invocation: Invocation<'_>, caller: &Environment) -> Result<Value> {
        let (routine, Environment { authority, catalog, .. }) = (invocation.routine(), caller);
        if let Invocation::Function(call, args) = invocation {
            if let Some(native) = native_of(routine) {
                self.refuse_if_forwarded()?;
                self.nest(invocation, caller)?;
                return boxed(|| run_native(self, native, call, args)).await;
            }
            if routine.is_built_in() && routine.body.is_empty() {
                return Err(SqlError::unsupported(format!("function {}", routine.name)));
            }
            if !routine.is_anonymous() && !routine.is_built_in() {
                authority.require(routine.id, Privileges::EXECUTE, catalog)?;
            }
            if routine.is_trigger() {
                return Err(SqlError::new(
                    state::FEATURE_NOT_SUPPORTED,
                    "trigger functions can only be called as triggers",
                ));
            }
            if routine.is_strict && args.iter().any(Value::is_null) {
                return Ok(Value::Null);
            }
        }
        self.nest(invocation, caller)?;
        let collation =
            if let Invocation::Function(call, _) = invocation { call.types.collation } else { None };
        let code = self.routines.cache.get(routine, collation, caller)?;

        let acting = authority.for_call(routine.id, routine.is_security_definer, catalog);
        let outside = acting.map(|acting| self.acting.replace(acting));
        let saved = (!routine.settings.is_empty()).then(|| self.saved_settings());
        let result = self.run_body(&code, invocation).await;
        let restored = saved.map_or(Ok(()), |saved| self.restore_function_settings(routine, &saved));
        if let Some(outside) = outside {
            self.acting = outside;
        }
        result.and_then(|value| restored.map(|()| value))
    }

    fn nest(&mut self, invocation: Invocation<'_>, caller: &Environment) -> Result<()> {
        let (routine, nesting) = (invocation.routine(), &mut self.nesting);
        if nesting.frame.depth >= DEPTH_MAX {
            let message = format!("function calls are nested more than {DEPTH_MAX} deep");
            return Err(SqlError::new(state::STATEMENT_TOO_COMPLEX, message));
        }
        nesting.frame.depth += 1;
        (nesting.frame.variables, nesting.frame.transitions, nesting.demand) = (None, None, Demand::All);
        nesting.outermost.get_or_insert_with(|| (caller.statement_time, caller.rows_made.clone()));
        nesting.is_read_only = routine.volatility != Volatility::Volatile;
        nesting.has_release_names = routine.has_release_names();
        nesting.dialect = routine.dialect();
        nesting.shared_catalog.take_if(|_| !nesting.is_read_only);
        nesting.may_detach &= routine.is_native();
        nesting.may_commit &= (routine.language == Language::PlPgSql || routine.is_native())
            && !routine.is_security_definer
            && routine.settings.is_empty();

        if let Invocation::Trigger(trigger) = invocation {
            nesting.frame.trigger_depth += 1;
            let tables = trigger.transition_tables.to_vec();
            nesting.frame.transitions = (!tables.is_empty())
                .then(|| Arc::new(TransitionTables { row_type: trigger.row_type, tables }));
        }
        Ok(())
    }

    async fn run_body(&mut self, code: &Code, invocation: Invocation<'_>) -> Result<Value> {
        self.apply_function_settings(&code.routine)?;
        let mut activation = Activation::new(self, code);
        let returns = match invocation {
            Invocation::Function(call, args) => activation.pass(&call.types, args),
            Invocation::Trigger(trigger) => plpgsql::pass_trigger(&mut activation, trigger),
        };
        match &code.body {
            Body::Sql(statements) => boxed(|| activation.run_sql(statements, returns))
                .await
                .map_err(|error| error.in_function(&code.title)),
            Body::PlPgSql(program) => boxed(|| plpgsql::run(activation, program, returns)).await,
        }
    }

    fn saved_settings(&mut self) -> SavedSettings {
        (self.settings.clone(), self.transaction().session_settings.clone())
    }

    fn apply_function_settings(&mut self, routine: &Routine) -> Result<()> {
        for (name, value) in &routine.settings {
            self.change_setting(name, Some(value), true)?;
            self.apply_zone_settings();
        }
        Ok(())
    }

    /// Ends the `SET` clauses. A `SET` without `LOCAL` in the body outlasts them.
    fn restore_function_settings(
        &mut self,
        routine: &Routine,
        (before, session_before): &SavedSettings,
    ) -> Result<()> {
        let current = self.transaction().session_settings.clone();
        for (name, _) in &routine.settings {
            let value = if current.get(name) == session_before.get(name) {
                before.get(name)
            } else {
                current.get(name)
            };
            self.settings.set(name, value)?;
        }
        self.apply_zone_settings();
        Ok(())
    }

    /// Checks the settings of the functions that a statement has changed, and their new bodies unless `check_function_bodies` is off.
    pub(crate) fn check_function(&mut self, name: &str, before: &Catalog, checks_body: bool) -> Result<()> {
        let setting = self.settings.get("check_function_bodies").unwrap_or("on");
        let checks_body =
            checks_body && !["off", "false"].iter().any(|off| setting.eq_ignore_ascii_case(off));
        let catalog = self.transaction().catalog.clone();
        let routines =
            catalog.changed_objects(before).into_iter().filter_map(|object| catalog.routine(object.id()));
        for routine in
            routines.filter(|routine| routine.name == name && before.routine(routine.id) != Some(routine))
        {
            let settings = self.settings.clone();
            let checked = self
                .apply_function_settings(routine)
                .and_then(|()| if checks_body { self.check_body(routine, &catalog) } else { Ok(()) });
            self.settings = settings;
            self.apply_zone_settings();
            checked?;
        }
        Ok(())
    }

    fn check_body(&mut self, routine: &Arc<Routine>, catalog: &Arc<Catalog>) -> Result<()> {
        let environment = self.environment(catalog.clone());
        let (code, inputs) = (Code::new(routine, &environment)?, routine.parameter_types(catalog));
        let checked = match &code.body {
            Body::PlPgSql(program) => plpgsql::check_declarations(program, self, &environment),
            Body::Sql(_) if inputs.iter().any(|ty| ty.is_polymorphic()) => Ok(()),
            Body::Sql(statements) => {
                let mut activation = Activation::new(self, &code);
                let returns = activation.pass(&CallSignature::new(routine, &inputs, catalog)?, &[]);
                activation.check_sql(statements, returns, environment)
            }
        };
        checked.map_err(|error| error.in_function(&code.title))
    }

    /// The parameter types of a `CALL`, and its columns.
    pub(crate) async fn describe_call(
        &self,
        call: &ast::Call,
        params: Vec<Type>,
    ) -> Result<(Vec<Type>, Option<Vec<Field>>)> {
        let describe = |catalog| {
            let environment = self.environment(catalog);
            let binder = Binder::new(&environment, params.clone());
            let fields = fields_of(binder.procedure_call(call)?.0.types.returns.0);
            let params =
                binder.params.take().into_iter().map(|ty| if ty == Type::Unknown { Type::Text } else { ty });
            Ok((params.collect(), fields))
        };
        match describe(self.catalog(false).await?) {
            // Another node may have created it.
            Err(_) => describe(self.catalog(true).await?),
            described => described,
        }
    }

    pub(crate) async fn call_procedure(
        &mut self,
        call: &ast::Call,
        (types, params): (&[Type], &[Value]),
        environment: &Environment,
    ) -> Result<StatementResult> {
        let (call, _) = Binder::new(environment, types.to_vec()).with_variables().procedure_call(call)?;
        let mut args = Vec::with_capacity(call.args.len());
        for arg in &call.args {
            args.push(self.exec(environment, params).compute(arg, &[], &Arc::from([])).await?);
        }
        self.apply_side_effects(environment).await?;

        let (result, tag) =
            (self.invoke_directly(Invocation::Function(&call, &args), environment).await?, "CALL".to_owned());
        Ok(match (result, fields_of(call.types.returns.0)) {
            (Value::Record(row), Some(mut fields)) => {
                for (field, value) in fields.iter_mut().zip(row.iter()) {
                    field.ty = present_type(field.ty, value, &environment.catalog, self.require_open()?)?;
                }
                StatementResult::Rows {
                    fields: fields.into(),
                    rows: vec![row.to_vec()],
                    tag,
                    names: None,
                    taken: 0,
                }
            }
            _ => StatementResult::Done(tag),
        })
    }

    pub(crate) async fn run_block(
        &mut self,
        language: Option<&str>,
        body: &str,
        environment: &Environment,
    ) -> Result<StatementResult> {
        match language.map(str::to_lowercase).as_deref() {
            None | Some("plpgsql") => {}
            Some(name @ ("sql" | "c" | "internal")) => {
                return Err(SqlError::unsupported(format!("DO in the language {name}")));
            }
            Some(name) => {
                return Err(SqlError::new(
                    state::UNDEFINED_OBJECT,
                    format!("language \"{name}\" does not exist"),
                ));
            }
        }
        let (name, body) = ("inline_code_block".to_owned(), body.to_owned());
        let routine = Arc::new(Routine {
            name,
            body,
            language: Language::PlPgSql,
            returns: Type::Void.oid(),
            ..Routine::default()
        });
        let call = Binder::new(environment, Vec::new()).call_of(&routine, Vec::new())?;
        self.invoke_directly(Invocation::Function(&call, &[]), environment)
            .await
            .map(|_| StatementResult::Done("DO".to_owned()))
    }

    /// Runs a routine that no executor waits for.
    async fn invoke_directly(&mut self, invocation: Invocation<'_>, caller: &Environment) -> Result<Value> {
        self.transaction().store.has_several_statements();
        let outside = self.nesting.clone();
        let result = self.invoke(invocation, caller).await;
        self.nesting = outside;
        result
    }
}
