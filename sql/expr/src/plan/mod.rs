//! Plans, as data. The binder creates a logical plan, and the optimizer rewrites it and fills in the physical choices: access paths
//! and join methods. Every plan can be executed, with or without those.
//!
//! An expression refers to a column by its position in the node's input. Names are known to the binder alone.

mod advisory;
mod aggregate;
mod change;
mod collation;
mod derived;
mod expr;
mod expr_walk;
mod join;
mod nested;
mod partitioned;
mod patch;
mod recheck;
mod rows;
mod scan;
mod spatial;
mod traverse;
mod walk;
mod window;

pub use advisory::LockFunction;
pub use aggregate::{Aggregate, AggregateKind, Fold, Ranking, Statistic, no_such_function};
pub use change::*;
pub use collation::Derivation;
pub use derived::Derived;
pub use expr::{Expr, Kind, SortKey, Subplan, SubplanKind, Test};
pub use join::{Join, JoinKind, Lookup};
pub use nested::RoutineCall;
pub use partitioned::PartitionedScan;
pub use recheck::Recheck;
pub use rows::{RowsCall, RowsSource};

pub use scan::{Access, Bound, Direction, KeyValues, Scan, ScanFacts, Search};
pub use spatial::{Nearest, SpatialAccess, SpatialCondition, SpatialJoinKey, SpatialPredicate};
pub use traverse::{Branch, Endpoint, Link, Traversal, Walks};
pub use window::{Frame, FrameBound, FrameUnit, WindowCall, WindowFunction};

use std::sync::Arc;
use trandb_sql_catalog::definitions::{Sequence, SystemTable};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::value::Value;

/// The expected size and cost of a plan. The unit of cost is one row of a sequential scan.
#[derive(Debug, Default, Clone, Copy, PartialEq)]
pub struct Estimate {
    pub rows: f64,
    /// The cost until the first row.
    pub startup: f64,
    /// The cost of all rows.
    pub total: f64,
}

/// A plan node.
#[derive(Debug, Clone, PartialEq)]
#[allow(clippy::large_enum_variant, reason = "plans are few, and most of their parts are scans")]
pub enum Plan {
    /// One row without columns.
    Nothing,
    /// These rows.
    Values(Vec<Vec<Expr>>),
    /// The rows of a table, with all its columns in order.
    Scan(Scan),
    /// Rows of all partitions of a table.
    Partitioned(Box<PartitionedScan>),
    /// The rows of a system table.
    System(&'static SystemTable),
    /// A sequence's state.
    Sequence(Arc<Sequence>),
    /// The results of set-returning functions, side by side.
    Rows {
        /// The functions, each with the number of its columns.
        calls: Vec<(RowsCall, usize)>,
        /// Appends the row number, for `WITH ORDINALITY`.
        with_number: bool,
    },
    /// The rows that satisfy a condition.
    Filter {
        /// The input.
        input: Box<Plan>,
        /// The condition.
        condition: Expr,
    },
    /// A projection.
    Project {
        /// The input.
        input: Box<Plan>,
        /// The output columns. A set-returning function may appear only at the top of an expression.
        exprs: Vec<Expr>,
    },
    /// A join.
    Join(Box<Join>),
    /// One row for each group.
    Aggregate(Box<Grouping>),
    /// The input rows, followed by the results of window functions.
    Window {
        /// The input, sorted by the partition keys and then by the window's sort keys.
        input: Box<Plan>,
        /// The functions. They share their partitioning and order, and their arguments are columns and constants.
        calls: Vec<WindowCall>,
    },
    /// A sort.
    Sort {
        /// The input.
        input: Box<Plan>,
        /// The sort keys.
        keys: Vec<SortKey>,
        /// A `Limit` above it consumes no more than this number of rows.
        limit: Option<usize>,
        /// The input is already sorted by this number of leading keys.
        presorted: usize,
    },
    /// `LIMIT` and `OFFSET`.
    Limit {
        /// The input.
        input: Box<Plan>,
        /// The number of rows to return.
        count: Option<Expr>,
        /// The number of rows to skip.
        skip: Option<Expr>,
    },
    /// The first of each group of rows with equal keys.
    Distinct {
        /// The input, in which rows with equal keys are adjacent.
        input: Box<Plan>,
        /// The keys.
        on: Vec<Expr>,
    },
    /// All rows of one plan, then all rows of another one.
    Append {
        /// The first plan.
        first: Box<Plan>,
        /// The second plan.
        second: Box<Plan>,
    },
    /// `INTERSECT` or `EXCEPT`.
    Set {
        /// The operation.
        operation: SetOperation,
        /// Duplicates are kept.
        all: bool,
        /// Returns each distinct row, followed by its counts in the first and the second input.
        counts: Box<Grouping>,
    },
    /// A CTE, which is computed once and read by each [`Plan::Named`] in `input`.
    With {
        /// The ID of the CTE.
        id: usize,
        /// Its query. The executor shares it with the readers.
        rows: Arc<Plan>,
        /// The plan that reads it.
        input: Box<Plan>,
        /// Declared `MATERIALIZED`, so never inlined.
        is_materialized: bool,
        /// The main statement does not read it, so it runs afterwards, the outermost first.
        runs_last: bool,
    },
    /// A reference to rows that are computed elsewhere, such as a CTE.
    Named {
        /// The ID of the CTE.
        id: usize,
        /// The number of their columns.
        width: usize,
    },
    /// A recursive query: the rows of `start`, and then those that `step` derives from the previous iteration, until there are none.
    Recursive {
        /// The ID by which `step` refers to the working table.
        id: usize,
        /// The non-recursive term.
        start: Box<Plan>,
        /// The recursive term.
        step: Box<Plan>,
        /// Duplicates are kept.
        all: bool,
    },
    /// The walks of a quantified edge pattern.
    Traverse(Box<Traversal>),
    /// The `RETURNING` rows of a data-modifying statement.
    Change(Box<Change>),
    /// Locks the input rows, and returns their newest versions.
    Lock {
        /// The input.
        input: Box<Plan>,
        /// The tables, each with the place of its first column and the mode of its locks.
        tables: Vec<LockedTable>,
        /// The steps for a row that has changed since the snapshot.
        recheck: Vec<Recheck>,
        /// It stands for the locking clause of an enclosing query, which may take the locks itself, after its own joins and filters.
        is_inherited: bool,
    },
}

/// The behavior when another transaction holds a lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LockWait {
    /// Wait.
    Wait,
    /// Fail.
    Fail,
    /// Leave the row out.
    Skip,
}

