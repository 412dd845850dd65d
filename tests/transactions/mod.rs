//! Transactions as clients of real nodes see them: through any node, by every door, with answers lost on the way.

mod atomicity;
mod bounds;
mod dropped_keyspaces;
mod exits;
mod levels;
mod lock_exclusion;
mod locks;
mod lossy;
mod lost;
mod metrics;
mod named;
mod prompt;
mod protocols;
mod rechecks;
mod snapshots;
mod spills;
mod sql;
