//! The life of a statement.
//!
//! | file | contents |
//! |---|---|
//! | `execute.rs` | the entry point: implicit transactions and retries |
//! | `run.rs` | queries and DML: snapshot, plan, table locks and execution |
//! | `control.rs` | statements that control the session or its transaction |
//! | `utility.rs` | dispatches all other statements |
//! | `copy/`, `cursors/`, `explain.rs`, `fast_path.rs` | `COPY`, cursors, `EXPLAIN`, and calls by OID |

mod control;
pub(crate) mod copy;
pub(crate) mod cursors;
mod execute;
pub(crate) mod explain;
mod fast_path;
mod run;
pub(crate) mod start;
mod utility;
