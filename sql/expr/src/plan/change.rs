//! Plans of `INSERT`, `UPDATE`, `DELETE` and `MERGE`.

use super::{Derived, Expr, LockWait, Plan};
use std::any::Any;
use std::sync::OnceLock;
use std::sync::{Arc, Mutex, Weak};
use trandb_sql_catalog::definitions::{Catalog, ObjectId, Table, TriggerEvent};
use trandb_sql_catalog::row_patch::RowPatch;
use trandb_sql_catalog::store::LockMode;
use trandb_sql_types::error::SqlError;

/// A statement that changes rows.
#[derive(Debug, Clone, PartialEq)]
pub struct Change {
    /// The target. For a view with `INSTEAD OF` triggers, a table with the view's OID, columns and triggers.
    pub table: Arc<Table>,
    pub target: TargetKind,
    /// The operation on the table.
    pub kind: ChangeKind,
    /// The constraints and generated columns of the target.
    pub rules: Arc<Rules>,
    /// The conditions of policies and of `WITH CHECK OPTION`.
    pub checks: Vec<RowCheck>,
    /// See [`has_overlap`].
    pub has_overlap: bool,
    /// The `RETURNING` list. It sees the new or the deleted row, followed by the rows that it was joined with.
    pub returning: Option<Vec<Expr>>,
    /// See [`Change::facts`].
    pub derived: Derived<ChangeFacts>,
}

/// Properties of a [`Change`] that all its executions share.
pub struct ChangeFacts {
    /// One of [`Change::exprs`] waits for the database.
    pub needs_database: bool,
    /// Its source has [late CTEs](Plan::late_ctes).
    pub has_late_ctes: bool,
    /// See [`Change::updated_places`].
    pub updated_places: Vec<usize>,
    pub target: Mutex<Option<BoundTarget>>,
    patch: OnceLock<Option<RowPatch>>,
}

/// A catalog, and the executor's form of a change's target in it.
pub type BoundTarget = (Weak<Catalog>, Arc<dyn Any + Send + Sync>);

/// The relations whose rows a statement changes or locks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TargetKind {
    Table,
    /// A table with its descendants. Its columns are followed by the OID of the row's own table, and a record of its key there.
    Tree,
    /// A view with an `INSTEAD OF` trigger.
    View,
}

impl TargetKind {
    /// The number of columns in the target's rows. Except in a view, the last one is the row's version.
    pub fn width(self, table: &Table) -> usize {
        let system_columns = match self {
            Self::Table => 1,
            Self::Tree => 3,
            Self::View => 0,
        };
        table.columns.len() + system_columns
    }
}

/// A table of `FOR UPDATE` or `FOR SHARE`.
#[derive(Debug, Clone, PartialEq)]
pub struct LockedTable {
    pub table: Arc<Table>,
    pub target: TargetKind,
    /// The position of its first column.
    pub place: usize,
    pub mode: LockMode,
    pub wait: LockWait,
    /// It is on the nullable side of an outer join, whose row outlasts its own.
    pub is_nullable: bool,
}

/// A condition that must be true of a row of the target.
#[derive(Debug, Clone, PartialEq)]
pub struct RowCheck {
    pub row: CheckedRow,
    pub condition: Expr,
    pub error: SqlError,
}

/// The rows that a [`RowCheck`] applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CheckedRow {
    /// The new row of this operation, before the constraints.
    New(TriggerEvent),
    /// The row that `ON CONFLICT` or `MERGE` is about to update or delete.
    Existing(TriggerEvent),
    /// Any new row, once it is written.
    Written,
}

/// Whether a statement reads or writes a table after another of its parts has begun to change it. It must not see these changes.
/// `plan` is the query, or the source of the `main` change.
pub fn has_overlap(plan: &Plan, main: Option<&Change>) -> bool {
    let mut changes = plan.changes();
    let is_read_later = |change: &&Change| {
        change.is_read_by(plan)
            || main.is_some_and(|main| main.exprs().iter().any(|expr| change.is_read_in(expr)))
    };
    let is_main_read_later = |main: &Change| plan.late_ctes().iter().any(|(_, rows)| main.is_read_by(rows));
    if changes.iter().any(is_read_later) || main.is_some_and(is_main_read_later) {
        return true;
    }
    changes.extend(main);
    let is_written_twice =
        |change: &Change| changes.iter().filter(|other| change.may_write(&other.table)).count() > 1;
    changes.iter().any(|change| change.reads_while_writing() || is_written_twice(change))
}

