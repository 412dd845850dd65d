//! Calls of window functions.

use super::{AggregateKind, Expr, SortKey};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::parse::ast::FrameExclusion;

/// A call of a window function.
#[derive(Debug, Clone, PartialEq)]
pub struct WindowCall {
    /// The function.
    pub function: WindowFunction,
    /// Its arguments.
    pub args: Vec<Expr>,
    /// `PARTITION BY`
    pub partition: Vec<Expr>,
    /// `ORDER BY`
    pub order: Vec<SortKey>,
    /// The frame clause.
    pub frame: Frame,
}

/// The window functions.
#[derive(Debug, Clone, PartialEq)]
pub enum WindowFunction {
    /// `row_number`
    RowNumber,
    /// `rank`
    Rank,
    /// `dense_rank`
    DenseRank,
    /// `percent_rank`
    PercentRank,
    /// `cume_dist`
    CumeDist,
    /// `ntile`
    Ntile,
    /// `lag`, and `lead` where it is true.
    Shift(bool),
    /// `first_value`
    First,
    /// `last_value`
    Last,
    /// `nth_value`
    Nth,
    /// An aggregate over the frame.
    Aggregate {
        /// The aggregate.
        kind: AggregateKind,
        /// The type of its result.
        ty: Type,
        /// `FILTER`
        filter: Option<Box<Expr>>,
    },
}

/// A window frame.
#[derive(Debug, Clone, PartialEq)]
pub struct Frame {
    /// The unit of the bounds.
    pub unit: FrameUnit,
    /// The first row.
    pub start: FrameBound,
    /// The last row.
    pub end: FrameBound,
    /// The rows within the bounds that are left out.
    pub exclusion: FrameExclusion,
    /// The offsets that [`FrameBound::Edge`] is computed with, to be validated.
    pub distances: Vec<Expr>,
}

impl Frame {
    /// The frame of a window without a frame clause.
    pub const DEFAULT: Self = Self {
        unit: FrameUnit::Range,
        start: FrameBound::Unbounded,
        end: FrameBound::Current,
        exclusion: FrameExclusion::NoOthers,
        distances: Vec::new(),
    };
}

/// The frame modes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FrameUnit {
    /// `ROWS`
    Rows,
    /// `GROUPS`
    Groups,
    /// `RANGE`
    Range,
}

/// One end of a frame.
#[derive(Debug, Clone, PartialEq)]
pub enum FrameBound {
    /// `UNBOUNDED PRECEDING` or `UNBOUNDED FOLLOWING`
    Unbounded,
    /// `CURRENT ROW`
    Current,
    /// `offset PRECEDING`
    Preceding(Box<Expr>),
    /// `offset FOLLOWING`
    Following(Box<Expr>),
    /// The last row that is not beyond this in the order, for `RANGE`.
    Edge(Box<Expr>),
}

impl WindowCall {
    /// All expressions in it.
    pub fn exprs(&self) -> Vec<&Expr> {
        let mut all: Vec<&Expr> =
            self.args.iter().chain(&self.partition).chain(&self.frame.distances).collect();
        all.extend(self.order.iter().map(|key| &key.expr));
        if let WindowFunction::Aggregate { filter: Some(filter), .. } = &self.function {
            all.push(filter);
        }
        for bound in [&self.frame.start, &self.frame.end] {
            if let FrameBound::Preceding(expr) | FrameBound::Following(expr) | FrameBound::Edge(expr) = bound
            {
                all.push(expr);
            }
        }
        all
    }

    /// The same, mutably.
    pub fn exprs_mut(&mut self) -> Vec<&mut Expr> {
        let mut all: Vec<&mut Expr> =
            self.args.iter_mut().chain(&mut self.partition).chain(&mut self.frame.distances).collect();
        all.extend(self.order.iter_mut().map(|key| &mut key.expr));
        if let WindowFunction::Aggregate { filter: Some(filter), .. } = &mut self.function {
            all.push(filter);
        }
        for bound in [&mut self.frame.start, &mut self.frame.end] {
            if let FrameBound::Preceding(expr) | FrameBound::Following(expr) | FrameBound::Edge(expr) = bound
            {
                all.push(expr);
            }
        }
        all
    }
}
