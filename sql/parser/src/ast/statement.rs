//! Statements.

use super::{
    Access, Call, Ddl, Dml, Expr, Ident, NamedOption, QualifiedName, Query, SetValue, SubscriptionStatement,
    TypeName,
};
use crate::error::ParseError;

#[derive(Debug, Clone, PartialEq)]
pub enum Statement {
    Query(Box<Query>),
    Dml(Box<Dml>),
    Ddl(Box<Ddl>),
    Access(Access),
    Transaction(Transaction),
    Call(Box<Call>),
    Do {
        language: Option<String>,
        body: String,
    },
    /// None as the value stands for the default. `SET ROLE` sets `role`, and `SET SESSION AUTHORIZATION` sets `session_authorization`.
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
    Lock(LockTables),
    Subscription(Box<SubscriptionStatement>),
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
            Self::Call(_) => "CALL",
            Self::Do { .. } => "DO",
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
            Self::Subscription(statement) => statement.command(),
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
    CommitAndChain,
    RollbackAndChain,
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
    pub deferrable: Option<bool>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IsolationLevel {
    ReadUncommitted,
    ReadCommitted,
    RepeatableRead,
    Serializable,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Discard {
    All,
    Plans,
    Sequences,
    Temp,
}

/// Whether a cursor was declared with `SCROLL`, with `NO SCROLL`, or with neither.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scroll {
    Yes,
    No,
    Default,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Declare {
    pub name: Ident,
    pub scroll: Scroll,
    pub with_hold: bool,
    pub is_binary: bool,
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
        condition: Option<Expr>,
    },
    ToStdout(Box<Query>),
    /// `COPY (… RETURNING …) TO STDOUT`.
    DmlToStdout(Box<Dml>),
    /// To or from a file or a program on the server.
    Server,
}

#[derive(Debug, Clone, PartialEq)]
pub struct LockTables {
    pub tables: Vec<QualifiedName>,
    /// Whether each table has `ONLY`.
    pub only: Vec<bool>,
    pub mode: LockMode,
    pub nowait: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LockMode {
    AccessShare,
    RowShare,
    RowExclusive,
    ShareUpdateExclusive,
    Share,
    ShareRowExclusive,
    Exclusive,
    AccessExclusive,
}
