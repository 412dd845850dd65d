//! Statements.

use super::{Ddl, Dml, Expr, Ident, NamedOption, QualifiedName, Query, TypeName};
use crate::error::ParseError;

#[derive(Debug, Clone, PartialEq)]
pub enum Statement {
    Query(Box<Query>),
    Dml(Box<Dml>),
    Ddl(Box<Ddl>),
    Access(Access),
    Transaction(Transaction),
    /// None as the value stands for the default.
    Set {
        name: String,
        value: Option<SetValue>,
        is_local: bool,
    },
    /// None stands for `ALL`.
    Reset(Option<String>),
    Show(String),
    Discard(Discard),
    Prepare {
        name: Ident,
        types: Vec<TypeName>,
        statement: Box<Self>,
    },
    Execute {
        name: Ident,
        args: Vec<Expr>,
    },
    /// None stands for `ALL`.
    Deallocate(Option<Ident>),
    Declare(Declare),
    /// `FETCH`, or `MOVE` if it returns no rows.
    Fetch {
        cursor: Ident,
        direction: FetchDirection,
        returns_rows: bool,
    },
    /// None stands for `ALL`.
    Close(Option<Ident>),
    Listen(Ident),
    /// None stands for `*`.
    Unlisten(Option<Ident>),
    Notify {
        channel: Ident,
        payload: String,
    },
    Explain {
        options: Vec<NamedOption>,
        statement: Box<Self>,
    },
    Copy(Box<CopyStatement>),
    /// `LOCK TABLE … IN ACCESS SHARE MODE`.
    Lock(Vec<QualifiedName>),
    /// `VACUUM` or `ANALYZE`. No tables stand for all.
    Maintain {
        is_vacuum: bool,
        analyzes: bool,
        tables: Vec<QualifiedName>,
        /// The columns listed after each table.
        columns: Vec<Vec<Ident>>,
    },
    /// A valid statement that TranDB does not implement.
    Unsupported(Box<ParseError>),
}

impl Statement {
    /// Returns the name of the command, for messages.
    pub fn command(&self) -> String {
        match self {
            Self::Query(_) => "SELECT",
            Self::Dml(dml) => dml.command(),
            Self::Ddl(ddl) => return ddl.command(),
            Self::Access(access) => access.command(),
            Self::Transaction(_) => "a transaction command",
            Self::Set { .. } => "SET",
            Self::Reset(_) => "RESET",
            Self::Show(_) => "SHOW",
            Self::Discard(_) => "DISCARD",
            Self::Prepare { .. } => "PREPARE",
            Self::Execute { .. } => "EXECUTE",
            Self::Deallocate(_) => "DEALLOCATE",
            Self::Declare(_) => "DECLARE CURSOR",
            Self::Fetch { returns_rows: true, .. } => "FETCH",
            Self::Fetch { .. } => "MOVE",
            Self::Close(_) => "CLOSE CURSOR",
            Self::Listen(_) => "LISTEN",
            Self::Unlisten(_) => "UNLISTEN",
            Self::Notify { .. } => "NOTIFY",
            Self::Explain { .. } => "EXPLAIN",
            Self::Copy(_) => "COPY",
            Self::Lock(_) => "LOCK TABLE",
            Self::Maintain { is_vacuum: true, .. } => "VACUUM",
            Self::Maintain { .. } => "ANALYZE",
            Self::Unsupported(_) => "an unsupported command",
        }
        .to_owned()
    }

    pub fn as_ddl(&self) -> Option<&Ddl> {
        match self {
            Self::Ddl(ddl) => Some(ddl),
            _ => None,
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub enum Transaction {
    Begin(TransactionModes),
    Commit,
    Rollback,
    Savepoint(Ident),
    Release(Ident),
    RollbackTo(Ident),
    /// `SET TRANSACTION`.
    SetModes(TransactionModes),
    /// `SET SESSION CHARACTERISTICS`.
    SetDefaultModes(TransactionModes),
    SetSnapshot(String),
    /// No names stand for `ALL`.
    SetConstraints {
        names: Vec<QualifiedName>,
        is_deferred: bool,
    },
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TransactionModes {
    pub isolation: Option<IsolationLevel>,
    pub read_only: Option<bool>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IsolationLevel {
    ReadUncommitted,
    ReadCommitted,
    RepeatableRead,
    Serializable,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SetValue {
    /// The values, separated by commas.
    Text(String),
    /// The text of an interval, for `SET TIME ZONE`.
    Interval(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Discard {
    All,
    Plans,
    Sequences,
    Temp,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Declare {
    pub name: Ident,
    /// False for `NO SCROLL`.
    pub may_scroll: bool,
    pub with_hold: bool,
    pub query: Box<Query>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FetchDirection {
    /// This many rows; backward if it is negative.
    Count(i64),
    /// The row with this number; counted from the end if it is negative.
    Absolute(i64),
    Relative(i64),
}

#[derive(Debug, Clone, PartialEq)]
pub struct CopyStatement {
    /// It names a table without columns.
    pub is_whole_table: bool,
    pub kind: CopyKind,
    /// Options in the older syntax are included, under their current names.
    pub options: Vec<NamedOption>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum CopyKind {
    FromStdin {
        table: QualifiedName,
        columns: Vec<Ident>,
    },
    ToStdout(Box<Query>),
    /// To or from a file or a program on the server.
    Server,
}

/// Statements about roles and privileges.
#[derive(Debug, Clone, PartialEq)]
pub enum Access {
    CreateRole {
        name: Ident,
        options: RoleOptions,
    },
    AlterRole {
        name: Ident,
        options: RoleOptions,
    },
    DropRoles {
        names: Vec<Ident>,
        if_exists: bool,
    },
    /// `GRANT role TO member`, or its `REVOKE`.
    Membership {
        is_grant: bool,
        roles: Vec<Ident>,
        members: Vec<Ident>,
    },
    /// None as the privileges stands for `ALL`. Their keywords are in upper case.
    Privileges {
        is_grant: bool,
        privileges: Option<Vec<String>>,
        objects: GrantObjects,
        grantees: Vec<Ident>,
    },
}

impl Access {
    /// Returns the command tag.
    pub fn command(&self) -> &'static str {
        match self {
            Self::CreateRole { .. } => "CREATE ROLE",
            Self::AlterRole { .. } => "ALTER ROLE",
            Self::DropRoles { .. } => "DROP ROLE",
            Self::Membership { is_grant: true, .. } => "GRANT ROLE",
            Self::Membership { .. } => "REVOKE ROLE",
            Self::Privileges { is_grant: true, .. } => "GRANT",
            Self::Privileges { .. } => "REVOKE",
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct RoleOptions {
    pub login: Option<bool>,
    pub superuser: Option<bool>,
    pub password: Option<String>,
    pub connection_limit: Option<i64>,
    pub member_of: Vec<Ident>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct GrantObjects {
    pub kind: GrantKind,
    pub names: Vec<QualifiedName>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GrantKind {
    Tables,
    Sequences,
    AllTablesInSchemas,
    AllSequencesInSchemas,
    Schemas,
    Databases,
}
