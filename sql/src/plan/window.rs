//! Calls of window functions.

use super::{AggregateKind, Expr, SortKey};
use crate::types::Type;

/// A function over the rows around the present one.
#[derive(Debug, Clone, PartialEq)]
pub struct WindowCall {
    /// Which.
    pub function: WindowFunction,
    /// Its arguments.
    pub args: Vec<Expr>,
    /// Which rows belong together.
    pub partition: Vec<Expr>,
    /// Their order.
    pub order: Vec<SortKey>,
    /// Which of them count.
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
        /// Which.
        kind: AggregateKind,
        /// The type of its result.
        ty: Type,
        /// Only rows count for which this holds.
        filter: Option<Box<Expr>>,
    },
}

/// Which rows around the present one count.
#[derive(Debug, Clone, PartialEq)]
pub struct Frame {
    /// What bounds are counted in.
    pub unit: FrameUnit,
    /// The first row.
    pub start: FrameBound,
    /// The last row.
    pub end: FrameBound,
}

/// What the bounds of a frame are counted in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FrameUnit {
    /// Rows.
    Rows,
    /// Rows that are equal in order count as one.
    Groups,
    /// What the rows are ordered by.
    Range,
}

/// One end of a frame.
#[derive(Debug, Clone, PartialEq)]
pub enum FrameBound {
    /// The first row there is, or the last one.
    Unbounded,
    /// The present row.
    Current,
    /// So many before it.
    Preceding(Box<Expr>),
    /// So many after it.
    Following(Box<Expr>),
    /// The last row that is not beyond this in the order, for `RANGE`.
    Edge(Box<Expr>),
}

impl WindowCall {
    /// All expressions in it.
    pub fn exprs(&self) -> Vec<&Expr> {
        let mut all: Vec<&Expr> = self.args.iter().chain(&self.partition).collect();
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

    /// The same, to be changed.
    pub fn exprs_mut(&mut self) -> Vec<&mut Expr> {
        let mut all: Vec<&mut Expr> = self.args.iter_mut().chain(&mut self.partition).collect();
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
