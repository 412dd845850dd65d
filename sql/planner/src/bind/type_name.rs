//! Resolves type names.

use trandb_sql_catalog::definitions::Catalog;
use trandb_sql_expr::functions::invalid;
use trandb_sql_expr::functions::overload::array_type;
use trandb_sql_types::data_types::spatial::SpatialModifier;
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{QualifiedName, TypeName};
use trandb_sql_types::value::interval;
use trandb_sql_types::value::spatial::check_geodetic;

/// The most characters that a type can declare, as in PostgreSQL.
const LENGTH_MAX: i64 = 10_485_760;

/// Searches the catalog for a type or domain.
type LookUp<'a> = &'a dyn Fn(&QualifiedName) -> Option<(Type, Modifier)>;

/// Resolves a type name.
pub(super) fn resolve(
    written: &TypeName,
    catalog: &Catalog,
    look_up: LookUp<'_>,
) -> Result<(Type, Modifier)> {
    let (element, modifier) = match (written.keyword(), &written.modifiers[..]) {
        (_, numbers) if let Some(label) = &written.label => match named(written, look_up)? {
            (ty @ (Type::Geometry | Type::Geography), Modifier::NONE) => (ty, spatial(ty, label, numbers)?),
            _ => {
                return Err(SqlError::unsupported(format!(
                    "the modifier {label} of type {}",
                    written.name.name()
                )));
            }
        },
        (Some("float"), [1..=24]) => (Type::Float4, Modifier::NONE),
        (Some("float"), [] | [25..=53]) => (Type::Float8, Modifier::NONE),
        (Some("float"), _) => {
            return Err(invalid("precision for type float must be between 1 and 53 bits".to_owned()));
        }
        (Some("character"), []) => (Type::Char, Modifier::length(1)),
        (keyword, numbers) => match named(written, look_up)? {
            (Type::Bit, Modifier::NONE) if keyword.is_some() && numbers.is_empty() => {
                (Type::Bit, Modifier(1))
            }
            (Type::Interval, Modifier::NONE) if written.interval_fields.is_some() => {
                let precision = numbers.first().map(|digits| (*digits).clamp(0, 6) as u8);
                (Type::Interval, Modifier(interval::typmod(written.interval_fields.as_deref(), precision)))
            }
            (ty, Modifier::NONE) => (ty, modifier(ty, numbers)?),
            domain if numbers.is_empty() => domain,
            _ => return Err(takes_no_modifier(written.name.name())),
        },
    };
    match element {
        _ if !written.is_array => Ok((element, modifier)),
        Type::Array(_) if catalog.domain_of(modifier).is_some() => {
            Err(SqlError::unsupported("an array of a domain over an array"))
        }
        // The number of dimensions belongs to the value, so there are no arrays of arrays.
        Type::Array(_) => Ok((element, modifier)),
        _ => Ok((array_type(element)?, catalog.array_modifier(modifier))),
    }
}

fn takes_no_modifier(name: &str) -> SqlError {
    SqlError::new(state::SYNTAX_ERROR, format!("type modifier is not allowed for type \"{name}\""))
}

fn named(written: &TypeName, look_up: LookUp<'_>) -> Result<(Type, Modifier)> {
    let name = &written.name;
    let plain = |ty| Some((ty, Modifier::NONE));
    let found = match written.keyword() {
        None if name.name() == "char" => plain(Type::OneChar),
        Some("dec") => plain(Type::Numeric),
        // A user's enum can hide a type of a later release.
        keyword => {
            keyword.and_then(Type::named).filter(|ty| !ty.is_extended()).map_or_else(|| look_up(name), plain)
        }
    };
    found.ok_or_else(|| match Type::unsupported_named(name.name()).is_some() || name.name() == "raster" {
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
        (Type::Bit | Type::Varbit, &[length @ 1..=LENGTH_MAX]) => Ok(Modifier(length as i32)),
        (Type::Bit | Type::Varbit, _) => {
            Err(invalid(format!("length for type {ty} must be between 1 and {LENGTH_MAX}")))
        }
        (
            Type::Time | Type::Timetz | Type::Timestamp | Type::Timestamptz | Type::Interval,
            &[digits @ (0..)],
        ) => Ok(Modifier(digits.min(6) as i32)),
        (Type::Geometry | Type::Geography, [first, ..]) => {
            Err(invalid(format!("Invalid geometry type modifier: {first}")))
        }
        (Type::Numeric, &[precision]) => numeric(precision, 0),
        (Type::Numeric, &[precision, scale]) => numeric(precision, scale),
        _ => Err(takes_no_modifier(&ty.catalog_name())),
    }
}

fn spatial(ty: Type, kind: &str, numbers: &[i64]) -> Result<Modifier> {
    if numbers.len() > 1 {
        return Err(invalid(format!("type {ty} takes at most two modifiers")));
    }
    let parsed = SpatialModifier::parse(ty, kind, numbers.first().copied())?;
    if ty == Type::Geography {
        check_geodetic(parsed.srid)?;
    }
    Ok(parsed.pack())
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
