//! Checks the parameters and the result type of a new function.

use trandb_sql_catalog::definitions::Routine;
use trandb_sql_catalog::definitions::routines::{Language, Mode, Parameter};
use trandb_sql_expr::functions::routines::declared_type;
use trandb_sql_expr::functions::{CastKind, Environment};
use trandb_sql_expr::plan::Kind;
use trandb_sql_planner::bind::routines::{mode_of, variadic_element};
use trandb_sql_planner::bind::{Binder, Scope, kept_default};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, CreateFunction};

/// As in PostgreSQL.
const PARAMETERS_MAX: usize = 100;

pub(super) fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(state::INVALID_FUNCTION_DEFINITION, message)
}

fn stored_default(default: &ast::Expr, oid: u32, environment: &Environment) -> Result<String> {
    let (binder, (ty, modifier)) =
        (Binder::new(environment, Vec::new()), declared_type(oid, &environment.catalog)?);
    let bound = binder.expr(default, &Scope::default())?;
    if bound.any(&mut |part| {
        part.subplan().is_some()
            || matches!(part.kind, Kind::Rows(_) | Kind::Aggregate(_) | Kind::Window(_) | Kind::Param(_))
    }) {
        return Err(SqlError::unsupported(
            "a subquery, aggregate, set or parameter in the default of a parameter",
        ));
    }
    let ty = if ty.is_polymorphic() {
        bound.ty
    } else {
        binder.coerce(bound, ty, modifier, CastKind::Assignment)?.ty
    };
    kept_default(default, ty, environment)
}

fn check_parameter(new: &Parameter, earlier: &[Parameter], is_procedure: bool) -> Result<()> {
    let is_passed = new.mode.is_input() || is_procedure;
    let clashes = |other: &Parameter| {
        other.name == new.name
            && (other.mode.is_input() && new.mode.is_input()
                || other.mode.is_output() && new.mode.is_output())
    };
    if !new.name.is_empty() && earlier.iter().any(clashes) {
        return Err(invalid(format!("parameter name \"{}\" used more than once", new.name)));
    }
    if is_passed && earlier.iter().any(|other| other.mode == Mode::Variadic) {
        return Err(invalid("VARIADIC parameter must be the last input parameter"));
    }
    if new.mode == Mode::Table && earlier.iter().any(|other| matches!(other.mode, Mode::Out | Mode::InOut)) {
        return Err(SqlError::new(
            state::SYNTAX_ERROR,
            "OUT and INOUT arguments aren't allowed in TABLE functions",
        ));
    }
    match new.default {
        Some(_) if !new.mode.is_input() => Err(invalid("only input parameters can have default values")),
        None if is_passed && earlier.iter().any(|other| other.default.is_some()) => {
            Err(invalid("input parameters after one with a default value must also have defaults"))
        }
        _ => Ok(()),
    }
}

fn parameters(create: &CreateFunction, binder: &Binder<'_>) -> Result<Vec<Parameter>> {
    if create.parameters.iter().filter(|parameter| mode_of(parameter.mode).is_input()).count()
        > PARAMETERS_MAX
    {
        return Err(SqlError::new(
            state::TOO_MANY_ARGUMENTS,
            format!("functions cannot have more than {PARAMETERS_MAX} arguments"),
        ));
    }
    let mut parameters = Vec::new();
    for ast::Parameter { mode, name, ty, default } in &create.parameters {
        trandb_sql_types::budget::spend(parameters.len())?;
        let (mode, ty) = (mode_of(*mode), binder.parameter_type(ty)?);
        if mode == Mode::Variadic
            && binder.environment.catalog.type_of(ty).and_then(variadic_element).is_none()
        {
            return Err(invalid("VARIADIC parameter must be an array"));
        }
        let default =
            default.as_ref().map(|default| stored_default(default, ty, binder.environment)).transpose()?;
        let parameter = Parameter {
            name: name.as_ref().map(|name| name.name.clone()).unwrap_or_default(),
            ty,
            mode,
            default,
        };
        check_parameter(&parameter, &parameters, create.is_procedure)?;
        parameters.push(parameter);
    }
    Ok(parameters)
}

