//! Plans of `INSERT`, `UPDATE`, `DELETE` and `MERGE`.

use super::{Expr, Plan};
use crate::catalog::Table;
use std::sync::Arc;

/// A statement that changes rows.
#[derive(Debug, Clone, PartialEq)]
pub struct Change {
    /// The table.
    pub table: Arc<Table>,
    /// The operation on the table.
    pub kind: ChangeKind,
    /// What must hold of its rows.
    pub rules: Rules,
    /// What is answered of each row: the row as it is now, or was, with those that it was found with behind it.
    pub returning: Option<Vec<Expr>>,
}

impl Change {
    /// Where its rows come from.
    pub fn source(&self) -> &Plan {
        match &self.kind {
            ChangeKind::Insert { source: found, .. }
            | ChangeKind::Update { found, .. }
            | ChangeKind::Merge { found, .. }
            | ChangeKind::Delete { found, .. } => found,
        }
    }

    /// The same, to be changed.
    pub fn source_mut(&mut self) -> &mut Plan {
        match &mut self.kind {
            ChangeKind::Insert { source: found, .. }
            | ChangeKind::Update { found, .. }
            | ChangeKind::Merge { found, .. }
            | ChangeKind::Delete { found, .. } => found,
        }
    }

    /// What it computes beside its source.
    pub fn exprs(&self) -> Vec<&Expr> {
        let mut all: Vec<&Expr> = self.returning.iter().flatten().collect();
        match &self.kind {
            ChangeKind::Insert { defaults, conflict, .. } => {
                all.extend(defaults.iter().map(|(_, expr)| expr));
                let conflict = conflict.iter();
                all.extend(conflict.flat_map(|conflict| {
                    let update = conflict.update.iter().flatten().map(|(_, expr)| expr);
                    update.chain(&conflict.condition)
                }));
            }
            ChangeKind::Update { condition, assignments, .. } => {
                all.extend(condition);
                all.extend(assignments.iter().map(|(_, expr)| expr));
            }
            ChangeKind::Delete { condition, .. } => all.extend(condition),
            ChangeKind::Merge { condition, clauses, .. } => {
                all.push(condition);
                for MergeClause { condition, action, .. } in clauses {
                    all.extend(condition);
                    match action {
                        MergeAction::Update(exprs) => all.extend(exprs.iter().map(|(_, expr)| expr)),
                        MergeAction::Insert(exprs) => all.extend(exprs.iter().map(|(_, expr)| expr)),
                        MergeAction::Nothing | MergeAction::Delete => {}
                    }
                }
            }
        }
        all
    }

    /// [`Self::exprs`], to be changed.
    pub(crate) fn exprs_mut(&mut self) -> Vec<&mut Expr> {
        fn values<T>(pairs: &mut [(T, Expr)]) -> impl Iterator<Item = &mut Expr> {
            pairs.iter_mut().map(|(_, expr)| expr)
        }
        let mut all: Vec<&mut Expr> = self.returning.iter_mut().flatten().collect();
        match &mut self.kind {
            ChangeKind::Insert { defaults, conflict, .. } => {
                all.extend(values(defaults));
                if let Some(Conflict { update, condition, .. }) = conflict {
                    all.extend(update.iter_mut().flat_map(|update| values(update)).chain(condition));
                }
            }
            ChangeKind::Update { condition, assignments, .. } => {
                all.extend(condition.iter_mut().chain(values(assignments)));
            }
            ChangeKind::Delete { condition, .. } => all.extend(condition),
            ChangeKind::Merge { condition, clauses, .. } => {
                all.push(condition);
                for MergeClause { condition, action, .. } in clauses {
                    all.extend(condition);
                    match action {
                        MergeAction::Update(exprs) => all.extend(values(exprs)),
                        MergeAction::Insert(exprs) => all.extend(values(exprs)),
                        MergeAction::Nothing | MergeAction::Delete => {}
                    }
                }
            }
        }
        all
    }
}

/// New values by the places of their columns. Where there are several places, the expression answers a record with a value for each.
pub type Assignments = Vec<(Vec<usize>, Expr)>;

/// What happens to a table.
#[derive(Debug, Clone, PartialEq)]
pub enum ChangeKind {
    /// New rows.
    Insert {
        /// Where values come from.
        source: Plan,
        /// The place of each of them in the row.
        places: Vec<usize>,
        /// Values of the other columns.
        defaults: Vec<(usize, Expr)>,
        /// What to do where there is such a row.
        conflict: Option<Conflict>,
    },
    /// Other values.
    Update {
        /// The rows, with what they are found with behind them.
        found: Plan,
        /// What must hold of them.
        condition: Option<Expr>,
        /// The new values.
        assignments: Assignments,
    },
    /// For each row of a source one of several things.
    Merge {
        /// The rows, or NULLs where there is none, with those of the source behind them.
        found: Plan,
        /// What must hold of both.
        condition: Expr,
        /// What to do: the first of these that fits.
        clauses: Vec<MergeClause>,
    },
    /// Rows go.
    Delete {
        /// The rows, with what they are found with behind them.
        found: Plan,
        /// What must hold of them.
        condition: Option<Expr>,
    },
}

/// A `WHEN` of a `MERGE`.
#[derive(Debug, Clone, PartialEq)]
pub struct MergeClause {
    /// It is about rows of the source that have a row in the table, and not about the others.
    pub is_matched: bool,
    /// What must hold besides.
    pub condition: Option<Expr>,
    /// What happens then.
    pub action: MergeAction,
}

/// What happens with a row of the source.
#[derive(Debug, Clone, PartialEq)]
pub enum MergeAction {
    /// Nothing.
    Nothing,
    /// The table's row gets new values.
    Update(Assignments),
    /// The table's row goes.
    Delete,
    /// A new row with these values, by their places.
    Insert(Vec<(usize, Expr)>),
}

/// What to do where a new row has the key of another one.
#[derive(Debug, Clone, PartialEq)]
pub struct Conflict {
    /// The number of the index that it is about; none: any.
    pub index: Option<u32>,
    /// New values for the other row; none: nothing happens. Expressions see that row and then the new one.
    pub update: Option<Assignments>,
    /// The other row is changed only if this holds.
    pub condition: Option<Expr>,
}

/// What holds of the rows of a table, beside that some columns are not NULL.
#[derive(Debug, Default, Clone, PartialEq)]
pub struct Rules {
    /// Columns that are made of others.
    pub generated: Vec<(usize, Expr)>,
    /// Names and conditions of checks.
    pub checks: Vec<(String, Expr)>,
}
