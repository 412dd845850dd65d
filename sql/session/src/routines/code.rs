//! Parsed bodies, and a session's cache of them.

use super::activation::PlanCache;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql_catalog::definitions::routines::{Language, Mode};
use trandb_sql_catalog::definitions::{ObjectId, Routine};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::routines::identity;
use trandb_sql_expr::functions::variables::{Declared, DeclaredCollation, VariableCollations, Variables};
use trandb_sql_expr::plan::{Expr, Kind};
use trandb_sql_planner::bind::{Binder, Scope};
use trandb_sql_types::budget::reserve;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::ast::QualifiedName;
use trandb_sql_types::parse::plpgsql::{self, Conflict, Header, Name, Program, Returns, Sql};

/// The source bytes of the bodies that a session caches. Beyond this the cache is emptied.
const CACHED_BYTES_MAX: usize = 1 << 20;

/// The least that a body counts for.
const ENTRY_BYTES: usize = 1 << 10;

/// The variables of a trigger function, in place of parameters.
pub(crate) const TRIGGER_VARIABLES: [&str; 12] = [
    "new",
    "old",
    "tg_name",
    "tg_when",
    "tg_level",
    "tg_op",
    "tg_relid",
    "tg_relname",
    "tg_table_name",
    "tg_table_schema",
    "tg_nargs",
    "tg_argv",
];

pub(crate) enum Body {
    Sql(Vec<Sql>),
    /// Its predefined variables are the parameters, `FOUND` and `$0`.
    PlPgSql(Box<Program>),
}

pub(crate) struct Code {
    pub(crate) routine: Arc<Routine>,
    /// Its name in the context of an error.
    pub(crate) title: Arc<str>,
    /// Of each parameter.
    pub(crate) modes: Vec<Mode>,
    pub(super) body: Body,
    pub(super) conflict: Conflict,
    collations: VariableCollations,
    pub(super) plans: PlanCache,
}

fn parse_sql(routine: &Routine) -> Result<Vec<Sql>> {
    let names: Vec<Name> = trandb_sql_expr::functions::variables::parameter_names(routine);
    let text = routine.statements();
    let statements = trandb_sql_types::parse::script_in(routine.dialect(), &text, &|_| false)?
        .statements
        .into_iter()
        .enumerate();
    let embed = |(id, (_, range)): (usize, (_, std::ops::Range<usize>))| {
        let text = text[range].trim_end_matches(';');
        let select = trandb_sql_types::parse::token::significant(text)
            .next()
            .filter(|first| first.text.eq_ignore_ascii_case("select"));
        let expr = select.and_then(|select| {
            trandb_sql_parser::expression(routine.dialect(), &text[select.range().end..]).ok()
        });
        Sql { id, text: text.to_owned(), expr: expr.map(Box::new), names: names.clone() }
    };
    Ok(statements.map(embed).collect())
}

fn parse_plpgsql(routine: &Routine) -> Result<Program> {
    let parameters = routine.all_parameters().into_iter().zip(1..);
    let mut variables: Vec<Vec<String>> =
        parameters.map(|(parameter, number)| vec![format!("${number}"), parameter.name]).collect();
    variables.iter_mut().for_each(|names| names.retain(|name| !name.is_empty()));
    let special = TRIGGER_VARIABLES.into_iter().filter(|_| routine.is_trigger()).chain(["found", "$0"]);
    variables.extend(special.map(|name| vec![name.to_owned()]));

    let returns = match routine.outputs().next() {
        _ if routine.is_procedure => Returns::Procedure,
        Some(_) => Returns::Outputs,
        None if routine.returns == Type::Void.oid() => Returns::Void,
        None => Returns::Value,
    };
    reserve(trandb_sql_parser::memory_needed(&routine.body))?;
    let header = Header {
        name: &routine.name,
        variables: &variables,
        returns,
        returns_set: routine.returns_set,
        dialect: routine.dialect(),
    };
    Ok(plpgsql::parse(&routine.body, &header)?)
}

fn default_conflict(routine: &Routine, environment: &Environment) -> Conflict {
    const SETTING: &str = "plpgsql.variable_conflict";
    let own = routine.settings.iter().find(|(name, _)| name == SETTING).map(|(_, value)| value.clone());
    match own.or_else(|| environment.setting(SETTING)).as_deref() {
        Some("use_variable") => Conflict::UseVariable,
        Some("use_column") => Conflict::UseColumn,
        _ => Conflict::Error,
    }
}

