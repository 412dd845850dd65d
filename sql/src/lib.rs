//! SQL as PostgreSQL speaks it, over any transactional store of keys and values ([`kv`]).
//!
//! ```text
//! text ──parse──▶ syntax tree ──bind──▶ plan ──optimize──▶ plan ──exec──▶ rows
//! ```
//!
//! A module imports only those above it in this table, and those before it in its row. `tests/plans` enforces that.
//!
//! | modules | contents |
//! |---|---|
//! | `error`, `effort`, `parse` | errors; the work budget of a statement; the parser's entry points |
//! | `types`, `value`, `hashing` | types and values |
//! | `store`, `catalog`, `stored`, `index` | encodings; the definitions of objects; the rows of a table; index methods |
//! | `columnar` | compressed batches of a hypertable |
//! | `advisor`, `statistics`, `privileges`, `deferred` | index selection; statement statistics; roles and privileges; deferred foreign key checks |
//! | `functions` | functions, operators and casts |
//! | `plan`, `eval`, `vector` | plans and expressions as data; their evaluation for one row; for a batch of rows |
//! | `optimize`, `pushdown` | rewrite rules and physical planning; plan fragments that run at the partition leaders |
//! | `kv`, `locks`, `row_ids`, `sequences` | the database beneath; advisory locks; row IDs; sequences |
//! | `bind`, `system` | from syntax trees to logical plans; `pg_catalog` and `information_schema` |
//! | `exec`, `explain` | the executor, with DML; `EXPLAIN` |
//! | `ddl`, `session` | schema changes; one connection |
//! | `external` | the catalog and rows for change feeds and restores, which have no session |
//!
//! Nothing here has a clock, a task or a network: [`kv::Database`] brings them.

pub mod advisor;
pub mod bind;
pub mod catalog;
mod columnar;
pub mod ddl;
pub mod deferred;
pub mod effort;
pub mod error;
pub mod eval;
pub mod exec;
mod explain;
pub mod external;
pub mod functions;
mod hashing;
mod index;
pub mod kv;
pub mod locks;
mod optimize;
pub mod parse;
pub mod plan;
pub mod privileges;
pub mod pushdown;
mod row_ids;
pub mod sequences;
pub mod session;
pub mod statistics;
pub mod store;
mod stored;
pub mod system;
pub mod types;
pub mod value;
mod vector;

pub use error::{Result, SqlError, state};

/// The name of the only database.
pub const DATABASE: &str = "trandb";

/// The stack that a thread needs for the deepest statement that is accepted, in an unoptimised build. Only the part in use takes memory.
pub const STACK_BYTES: usize = 256 << 20;
