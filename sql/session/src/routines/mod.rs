//! Runs functions, procedures and `DO` blocks. Their statements re-enter the session.
//!
//! | file | contents |
//! |---|---|
//! | `host.rs` | the entry from the executor: snapshots, and tables in use |
//! | `invoke.rs` | one call: its role, settings and limits; `CALL` and `DO` |
//! | `code.rs` | parsed bodies and their cache |
//! | `activation.rs`, `statements.rs` | the variables of a call; its expressions and statements |
//! | `convert.rs`, `sql.rs` | assignment casts; functions in the language SQL |
//! | `inline.rs` | SQL functions that are one expression, which need no call |
//! | `detached.rs` | calls without a transaction, as in an index build |

mod activation;
mod code;
mod convert;
mod detached;
mod host;
mod inline;
mod invoke;
mod sql;
mod statements;
mod unavailable;

pub(super) use activation::{Activation, Typed};
pub(super) use code::{CodeCache, TRIGGER_VARIABLES};
pub(super) use convert::{check_structure, convert, record_of, with_field_types};
pub(super) use detached::detached_session;
pub(super) use statements::Outcome;

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use trandb_sql_catalog::catalog::{Catalog, ObjectId};
use trandb_sql_exec::lazy::LazyMap;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::variables::Frame;
use trandb_sql_types::types::Type;

/// The rows that a function or a client needs of a query.
#[derive(Default, Clone, Copy)]
pub(super) enum Demand {
    #[default]
    All,
    First(u8),
    /// None yet. They will have their keys for `WHERE CURRENT OF`.
    Cursor,
    /// The first ones of a `FOR` loop.
    Loop,
    /// The first ones of the client's query.
    Portal(crate::cursors::Prefix),
}

/// The state of the innermost running function. It is restored when that returns.
#[derive(Default, Clone)]
pub(super) struct Nesting {
    pub(super) frame: Frame,
    /// The start time and the row ID counter of the client's statement.
    pub(super) outermost: Option<(i64, Arc<AtomicU64>)>,
    /// The bytes that the enclosing statements and functions hold.
    pub(super) memory: usize,
    /// The function is not volatile, so it reads at its caller's snapshot.
    pub(super) is_read_only: bool,
    /// An enclosing statement writes by the transaction's catalog, which therefore must not follow other sessions.
    pub(super) is_catalog_fixed: bool,
    /// It reads at the snapshot of a cursor, which may lack the rows of later indexes and rewrites.
    pub(super) cursor_catalog: Option<Arc<Catalog>>,
    /// A schema change evaluates it on the rows of a table.
    pub(super) forbids_writes: bool,
    /// Only `CALL` and `DO` enclose it, outside of a transaction block.
    pub(super) may_commit: bool,
    /// It is a native routine, called by a job or by a query that is a transaction of its own. It may work in separate transactions.
    pub(super) may_detach: bool,
    /// What the function needs of its running query.
    pub(super) demand: Demand,
    /// The tables that its running statement writes. None if they are not known.
    pub(super) targets: Option<Arc<[ObjectId]>>,
}

/// A function on the call stack, with the line and the name of its running statement.
pub(super) type Location = (Arc<str>, usize, &'static str);

/// The state that all functions of a session share.
#[derive(Default)]
pub(super) struct Routines {
    pub(super) cache: CodeCache,
    /// The last environment at each depth, for the next call or nested statement within the client's statement.
    pub(super) environments: LazyMap<usize, Arc<Environment>>,
    pub(super) stack: Vec<Location>,
    /// The client's statement has ended a transaction, so it cannot be retried.
    pub(super) has_committed: bool,
    /// The actual type of the last `record` that a function returned.
    pub(super) record_type: Option<Type>,
    pub(super) unnamed_cursors: u64,
    /// The rest of the last query, if its [`Demand`] has left one.
    pub(super) suspended: Option<Box<crate::cursors::CursorQuery>>,
    /// The statements run since it last yielded.
    steps: usize,
}
