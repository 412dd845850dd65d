//! Which casts exist.

use crate::functions::{bits, geometry, hstore, money, network, time};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

/// The contexts in which a cast is applied automatically.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CastKind {
    /// Everywhere.
    Implicit,
    /// In assignments to a column.
    Assignment,
    /// Never: the cast must be explicit.
    Explicit,
}

/// Each numeric type can hold the values of the types before it.
const NUMBERS: [Type; 6] = [Type::Int2, Type::Int4, Type::Int8, Type::Numeric, Type::Float4, Type::Float8];

/// The kind of the cast between two types, if there is one.
pub fn can_cast(from: Type, to: Type) -> Option<CastKind> {
    use CastKind::{Assignment, Explicit, Implicit};
    if from == to || from == Type::Unknown {
        return Some(Implicit);
    }
    let place = |ty| NUMBERS.iter().position(|number| *number == ty);
    if let (Some(from), Some(to)) = (place(from), place(to)) {
        return Some(if from < to { Implicit } else { Assignment });
    }
    Some(match (from, to) {
        _ if let Some(cast) = registered(from, to) => cast.kind,
        (Type::Array(from), Type::Array(to)) => can_cast(*from, *to)?,
        (Type::Name | Type::Varchar | Type::Char | Type::Text, Type::Text | Type::Varchar | Type::Char) => {
            Implicit
        }
        (Type::Text | Type::Varchar | Type::Char, Type::Name) => Implicit,
        (Type::OneChar, Type::Text) => Implicit,
        (from, Type::Text) if from.is_catalog_text() => Implicit,
        (Type::Text | Type::Varchar | Type::Char, Type::Regclass) => Implicit,
        (Type::Text | Type::Varchar | Type::Char, Type::OneChar) => Assignment,
        (Type::Date, Type::Timestamp | Type::Timestamptz) | (Type::Timestamp, Type::Timestamptz) => Implicit,
        (Type::Time, Type::Interval) => Implicit,
        (Type::Timestamptz, Type::Timestamp | Type::Date | Type::Time)
        | (Type::Timestamp, Type::Date | Type::Time) => Assignment,
        (Type::Interval, Type::Time) => Assignment,
        // Refreshes a stored materialized view in which `relfrozenxid` is an `oid`.
        (Type::Xid, Type::Oid) => Assignment,
        (from, to) if from.is_object_number() && to.is_object_number() => Implicit,
        (from, to) if from.is_integer() && to.is_object_number() => Implicit,
        (from, Type::Int8 | Type::Int4) if from.is_object_number() => Assignment,
        (Type::Int2Vector | Type::OidVector, Type::Array(to)) => can_cast(from.element()?, *to)?,
        (Type::Json, Type::Jsonb) | (Type::Jsonb, Type::Json) => Assignment,
        (Type::Bool, Type::Int4) | (Type::Int4, Type::Bool) => Explicit,
        (Type::Jsonb, Type::Bool) => Explicit,
        (Type::Jsonb, to) if to.is_number() => Explicit,
        (Type::Citext, Type::Text | Type::Varchar) => Implicit,
        (Type::Int4 | Type::Int8, Type::Bit) | (Type::Xid8 | Type::Int4, Type::Xid) => Explicit,
        (Type::Range(from), Type::Multirange(to)) if from == to => Explicit,
        _ if from.is_record() && to.is_record() => record_cast(from, to)?,
        (_, Type::Record) => return None,
        (_, to) if to.is_text() || to == Type::Citext => Assignment,
        (from, _) if from.is_text() || from == Type::Citext => Explicit,
        _ => return None,
    })
}

/// A cast that is defined beside the functions of its type.
pub(crate) struct Cast {
    pub from: Type,
    pub to: Type,
    pub kind: CastKind,
    pub run: fn(&Value) -> Result<Value>,
}

pub(super) fn registered(from: Type, to: Type) -> Option<&'static Cast> {
    if from.is_number() && to.is_number() {
        return None;
    }
    let spatial = if from.is_spatial() || to.is_spatial() { geometry::CASTS } else { &[] };
    [spatial, time::CASTS, bits::CASTS, network::CASTS, money::CASTS, hstore::CASTS]
        .into_iter()
        .flatten()
        .find(|cast| cast.from == from && cast.to == to)
}

/// Records are cast field by field.
fn record_cast(from: Type, to: Type) -> Option<CastKind> {
    let (Some(sources), Some(targets)) = (from.attributes(), to.attributes()) else {
        return Some(CastKind::Implicit);
    };
    let fits = sources.len() == targets.len()
        && sources.iter().zip(targets.iter()).all(|(from, to)| can_cast(from.ty, to.ty).is_some());
    fits.then_some(if from.is_anonymous_record() { CastKind::Implicit } else { CastKind::Assignment })
}

pub(crate) fn is_implicit(from: Type, to: Type) -> bool {
    can_cast(from, to) == Some(CastKind::Implicit)
}

/// The type that values of two types share in `UNION`, `CASE` and the like. If each can become the other, it is the first.
pub fn common_type(first: Type, second: Type) -> Option<Type> {
    match (first, second) {
        _ if first == second => Some(first),
        (Type::Array(first), Type::Array(second)) => common_type(*first, *second)?.array(),
        _ if first.is_anonymous_record() && second.is_anonymous_record() => {
            Some(common_record(first, second).unwrap_or(Type::Record))
        }
        _ if is_implicit(second, first) => Some(first),
        _ if is_implicit(first, second) => Some(second),
        _ => (first.is_record() && second.is_record()).then_some(Type::Record),
    }
}

fn common_record(first: Type, second: Type) -> Option<Type> {
    let (first, second) =
        first.attributes().zip(second.attributes()).filter(|(first, second)| first.len() == second.len())?;
    // A plain `record` would lose the collations.
    let has_collations = first.iter().chain(second.iter()).any(|field| field.collation.is_some());
    let fields = first.iter().zip(second.iter()).map(|(first, second)| {
        Some((
            first.name.clone(),
            common_type(first.ty, second.ty).filter(|_| has_collations || first.name == second.name)?,
            Modifier::NONE,
            first.collation.or(second.collation),
        ))
    });
    fields.collect::<Option<Vec<_>>>().map(Type::collated_record)
}
