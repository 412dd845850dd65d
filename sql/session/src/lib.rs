//! An SQL session: the transaction, the settings and the statements of one connection.
//! The main type is [`Session`]: it runs a [`Prepared`] statement, and returns a [`StatementResult`]. Read `statement/execute.rs` first.
//!
//! The files at the top level hold state: that of a session, of its open transaction and of the node ([`Shared`]). The methods of
//! `Session` cover the life of a statement and of a transaction. Other concerns are functions, which take the parts that they need.
//! Apart from that state, a folder imports only those below it.
//!
//! | folder | contents |
//! |---|---|
//! | `routines/` | functions, procedures and PL/pgSQL, whose statements re-enter the session |
//! | `forwarding/` | runs a statement in a session on another node |
//! | `statement/` | runs and retries statements; cursors, `COPY` and `EXPLAIN` |
//! | `transaction/` | begin, commit and rollback; savepoints, deferred checks, notifications and the change log |
//! | `introspection/` | system views and functions that show the session's own state |
//! | `access/` | the session's role and database; statements about roles and privileges |
//! | `maintenance/` | `ANALYZE` and `VACUUM` |
//! | `external/` | table data for feeds and restores |
//! | `time_series/` | hypertables and continuous aggregates |
//! | `large_objects/` | large objects and their descriptors |
//! | `natives/` | the interface of built-in routines that run in the session |
//! | `schema/` | schema changes, with their table locks, online steps and index builds |
//! | `planning/` | prepared statements, their plans and the plan cache |
//! | `settings/` | the settings, `SET` and `SHOW` |
//!
//! Replication and jobs are crates above this one, which sessions reach through [`Hooks`].
//!
//! An autocommit statement is a transaction of its own. After a conflict it is retried here, so at the default isolation level clients
//! never see the error 40001 for such statements.
//!
//! Rare paths are awaited in `Box::pin`. Otherwise their state would be part of the future of every statement, which is copied when it begins.

#![allow(missing_docs, reason = "only the other layers of the engine import this crate")]

mod access;
mod catalog_cache;
pub mod dump;
mod environment;
pub mod errors;
pub mod external;
pub mod forwarding;
pub mod introspection;
pub mod large_objects;
pub mod maintenance;
mod memory;
pub mod natives;
pub mod notices;
mod open_transaction;
pub mod planning;
mod routines;
pub mod schema;
mod session;
pub mod settings;
mod shared;
mod statement;
pub mod statement_result;
mod temporary;
pub mod time_series;
pub mod transaction;

pub use introspection::functions::Endpoints;
pub use planning::prepared::Prepared;
pub use planning::statement_cache::StatementKey;
pub use routines::registry::{Hooks, RunSubscriptionStatement};
pub use schema::placement::PolicyScope;
pub use schema::table_locks::TableUsers;
pub use session::{Parsed, Session, Status, Subscribe};
pub use settings::Settings;
pub use shared::{NodeState, Shared};
pub use statement::copy::{CopyIn, Format};
pub use statement::cursors::{Portal, Rest};
pub use statement_result::{Receiver, StatementResult, shown};

pub use open_transaction::Open;
