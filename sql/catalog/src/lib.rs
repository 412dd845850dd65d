//! The SQL catalog, and the stored form of rows and indexes.
//! [`definitions::Catalog`] holds all objects as of one version, and [`definitions::Table`] defines a table. Read `definitions/mod.rs` first.
//!
//! A module imports only those above it in this table. `sql/tests/engine/layers.rs` enforces that.
//!
//! | module | contents |
//! |---|---|
//! | `encoding` | the stored encodings of keys and rows |
//! | `store` | the arguments of key-value requests |
//! | `definitions` | the definitions of objects |
//! | `row_version` | the versions of rows |
//! | `stored` | the stored rows of a table |
//! | `row_patch` | updates of some columns of a stored row |
//! | `large` | values that are stored out of line |
//! | `rewritten` | bulk passes over stored rows |
//! | `index` | index kinds |
//! | `columnar` | compressed batches of a hypertable |
//! | `statement_cost` | the cumulative cost of a statement |
//! | `advisor` | index selection |
//! | `counters` | cumulative statistics of databases and tables |
//! | `statistics` | statement statistics |
//! | `privileges` | roles and privileges |
//! | `large_objects` | the stored rows of large objects |
//! | `change_log` | the changes that are logged for logical decoding |
//! | `legacy_record` | the same before cluster version 12 |
//! | `deferred` | deferred constraint checks |

#![allow(missing_docs, reason = "only the other layers of the engine import this crate")]

pub mod advisor;
pub mod change_log;
pub mod columnar;
pub mod counters;
pub mod deferred;
pub mod definitions;
pub mod encoding;
pub mod index;
pub mod large;
pub mod large_objects;
pub mod legacy_record;
pub mod privileges;
pub mod rewritten;
pub mod row_patch;
pub mod row_version;
mod statement_cost;
pub mod statistics;
pub mod store;
pub mod stored;
