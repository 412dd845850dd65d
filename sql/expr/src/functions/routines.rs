//! The signatures and definitions of user-defined functions.

use super::names::type_name;
use super::overload::Polymorphic;
use super::text::quote_name;
use super::variables::Declared;
use super::{Environment, Function, f, int_at, stable};
use trandb_sql_catalog::definitions::routines::{Language, Mode, Parameter};
use trandb_sql_catalog::definitions::{Catalog, ObjectId, Routine, Volatility};
use trandb_sql_types::data_types::Modifier;
use trandb_sql_types::data_types::Type::{self, Bool, Int4, Oid, Text};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;

/// The actual types of a call.
#[derive(Debug, Clone, PartialEq)]
pub struct CallSignature {
    /// The collation of the arguments, unless it is the default or indeterminate.
    pub collation: Option<ObjectId>,
    /// Of the input and output parameters.
    pub parameters: Vec<Declared>,
    /// Of the result, or of each element of a set.
    pub returns: Declared,
}

pub fn declared_type(oid: u32, catalog: &Catalog) -> Result<Declared> {
    let missing = || SqlError::new(state::UNDEFINED_OBJECT, format!("type with OID {oid} does not exist"));
    catalog.declared_type(oid).ok_or_else(missing)
}

impl CallSignature {
    /// For arguments of these types, one for each input parameter.
    pub fn new(routine: &Routine, args: &[Type], catalog: &Catalog) -> Result<Self> {
        let mut signature =
            Self::resolve(routine, &Polymorphic::bind(&routine.parameter_types(catalog), args)?, catalog)?;
        let parameters = routine.all_parameters().into_iter().zip(&mut signature.parameters);
        for ((_, (ty, _)), arg) in parameters.filter(|(parameter, _)| parameter.mode.is_input()).zip(args) {
            if *ty == Type::Record && arg.is_record() {
                *ty = *arg;
            }
        }
        Ok(signature)
    }

    fn resolve(routine: &Routine, polymorphic: &Polymorphic, catalog: &Catalog) -> Result<Self> {
        let actual = |oid| {
            let (ty, modifier) = declared_type(oid, catalog)?;
            polymorphic.concrete(ty).map(|ty| (ty, modifier))
        };
        let (mut parameters, mut outputs) = (Vec::new(), Vec::new());
        for Parameter { name, ty, mode, .. } in routine.all_parameters() {
            let (ty, modifier) = actual(ty)?;
            parameters.push((ty, modifier));
            if mode.is_output() {
                outputs.push((
                    if name.is_empty() { format!("column{}", outputs.len() + 1) } else { name },
                    ty,
                    modifier,
                ));
            }
        }
        let returns = if routine.returns_row_of_outputs() {
            (Type::record(outputs), Modifier::NONE)
        } else {
            actual(routine.returns)?
        };
        Ok(Self { collation: None, parameters, returns })
    }
}

fn describe(
    args: &[Value],
    environment: &Environment,
    text: impl Fn(&Routine, &Environment) -> Option<String>,
) -> Result<Value> {
    let routine = super::built_in::any_routine(int_at(args, 0) as u32, environment);
    Ok(routine.and_then(|routine| text(routine, environment)).map_or(Value::Null, Value::text))
}

fn name_of_type(oid: u32, environment: &Environment) -> String {
    let (ty, modifier) = environment.catalog.declared_type(oid).unwrap_or((Type::Unknown, Modifier::NONE));
    type_name(ty, modifier, &environment.catalog, &environment.path)
}

/// A function's name with its input types, as in the context of an error.
pub fn identity(routine: &Routine, environment: &Environment) -> String {
    let types: Vec<String> =
        routine.parameters.iter().map(|(_, ty)| name_of_type(*ty, environment)).collect();
    format!("{}({})", quote_name(&routine.name), types.join(","))
}

fn name_and_type(parameter: &Parameter, environment: &Environment) -> String {
    let ty = name_of_type(parameter.ty, environment);
    if parameter.name.is_empty() { ty } else { format!("{} {ty}", quote_name(&parameter.name)) }
}

pub fn default_of(parameter: &Parameter, environment: &Environment) -> Option<String> {
    let text = super::system::typed_default(
        parameter.default.clone()?,
        environment.catalog.type_of(parameter.ty)?,
        environment,
    );
    Some(environment.shown_expression(&text, None, false))
}

fn parameter_list(routine: &Routine, with_defaults: bool, environment: &Environment) -> String {
    let shown = |parameter: &Parameter| {
        let mode = match parameter.mode {
            Mode::In if routine.is_procedure => "IN ",
            Mode::In => "",
            Mode::Out => "OUT ",
            Mode::InOut => "INOUT ",
            Mode::Variadic => "VARIADIC ",
            Mode::Table => return None,
        };
        let default = default_of(parameter, environment)
            .filter(|_| with_defaults)
            .map(|text| format!(" DEFAULT {text}"));
        Some(format!("{mode}{}{}", name_and_type(parameter, environment), default.unwrap_or_default()))
    };
    routine.all_parameters().iter().filter_map(shown).collect::<Vec<_>>().join(", ")
}

