//! Queries.

use super::{Call, Dml, Expr, GraphTable, Ident, QualifiedName, SortBy, Span, TypeName, WindowSpec};

#[derive(Debug, Clone, PartialEq)]
pub struct Query {
    pub with: Option<With>,
    pub body: QueryBody,
    pub order_by: Vec<SortBy>,
    /// Of `LIMIT` or `FETCH FIRST`.
    pub limit: Option<Expr>,
    pub with_ties: bool,
    pub offset: Option<Expr>,
    pub locks: Vec<LockingClause>,
    /// The query is a stored definition that a statement runs, as `REFRESH` does. The parser never sets this.
    pub is_stored: bool,
}

impl Query {
    /// Returns `SELECT columns FROM table`, or `SELECT *` for no columns.
    pub fn of_table(name: QualifiedName, columns: &[Ident]) -> Self {
        Self::of_relation(name, columns, false)
    }

    pub(crate) fn of_relation(name: QualifiedName, columns: &[Ident], only: bool) -> Self {
        let column = |name: &Ident| SelectItem::of(Expr::Column(name.clone().into()), None);
        let mut items: Vec<SelectItem> = columns.iter().map(column).collect();
        if items.is_empty() {
            items.push(SelectItem::Star { table: None, span: Span::default() });
        }
        let from = vec![TableRef::Table { name, alias: None, only, sample: None }.into()];
        QueryBody::Select(Box::new(Select { items, from, ..Select::default() })).into()
    }

    /// Whether it has a clause besides its body.
    pub fn has_clauses(&self) -> bool {
        self.with.is_some()
            || !self.order_by.is_empty()
            || self.limit.is_some()
            || self.offset.is_some()
            || !self.locks.is_empty()
    }
}

impl From<QueryBody> for Query {
    fn from(body: QueryBody) -> Self {
        Self {
            with: None,
            body,
            order_by: Vec::new(),
            limit: None,
            with_ties: false,
            offset: None,
            locks: Vec::new(),
            is_stored: false,
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub enum QueryBody {
    Select(Box<Select>),
    Values(Vec<Vec<Expr>>),
    SetOperation { operator: SetOperator, all: bool, left: Box<Self>, right: Box<Self> },
    Paren(Box<Query>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SetOperator {
    Union,
    Intersect,
    Except,
}

#[derive(Debug, Clone, PartialEq)]
pub struct With {
    pub is_recursive: bool,
    pub ctes: Vec<Cte>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Cte {
    pub alias: Alias,
    /// `MATERIALIZED` or `NOT MATERIALIZED`.
    pub is_materialized: Option<bool>,
    /// Its body reads a relation with its own name.
    pub is_self_referencing: bool,
    /// The unqualified names of the relations that its body reads. It is empty without `RECURSIVE`.
    pub references: Vec<String>,
    pub body: CteBody,
    pub search: Option<Search>,
    pub cycle: Option<Box<Cycle>>,
}

/// `SEARCH … FIRST BY columns SET sequence`.
#[derive(Debug, Clone, PartialEq)]
pub struct Search {
    pub is_breadth_first: bool,
    pub columns: Vec<Ident>,
    pub sequence: Ident,
}

/// `CYCLE columns SET mark [TO values.0 DEFAULT values.1] USING path`.
#[derive(Debug, Clone, PartialEq)]
pub struct Cycle {
    pub columns: Vec<Ident>,
    pub mark: Ident,
    pub values: Option<(Expr, Expr)>,
    pub path: Ident,
}

#[derive(Debug, Clone, PartialEq)]
pub enum CteBody {
    Query(Box<Query>),
    Dml(Box<Dml>),
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct Select {
    pub distinct: Distinct,
    pub items: Vec<SelectItem>,
    pub from: Vec<JoinTree>,
    pub condition: Option<Expr>,
    pub group_by: Vec<GroupBy>,
    /// `GROUP BY DISTINCT`.
    pub group_distinct: bool,
    pub having: Option<Expr>,
    pub windows: Vec<(Ident, WindowSpec)>,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub enum Distinct {
    #[default]
    All,
    Rows,
    On(Vec<Expr>),
}

#[derive(Debug, Clone, PartialEq)]
pub enum SelectItem {
    Expr {
        expr: Expr,
        alias: Option<Ident>,
        /// The span of the expression.
        span: Span,
    },
    /// `*` or `t.*`.
    Star { table: Option<QualifiedName>, span: Span },
}

impl SelectItem {
    /// An item that has no place in the text.
    pub fn of(expr: Expr, alias: Option<Ident>) -> Self {
        Self::Expr { expr, alias, span: Span::default() }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub enum GroupBy {
    Expr(Expr),
    /// `(a, b)` or `()`.
    List(Vec<Expr>),
    Rollup(Vec<Vec<Expr>>),
    Cube(Vec<Vec<Expr>>),
    Sets(Vec<Self>),
}

/// An item of `FROM`, and the items that are joined to it from left to right.
#[derive(Debug, Clone, PartialEq)]
pub struct JoinTree {
    pub first: TableRef,
    pub joins: Vec<Join>,
}

impl From<TableRef> for JoinTree {
    fn from(first: TableRef) -> Self {
        Self { first, joins: Vec::new() }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct Join {
    pub kind: JoinKind,
    pub right: TableRef,
    pub condition: JoinCondition,
    /// `USING (…) AS alias`.
    pub using_alias: Option<Ident>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JoinKind {
    Inner,
    Left,
    Right,
    Full,
}

#[derive(Debug, Clone, PartialEq)]
pub enum JoinCondition {
    None,
    Natural,
    On(Expr),
    Using(Vec<Ident>),
}

#[derive(Debug, Clone, PartialEq)]
pub enum TableRef {
    Table {
        name: QualifiedName,
        alias: Option<Alias>,
        only: bool,
        sample: Option<Box<TableSample>>,
    },
    /// `ROWS FROM (…)`: each call, and its column definitions.
    RowsFrom {
        calls: Vec<(Call, Vec<(Ident, TypeName)>)>,
        with_ordinality: bool,
        alias: Option<Alias>,
    },
    Function {
        call: Box<Call>,
        with_ordinality: bool,
        alias: Option<Alias>,
    },
    Subquery {
        query: Box<Query>,
        is_lateral: bool,
        alias: Option<Alias>,
    },
    Graph {
        table: Box<GraphTable>,
        alias: Option<Alias>,
    },
    Nested {
        tree: Box<JoinTree>,
        alias: Option<Alias>,
    },
}

#[derive(Debug, Clone, PartialEq)]
pub struct Alias {
    pub name: Ident,
    pub columns: Vec<Ident>,
    /// The types of the columns, in a function's column definition list.
    pub types: Vec<TypeName>,
    pub span: Span,
}

#[derive(Debug, Clone, PartialEq)]
pub struct TableSample {
    pub method: Ident,
    pub args: Vec<Expr>,
    pub seed: Option<Expr>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct LockingClause {
    pub strength: LockStrength,
    /// The tables of `OF`, or none for all.
    pub of: Vec<Ident>,
    pub wait: LockWait,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LockStrength {
    KeyShare,
    Share,
    NoKeyUpdate,
    Update,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LockWait {
    Wait,
    SkipLocked,
    NoWait,
}
