//! The definitions of tables and indexes, and `ALTER TABLE`.

use super::{
    Expr, Ident, NamedOption, ObjectKind, QualifiedName, Query, SortBy, TriggerSelector, TriggerState,
    TypeName,
};

#[derive(Debug, Clone, PartialEq)]
pub struct CreateTable {
    pub name: QualifiedName,
    pub is_temporary: bool,
    pub if_not_exists: bool,
    pub columns: Vec<ColumnDef>,
    pub constraints: Vec<Constraint>,
    pub options: Vec<NamedOption>,
    pub on_commit: Option<OnCommit>,
    pub is_unlogged: bool,
    pub likes: Vec<Like>,
    pub inherits: Vec<QualifiedName>,
    pub partition_by: Option<PartitionBy>,
    pub partition_of: Option<(QualifiedName, PartitionBound)>,
    /// `OF type`.
    pub of_type: Option<QualifiedName>,
    /// The columns listed without a type, after `PARTITION OF` or `OF`. Their `ty` is `unknown`.
    pub column_options: Vec<ColumnDef>,
}

impl CreateTable {
    pub fn named(name: QualifiedName) -> Self {
        let (columns, constraints, options) = Default::default();
        Self {
            name,
            is_temporary: false,
            if_not_exists: false,
            columns,
            constraints,
            options,
            on_commit: None,
            is_unlogged: false,
            likes: Vec::new(),
            inherits: Vec::new(),
            partition_by: None,
            partition_of: None,
            of_type: None,
            column_options: Vec::new(),
        }
    }
}

