//! SQL as PostgreSQL speaks it, over any transactional store of keys and values ([`store`]).
//!
//! ```text
//! text ──parse──▶ statement ──bind──▶ plan ──optimize──▶ plan ──exec──▶ rows
//!                              │                           └──change──▶ rows written, constraints checked
//!                              └──catalog: which tables there are
//! ```
//!
//! | module | what |
//! |---|---|
//! | `session/` | one connection: transactions, prepared statements, settings |
//! | `parse.rs`, `bind/` | from text to logical plans |
//! | `optimize/`, `explain.rs` | the rewrite rules and physical planning; `EXPLAIN` |
//! | `plan/`, `exec/`, `expr/` | plans, running them, and the expressions in them |
//! | `pushdown/` | plan fragments that run at the partition leaders |
//! | `effort.rs` | counts the work of a statement, so that a heavy one can be stopped |
//! | `change/`, `schema/` | statements that change rows, and those that change tables |
//! | `catalog/`, `system/` | what there is, and how clients ask about it |
//! | `store/`, `stored.rs` | keys, rows, and the database below |
//! | `types.rs`, `value/` | types and values |
//!
//! Nothing here has a clock, a task or a network: [`store::Database`] brings them.

pub mod bind;
pub mod catalog;
pub mod change;
pub mod effort;
pub mod enums;
pub mod error;
pub mod exec;
mod explain;
pub mod expr;
pub mod locks;
mod optimize;
pub mod parse;
pub mod plan;
pub mod privileges;
pub mod pushdown;
pub mod schema;
pub mod sequences;
pub mod session;
pub mod statistics;
pub mod store;
mod stored;
pub mod system;
pub mod types;
pub mod value;

pub use error::{Result, SqlError, state};

/// The name of the only database.
pub const DATABASE: &str = "trandb";

/// The stack that a thread needs for the deepest statement that is accepted, in an unoptimised build. Only the part in use takes memory.
pub const STACK_BYTES: usize = 256 << 20;