fn result(routine: &Routine, environment: &Environment) -> Option<String> {
    let columns = routine.outputs().filter(|output| output.mode == Mode::Table);
    let columns: Vec<String> = columns.map(|column| name_and_type(column, environment)).collect();
    if !columns.is_empty() {
        return Some(format!("TABLE({})", columns.join(", ")));
    }
    let set = if routine.returns_set { "SETOF " } else { "" };
    (!routine.is_procedure).then(|| format!("{set}{}", name_of_type(routine.returns, environment)))
}

/// The body of a routine, if it is not a string.
pub fn standard_body(routine: &Routine, environment: &Environment) -> Option<String> {
    let body = || {
        environment
            .introspection
            .map_or_else(|| routine.body.clone(), |layer| layer.shown_body(routine, environment))
    };
    match routine.language {
        Language::SqlReturn => Some(format!("RETURN {}", body())),
        Language::SqlAtomic => Some(format!("BEGIN ATOMIC\n{}END", body())),
        Language::Sql | Language::PlPgSql => None,
    }
}

fn options(routine: &Routine) -> String {
    let flags = [
        (routine.volatility == Volatility::Immutable, " IMMUTABLE"),
        (routine.volatility == Volatility::Stable, " STABLE"),
        (routine.parallel == "safe", " PARALLEL SAFE"),
        (routine.parallel == "restricted", " PARALLEL RESTRICTED"),
        (routine.is_strict, " STRICT"),
        (routine.is_security_definer, " SECURITY DEFINER"),
        (routine.is_leakproof, " LEAKPROOF"),
    ];
    let mut options: String = flags.into_iter().filter_map(|(is_set, text)| is_set.then_some(text)).collect();
    options.extend(routine.cost.map(|cost| format!(" COST {cost}")));
    options.extend(routine.rows.map(|rows| format!(" ROWS {rows}")));
    if !options.is_empty() {
        options.push('\n');
    }

    let quoted = |value: &str| format!("'{}'", value.replace('\'', "''"));
    options.extend(routine.settings.iter().map(|(name, value)| {
        let value = match &**name {
            "search_path" => value
                .split(',')
                .map(|schema| quoted(schema.trim().trim_matches('"')))
                .collect::<Vec<_>>()
                .join(", "),
            _ => quoted(value),
        };
        format!(" SET {} TO {value}\n", quote_name(name))
    }));
    options
}

fn create_statement(routine: &Routine, environment: &Environment) -> Option<String> {
    let mut tag = format!("${}", routine.kind_name());
    while routine.body.contains(&tag) {
        tag.push('x');
    }
    Some(format!(
        "CREATE OR REPLACE {} {}.{}({})\n{} LANGUAGE {}\n{}{}\n",
        routine.kind_name().to_uppercase(),
        quote_name(&environment.catalog.schema_name(routine.schema)),
        quote_name(&routine.name),
        parameter_list(routine, true, environment),
        result(routine, environment).map(|result| format!(" RETURNS {result}\n")).unwrap_or_default(),
        routine.language_name(),
        options(routine),
        standard_body(routine, environment).unwrap_or_else(|| format!("AS {tag}${}{tag}$", routine.body)),
    ))
}

fn is_visible(args: &[Value], environment: &Environment) -> Result<Value> {
    let Environment { catalog, path, .. } = environment;
    let Some(routine) = super::built_in::any_routine(int_at(args, 0) as u32, environment) else {
        return Ok(Value::Null);
    };
    let name = trandb_sql_catalog::definitions::Name { schema: None, name: routine.name.clone() };
    Ok(Value::Bool(match routine.is_built_in() {
        true => catalog.schemas_of(&name, path).contains(&routine.schema),
        false => catalog.routines(&name, path).iter().any(|visible| visible.id == routine.id),
    }))
}

/// A number for the transaction: its start time in microseconds, then ten bits of its session's process ID that tell concurrent sessions
/// apart. These bits also depend on the high bits of the time, so that the low 32 bits, which rows store as `xmin`, repeat no more often
/// than random ones.
pub fn transaction_id(environment: &Environment) -> i64 {
    environment.now << 10 | (i64::from(environment.connection) + (environment.now >> 22)).rem_euclid(1021)
}

pub(super) const FUNCTIONS: &[Function] = &[
    f("pg_function_is_visible", &[Oid], Bool, is_visible),
    f("pg_get_functiondef", &[Oid], Text, |args, environment| describe(args, environment, create_statement)),
    f("pg_get_function_result", &[Oid], Text, |args, environment| describe(args, environment, result)),
    f("pg_get_function_sqlbody", &[Oid], Text, |args, environment| {
        describe(args, environment, standard_body)
    }),
    f("pg_get_function_arguments", &[Oid], Text, |args, environment| {
        describe(args, environment, |routine, _| Some(parameter_list(routine, true, environment)))
    }),
    f("pg_get_function_identity_arguments", &[Oid], Text, |args, environment| {
        describe(args, environment, |routine, _| Some(parameter_list(routine, false, environment)))
    }),
    f("pg_get_function_arg_default", &[Oid, Int4], Text, |args, environment| {
        describe(args, environment, |routine, _| {
            default_of(routine.declared.get(usize::try_from(int_at(args, 1) - 1).ok()?)?, environment)
        })
    }),
    stable(f("pg_trigger_depth", &[], Int4, |_, environment| {
        Ok(Value::Int(environment.frame.trigger_depth))
    })),
];
