//! Transactions on real nodes, from the client's side: through any node, with every protocol, and with lost responses.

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