/// Whether the actual type of a polymorphic input determines that of a polymorphic output.
fn determines(input: Type, output: Type) -> bool {
    let family = |ty| match ty {
        Type::AnyRange | Type::AnyMultirange => (Type::AnyElement, true),
        Type::AnyCompatibleRange | Type::AnyCompatibleMultirange => (Type::AnyCompatible, true),
        Type::AnyCompatible | Type::AnyCompatibleArray | Type::AnyCompatibleNonArray => {
            (Type::AnyCompatible, false)
        }
        _ => (Type::AnyElement, false),
    };
    let ((given, gives_range), (needed, needs_range)) = (family(input), family(output));
    input.is_polymorphic() && given == needed && (gives_range || !needs_range)
}

fn check_pseudo_types(routine: &Routine, environment: &Environment) -> Result<()> {
    let (catalog, is_sql) = (&environment.catalog, routine.language != Language::PlPgSql);
    let (inputs, returns) = (routine.parameter_types(catalog), routine.result_type(catalog));
    let mut outputs = routine.outputs().filter_map(|output| catalog.type_of(output.ty)).chain([returns]);
    if outputs.any(|output| output.is_polymorphic() && !inputs.iter().any(|input| determines(*input, output)))
    {
        return Err(invalid("cannot determine result data type"));
    }

    let is_refused = |ty: Type| ty.is_pseudo() && !ty.is_polymorphic() && (is_sql || ty != Type::Record);
    let refusal = |what: String| match is_sql {
        true => invalid(format!("SQL functions cannot {what}")),
        false => SqlError::new(state::FEATURE_NOT_SUPPORTED, format!("PL/pgSQL functions cannot {what}")),
    };
    if let Some(ty) = inputs.iter().find(|ty| is_refused(**ty)) {
        return Err(refusal(format!("accept type {ty}")));
    }
    if routine.has_standard_body() && inputs.iter().any(|ty| ty.is_polymorphic()) {
        return Err(invalid("SQL function with unquoted function body cannot have polymorphic arguments"));
    }
    match returns {
        Type::Trigger if !routine.all_parameters().is_empty() => {
            Err(invalid("trigger functions cannot have declared arguments"))
        }
        Type::Trigger if !is_sql && !routine.returns_set => Ok(()),
        Type::Void | Type::Record => Ok(()),
        ty if is_refused(ty) => Err(refusal(format!("return type {ty}"))),
        _ => Ok(()),
    }
}

pub(super) fn set_signature(
    routine: &mut Routine,
    create: &CreateFunction,
    environment: &Environment,
) -> Result<()> {
    let binder = Binder::new(environment, Vec::new());
    let all = parameters(create, &binder)?;
    routine.parameters = all
        .iter()
        .filter(|parameter| parameter.mode.is_input())
        .map(|input| (input.name.clone(), input.ty))
        .collect();
    if all != routine.all_parameters() {
        routine.declared = all;
    }

    let implied = match routine.returns_row_of_outputs() {
        true => Some(Type::Record.oid()),
        false => routine
            .outputs()
            .next()
            .map(|output| output.ty)
            .or(routine.is_procedure.then(|| Type::Void.oid())),
    };
    let written = create.returns.as_ref().map(|ty| binder.parameter_type(ty)).transpose()?;
    routine.returns = implied.or(written).ok_or_else(|| invalid("function result type must be specified"))?;
    if written.is_some_and(|written| written != routine.returns) {
        let ty = routine.result_type(&environment.catalog);
        return Err(invalid(format!("function result type must be {ty} because of OUT parameters")));
    }
    check_pseudo_types(routine, environment)
}

/// Refuses a replacement that would break callers.
pub(super) fn check_replacement(old: &Routine, new: &Routine) -> Result<()> {
    if old.kind_name() != new.kind_name() {
        return Err(SqlError::new(state::WRONG_OBJECT_TYPE, "cannot change routine kind"));
    }
    let result = |routine: &Routine| {
        let columns = routine.outputs().filter(|_| routine.returns_row_of_outputs());
        (
            routine.returns,
            routine.returns_set,
            columns.map(|column| (column.name.clone(), column.ty)).collect::<Vec<_>>(),
        )
    };
    if result(old) != result(new) {
        return Err(invalid("cannot change return type of existing function"));
    }
    let defaults =
        |routine: &Routine| routine.declared.iter().filter(|parameter| parameter.default.is_some()).count();
    if defaults(new) < defaults(old) {
        return Err(invalid("cannot remove parameter defaults from existing function"));
    }
    let mut names = old.parameters.iter().zip(&new.parameters).map(|((old, _), (new, _))| (old, new));
    match names.find(|(old, new)| !old.is_empty() && old != new) {
        Some((old, _)) => Err(invalid(format!("cannot change name of input parameter \"{old}\""))),
        None => Ok(()),
    }
}
