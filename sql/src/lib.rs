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
pub use trandb_sql_jobs as jobs;
pub use trandb_sql_planner::bind;
pub use trandb_sql_replication::decoding;
pub use trandb_sql_session::{self as session, external};
pub use trandb_sql_types::error::{Result, SqlError, SqlReason, state};
pub use trandb_sql_types::{DATABASE, STACK_BYTES, budget, data_types as types, parse, pgoutput, value};

static HOOKS: session::Hooks = session::Hooks {
    natives: &[
        session::planning::hypopg::NATIVES,
        session::time_series::continuous::NATIVES,
        decoding::NATIVES,
        session::time_series::hypertables::NATIVES,
        session::introspection::functions::NATIVES,
        jobs::NATIVES,
        session::large_objects::NATIVES,
        decoding::MESSAGE_NATIVES,
        decoding::BACKLOG_NATIVES,
        session::introspection::system_views::NATIVES,
        session::dump::NATIVES,
        jobs::DUMP_NATIVES,
    ],
    run_subscription_statement: trandb_sql_replication::run_subscription_statement,
};

/// Installs the functions and statements that the lower layers are compiled without. It must precede the first session.
pub fn register_extensions() {
    trandb_sql_extensions::register();
    HOOKS.register();
}
