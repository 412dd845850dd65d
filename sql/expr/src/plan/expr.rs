//! Expressions whose names are resolved and whose types are known.

use super::{Aggregate, Derivation, Fold, LockFunction, Plan, RoutineCall, RowsCall, WindowCall};
use crate::functions::Function;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use trandb_sql_catalog::catalog::SequenceFunction;
use trandb_sql_types::types::{Modifier, Type};
use trandb_sql_types::value::{Comparison, Value};

/// An expression with its type.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Expr {
    /// What it is.
    pub kind: Kind,
    /// Its type.
    pub ty: Type,
    /// Its type's modifier.
    pub modifier: Modifier,
    /// Only the binder reads it.
    #[serde(skip)]
    pub collation: Derivation,
}

/// What is asked of each element of an array, or of each row of a subquery.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Test {
    /// A comparison.
    Compare(Comparison),
    /// A function of two arguments that answers a boolean, such as `LIKE`.
    Call(#[serde(deserialize_with = "crate::functions::deserialize")] &'static Function),
}

/// What an expression is. What asks the database cannot be sent to other nodes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Kind {
    /// A value.
    Const(Value),
    /// A parameter of the statement, from 0 on.
    Param(usize),
    /// A column of the present row, or with a level of that many queries around.
    Column {
        /// 0: the present row.
        level: usize,
        /// Its place in the row.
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
    /// The same value as another type.
    Cast {
        /// The value.
        expr: Box<Expr>,
        /// Written as `CAST` or `::`: texts are cut to their length then.
        is_explicit: bool,
    },
    /// A comparison.
    Compare {
        /// Which.
        op: Comparison,
        /// Its left side.
        left: Box<Expr>,
        /// Its right side.
        right: Box<Expr>,
    },
    /// Whether all hold.
    And(Vec<Expr>),
    /// Whether one holds.
    Or(Vec<Expr>),
    /// Whether it does not hold.
    Not(Box<Expr>),
    /// `IS NULL`
    IsNull(Box<Expr>),
    /// `IS TRUE` and `IS FALSE`
    Is(Box<Expr>, bool),
    /// `IS NOT DISTINCT FROM`
    Same(Box<Expr>, Box<Expr>),
    /// `= ANY (array)` and the like.
    Quantified {
        /// What is asked.
        test: Test,
        /// Its left side.
        left: Box<Expr>,
        /// An array.
        right: Box<Expr>,
        /// Of all elements, and not of one.
        all: bool,
    },
    /// `IN` with a list.
    In {
        /// What is looked for.
        expr: Box<Expr>,
        /// Where.
        list: Vec<Expr>,
    },
    /// The value beside the first condition that holds.
    Case {
        /// Conditions and values.
        branches: Vec<(Expr, Expr)>,
        /// The value where none holds.
        otherwise: Option<Box<Expr>>,
    },
    /// The first value that is not NULL.
    Coalesce(Vec<Expr>),
    /// The greatest value, or the least one.
    Extreme {
        /// The greatest.
        greatest: bool,
        /// Of these.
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
        /// The element's numbers.
        numbers: Vec<Expr>,
    },
    /// A part of an array.
    Slice {
        /// The array.
        array: Box<Expr>,
        /// Its first and last element.
        bounds: [Option<Box<Expr>>; 2],
    },
    /// Several values together.
    Row(Vec<Expr>),
    /// A part that waits for the database, such as a subquery or a sequence's number.
    #[serde(skip)]
    Subplan(Arc<Subplan>),
    /// An aggregate. Planning takes these out.
    #[serde(skip)]
    Aggregate(Box<Aggregate>),
    /// A window function. Planning takes these out.
    #[serde(skip)]
    Window(Box<WindowCall>),
    /// A function that answers several rows. Planning takes these out.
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
    /// Where its result is found.
    pub slot: usize,
    /// It depends on the present row, so it is computed for each row.
    pub is_correlated: bool,
    /// What it is.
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
        /// What is asked of each row; several columns are compared for equality.
        test: Test,
        /// Of all rows, and not of one.
        all: bool,
    },
    /// A function of a sequence.
    Sequence {
        /// Which.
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
    Watermark(Arc<str>, Type),
    /// `pg_sleep`
    Sleep {
        /// For so many seconds.
        args: Vec<Expr>,
    },
    /// A function of advisory locks.
    Lock {
        /// Which.
        function: LockFunction,
        /// The numbers of the lock.
        args: Vec<Expr>,
    },
    /// A signal to a session.
    Signal {
        /// Which.
        signal: trandb_sql_catalog::store::Signal,
        /// The session's process ID.
        args: Vec<Expr>,
    },
}

/// What rows are sorted by.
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

    /// A column of the present row.
    #[inline]
    pub fn column(index: usize, ty: Type, modifier: Modifier) -> Self {
        Self::with_modifier(Kind::Column { level: 0, index }, ty, modifier)
    }

    /// All that must hold together for this to hold.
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

    /// Whether all of these hold; none if there are none.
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