fn declared_collation(variables: &[plpgsql::Variable], slot: usize) -> Option<DeclaredCollation> {
    match (&variables[slot].collation, &variables[slot].ty) {
        (Some(name), _) => Some(DeclaredCollation::Named(name.clone())),
        (None, plpgsql::VariableType::OfColumn(name)) => {
            Some(DeclaredCollation::OfColumn(QualifiedName::clone(name)))
        }
        (None, plpgsql::VariableType::OfVariable(other)) => declared_collation(variables, *other),
        _ => None,
    }
}

impl Code {
    pub(super) fn new(routine: &Arc<Routine>, environment: &Environment) -> Result<Self> {
        let title = match routine.language {
            Language::PlPgSql if routine.is_anonymous() => format!("PL/pgSQL function {}", routine.name),
            Language::PlPgSql => format!("PL/pgSQL function {}", identity(routine, environment)),
            _ => format!("SQL function \"{}\"", routine.name),
        };
        let located = |error: SqlError| error.in_function(&format!("compilation of {title}"));
        let (conflict, body) = if routine.language == Language::PlPgSql {
            let program = Box::new(parse_plpgsql(routine).map_err(located)?);
            (
                program.variable_conflict.unwrap_or_else(|| default_conflict(routine, environment)),
                Body::PlPgSql(program),
            )
        } else {
            (Conflict::UseColumn, Body::Sql(parse_sql(routine).map_err(located)?))
        };
        let variables = if let Body::PlPgSql(program) = &body { &program.variables[..] } else { &[] };
        let declared = (0..variables.len())
            .filter_map(|slot| Some((slot, declared_collation(variables, slot)?)))
            .collect();
        let modes = routine.all_parameters().iter().map(|parameter| parameter.mode).collect();
        Ok(Self {
            routine: routine.clone(),
            title: title.into(),
            modes,
            body,
            conflict,
            collations: VariableCollations { input: None, declared },
            plans: PlanCache::default(),
        })
    }

    /// Binds an expression that needs no statement. None for any other, and after an error, which the statement reports.
    pub(super) fn bind_expression(
        &self,
        sql: &Sql,
        types: &[Declared],
        environment: &Environment,
    ) -> Option<Expr> {
        let variables = self.variables(sql, types);
        let binder = Binder::new(environment, Vec::new()).seeing(&variables);
        let bound = binder.expr(sql.expr.as_deref()?, &Scope::default()).ok()?;
        let is_query = bound.any(&mut |part| {
            part.subplan().is_some()
                || matches!(part.kind, Kind::Rows(_) | Kind::Aggregate(_) | Kind::Window(_))
        });
        // A statement with a literal such as `'now'` is planned for each execution.
        (!is_query && !binder.body.reads_clock.get()).then_some(bound)
    }

    /// The variables that an embedded text sees, given the type of each slot.
    pub(super) fn variables(&self, sql: &Sql, types: &[Declared]) -> Variables {
        let names = sql.names.iter().map(|name| (name.clone(), types[name.slot])).collect();
        Variables {
            names,
            conflict: self.conflict,
            constants: None,
            collations: self.collations.clone(),
            is_stored: self.routine.has_standard_body(),
            has_release_names: self.routine.has_release_names(),
            dialect: self.routine.dialect(),
        }
    }
}

#[derive(Default)]
pub(crate) struct CodeCache {
    /// A body is bound once for each collation of its arguments.
    by_id: BTreeMap<(ObjectId, Option<ObjectId>), Arc<Code>>,
    bytes: usize,
}

impl CodeCache {
    pub(super) fn get(
        &mut self,
        routine: &Arc<Routine>,
        collation: Option<ObjectId>,
        environment: &Environment,
    ) -> Result<Arc<Code>> {
        if let Some(code) =
            self.by_id.get(&(routine.id, collation)).filter(|code| Arc::ptr_eq(&code.routine, routine))
        {
            return Ok(code.clone());
        }
        let mut code = Code::new(routine, environment)?;
        code.collations.input = collation;
        let code = Arc::new(code);
        if !routine.is_anonymous() {
            if self.bytes > CACHED_BYTES_MAX {
                *self = Self::default();
            }
            self.bytes += routine.body.len().max(ENTRY_BYTES);
            self.by_id.insert((routine.id, collation), code.clone());
        }
        Ok(code)
    }
}
