//! Resolves type names and collations.

use crate::error::{Result, SqlError, state};
use crate::parse::ast::{QualifiedName, TypeName};
use crate::types::{Modifier, Type};

/// The most characters that a type can declare, as in PostgreSQL.
const LENGTH_MAX: i64 = 10_485_760;

/// PostgreSQL's types that are not implemented.
const UNSUPPORTED: &[&str] = &[
    "bit",
    "bit varying",
    "box",
    "cidr",
    "circle",
    "daterange",
    "inet",
    "int4range",
    "int8range",
    "line",
    "lseg",
    "macaddr",
    "money",
    "numrange",
    "path",
    "point",
    "polygon",
    "time with time zone",
    "timetz",
    "tsquery",
    "tsrange",
    "tstzrange",
    "tsvector",
    "varbit",
    "xml",
];

fn invalid(message: String) -> SqlError {
    SqlError::new(state::INVALID_PARAMETER_VALUE, message)
}

/// Resolves a type name. `look_up` searches the catalog.
pub(super) fn resolve(
    written: &TypeName,
    look_up: &dyn Fn(&QualifiedName) -> Option<Type>,
) -> Result<(Type, Modifier)> {
    let (element, modifier) = match (written.keyword(), &written.modifiers[..]) {
        (Some("float"), [1..=24]) => (Type::Float4, Modifier::NONE),
        (Some("float"), [] | [25..=53]) => (Type::Float8, Modifier::NONE),
        (Some("float"), _) => {
            return Err(invalid("precision for type float must be between 1 and 53 bits".to_owned()));
        }
        (Some("character"), []) => (Type::Char, Modifier::length(1)),
        _ => {
            let ty = named(written, look_up)?;
            (ty, modifier(ty, &written.modifiers)?)
        }
    };
    // The number of dimensions belongs to the value, so there are no arrays of arrays.
    let ty =
        if written.is_array && !matches!(element, Type::Array(_)) { element.array() } else { Some(element) };
    ty.map(|ty| (ty, modifier)).ok_or_else(|| SqlError::unsupported(format!("type {written}")))
}

fn named(written: &TypeName, look_up: &dyn Fn(&QualifiedName) -> Option<Type>) -> Result<Type> {
    let name = &written.name;
    let found = match written.keyword() {
        None if name.name() == "char" => Some(Type::OneChar),
        Some("dec") => Some(Type::Numeric),
        Some("double") => look_up(name).or(Some(Type::Float8)),
        keyword => keyword.and_then(Type::named).or_else(|| look_up(name)),
    };
    found.ok_or_else(|| match UNSUPPORTED.contains(&name.name()) {
        true => SqlError::unsupported(format!("type {}", name.name())),
        false => {
            SqlError::new(state::UNDEFINED_OBJECT, format!("type \"{}\" does not exist", super::dotted(name)))
                .at_offset(super::offset(name.span()))
        }
    })
}

fn modifier(ty: Type, numbers: &[i64]) -> Result<Modifier> {
    let name = if ty == Type::Varchar { "varchar" } else { "char" };
    match (ty, numbers) {
        (_, []) => Ok(Modifier::NONE),
        (Type::Varchar | Type::Char, &[length]) => match length {
            ..=0 => Err(invalid(format!("length for type {name} must be at least 1"))),
            1..=LENGTH_MAX => Ok(Modifier::length(length as u32)),
            _ => Err(invalid(format!("length for type {name} cannot exceed {LENGTH_MAX}"))),
        },
        (Type::Time | Type::Timestamp | Type::Timestamptz | Type::Interval, &[digits @ (0..)]) => {
            Ok(Modifier(digits.min(6) as i32))
        }
        (Type::Numeric, &[precision]) => numeric(precision, 0),
        (Type::Numeric, &[precision, scale]) => numeric(precision, scale),
        _ => Err(SqlError::new(
            state::SYNTAX_ERROR,
            format!("type modifier is not allowed for type \"{}\"", ty.catalog_name()),
        )),
    }
}

fn numeric(precision: i64, scale: i64) -> Result<Modifier> {
    if !(1..=1000).contains(&precision) {
        return Err(invalid(format!("NUMERIC precision {precision} must be between 1 and 1000")));
    }
    if !(-1000..=1000).contains(&scale) {
        return Err(invalid(format!("NUMERIC scale {scale} must be between -1000 and 1000")));
    }
    Ok(Modifier::digits(precision as u16, scale as i16))
}

/// Whether a collation or a locale sorts by code point, as all text does here.
pub(crate) fn is_bytewise(collation: &str) -> bool {
    matches!(collation, "default" | "C" | "POSIX" | "c" | "posix" | "ucs_basic" | "C.UTF-8" | "C.utf8")
}

pub(crate) fn check_collation(collation: &QualifiedName) -> Result<()> {
    if is_bytewise(collation.name()) {
        return Ok(());
    }
    let message = format!("collation \"{}\" for encoding \"UTF8\" does not exist", collation.name());
    Err(SqlError::new(state::UNDEFINED_OBJECT, message).hint("Text is sorted by the collation \"C\"."))
}
