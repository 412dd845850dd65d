//! Plans: how a query's rows are found and made. Each node answers rows of values; what its columns are called is known to [`bind`](crate::bind)
//! alone.

mod access;
mod estimate;
mod explain;
mod needed;
mod order;
mod push;
mod walk;

pub use access::{Access, Bound, Many, choose_access};
pub(crate) use push::is_movable;
pub use push::push_filter;

use crate::bind::computed;
use crate::catalog::{Sequence, Table};
use crate::change::Change;
use crate::error::Result;
use crate::exec::RowReader;
use crate::expr::{Aggregate, Environment, Expr, RowsCall, SortKey, WindowCall};
use crate::store::LockMode;
use crate::system::SystemTable;
use crate::types::Type;
use std::sync::Arc;

/// How rows are found and made.
#[derive(Debug, Clone, PartialEq)]
#[allow(clippy::large_enum_variant, reason = "plans are few, and most of their parts are scans")]
pub enum Plan {
    /// One row without columns.
    Nothing,
    /// These rows.
    Values(Vec<Vec<Expr>>),
    /// Rows of a table, with all its columns at their places.
    Scan(Scan),
    /// Rows of a table about tables.
    System(&'static SystemTable),
    /// A sequence's state.
    Sequence(Arc<Sequence>),
    /// What functions answer, side by side.
    Rows {
        /// The functions, each with the number of its columns.
        calls: Vec<(RowsCall, usize)>,
        /// With the row's number behind them.
        with_number: bool,
    },
    /// Rows for which something holds.
    Filter {
        /// Where they come from.
        input: Box<Plan>,
        /// What must hold.
        condition: Expr,
    },
    /// Other columns, made of those that come in.
    Project {
        /// Where rows come from.
        input: Box<Plan>,
        /// The new columns. Functions that answer rows may stand here by themselves.
        exprs: Vec<Expr>,
    },
    /// Pairs of rows.
    Join(Box<Join>),
    /// One row for each group.
    Aggregate(Box<Grouping>),
    /// The same rows with the results of window functions behind them.
    Window {
        /// Where they come from: sorted by what partitions are made by, and then as the functions want it.
        input: Box<Plan>,
        /// The functions. They have the same partitions and the same order. What they look at are columns and constants.
        calls: Vec<WindowCall>,
    },
    /// Rows in order.
    Sort {
        /// Where they come from.
        input: Box<Plan>,
        /// Their order.
        keys: Vec<SortKey>,
        /// Only so many are wanted, if that is known.
        limit: Option<Expr>,
    },
    /// Some of the rows.
    Limit {
        /// Where they come from.
        input: Box<Plan>,
        /// How many.
        count: Option<Expr>,
        /// After how many.
        skip: Option<Expr>,
    },
    /// The first of several rows with the same values.
    Distinct {
        /// Where they come from. Rows with the same values follow each other.
        input: Box<Plan>,
        /// The values.
        on: Vec<Expr>,
    },
    /// All rows of one plan, then all rows of another one.
    Append {
        /// The first plan.
        first: Box<Plan>,
        /// The second plan.
        second: Box<Plan>,
    },
    /// Rows that are chosen by how often two plans have them.
    Set {
        /// Which of them.
        operation: SetOperation,
        /// Equal rows stay apart.
        all: bool,
        /// Has each row once. Its last two columns say how often the first plan has the row, and how often the second one.
        counts: Box<Grouping>,
    },
    /// Rows that are made once and used wherever [`Plan::Named`] stands in `input`.
    With {
        /// By which they are known.
        id: usize,
        /// How they are made.
        rows: Box<Plan>,
        /// What uses them.
        input: Box<Plan>,
    },
    /// Rows that are made elsewhere.
    Named(usize),
    /// Rows of `start`, and then those that `step` makes of the last ones, until there are none.
    Recursive {
        /// By which `step` knows the last rows.
        id: usize,
        /// The first rows.
        start: Box<Plan>,
        /// Makes more of them.
        step: Box<Plan>,
        /// Equal rows stay apart.
        all: bool,
    },
    /// What a statement answers that changes rows.
    Change(Box<Change>),
    /// The same rows, after taking their locks: as they are then.
    Lock {
        /// Where they come from.
        input: Box<Plan>,
        /// The tables, each with the place of its first column and the mode of its locks.
        tables: Vec<(Arc<Table>, usize, LockMode)>,
        /// What must hold of a row that has changed meanwhile.
        condition: Option<Expr>,
        /// What to do where somebody else has the lock.
        wait: LockWait,
    },
}

/// What to do where somebody else holds a lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LockWait {
    /// Wait.
    Wait,
    /// Fail.
    Fail,
    /// Leave the row out.
    Skip,
}

