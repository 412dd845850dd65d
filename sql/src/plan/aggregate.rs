//! Calls of aggregates, and their result types.

use super::{Expr, SortKey};
use crate::error::{Result, SqlError, state};
use crate::types::Type;
use serde::{Deserialize, Serialize};

/// An aggregate as a statement calls it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Aggregate {
    /// Which.
    pub kind: AggregateKind,
    /// Its arguments; none for `count(*)`.
    pub args: Vec<Expr>,
    /// Equal rows count once.
    pub distinct: bool,
    /// Only rows count for which this holds.
    pub filter: Option<Box<Expr>>,
    /// In which order rows are taken.
    pub order: Vec<SortKey>,
    /// The type of its result.
    pub ty: Type,
}

/// The aggregates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum AggregateKind {
    /// `count(*)`
    CountRows,
    /// `count`
    Count,
    /// `sum`
    Sum,
    /// `avg`
    Average,
    /// `min`
    Min,
    /// `max`
    Max,
    /// `bool_and` and `every`
    All,
    /// `bool_or`
    Any,
    /// `string_agg`
    Join,
    /// `array_agg`
    Collect,
    /// `json_agg` and `jsonb_agg`
    JsonArray,
    /// `json_object_agg` and `jsonb_object_agg`
    JsonObject,
    /// `bit_and`
    BitAnd,
    /// `bit_or`
    BitOr,
    /// `var_pop` and the like
    Spread {
        /// Its square root.
        deviation: bool,
        /// Of a sample.
        sample: bool,
    },
    /// The value of any row, for columns that are the same in all of them.
    First,
    /// `grouping`: one where the group is not made by the expression in that place.
    Absent(u16),
    /// `percentile_disc`, and `percentile_cont`, which finds values between two.
    Percentile {
        /// It does.
        between: bool,
    },
    /// `mode`
    Mode,
}

impl AggregateKind {
    /// The aggregate of that name, and the type of its result for an argument of that type. None if there is none.
    pub fn named(name: &str, arg: Option<Type>) -> Option<Result<(Self, Type)>> {
        let element = arg.unwrap_or(Type::Unknown);
        let number =
            if matches!(element, Type::Float4 | Type::Float8) { Type::Float8 } else { Type::Numeric };
        let spread = |deviation, sample| (Self::Spread { deviation, sample }, number);
        let found = match name {
            "count" if arg.is_none() => (Self::CountRows, Type::Int8),
            "count" => (Self::Count, Type::Int8),
            "sum" => {
                let ty = match element {
                    Type::Int2 | Type::Int4 => Type::Int8,
                    Type::Int8 | Type::Numeric => Type::Numeric,
                    Type::Float4 | Type::Float8 | Type::Interval => element,
                    _ => return Some(Err(no_such(name, element))),
                };
                (Self::Sum, ty)
            }
            "avg" if element == Type::Interval => (Self::Average, Type::Interval),
            "avg" if !element.is_number() => return Some(Err(no_such(name, element))),
            "avg" => (Self::Average, number),
            "min" | "max" if matches!(element, Type::Json | Type::Jsonb | Type::Bool | Type::Uuid) => {
                return Some(Err(no_such(name, element)));
            }
            "min" => (Self::Min, element),
            "max" => (Self::Max, element),
            "bool_and" | "every" => (Self::All, Type::Bool),
            "bool_or" => (Self::Any, Type::Bool),
            "string_agg" => (Self::Join, if element == Type::Bytea { Type::Bytea } else { Type::Text }),
            "array_agg" => match if let Type::Array(_) = element { Some(element) } else { element.array() } {
                Some(array) => (Self::Collect, array),
                None => return Some(Err(no_such(name, element))),
            },
            "json_agg" => (Self::JsonArray, Type::Json),
            "jsonb_agg" => (Self::JsonArray, Type::Jsonb),
            "json_object_agg" => (Self::JsonObject, Type::Json),
            "jsonb_object_agg" => (Self::JsonObject, Type::Jsonb),
            "bit_and" if element.is_integer() => (Self::BitAnd, element),
            "bit_or" if element.is_integer() => (Self::BitOr, element),
            "var_pop" | "var_samp" | "variance" | "stddev_pop" | "stddev_samp" | "stddev"
                if !element.is_number() && element != Type::Unknown =>
            {
                return Some(Err(no_such(name, element)));
            }
            "var_pop" => spread(false, false),
            "var_samp" | "variance" => spread(false, true),
            "stddev_pop" => spread(true, false),
            "stddev_samp" | "stddev" => spread(true, true),
            _ => return None,
        };
        Some(Ok(found))
    }
}

impl Aggregate {
    /// Whether it can be made of parts: of what it has gathered of some rows, and of others.
    pub(crate) fn has_parts(&self) -> bool {
        use AggregateKind as Kind;
        match self.kind {
            // A part holds the plain sum of squares, which has too few digits as a floating-point number.
            Kind::Spread { .. } => self.ty != Type::Float8,
            Kind::CountRows | Kind::Count | Kind::Sum | Kind::Average | Kind::Min | Kind::Max => true,
            Kind::All | Kind::Any | Kind::BitAnd | Kind::BitOr | Kind::First => true,
            _ => false,
        }
    }
}

fn no_such(name: &str, ty: Type) -> SqlError {
    SqlError::new(state::UNDEFINED_FUNCTION, format!("function {name}({ty}) does not exist")).hint(
        "No function matches the given name and argument types. You might need to add explicit type casts.",
    )
}
