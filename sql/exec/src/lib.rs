//! The SQL executor.
//! [`operators::Exec`] is the context in which a plan runs, and [`kv::Database`] is its interface to the cluster. Read `operators/mod.rs` first.
//!
//! A module imports only those above it in this table. `sql/tests/engine/layers.rs` enforces that.
//!
//! | module | contents |
//! |---|---|
//! | `lazy` | maps and sets that are created on first use |
//! | `database` | the cluster's services, and a key-value transaction on them |
//! | `spill` | rows and sorted keys in temporary files |
//! | `locks` | advisory and table locks |
//! | `kv` | the SQL transaction, and the stored forms that it reads and writes |
//! | `row_ids` | keys for tables without a primary key |
//! | `sequences` | sequences |
//! | `system` | `pg_catalog` and `information_schema` |
//! | `operators` | operators and DML |
//! | `explain` | `EXPLAIN` |

#![allow(missing_docs, reason = "only the other layers of the engine import this crate")]

mod database;
pub mod explain;
pub mod kv;
pub mod lazy;
pub mod locks;
pub mod operators;
mod row_ids;
pub mod sequences;
pub mod spill;
pub mod system;
