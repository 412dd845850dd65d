//! The privileges that a query needs. A cached plan is valid only for the [`Authority`](crate::privileges::Authority) that it was bound for.

use super::Binder;
use crate::catalog::{ObjectId, Relation, SequenceFunction, TEMPORARY, View};
use crate::error::Result;
use crate::plan::{AheadKind, Change, ChangeKind, Expr, Kind, MergeAction};
use crate::privileges::Privileges;
use std::sync::Arc;

impl Binder<'_> {
    /// Requires at least one of these privileges, unless the object is reached through a permanent view.
    pub(super) fn require(&self, id: ObjectId, any_of: Privileges) -> Result<()> {
        if self.is_in_view.get() {
            return Ok(());
        }
        self.environment.authority.require(id, any_of, &self.environment.catalog)
    }

    pub(super) fn require_select(&self, relation: &Relation) -> Result<()> {
        match relation {
            Relation::System(_) => Ok(()),
            _ => self.require(relation.id(), Privileges::SELECT),
        }
    }

    /// Binds a view's query with its owner's privileges. A temporary view belongs to the session's user, all others to a superuser.
    pub(super) fn as_owner_of<T>(&self, view: &View, bind: impl FnOnce() -> T) -> T {
        let outside = self.is_in_view.replace(view.schema != TEMPORARY);
        let bound = bind();
        self.is_in_view.set(outside);
        bound
    }

    /// Requires the privileges on the target of `INSERT`, `UPDATE`, `DELETE` or `MERGE`: one for each action, and `SELECT` if any
    /// expression reads a column of the target.
    pub(super) fn require_change(&self, change: &Change) -> Result<()> {
        let (id, width) = (change.table.id, change.table.columns.len());
        let mut reads = false;
        for expr in change.exprs() {
            expr.columns(0, &mut |column| reads |= column < width);
        }

        match &change.kind {
            ChangeKind::Insert { conflict, .. } => {
                self.require(id, Privileges::INSERT)?;
                // A conflict target names columns.
                reads |= conflict.as_ref().is_some_and(|conflict| conflict.index.is_some());
                if conflict.as_ref().is_some_and(|conflict| conflict.update.is_some()) {
                    self.require(id, Privileges::UPDATE)?;
                }
            }
            ChangeKind::Update { .. } => self.require(id, Privileges::UPDATE)?,
            ChangeKind::Delete { .. } => self.require(id, Privileges::DELETE)?,
            ChangeKind::Merge { clauses, .. } => {
                for clause in clauses {
                    let needed = match clause.action {
                        MergeAction::Insert(_) => Privileges::INSERT,
                        MergeAction::Update(_) => Privileges::UPDATE,
                        MergeAction::Delete => Privileges::DELETE,
                        MergeAction::Nothing => Privileges::SELECT,
                    };
                    self.require(id, needed)?;
                }
            }
        }

        if reads { self.require(id, Privileges::SELECT) } else { Ok(()) }
    }
}

/// Marks the `nextval` call that is the default of a `serial` or identity column.
pub(super) fn mark_default(default: &mut Expr) {
    match &mut default.kind {
        Kind::Cast { expr, .. } => mark_default(expr),
        Kind::Ahead(ahead) => {
            if let AheadKind::Sequence { function: function @ SequenceFunction::Next, .. } =
                &mut Arc::make_mut(ahead).what
            {
                *function = SequenceFunction::Default;
            }
        }
        _ => {}
    }
}