impl Change {
    /// The facts of a change that is no longer modified. They are derived once.
    #[inline]
    pub fn facts(&self) -> &ChangeFacts {
        self.derived.get(|| self.derive_facts())
    }

    fn derive_facts(&self) -> ChangeFacts {
        ChangeFacts {
            needs_database: self.exprs().into_iter().any(Expr::needs_database),
            has_late_ctes: !self.source().late_ctes().is_empty(),
            updated_places: self.updated_places(),
            target: Mutex::default(),
            patch: OnceLock::new(),
        }
    }

    /// The columns that it needs, if it is an `UPDATE` that may leave the others encoded.
    #[inline]
    pub fn patch(&self) -> Option<&RowPatch> {
        self.facts().patch.get_or_init(|| self.derive_patch()).as_ref()
    }

    fn may_write(&self, table: &Table) -> bool {
        table.id == self.table.id || self.target == TargetKind::Tree && !table.parents.is_empty()
    }

    /// Whether a plan may scan the target, other than for this change.
    pub fn is_read_by(&self, plan: &Plan) -> bool {
        let (exprs, inputs) = match plan {
            Plan::Scan(scan) if self.may_write(&scan.table) => return true,
            Plan::Partitioned(_) => return self.target == TargetKind::Tree || self.table.is_partition(),
            Plan::Change(other) if std::ptr::eq(&**other, self) => return false,
            Plan::Change(other) => (other.exprs(), vec![(other.source(), 0)]),
            _ => plan.parts(),
        };
        exprs.iter().any(|expr| self.is_read_in(expr))
            || inputs.iter().any(|(input, _)| self.is_read_by(input))
    }

    fn is_read_in(&self, expr: &Expr) -> bool {
        expr.any(&mut |part| part.subplan().is_some_and(|plan| self.is_read_by(plan)))
    }

    /// Whether a subquery reads the target between the writes of two rows.
    fn reads_while_writing(&self) -> bool {
        let late = match self.kind {
            ChangeKind::Insert { .. } => self.exprs(),
            _ => self
                .returning
                .iter()
                .flatten()
                .chain(self.checks.iter().map(|check| &check.condition))
                .collect(),
        };
        late.iter().any(|expr| self.is_read_in(expr))
    }

    /// Whether it has an action of this kind.
    pub fn performs(&self, event: TriggerEvent) -> bool {
        let has_clause = |is: fn(&MergeAction) -> bool| matches!(&self.kind, ChangeKind::Merge { clauses, .. } if clauses.iter().any(|clause| is(&clause.action)));
        match (event, &self.kind) {
            (TriggerEvent::Insert, ChangeKind::Insert { .. })
            | (TriggerEvent::Update, ChangeKind::Update { .. })
            | (TriggerEvent::Delete, ChangeKind::Delete { .. }) => true,
            (TriggerEvent::Insert, _) => has_clause(|action| matches!(action, MergeAction::Insert(_))),
            (TriggerEvent::Delete, _) => has_clause(|action| matches!(action, MergeAction::Delete)),
            (TriggerEvent::Update, _) => !self.updated_places().is_empty(),
            (TriggerEvent::Truncate, _) => false,
        }
    }

    /// The positions of the columns in its `SET` clauses.
    pub fn updated_places(&self) -> Vec<usize> {
        let lists: Vec<&Assignments> = match &self.kind {
            ChangeKind::Insert { conflict, .. } => {
                conflict.iter().flat_map(|conflict| &conflict.update).collect()
            }
            ChangeKind::Update { assignments, .. } => vec![assignments],
            ChangeKind::Delete { .. } => Vec::new(),
            ChangeKind::Merge { clauses, .. } => clauses
                .iter()
                .filter_map(
                    |clause| if let MergeAction::Update(list) = &clause.action { Some(list) } else { None },
                )
                .collect(),
        };
        lists.into_iter().flatten().flat_map(|(places, _)| places).copied().collect()
    }

    /// The plan that supplies its rows.
    pub fn source(&self) -> &Plan {
        match &self.kind {
            ChangeKind::Insert { source: found, .. }
            | ChangeKind::Update { found, .. }
            | ChangeKind::Merge { found, .. }
            | ChangeKind::Delete { found, .. } => found,
        }
    }