impl Plan {
    /// The number of its output columns.
    pub fn width(&self) -> usize {
        match self {
            Self::Nothing => 0,
            Self::Values(rows) => rows.first().map_or(0, Vec::len),
            Self::Scan(scan) => scan.width(),
            Self::Partitioned(scan) => scan.width(),
            // The last one is `tableoid`.
            Self::System(table) => table.columns.len() + 1,
            Self::Sequence(_) => 3,
            Self::Rows { calls, with_number } => {
                calls.iter().map(|(_, width)| width).sum::<usize>() + usize::from(*with_number)
            }
            Self::Project { exprs, .. } => exprs.len(),
            Self::Join(join) => join.width(),
            Self::Traverse(traversal) => traversal.width(),
            Self::Aggregate(grouping) => grouping.groups.len() + grouping.aggregates.len(),
            Self::Set { counts, .. } => counts.groups.len(),
            Self::Window { input, calls } => input.width() + calls.len(),
            Self::Named { width, .. } => *width,
            Self::Change(change) => change.returning.as_ref().map_or(0, Vec::len),
            Self::Filter { input, .. }
            | Self::Sort { input, .. }
            | Self::Limit { input, .. }
            | Self::Distinct { input, .. }
            | Self::With { input, .. }
            | Self::Lock { input, .. }
            | Self::Append { second: input, .. }
            | Self::Recursive { start: input, .. } => input.width(),
        }
    }

    /// Moves the plan out, so that a replacement can be built from it.
    pub fn take(&mut self) -> Self {
        std::mem::replace(self, Self::Nothing)
    }

    /// Adds a filter, unless there are no predicates.
    pub fn filter(self, predicates: Vec<Expr>) -> Self {
        match Expr::all(predicates) {
            Some(condition) => Self::Filter { input: Box::new(self), condition },
            None => self,
        }
    }

    /// Adds a projection, unless it would change nothing.
    pub fn project(self, exprs: Vec<Expr>) -> Self {
        let is_identity = exprs.iter().enumerate().all(|(at, expr)| expr.as_column() == Some(at));
        if is_identity && exprs.len() == self.width() {
            return self;
        }
        Self::Project { input: Box::new(self), exprs }
    }

    /// Adds a sort, unless there are no keys.
    pub fn sort(self, keys: Vec<SortKey>) -> Self {
        if keys.is_empty() {
            self
        } else {
            Self::Sort { input: Box::new(self), keys, limit: None, presorted: 0 }
        }
    }

    pub fn limit(self, count: usize) -> Self {
        let count = Expr::value(Value::Int(count.try_into().unwrap_or(i64::MAX)), Type::Int8);
        Self::Limit { input: Box::new(self), count: Some(count), skip: None }
    }
}

/// Expressions that pass columns through a projection. They need no type: their consumers know it.
pub fn pass_through(columns: impl IntoIterator<Item = usize>) -> Vec<Expr> {
    columns.into_iter().map(|index| Expr::column(index, Type::Unknown, Modifier::NONE)).collect()
}

/// Whether a projection calls a set-returning function, and so changes the number of rows.
pub fn returns_sets(exprs: &[Expr]) -> bool {
    exprs.iter().any(|expr| matches!(expr.kind, Kind::Rows(_)))
}

/// One row for each group.
#[derive(Debug, Clone, PartialEq)]
pub struct Grouping {
    /// The input.
    pub input: Plan,
    /// The grouping keys, which are the first output columns.
    pub groups: Vec<Expr>,
    /// The keys of each grouping set; the other keys are NULL. `None` for a single set of all keys.
    pub sets: Option<Vec<Vec<usize>>>,
    /// The other columns.
    pub aggregates: Vec<Aggregate>,
}

/// A set operation on two plans.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SetOperation {
    /// The rows that are in both.
    Intersect,
    /// The rows that are only in the first.
    Except,
}

impl Estimate {
    /// The cost of the first rows. It is pessimistic, because the rows that pass a filter are seldom spread evenly.
    pub fn cost_of_first(self, rows: Option<f64>) -> f64 {
        let fraction = rows.map_or(1.0, |rows| (2.0 * rows / self.rows.max(1.0)).min(1.0));
        self.startup + (self.total - self.startup) * fraction
    }

    pub fn streaming(self, rows: f64, cost_per_row: f64) -> Self {
        Self { rows, total: self.total + self.rows * cost_per_row, ..self }
    }

    pub fn blocking(self, rows: f64, cost_per_row: f64) -> Self {
        let total = self.total + self.rows * cost_per_row;
        Self { rows, startup: total, total }
    }
}