/// Rows of a table.
#[derive(Debug, Clone, PartialEq)]
pub struct Scan {
    /// The table.
    pub table: Arc<Table>,
    /// Which keys are read.
    pub access: Access,
    /// What must hold of a row.
    pub filter: Option<Expr>,
    /// The table's hidden columns, by their places, with the expressions that they stand for: an index may have them.
    pub computed: Arc<[(usize, Expr)]>,
    /// Makes rows of the columns that are needed, if others are not. `filter` is about such rows then.
    pub reader: Option<Arc<RowReader>>,
    /// Its rows are wanted in the order of their keys.
    pub keeps_order: bool,
}

impl Scan {
    /// All rows.
    ///
    /// # Errors
    /// Where an expression of the catalog cannot be read any more.
    pub fn new(table: Arc<Table>, environment: &Environment) -> Result<Self> {
        let computed = computed(&table, environment)?.into();
        Ok(Self {
            table,
            access: Access::default(),
            filter: None,
            computed,
            reader: None,
            keeps_order: false,
        })
    }

    /// The access that reads the fewest keys, as far as the conditions tell.
    fn choose(&self, conditions: &[Expr]) -> Access {
        let mut known = conditions.to_vec();
        for condition in &mut known {
            condition.replace(0, &mut |expr, depth| {
                let (place, _) = self.computed.iter().find(|(_, computed)| depth == 0 && computed == expr)?;
                Some(Expr::column(*place, expr.ty, expr.modifier))
            });
        }
        // A condition of an index may be several of these.
        for (place, computed) in &*self.computed {
            if computed.ty == Type::Bool
                && computed.clone().conjuncts().iter().all(|part| conditions.contains(part))
            {
                known.push(Expr::column(*place, Type::Bool, computed.modifier));
            }
        }
        choose_access(&self.table, &known)
    }
}

/// Pairs of rows.
#[derive(Debug, Clone, PartialEq)]
pub struct Join {
    /// What happens to rows without a partner.
    pub kind: JoinKind,
    /// The rows whose columns come first.
    pub left: Plan,
    /// How many columns they have.
    pub left_width: usize,
    /// The other rows.
    pub right: Plan,
    /// How many columns these have.
    pub right_width: usize,
    /// What must hold of a pair.
    pub on: Option<Expr>,
    /// Values of the left and of the right row that must be equal: pairs are found by them. Also part of `on`.
    pub keys: Vec<(Expr, Expr)>,
    /// The right plan refers to the left row, and is run for each.
    pub is_lateral: bool,
}

/// What happens to rows without a partner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JoinKind {
    /// They are left out.
    Inner,
    /// Those on the left stay.
    Left,
    /// Those on the right stay.
    Right,
    /// All stay.
    Full,
}

/// One row for each group.
#[derive(Debug, Clone, PartialEq)]
pub struct Grouping {
    /// Where rows come from.
    pub input: Plan,
    /// What groups are made by: the first columns.
    pub groups: Vec<Expr>,
    /// Which of them make a group, for each of the grouping sets; the others are NULL. None: all of them do.
    pub sets: Option<Vec<Vec<usize>>>,
    /// The other columns.
    pub aggregates: Vec<Aggregate>,
}

/// Which rows of two plans are chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SetOperation {
    /// Those that are in both.
    Intersect,
    /// Those that are only in the first.
    Except,
}
