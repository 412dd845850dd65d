//! Subscriptions: logical replication from PostgreSQL. See `docs/internals/subscriptions.md`.
//!
//! A module imports only those above it.
//!
//! | file | contents |
//! |---|---|
//! | `batch.rs` | reduces the changes of a table to their net effect |
//! | `position.rs` | decides when to commit, and which position to confirm |
//! | `lineage.rs` | decides whether the publisher's log continues the applied transactions |
//! | `target.rs` | matches a publisher's table and columns with local ones |
//! | `publisher.rs` | the commands that are sent to the publisher |
//! | `statements.rs` | `CREATE`, `ALTER` and `DROP SUBSCRIPTION` |
//! | `worker.rs` | commits rows together with the progress |
//! | `loops.rs` | recognizes changes that come from this database |
//! | `apply.rs` | buffers and executes changes |
//! | `copy.rs`, `stream.rs` | the initial copy of a table, and the stream of changes |
//! | `job.rs` | one run of the job, and its failure |

mod apply;
mod batch;
mod copy;
pub(crate) mod job;
mod lineage;
mod loops;
mod position;
mod publisher;
pub(crate) mod statements;
mod stream;
mod target;
mod worker;
