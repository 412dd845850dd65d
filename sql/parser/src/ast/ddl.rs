//! Statements that change the catalog.

use super::{
    AlterFunction, AlterGraph, AlterTable, AlterTableAction, Attribute, ColumnDef, Constraint,
    CreateAggregate, CreateFunction, CreateIndex, CreateTable, CreateTableAs, CreateTrigger, ElementTable,
    Expr, Ident, NamedOption, ObjectKind, Policy, QualifiedName, Query, RoutineKind, SequenceOption,
    SettingChange, Signature, TypeName,
};

#[derive(Debug, Clone, PartialEq)]
pub enum Ddl {
    CreateTable(CreateTable),
    /// Also `SELECT … INTO` and `CREATE MATERIALIZED VIEW`.
    CreateTableAs(CreateTableAs),
    CreateIndex(CreateIndex),
    Statistics(super::StatisticsDdl),
    CreateView(CreateView),
    CreateGraph {
        name: QualifiedName,
        is_temporary: bool,
        elements: Vec<ElementTable>,
    },
    AlterGraph {
        name: QualifiedName,
        if_exists: bool,
        action: AlterGraph,
    },
    CreateSequence {
        name: QualifiedName,
        if_not_exists: bool,
        is_temporary: bool,
        is_unlogged: bool,
        options: Vec<SequenceOption>,
    },
    CreateSchema {
        name: Ident,
        if_not_exists: bool,
        owner: Option<Ident>,
        /// The objects to create in it, as written.
        elements: Vec<Self>,
    },
    CreateDatabase {
        name: Ident,
        options: Vec<NamedOption>,
    },
    CreateEnum {
        name: QualifiedName,
        labels: Vec<String>,
    },
    CreateFunction(CreateFunction),
    CreateAggregate(CreateAggregate),
    DropFunctions {
        kind: RoutineKind,
        functions: Vec<Signature>,
        if_exists: bool,
        cascade: bool,
    },
    AlterFunction {
        kind: RoutineKind,
        function: Signature,
        action: AlterFunction,
    },
    CreateTrigger(CreateTrigger),
    RenameTrigger {
        table: QualifiedName,
        name: Ident,
        to: Ident,
    },
    DropTrigger {
        table: QualifiedName,
        name: Ident,
        if_exists: bool,
    },
    Publication(super::PublicationStatement),
    CreatePolicy(Policy),
    /// It sets only `roles`, `using` and `check`.
    AlterPolicy(Policy),
    RenamePolicy {
        table: QualifiedName,
        name: Ident,
        to: Ident,
    },
    DropPolicy {
        table: QualifiedName,
        name: Ident,
        if_exists: bool,
    },
    CreateDomain(CreateDomain),
    AlterDomain {
        name: QualifiedName,
        action: AlterDomain,
    },
    /// `FROM name` is the attribute `from`.
    CreateCollation {
        name: QualifiedName,
        if_not_exists: bool,
        attributes: Vec<Attribute>,
    },
    /// `ALTER COLLATION … REFRESH VERSION`
    RefreshCollation(QualifiedName),
    /// The fields have only a name, a type and a collation.
    CreateComposite {
        name: QualifiedName,
        fields: Vec<ColumnDef>,
    },
    /// The actions are `AddColumn`, `DropColumn`, `RenameColumn`, and `AlterColumn` with `SetType`.
    AlterComposite {
        name: QualifiedName,
        actions: Vec<AlterTableAction>,
        cascade: bool,
    },
    CreateRange {
        name: QualifiedName,
        attributes: Vec<Attribute>,
    },
    CreateExtension {
        name: Ident,
        if_not_exists: bool,
        schema: Option<Ident>,
        version: Option<String>,
    },
    /// `ALTER EXTENSION … UPDATE`.
    UpdateExtension {
        name: Ident,
        version: Option<String>,
    },
    DropExtensions {
        names: Vec<Ident>,
        if_exists: bool,
        cascade: bool,
    },
    AlterDatabase {
        name: Ident,
        action: AlterDatabase,
    },
    /// `ALTER … SET SCHEMA`, also of a table.
    SetSchema {
        kind: ObjectKind,
        name: QualifiedName,
        if_exists: bool,
        schema: Ident,
    },
    /// The kind is `Index`, `Table`, `Schema` or `Database`.
    Reindex {
        kind: ObjectKind,
        name: QualifiedName,
    },
    Cluster {
        table: Option<QualifiedName>,
        index: Option<Ident>,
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
        is_concurrent: bool,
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
            Self::Statistics(statement) => statement.command(),
            Self::CreateView(_) => "CREATE VIEW",
            Self::CreateGraph { .. } => "CREATE PROPERTY GRAPH",
            Self::AlterGraph { .. } => "ALTER PROPERTY GRAPH",
            Self::CreateSequence { .. } => "CREATE SEQUENCE",
            Self::CreateSchema { .. } => "CREATE SCHEMA",
            Self::CreateDatabase { .. } => "CREATE DATABASE",
            Self::CreateEnum { .. } | Self::CreateComposite { .. } | Self::CreateRange { .. } => {
                "CREATE TYPE"
            }
            Self::CreateFunction(create) if create.is_procedure => "CREATE PROCEDURE",
            Self::CreateFunction(_) => "CREATE FUNCTION",
            Self::CreateAggregate(_) => "CREATE AGGREGATE",
            Self::DropFunctions { kind, .. } => return format!("DROP {}", kind.keyword()),
            Self::AlterFunction { kind, .. } => return format!("ALTER {}", kind.keyword()),
            Self::CreateTrigger(_) => "CREATE TRIGGER",
            Self::RenameTrigger { .. } => "ALTER TRIGGER",
            Self::DropTrigger { .. } => "DROP TRIGGER",
            Self::Publication(statement) => statement.command(),
            Self::CreatePolicy(_) => "CREATE POLICY",
            Self::AlterPolicy(_) | Self::RenamePolicy { .. } => "ALTER POLICY",
            Self::DropPolicy { .. } => "DROP POLICY",
            Self::CreateDomain(_) => "CREATE DOMAIN",
            Self::AlterDomain { .. } => "ALTER DOMAIN",
            Self::CreateCollation { .. } => "CREATE COLLATION",
            Self::RefreshCollation(_) => "ALTER COLLATION",
            Self::CreateExtension { .. } => "CREATE EXTENSION",
            Self::UpdateExtension { .. } => "ALTER EXTENSION",
            Self::DropExtensions { .. } => "DROP EXTENSION",
            Self::AlterDatabase { .. } => "ALTER DATABASE",
            Self::Cluster { .. } => "CLUSTER",
            Self::Reindex { .. } => "REINDEX",
            Self::AlterSequence { .. } => "ALTER SEQUENCE",
            Self::AlterEnum { .. } | Self::AlterComposite { .. } => "ALTER TYPE",
            Self::AlterTable(AlterTable { kind, .. })
            | Self::SetSchema { kind, .. }
            | Self::Rename { kind, .. }
            | Self::SetOwner { kind, .. } => {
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

#[derive(Debug, Clone, PartialEq)]
pub struct CreateView {
    pub name: QualifiedName,
    pub or_replace: bool,
    pub is_temporary: bool,
    pub columns: Vec<Ident>,
    /// `WITH CHECK OPTION` is given as the option `check_option`, with the value `local` or `cascaded`.
    pub options: Vec<NamedOption>,
    pub query: Box<Query>,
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
    /// `CASCADE`, or a database's `WITH (FORCE)`.
    pub cascade: bool,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct Truncate {
    pub tables: Vec<QualifiedName>,
    /// Whether each table has `ONLY`.
    pub only: Vec<bool>,
    pub restarts_identity: bool,
    pub cascade: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub enum CommentObject {
    Object(ObjectKind, QualifiedName),
    Routine(RoutineKind, Signature),
    Extension(Ident),
    Role(Ident),
    Trigger { table: QualifiedName, name: Ident },
    Policy { table: QualifiedName, name: Ident },
    DomainConstraint { domain: QualifiedName, name: Ident },
    Column { table: QualifiedName, name: Ident },
    Constraint { table: QualifiedName, name: Ident },
}

#[derive(Debug, Clone, PartialEq)]
pub struct CreateDomain {
    pub name: QualifiedName,
    pub ty: TypeName,
    pub collation: Option<QualifiedName>,
    pub not_null: bool,
    pub default: Option<Expr>,
    /// Only checks.
    pub constraints: Vec<Constraint>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum AlterDomain {
    SetDefault(Expr),
    DropDefault,
    SetNotNull,
    DropNotNull,
    AddConstraint(Constraint),
    DropConstraint { name: Ident, if_exists: bool },
    RenameConstraint { from: Ident, to: Ident },
    ValidateConstraint(Ident),
}

#[derive(Debug, Clone, PartialEq)]
pub enum AlterDatabase {
    Options(Vec<NamedOption>),
    Setting(SettingChange),
    RefreshCollation,
}
