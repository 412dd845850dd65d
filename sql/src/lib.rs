//! PostgreSQL's SQL, over any transactional key-value database ([`kv`]).
//!
//! ```text
//! text ──parse──▶ syntax tree ──bind──▶ plan ──optimize──▶ plan ──exec──▶ rows
//! ```
//!
//! This crate re-exports the parts of the engine's layers that the rest of TranDB uses. ARCHITECTURE.md lists the layers.
//! None of them has a clock, a task or a network: [`kv::Database`] provides these.

pub use trandb_sql_catalog::{
    change_log, definitions as catalog, encoding, legacy_record, privileges, store,
};
pub use trandb_sql_exec::kv;
pub use trandb_sql_expr::{functions, pushdown};
pub use trandb_sql_extensions::register as register_extensions;
pub use trandb_sql_planner::bind;
pub use trandb_sql_session::{self as session, external};
pub use trandb_sql_types::error::{Result, SqlError, SqlReason, state};
pub use trandb_sql_types::{DATABASE, STACK_BYTES, budget, data_types as types, parse, pgoutput, value};
