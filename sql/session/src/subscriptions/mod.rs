//! Subscriptions: logical replication from PostgreSQL. See `docs/internals/subscriptions.md`.
//!
//! A module imports only those above it.
//!
//! | file | contents |
//! |---|---|
//! | `batch.rs` | reduces the changes of a table to their net effect |
//! | `position.rs` | decides when to commit, and which position to confirm |
//! | `target.rs` | matches a publisher's table and columns with local ones |
//! | `publisher.rs` | the commands that are sent to the publisher |
//! | `apply.rs` | buffers and executes changes |
//! | `statements.rs` | `CREATE`, `ALTER` and `DROP SUBSCRIPTION` |
//! | `worker.rs` | commits rows together with the progress |
//! | `copy.rs`, `stream.rs` | the initial copy of a table, and the stream of changes |
//! | `job.rs` | one run of the job, and its failure |

mod apply;
mod batch;
mod copy;
mod job;
mod position;
mod publisher;
mod statements;
mod stream;
mod target;
mod worker;
