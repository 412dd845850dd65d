//! The recheck of a row after a part of it was replaced by a newer version, which PostgreSQL calls EvalPlanQual.
//!
//! The row holds the columns of all relations that it was joined from. Each relation is reduced to its part of that row, so the filters,
//! joins and projections of the query become a list of steps on the row itself.

use super::Expr;
use std::ops::Range;

/// One step of a recheck. The steps run in order until one fails, so a policy hides the row from those after it.
#[derive(Debug, Clone, PartialEq)]
pub enum Recheck {
    /// Fails unless the condition is true.
    Require(Expr),
    /// Computes a column again.
    Compute(usize, Expr),
    /// Within [`Self::Nullable`], fails if the relation with these columns had no row.
    Exists(Range<usize>),
    /// The nullable side of an outer join. If one of its steps fails, its columns become NULL.
    Nullable(Range<usize>, Vec<Recheck>),
}

impl Recheck {
    /// One step for each conjunct of a condition.
    pub fn requiring(condition: Option<&Expr>) -> Vec<Self> {
        Expr::conjuncts_of(condition).into_iter().cloned().map(Self::Require).collect()
    }

    pub fn exprs(&self) -> Vec<&Expr> {
        match self {
            Self::Require(expr) | Self::Compute(_, expr) => vec![expr],
            Self::Exists(_) => Vec::new(),
            Self::Nullable(_, steps) => steps.iter().flat_map(Self::exprs).collect(),
        }
    }

    pub fn exprs_mut(&mut self) -> Vec<&mut Expr> {
        match self {
            Self::Require(expr) | Self::Compute(_, expr) => vec![expr],
            Self::Exists(_) => Vec::new(),
            Self::Nullable(_, steps) => steps.iter_mut().flat_map(Self::exprs_mut).collect(),
        }
    }

    /// Adapts it to a row that has `count` more columns at its start.
    pub fn shift(&mut self, count: usize) {
        let shifted = |range: &Range<usize>| range.start + count..range.end + count;
        match self {
            Self::Require(expr) => *expr = expr.moved(&|column| column + count),
            Self::Compute(place, expr) => {
                (*place, *expr) = (*place + count, expr.moved(&|column| column + count));
            }
            Self::Exists(columns) => *columns = shifted(columns),
            Self::Nullable(columns, steps) => {
                *columns = shifted(columns);
                steps.iter_mut().for_each(|step| step.shift(count));
            }
        }
    }
}
