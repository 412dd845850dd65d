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
//! | `plpgsql/`, `registry.rs` | the interpreter of PL/pgSQL; the list of native routines |
//! | `detached.rs` | calls without a transaction, as in an index build |

mod activation;
mod code;
mod convert;
mod detached;
mod host;
mod inline;
mod invoke;
mod plpgsql;
pub(crate) mod registry;
mod sql;
mod statements;
mod unavailable;

pub(super) use activation::Activation;
pub(super) use code::{CodeCache, TRIGGER_VARIABLES};
pub(super) use convert::{check_structure, convert, record_of, with_field_types};
pub(super) use detached::detached_session;

use crate::planning::demand::Demand;
use crate::statement::cursors::CursorQuery;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use trandb_sql_catalog::definitions::{Catalog, ObjectId};
use trandb_sql_exec::lazy::LazyMap;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::variables::Frame;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::parse::Dialect;

/// The state of the innermost running function. It is restored when that returns.
#[derive(Default, Clone)]
pub struct Nesting {
    pub(crate) frame: Frame,
    /// The start time and the row ID counter of the client's statement.
    pub(crate) outermost: Option<(i64, Arc<AtomicU64>)>,
    /// The bytes that the enclosing statements and functions hold.
    pub(crate) memory: usize,
    /// The function is not volatile, so it reads at its caller's snapshot.
    pub(crate) is_read_only: bool,
    /// See [`Routine::has_release_names`](trandb_sql_catalog::definitions::Routine::has_release_names).
    pub(crate) has_release_names: bool,
    /// The rules for the statements that the function builds.
    pub(crate) dialect: Dialect,
    /// A schema change encloses it, so the transaction's catalog must not follow other sessions.
    pub(crate) is_catalog_fixed: bool,
    /// At `READ COMMITTED`, the catalog of the statement whose snapshot it reads.
    pub(crate) shared_catalog: Option<Arc<Catalog>>,
    /// A schema change evaluates it on the rows of a table.
    pub(crate) forbids_writes: bool,
    /// Only `CALL` and `DO` enclose it, outside of a transaction block.
    pub may_commit: bool,
    /// The routine is native and may use separate transactions: a job or a single-query transaction calls it.
    pub may_detach: bool,
    /// What the function needs of its running query.
    pub(crate) demand: Demand,
    /// The tables that its running statement writes. None if they are not known.
    pub(crate) targets: Option<Arc<[ObjectId]>>,
}

impl Nesting {
    /// Whether its statements keep their catalog when other sessions commit changes.
    pub(crate) fn keeps_catalog(&self) -> bool {
        self.is_catalog_fixed || self.shared_catalog.is_some()
    }
}

/// A function on the call stack, with the line and the name of its running statement.
pub(crate) type Location = (Arc<str>, usize, &'static str);

/// The state that all functions of a session share.
#[derive(Default)]
pub struct Routines {
    pub(crate) cache: CodeCache,
    /// The last environment at each depth, for the next call or nested statement within the client's statement.
    pub environments: LazyMap<usize, Arc<Environment>>,
    pub(crate) stack: Vec<Location>,
    /// The client's statement has ended a transaction, so it cannot be retried.
    pub has_committed: bool,
    /// The actual type of the last `record` that a function returned.
    pub(crate) record_type: Option<Type>,
    pub(crate) unnamed_cursors: u64,
    /// The rest of the last query, if its [`Demand`] has left one.
    pub(crate) suspended: Option<Box<CursorQuery>>,
    /// The statements run since it last yielded.
    steps: usize,
}