/// `LIKE table`.
#[derive(Debug, Clone, PartialEq)]
pub struct Like {
    pub table: QualifiedName,
    /// The number of `columns` written before it.
    pub position: usize,
    pub including: Vec<LikeOption>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LikeOption {
    Comments,
    Compression,
    Constraints,
    Defaults,
    Generated,
    Identity,
    Indexes,
    Statistics,
    Storage,
}

#[derive(Debug, Clone, PartialEq)]
pub struct PartitionBy {
    pub strategy: PartitionStrategy,
    pub keys: Vec<IndexKey>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PartitionStrategy {
    Range,
    List,
    Hash,
}

#[derive(Debug, Clone, PartialEq)]
pub enum PartitionBound {
    Default,
    List(Vec<Expr>),
    /// `MINVALUE` and `MAXVALUE` are columns with these names.
    Range {
        from: Vec<Expr>,
        to: Vec<Expr>,
    },
    Hash {
        modulus: i64,
        remainder: i64,
    },
}

#[derive(Debug, Clone, PartialEq)]
pub struct CreateTableAs {
    /// It has neither columns nor constraints.
    pub table: CreateTable,
    pub is_materialized_view: bool,
    pub column_names: Vec<Ident>,
    pub query: Box<Query>,
    pub with_data: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnCommit {
    PreserveRows,
    DeleteRows,
    Drop,
}

#[derive(Debug, Clone, PartialEq)]
pub struct ColumnDef {
    pub name: Ident,
    pub ty: TypeName,
    pub collation: Option<QualifiedName>,
    pub not_null: bool,
    pub value: Option<ColumnValue>,
    /// The constraints written at the column. Their column lists name it.
    pub constraints: Vec<Constraint>,
}

/// The source of a column's value when a statement gives none.
#[derive(Debug, Clone, PartialEq)]
pub enum ColumnValue {
    Default(Expr),
    Generated(Expr),
    Identity(Identity),
}

#[derive(Debug, Clone, PartialEq)]
pub struct Identity {
    pub is_always: bool,
    pub options: Vec<SequenceOption>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Constraint {
    pub name: Option<Ident>,
    /// For a check: the column at which it was written, if any.
    pub columns: Vec<Ident>,
    pub kind: ConstraintKind,
    pub options: ConstraintOptions,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct ConstraintOptions {
    pub is_deferrable: bool,
    pub is_initially_deferred: bool,
    pub not_valid: bool,
    pub no_inherit: bool,
    pub nulls_not_distinct: bool,
    pub include: Vec<Ident>,
    /// The `WITH (…)` of its index.
    pub storage: Vec<NamedOption>,
    /// `USING INDEX name`, instead of columns.
    pub using_index: Option<Ident>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Exclusion {
    pub method: Option<Ident>,
    /// Each key, and its operator.
    pub elements: Vec<(IndexKey, String)>,
    pub predicate: Option<Expr>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum ConstraintKind {
    PrimaryKey,
    Unique,
    Check(Expr),
    ForeignKey(Box<References>),
    Exclude(Box<Exclusion>),
}

#[derive(Debug, Clone, PartialEq)]
pub struct References {
    pub table: QualifiedName,
    pub columns: Vec<Ident>,
    pub on_delete: ReferentialAction,
    pub on_update: ReferentialAction,
    /// The columns of `ON DELETE SET NULL (…)` or `SET DEFAULT (…)`.
    pub on_delete_columns: Vec<Ident>,
    pub match_full: bool,
    pub is_deferrable: bool,
    pub is_initially_deferred: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ReferentialAction {
    #[default]
    NoAction,
    Restrict,
    Cascade,
    SetNull,
    SetDefault,
}

#[derive(Debug, Clone, PartialEq)]
pub struct CreateIndex {
    pub name: Option<QualifiedName>,
    pub table: QualifiedName,
    pub is_unique: bool,
    pub if_not_exists: bool,
    /// The name after `USING`.
    pub method: Option<Ident>,
    pub keys: Vec<IndexKey>,
    pub predicate: Option<Expr>,
    pub include: Vec<Ident>,
    pub nulls_not_distinct: bool,
    pub options: Vec<NamedOption>,
    pub only: bool,
    pub is_concurrent: bool,
}

impl CreateIndex {
    /// Returns `CREATE INDEX ON table (keys)`.
    pub fn plain(table: QualifiedName, keys: Vec<IndexKey>) -> Self {
        Self {
            name: None,
            table,
            is_unique: false,
            if_not_exists: false,
            method: None,
            keys,
            predicate: None,
            include: Vec::new(),
            nulls_not_distinct: false,
            options: Vec::new(),
            only: false,
            is_concurrent: false,
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct IndexKey {
    pub sort: SortBy,
    pub operator_class: Option<QualifiedName>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum SequenceOption {
    As(TypeName),
    Increment(i64),
    MinValue(Option<i64>),
    MaxValue(Option<i64>),
    Start(i64),
    Restart(Option<i64>),
    Cache(i64),
    Cycle(bool),
    /// None for `OWNED BY NONE`.
    OwnedBy(Option<QualifiedName>),
    /// `SEQUENCE NAME`, for an identity column.
    Name(QualifiedName),
}

#[derive(Debug, Clone, PartialEq)]
pub struct AlterTable {
    /// Views, indexes and sequences share some of the actions.
    pub kind: ObjectKind,
    pub only: bool,
    pub name: QualifiedName,
    pub if_exists: bool,
    pub actions: Vec<AlterTableAction>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum AlterTableAction {
    AddColumn {
        column: Box<ColumnDef>,
        if_not_exists: bool,
    },
    DropColumn {
        name: Ident,
        if_exists: bool,
        cascade: bool,
    },
    RenameColumn {
        from: Ident,
        to: Ident,
    },
    AlterColumn {
        name: Ident,
        action: AlterColumn,
    },
    AddConstraint(Constraint),
    DropConstraint {
        name: Ident,
        if_exists: bool,
        cascade: bool,
    },
    RenameConstraint {
        from: Ident,
        to: Ident,
    },
    Rename(Ident),
    SetOwner(Ident),
    ValidateConstraint(Ident),
    AlterConstraint {
        name: Ident,
        is_deferrable: bool,
        is_initially_deferred: bool,
    },
    SetTriggerState {
        triggers: TriggerSelector,
        state: TriggerState,
    },
    /// `ENABLE` or `DISABLE ROW LEVEL SECURITY`.
    SetRowSecurity(bool),
    ForceRowSecurity(bool),
    /// An index has no bound.
    AttachPartition {
        name: QualifiedName,
        bound: Option<PartitionBound>,
    },
    DetachPartition(QualifiedName),
    Inherit(QualifiedName),
    NoInherit(QualifiedName),
    /// None for `NOT OF`.
    OfType(Option<QualifiedName>),
    SetOptions(Vec<NamedOption>),
    ResetOptions(Vec<NamedOption>),
    SetLogged(bool),
    /// None for `SET WITHOUT CLUSTER`.
    ClusterOn(Option<Ident>),
    ReplicaIdentity(ReplicaIdentity),
}

#[derive(Debug, Clone, PartialEq)]
pub enum AlterColumn {
    SetDefault(Expr),
    DropDefault,
    SetNotNull,
    DropNotNull,
    SetType { ty: Box<TypeName>, collation: Option<QualifiedName>, using: Option<Expr> },
    AddIdentity(Identity),
    AlterIdentity { is_always: Option<bool>, options: Vec<SequenceOption> },
    DropIdentity { if_exists: bool },
    DropExpression { if_exists: bool },
    SetStatistics(i64),
    SetStorage(String),
    SetCompression(String),
    SetOptions(Vec<NamedOption>),
    ResetOptions(Vec<NamedOption>),
}

#[derive(Debug, Clone, PartialEq)]
pub enum ReplicaIdentity {
    Default,
    Full,
    Nothing,
    Index(Ident),
}
