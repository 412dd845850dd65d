//! Converts values to the types of variables and results.

use crate::shown;
use crate::statement_result::Typed;
use trandb_sql_expr::functions::variables::Declared;
use trandb_sql_expr::functions::{CastKind, Environment, can_cast, cast};
use trandb_sql_planner::bind::Field;
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{OutputStyle, Value, natural_type};

/// The type of a query's rows.
pub(crate) fn record_of(fields: &[Field]) -> Result<Type> {
    match Type::collated_record(
        fields
            .iter()
            .map(|field| (field.name.clone(), field.ty, field.modifier, field.collation.unless_default())),
    ) {
        Type::Record => {
            Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, "too many or too complex row types"))
        }
        ty => Ok(ty),
    }
}

/// Derives the field types of a plain `record` from its value.
pub(crate) fn with_field_types((value, ty): Typed) -> Typed {
    let (Value::Record(fields), Type::Record) = (&value, ty) else { return (value, ty) };
    let ty = Type::record(
        fields
            .iter()
            .zip(1..)
            .map(|(field, number)| (format!("f{number}"), natural_type(field), Modifier::NONE)),
    );
    (value, ty)
}

/// Uses the assignment cast, or else the text form. A row is converted by position, and missing fields are NULL.
pub(crate) fn convert(typed: Typed, (to, modifier): Declared, environment: &Environment) -> Result<Value> {
    let (value, from) = with_field_types(typed);
    if from == to && modifier == Modifier::NONE || to == Type::Record && from.is_record() {
        return Ok(value);
    }
    let (value, from) = match (value, from.attributes().zip(to.attributes())) {
        (Value::Null, _) => (Value::Null, to),
        (Value::Record(values), Some((sources, targets))) => {
            let actual = values
                .iter()
                .cloned()
                .zip(sources.iter().map(|source| source.ty))
                .chain(std::iter::repeat((Value::Null, Type::Unknown)));
            let fields = targets
                .iter()
                .zip(actual)
                .map(|(target, actual)| convert(actual, (target.ty, target.modifier), environment));
            (Value::Record(fields.collect::<Result<_>>()?), to)
        }
        (value, _) if from == Type::Unknown => (value, Type::Text),
        (value, _)
            if to.is_text()
                && OutputStyle::current().affects(from)
                && environment.semantics().has_corrected_casts =>
        {
            (Value::text(shown(&value, from, Some(environment))), Type::Text)
        }
        (value, _) if can_cast(from, to).is_some_and(|kind| kind <= CastKind::Assignment) => (value, from),
        (value, _) => (Value::text(shown(&value, from, Some(environment))), Type::Text),
    };
    cast(value, from, to, modifier, false, Some(environment))
}

/// Fails unless a returned row has the fields of the expected row type.
pub(crate) fn check_structure(returned: Type, expected: Type, message: &str) -> Result<()> {
    let Some((actual, expected)) =
        returned.attributes().zip(expected.attributes()).filter(|_| returned != expected)
    else {
        return Ok(());
    };
    let fits = |actual: Type, expected: Type| actual.oid() == expected.oid() || actual == Type::Unknown;
    let detail =
        match actual.iter().zip(expected.iter()).position(|(actual, expected)| !fits(actual.ty, expected.ty))
        {
            Some(at) => format!(
                "Returned type {} does not match expected type {} in column {}.",
                actual[at].ty,
                expected[at].ty,
                at + 1
            ),
            None if actual.len() == expected.len() => return Ok(()),
            None => format!(
                "Number of returned columns ({}) does not match expected column count ({}).",
                actual.len(),
                expected.len()
            ),
        };
    Err(SqlError::new(state::DATATYPE_MISMATCH, message).detail(detail))
}
