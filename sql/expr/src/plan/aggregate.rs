//! Calls of aggregates, and their result types.

use super::{Expr, SortKey};
use serde::{Deserialize, Serialize};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};

/// A call of an aggregate.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Aggregate {
    /// The function.
    pub kind: AggregateKind,
    /// Its arguments; none for `count(*)`.
    pub args: Vec<Expr>,
    /// Duplicate inputs are removed.
    pub distinct: bool,
    /// The `FILTER` condition.
    pub filter: Option<Box<Expr>>,
    /// The order of the inputs.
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
        /// The standard deviation instead of the variance.
        deviation: bool,
        /// The sample statistic instead of the population statistic.
        sample: bool,
    },
    /// The value of any row, for columns that are the same in all of them.
    First,
    /// `grouping`: 1 if the grouping set omits the expression at this position.
    Absent(u16),
    /// `percentile_disc` and `percentile_cont`.
    Percentile {
        /// Interpolates between two values, for `percentile_cont`.
        between: bool,
    },
    /// `mode`
    Mode,
    /// `bit_xor`
    BitXor,
    /// A statistic of two variables.
    Statistic(Statistic),
    /// The rank that a further row would have.
    Hypothetical(Ranking),
    /// `first` and `last`: the value beside the least or the greatest time.
    ByTime {
        /// `last`
        latest: bool,
    },
}

/// The statistics of two variables.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Statistic {
    /// `regr_count`
    Count,
    /// `regr_sxx`
    Sxx,
    /// `regr_syy`
    Syy,
    /// `regr_sxy`
    Sxy,
    /// `regr_avgx`
    AverageX,
    /// `regr_avgy`
    AverageY,
    /// `regr_r2`
    R2,
    /// `regr_slope`
    Slope,
    /// `regr_intercept`
    Intercept,
    /// `covar_pop`
    PopulationCovariance,
    /// `covar_samp`
    SampleCovariance,
    /// `corr`
    Correlation,
}

/// The hypothetical-set aggregates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ranking {
    /// `rank`
    Rank,
    /// `dense_rank`
    DenseRank,
    /// `percent_rank`
    PercentRank,
    /// `cume_dist`
    CumeDist,
}

impl Ranking {
    pub fn named(name: &str) -> Option<(Self, Type)> {
        Some(match name {
            "rank" => (Self::Rank, Type::Int8),
            "dense_rank" => (Self::DenseRank, Type::Int8),
            "percent_rank" => (Self::PercentRank, Type::Float8),
            "cume_dist" => (Self::CumeDist, Type::Float8),
            _ => return None,
        })
    }
}

/// An aggregate that applies a transition function to its inputs, after all of them are collected.
#[derive(Debug, Clone, PartialEq)]
pub struct Fold {
    /// An array with a record of arguments for each input, and the initial state.
    pub args: Vec<Expr>,
    /// The next state. Its row is the state, followed by the arguments.
    pub step: Box<Expr>,
    /// Inputs with a NULL are skipped, and the first other one replaces an initial state of NULL.
    pub is_strict: bool,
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
                    Type::Float4 | Type::Float8 | Type::Interval | Type::Money => element,
                    _ => return Some(Err(no_such_function(name, &[element]))),
                };
                (Self::Sum, ty)
            }
            "avg" if element == Type::Interval => (Self::Average, Type::Interval),
            "avg" if !element.is_number() => return Some(Err(no_such_function(name, &[element]))),
            "avg" => (Self::Average, number),
            "min" | "max" if matches!(element, Type::Json | Type::Jsonb | Type::Bool | Type::Uuid) => {
                return Some(Err(no_such_function(name, &[element])));
            }
            "min" => (Self::Min, element),
            "max" => (Self::Max, element),
            "bool_and" | "every" => (Self::All, Type::Bool),
            "bool_or" => (Self::Any, Type::Bool),
            "string_agg" => (Self::Join, if element == Type::Bytea { Type::Bytea } else { Type::Text }),
            "array_agg" => match if let Type::Array(_) = element { Some(element) } else { element.array() } {
                Some(array) => (Self::Collect, array),
                None => return Some(Err(no_such_function(name, &[element]))),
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
                return Some(Err(no_such_function(name, &[element])));
            }
            "bit_xor" if element.is_integer() => (Self::BitXor, element),
            "regr_count" => (Self::Statistic(Statistic::Count), Type::Int8),
            "regr_sxx" => (Self::Statistic(Statistic::Sxx), Type::Float8),
            "regr_syy" => (Self::Statistic(Statistic::Syy), Type::Float8),
            "regr_sxy" => (Self::Statistic(Statistic::Sxy), Type::Float8),
            "regr_avgx" => (Self::Statistic(Statistic::AverageX), Type::Float8),
            "regr_avgy" => (Self::Statistic(Statistic::AverageY), Type::Float8),
            "regr_r2" => (Self::Statistic(Statistic::R2), Type::Float8),
            "regr_slope" => (Self::Statistic(Statistic::Slope), Type::Float8),
            "regr_intercept" => (Self::Statistic(Statistic::Intercept), Type::Float8),
            "covar_pop" => (Self::Statistic(Statistic::PopulationCovariance), Type::Float8),
            "covar_samp" => (Self::Statistic(Statistic::SampleCovariance), Type::Float8),
            "corr" => (Self::Statistic(Statistic::Correlation), Type::Float8),
            "var_pop" => spread(false, false),
            "var_samp" | "variance" => spread(false, true),
            "stddev_pop" => spread(true, false),
            "stddev_samp" | "stddev" => spread(true, true),
            _ => return None,
        };
        Some(Ok(found))
    }

    /// The number of arguments, unless it is an ordered-set aggregate.
    pub fn arity(self) -> usize {
        match self {
            Self::CountRows => 0,
            Self::Join | Self::JsonObject | Self::Statistic(_) | Self::ByTime { .. } => 2,
            _ => 1,
        }
    }

    /// Whether it aggregates its sort keys.
    pub fn is_ordered_set(self) -> bool {
        matches!(self, Self::Percentile { .. } | Self::Mode | Self::Hypothetical(_))
    }
}

impl Aggregate {
    /// The arguments that must be the same for all rows of a group.
    pub fn direct_args(&self) -> &[Expr] {
        if self.kind.is_ordered_set() { &self.args } else { &[] }
    }

    /// Whether it supports partial aggregation, in which the states of several sets of rows are merged.
    pub fn has_parts(&self) -> bool {
        use AggregateKind as Kind;
        match self.kind {
            // A part holds the plain sum of squares, which has too few digits as a floating-point number.
            Kind::Spread { .. } => self.ty != Type::Float8,
            Kind::CountRows | Kind::Count | Kind::Sum | Kind::Average | Kind::Min | Kind::Max => true,
            Kind::All | Kind::Any | Kind::BitAnd | Kind::BitOr | Kind::First | Kind::ByTime { .. } => true,
            _ => false,
        }
    }
}

pub fn no_such_function(name: &str, types: &[Type]) -> SqlError {
    let types = types.iter().map(Type::to_string).collect::<Vec<_>>().join(", ");
    SqlError::new(state::UNDEFINED_FUNCTION, format!("function {name}({types}) does not exist")).hint(
        "No function matches the given name and argument types. You might need to add explicit type casts.",
    )
}
