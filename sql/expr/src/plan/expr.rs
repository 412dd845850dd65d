//! Expressions whose names are resolved and whose types are known.

use super::{Aggregate, Derivation, Fold, LockFunction, Plan, RoutineCall, RowsCall, WindowCall};
use crate::functions::Function;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use trandb_sql_catalog::definitions::SequenceFunction;
use trandb_sql_catalog::store::KeyspaceName;
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::value::{Comparison, Value};

/// An expression with its type.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Expr {
    /// The kind of expression.
    pub kind: Kind,
    /// Its type.
    pub ty: Type,
    /// Its type's modifier.
    pub modifier: Modifier,
    /// Only the binder reads it.
    #[serde(skip)]
    pub collation: Derivation,
}

/// The test that is applied to each element of an array, or to each row of a subquery.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Test {
    /// A comparison.
    Compare(Comparison),
    /// A function of two arguments that returns a boolean, such as `LIKE`.
    Call(#[serde(deserialize_with = "crate::functions::deserialize")] &'static Function),
}

/// The kinds of expression. A kind that accesses the database cannot be sent to other nodes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Kind {
    /// A value.
    Const(Value),
    /// A parameter of the statement, from 0 on.
    Param(usize),
    /// A column of the current row, or of the row of an enclosing query.
    Column {
        /// The number of query levels outward. 0 is the current row.
        level: usize,
        /// Its position in the row.
        index: usize,
    },
    /// A function's result.
    Call {
        /// The function.
        #[serde(deserialize_with = "crate::functions::deserialize")]
        function: &'static Function,
        /// Its arguments.
        args: Vec<Expr>,
    },
    /// A cast.
    Cast {
        /// The value.
        expr: Box<Expr>,
        /// Written as `CAST` or `::`, so an overlong text is truncated.
        is_explicit: bool,
    },
    /// A comparison.
    Compare {
        /// The operator.
        op: Comparison,
        /// Its left side.
        left: Box<Expr>,
        /// Its right side.
        right: Box<Expr>,
    },
    /// `AND`
    And(Vec<Expr>),
    /// `OR`
    Or(Vec<Expr>),
    /// `NOT`
    Not(Box<Expr>),
    /// `IS NULL`
    IsNull(Box<Expr>),
    /// `IS TRUE` and `IS FALSE`
    Is(Box<Expr>, bool),
    /// `IS NOT DISTINCT FROM`
    Same(Box<Expr>, Box<Expr>),
    /// `= ANY (array)` and the like.
    Quantified {
        /// The test.
        test: Test,
        /// Its left side.
        left: Box<Expr>,
        /// An array.
        right: Box<Expr>,
        /// `ALL` instead of `ANY`.
        all: bool,
    },
    /// `IN` with a list.
    In {
        /// The value to search for.
        expr: Box<Expr>,
        /// The list.
        list: Vec<Expr>,
    },
    /// `CASE`: the value of the first condition that holds.
    Case {
        /// Conditions and values.
        branches: Vec<(Expr, Expr)>,
        /// The `ELSE` value.
        otherwise: Option<Box<Expr>>,
    },
    /// The first value that is not NULL.
    Coalesce(Vec<Expr>),
    /// `GREATEST` or `LEAST`.
    Extreme {
        /// True for `GREATEST`.
        greatest: bool,
        /// The operands.
        exprs: Vec<Expr>,
    },
    /// The first value, unless it equals the second.
    NullIf(Box<Expr>, Box<Expr>),
    /// An array of these elements, or of the elements of these arrays.
    Array(Vec<Expr>),
    /// An element of an array.
    Subscript {
        /// The array.
        array: Box<Expr>,
        /// The subscripts.
        numbers: Vec<Expr>,
    },
    /// A part of an array.
    Slice {
        /// The array.
        array: Box<Expr>,
        /// Its first and last element.
        bounds: [Option<Box<Expr>>; 2],
    },
    /// A row constructor.
    Row(Vec<Expr>),
    /// A part that waits for the database, such as a subquery or a sequence function.
    #[serde(skip)]
    Subplan(Arc<Subplan>),
    /// An aggregate. The planner moves these into a plan node.
    #[serde(skip)]
    Aggregate(Box<Aggregate>),
    /// A window function. The planner moves these into a plan node.
    #[serde(skip)]
    Window(Box<WindowCall>),
    /// A set-returning function. The planner moves these into a plan node.
    #[serde(skip)]
    Rows(Box<RowsCall>),

    /// A simple `CASE` whose operand is volatile, and so must be evaluated only once.
    #[serde(skip)]
    Switch {
        /// The operand.
        operand: Box<Expr>,
        /// Values of its type, each with its result.
        branches: Vec<(Expr, Expr)>,
        /// The result if it equals none.
        otherwise: Option<Box<Expr>>,
    },
    /// A call with `VARIADIC`.
    #[serde(skip)]
    Spread {
        /// The function.
        function: &'static Function,
        /// Its arguments. The last one is an array, whose elements are passed.
        args: Vec<Expr>,
    },
}

