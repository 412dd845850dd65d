//! Who does it: actors, as thin shells that feed the pure cores of `trandb-cluster` and carry out what they
//! ask through the doors of `trandb-runtime`.
//!
//! Modules import only from those below them:
//!
//! ```text
//! node                             starts and supervises everything
//! controller, control, retention   placement, questions of other nodes, how much log is kept
//! jobs                             backups, restores and standby replication
//! database                         what the doors use: keys, scans, transactions
//! replicas                         which partitions run here; the system group
//! partition, oracle, router        one actor each for a partition, for timestamps, and for where keys live
//! context                          what all actors of a node share
//! mailboxes                        what actors are sent
//! ```

mod alarms;
mod context;
mod control;
mod controller;
mod database;
#[cfg(test)]
mod floors_tests;
mod gauges;
mod group_health;
mod jobs;
mod large;
mod leaders;
mod mailboxes;
mod monitoring;
pub mod node;
mod oracle;
mod partition;
mod replica;
mod retention;
mod router;
mod snapshot_throttle;
mod supervise;
mod survey;
#[cfg(test)]
mod testing;
mod wal;
