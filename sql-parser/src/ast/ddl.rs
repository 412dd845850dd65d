//! Statements that change the catalog.

use super::{Expr, Ident, NamedOption, QualifiedName, Query, SortBy, TypeName};

#[derive(Debug, Clone, PartialEq)]
pub enum Ddl {
    CreateTable(CreateTable),
    /// Also `SELECT … INTO` and `CREATE MATERIALIZED VIEW`.
    CreateTableAs(CreateTableAs),
    CreateIndex(CreateIndex),
    CreateView(CreateView),
    CreateSequence {
        name: QualifiedName,
        if_not_exists: bool,
        options: Vec<SequenceOption>,
    },
    CreateSchema {
        name: Ident,
        if_not_exists: bool,
        owner: Option<Ident>,
    },
    CreateDatabase {
        name: Ident,
        if_not_exists: bool,
        options: Vec<NamedOption>,
    },
    CreateEnum {
        name: QualifiedName,
        labels: Vec<String>,
    },
    CreateFunction(CreateFunction),
    DropFunctions {
        functions: Vec<Signature>,
        if_exists: bool,
    },
    SetFunctionOwner {
        function: Signature,
        owner: Ident,
    },
    AlterTable(AlterTable),
    AlterSequence {
        name: QualifiedName,
        if_exists: bool,
        options: Vec<SequenceOption>,
    },
    AlterEnum {
        name: QualifiedName,
        action: AlterEnum,
    },
    /// `ALTER … RENAME TO` of anything but a table.
    Rename {
        kind: ObjectKind,
        name: QualifiedName,
        if_exists: bool,
        to: Ident,
    },
    /// `ALTER … OWNER TO` of anything but a table.
    SetOwner {
        kind: ObjectKind,
        name: QualifiedName,
        if_exists: bool,
        owner: Ident,
    },
    Drop(DropObjects),
    Truncate(Truncate),
    Comment {
        object: CommentObject,
        text: Option<String>,
    },
    Refresh {
        name: QualifiedName,
        with_data: bool,
    },
}