/// A part of an expression that waits for the database.
#[derive(Debug, Clone)]
pub struct Subplan {
    /// The slot that caches its result.
    pub slot: usize,
    /// It depends on the current row, so it is evaluated for each row.
    pub is_correlated: bool,
    /// Its kind.
    pub what: SubplanKind,
}

/// Two occurrences of one expression are equal, as `GROUP BY` and `ORDER BY` need.
impl PartialEq for Subplan {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        self.what == other.what
    }
}

/// The kinds of [`Subplan`].
#[derive(Debug, Clone, PartialEq)]
pub enum SubplanKind {
    /// The one value of a subquery.
    Scalar(Plan),
    /// Whether a subquery has rows.
    Exists(Plan),
    /// An array of a subquery's rows.
    Array(Plan),
    /// `IN (SELECT …)`, `= ANY (SELECT …)` and the like: the left side, which may have several columns, and the test.
    Quantified {
        /// Its left side.
        left: Vec<Expr>,
        /// The subquery.
        plan: Plan,
        /// The test for each row. Several columns are compared for equality.
        test: Test,
        /// `ALL` instead of `ANY`.
        all: bool,
    },
    /// A function of a sequence.
    Sequence {
        /// The function.
        function: SequenceFunction,
        /// Its arguments.
        args: Vec<Expr>,
    },
    /// A user-defined function.
    Routine(RoutineCall),
    /// An aggregate with a transition function.
    Fold(Fold),
    /// `pg_export_snapshot`
    Snapshot,
    /// The first time that a real-time aggregate computes from its source, as a value of this type. The keyspace is its log.
    Watermark(KeyspaceName, Type),
    /// `pg_sleep`
    Sleep {
        /// The duration in seconds.
        args: Vec<Expr>,
    },
    /// A function of advisory locks.
    Lock {
        /// The function.
        function: LockFunction,
        /// The numbers of the lock.
        args: Vec<Expr>,
    },
    /// A signal to a session.
    Signal {
        /// The signal.
        signal: trandb_sql_catalog::store::Signal,
        /// The session's process ID.
        args: Vec<Expr>,
    },
}

/// A sort key.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SortKey {
    /// The value.
    pub expr: Expr,
    /// Greater values come first.
    pub descending: bool,
    /// NULL comes first.
    pub nulls_first: bool,
}

impl Expr {
    /// An expression of a type without a modifier.
    #[inline]
    pub fn new(kind: Kind, ty: Type) -> Self {
        Self::with_modifier(kind, ty, Modifier::NONE)
    }

    #[inline]
    pub fn with_modifier(kind: Kind, ty: Type, modifier: Modifier) -> Self {
        Self { kind, ty, modifier, collation: Derivation::PENDING }
    }

    /// A value.
    #[inline]
    pub fn value(value: Value, ty: Type) -> Self {
        Self::new(Kind::Const(value), ty)
    }

    /// A column of the current row.
    #[inline]
    pub fn column(index: usize, ty: Type, modifier: Modifier) -> Self {
        Self::with_modifier(Kind::Column { level: 0, index }, ty, modifier)
    }

    /// Splits a condition into its conjuncts.
    pub fn conjuncts(self) -> Vec<Self> {
        match self.kind {
            Kind::And(parts) => parts.into_iter().flat_map(Self::conjuncts).collect(),
            kind => vec![Self { kind, ..self }],
        }
    }

    /// [`Self::conjuncts`] by reference.
    pub fn conjuncts_of(expr: Option<&Self>) -> Vec<&Self> {
        match expr {
            Some(Self { kind: Kind::And(parts), .. }) => {
                let mut all = Vec::with_capacity(parts.len());
                for part in parts {
                    match part.kind {
                        Kind::And(_) => all.extend(Self::conjuncts_of(Some(part))),
                        _ => all.push(part),
                    }
                }
                all
            }
            other => other.into_iter().collect(),
        }
    }

    /// The conjunction of these conditions, or `None` if there are none.
    #[inline]
    pub fn all(mut exprs: Vec<Self>) -> Option<Self> {
        match exprs.len() {
            0 | 1 => exprs.pop(),
            _ => Some(Self::new(Kind::And(exprs), Type::Bool)),
        }
    }
}

impl From<Comparison> for Test {
    #[inline]
    fn from(comparison: Comparison) -> Self {
        Self::Compare(comparison)
    }
}