    /// The same, mutably.
    pub fn source_mut(&mut self) -> &mut Plan {
        match &mut self.kind {
            ChangeKind::Insert { source: found, .. }
            | ChangeKind::Update { found, .. }
            | ChangeKind::Merge { found, .. }
            | ChangeKind::Delete { found, .. } => found,
        }
    }

    /// Its expressions, other than those of its source.
    pub fn exprs(&self) -> Vec<&Expr> {
        let mut all: Vec<&Expr> = self.returning.iter().flatten().collect();
        all.extend(self.checks.iter().map(|check| &check.condition));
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

    /// [`Self::exprs`], mutably.
    pub fn exprs_mut(&mut self) -> Vec<&mut Expr> {
        fn values<T>(pairs: &mut [(T, Expr)]) -> impl Iterator<Item = &mut Expr> {
            pairs.iter_mut().map(|(_, expr)| expr)
        }
        let mut all: Vec<&mut Expr> = self.returning.iter_mut().flatten().collect();
        all.extend(self.checks.iter_mut().map(|check| &mut check.condition));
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

/// New values by column position. For several positions, the expression returns a record with one value for each.
pub type Assignments = Vec<(Vec<usize>, Expr)>;

/// The operation on a table.
#[derive(Debug, Clone, PartialEq)]
pub enum ChangeKind {
    /// `INSERT`
    Insert {
        /// The plan that supplies the values.
        source: Plan,
        /// The column position of each value.
        places: Vec<usize>,
        /// Values of the other columns.
        defaults: Vec<(usize, Expr)>,
        /// The `ON CONFLICT` clause.
        conflict: Option<Conflict>,
    },
    /// `UPDATE`
    Update {
        /// The target rows, each followed by the rows that it is joined with.
        found: Plan,
        /// The `WHERE` condition.
        condition: Option<Expr>,
        /// The new values.
        assignments: Assignments,
    },
    /// `MERGE`
    Merge {
        /// The target rows, or NULLs without a match, each followed by its source row.
        found: Plan,
        /// The join condition.
        condition: Expr,
        /// The `WHEN` clauses. The first matching one applies.
        clauses: Vec<MergeClause>,
    },
    /// `DELETE`
    Delete {
        /// The target rows, each followed by the rows that it is joined with.
        found: Plan,
        /// The `WHERE` condition.
        condition: Option<Expr>,
    },
}

/// A `WHEN` of a `MERGE`.
#[derive(Debug, Clone, PartialEq)]
pub struct MergeClause {
    /// `WHEN MATCHED` instead of `WHEN NOT MATCHED`.
    pub is_matched: bool,
    /// The additional `AND` condition.
    pub condition: Option<Expr>,
    /// The action.
    pub action: MergeAction,
}

/// The action for a source row.
#[derive(Debug, Clone, PartialEq)]
pub enum MergeAction {
    /// `DO NOTHING`
    Nothing,
    /// Updates the target row.
    Update(Assignments),
    /// Deletes the target row.
    Delete,
    /// Inserts a row with these values, by column position.
    Insert(Vec<(usize, Expr)>),
}

/// An `ON CONFLICT` clause.
#[derive(Debug, Clone, PartialEq)]
pub struct Conflict {
    /// The OIDs of the arbiter indexes. Empty for all unique indexes.
    pub indexes: Vec<ObjectId>,
    /// The assignments of `DO UPDATE`, or `None` for `DO NOTHING`. Expressions see the existing row and then the proposed one.
    pub update: Option<Assignments>,
    /// The existing row is updated only if this holds.
    pub condition: Option<Expr>,
}

/// The rules for the rows of a table, other than `NOT NULL`.
#[derive(Debug, Default, Clone, PartialEq)]
pub struct Rules {
    /// The generated columns.
    pub generated: Vec<(usize, Expr)>,
    /// Names and conditions of checks.
    pub checks: Vec<(String, Expr)>,
    /// No foreign key refers to the table. Unless this is known, each execution searches the catalog.
    pub is_unreferenced: bool,
    /// The partition constraint.
    pub partition: Option<Expr>,
    /// The `WHEN` condition of each trigger that has one, over the old row and then the new one.
    pub trigger_conditions: Vec<(ObjectId, Expr)>,
}