impl Ddl {
    /// Returns the command tag.
    pub fn command(&self) -> String {
        match self {
            Self::CreateTable(_) => "CREATE TABLE",
            Self::CreateTableAs(create) if create.is_materialized_view => "CREATE MATERIALIZED VIEW",
            Self::CreateTableAs(_) => "CREATE TABLE AS",
            Self::CreateIndex(_) => "CREATE INDEX",
            Self::CreateView(_) => "CREATE VIEW",
            Self::CreateSequence { .. } => "CREATE SEQUENCE",
            Self::CreateSchema { .. } => "CREATE SCHEMA",
            Self::CreateDatabase { .. } => "CREATE DATABASE",
            Self::CreateEnum { .. } => "CREATE TYPE",
            Self::CreateFunction(_) => "CREATE FUNCTION",
            Self::DropFunctions { .. } => "DROP FUNCTION",
            Self::SetFunctionOwner { .. } => "ALTER FUNCTION",
            Self::AlterTable(_) => "ALTER TABLE",
            Self::AlterSequence { .. } => "ALTER SEQUENCE",
            Self::AlterEnum { .. } => "ALTER TYPE",
            Self::Rename { kind, .. } | Self::SetOwner { kind, .. } => {
                return format!("ALTER {}", kind.keyword());
            }
            Self::Drop(drop) => return format!("DROP {}", drop.kind.keyword()),
            Self::Truncate(_) => "TRUNCATE TABLE",
            Self::Comment { .. } => "COMMENT",
            Self::Refresh { .. } => "REFRESH MATERIALIZED VIEW",
        }
        .to_owned()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObjectKind {
    Table,
    View,
    MaterializedView,
    Sequence,
    Index,
    Type,
    Schema,
    Database,
}

impl ObjectKind {
    pub fn keyword(self) -> &'static str {
        match self {
            Self::Table => "TABLE",
            Self::View => "VIEW",
            Self::MaterializedView => "MATERIALIZED VIEW",
            Self::Sequence => "SEQUENCE",
            Self::Index => "INDEX",
            Self::Type => "TYPE",
            Self::Schema => "SCHEMA",
            Self::Database => "DATABASE",
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct CreateTable {
    pub name: QualifiedName,
    pub is_temporary: bool,
    pub if_not_exists: bool,
    pub columns: Vec<ColumnDef>,
    pub constraints: Vec<Constraint>,
    pub options: Vec<NamedOption>,
    pub on_commit: Option<OnCommit>,
}

impl CreateTable {
    pub(crate) fn named(name: QualifiedName) -> Self {
        let (columns, constraints, options) = Default::default();
        Self {
            name,
            is_temporary: false,
            if_not_exists: false,
            columns,
            constraints,
            options,
            on_commit: None,
        }
    }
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
}

#[derive(Debug, Clone, PartialEq)]
pub enum ConstraintKind {
    PrimaryKey,
    Unique,
    Check(Expr),
    ForeignKey(Box<References>),
}

#[derive(Debug, Clone, PartialEq)]
pub struct References {
    pub table: QualifiedName,
    pub columns: Vec<Ident>,
    pub on_delete: ReferentialAction,
    pub on_update: ReferentialAction,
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
    pub name: Option<Ident>,
    pub table: QualifiedName,
    pub is_unique: bool,
    pub if_not_exists: bool,
    /// The name after `USING`.
    pub method: Option<Ident>,
    pub keys: Vec<IndexKey>,
    pub predicate: Option<Expr>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct IndexKey {
    pub sort: SortBy,
    pub operator_class: Option<QualifiedName>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct CreateView {
    pub name: QualifiedName,
    pub or_replace: bool,
    pub is_temporary: bool,
    pub if_not_exists: bool,
    pub columns: Vec<Ident>,
    pub options: Vec<NamedOption>,
    pub query: Box<Query>,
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
    pub name: QualifiedName,
    pub if_exists: bool,
    pub actions: Vec<AlterTableAction>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum AlterTableAction {
    AddColumn { column: Box<ColumnDef>, if_not_exists: bool },
    DropColumn { name: Ident, if_exists: bool, cascade: bool },
    RenameColumn { from: Ident, to: Ident },
    AlterColumn { name: Ident, action: AlterColumn },
    AddConstraint(Constraint),
    DropConstraint { name: Ident, if_exists: bool, cascade: bool },
    RenameConstraint { from: Ident, to: Ident },
    Rename(Ident),
    SetOwner(Ident),
}

#[derive(Debug, Clone, PartialEq)]
pub enum AlterColumn {
    SetDefault(Expr),
    DropDefault,
    SetNotNull,
    DropNotNull,
    SetType { ty: Box<TypeName>, collation: Option<QualifiedName>, using: Option<Expr> },
    AddIdentity(Identity),
}

#[derive(Debug, Clone, PartialEq)]
pub enum AlterEnum {
    /// `neighbor` is a label, and whether the new one comes after it.
    AddLabel {
        label: String,
        if_not_exists: bool,
        neighbor: Option<(String, bool)>,
    },
    RenameLabel {
        from: String,
        to: String,
    },
}

#[derive(Debug, Clone, PartialEq)]
pub struct DropObjects {
    pub kind: ObjectKind,
    pub names: Vec<QualifiedName>,
    pub if_exists: bool,
    pub cascade: bool,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct Truncate {
    pub tables: Vec<QualifiedName>,
    pub restarts_identity: bool,
    pub cascade: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub enum CommentObject {
    Table(QualifiedName),
    Index(QualifiedName),
    Column { table: QualifiedName, name: Ident },
    Constraint { table: QualifiedName, name: Ident },
}

/// A function in the language SQL.
#[derive(Debug, Clone, PartialEq)]
pub struct CreateFunction {
    pub name: QualifiedName,
    pub or_replace: bool,
    pub parameters: Vec<Parameter>,
    pub returns: TypeName,
    pub body: String,
    /// `immutable`, `stable` or `volatile`.
    pub volatility: Option<String>,
    pub is_strict: bool,
    /// The word after `PARALLEL`.
    pub parallel: Option<String>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Parameter {
    pub name: Option<Ident>,
    pub ty: TypeName,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Signature {
    pub name: QualifiedName,
    /// None if the name alone identifies the function.
    pub parameters: Option<Vec<Parameter>>,
}
