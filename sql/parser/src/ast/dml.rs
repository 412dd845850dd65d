//! `INSERT`, `UPDATE`, `DELETE` and `MERGE`.

use super::{Accessor, Expr, Ident, JoinTree, QualifiedName, Query, SelectItem, With};

#[derive(Debug, Clone, PartialEq)]
pub struct Dml {
    pub with: Option<With>,
    pub table: QualifiedName,
    pub only: bool,
    /// The cursor of `WHERE CURRENT OF`. The statement then has no condition.
    pub current_of: Option<Ident>,
    pub alias: Option<Ident>,
    pub kind: DmlKind,
    pub returning: Option<Vec<SelectItem>>,
    /// It is a part of `REFRESH`, and may change a materialized view. No text parses to this.
    pub is_refresh: bool,
}

impl Dml {
    /// Returns `INSERT INTO table query`.
    pub fn insert(table: QualifiedName, query: Box<Query>) -> Self {
        let kind = DmlKind::Insert(Insert { source: Some(query), ..Insert::default() });
        Self {
            with: None,
            table,
            only: false,
            current_of: None,
            alias: None,
            kind,
            returning: None,
            is_refresh: false,
        }
    }

    pub fn command(&self) -> &'static str {
        match self.kind {
            DmlKind::Insert(_) => "INSERT",
            DmlKind::Update { .. } => "UPDATE",
            DmlKind::Delete { .. } => "DELETE",
            DmlKind::Merge(_) => "MERGE",
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub enum DmlKind {
    Insert(Insert),
    Update { assignments: Vec<Assignment>, from: Vec<JoinTree>, condition: Option<Expr> },
    Delete { using: Vec<JoinTree>, condition: Option<Expr> },
    Merge(Box<Merge>),
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct Insert {
    pub columns: Vec<Ident>,
    /// The subscripts and fields after each column. It is empty if no column has any.
    pub accessors: Vec<Vec<Accessor>>,
    /// `OVERRIDING USER VALUE`.
    pub overrides_user_value: bool,
    /// `OVERRIDING SYSTEM VALUE`.
    pub overrides_identity: bool,
    /// None for `DEFAULT VALUES`.
    pub source: Option<Box<Query>>,
    pub on_conflict: Option<Box<OnConflict>>,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct OnConflict {
    pub target: Option<ConflictTarget>,
    /// None for `DO NOTHING`.
    pub assignments: Option<Vec<Assignment>>,
    pub condition: Option<Expr>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum ConflictTarget {
    Constraint(Ident),
    Index { keys: Vec<Expr>, operator_classes: Vec<Option<QualifiedName>>, predicate: Option<Expr> },
}

/// An item of `SET`. `(a, b) = (1, 2)` is two of them.
#[derive(Debug, Clone, PartialEq)]
pub enum Assignment {
    Column(Ident, Expr),
    /// `a[1].b = value`.
    Part(Ident, Vec<Accessor>, Expr),
    /// `(a, b) = ROW(t.*)`, whose length only the binder knows.
    Row(Vec<Ident>, Vec<Expr>),
    Subquery(Vec<Ident>, Box<Query>),
}

#[derive(Debug, Clone, PartialEq)]
pub struct Merge {
    pub source: JoinTree,
    pub on: Expr,
    pub clauses: Vec<MergeClause>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct MergeClause {
    pub is_matched: bool,
    pub condition: Option<Expr>,
    pub action: MergeAction,
}

#[derive(Debug, Clone, PartialEq)]
pub enum MergeAction {
    Nothing,
    Delete,
    Update(Vec<Assignment>),
    Insert { columns: Vec<Ident>, values: Vec<Expr>, overrides_identity: bool, overrides_user_value: bool },
}
