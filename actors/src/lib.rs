//! The key-value node. Its actors are thin shells that pass inputs to the pure state machines of `trandb-cluster`, and execute their
//! effects through the I/O interfaces of `trandb-runtime`.
//!
//! Start reading at [`node`]: [`node::open`] takes [`node::NodeOptions`] and returns a [`node::OpenedNode`], which starts as a
//! [`node::RunningNode`]. A request enters through `Database` in `database`, and is executed by a `PartitionActor` in `partition`.
//! All actors share one `NodeContext`.
//!
//! Each module imports only from those below it:
//!
//! ```text
//! node                             starts and supervises everything
//! controller, control, retention   placement, control requests from other nodes, log retention
//! jobs                             backups, restores and standby replication
//! database                         the interface for client protocols: keys, scans, transactions
//! replica                          starts and stops this node's replicas; the system group
//! partition, oracle, router        the actors for a partition, for timestamps, and for routing
//! context                          the state shared by all actors of a node
//! mailboxes                        the actors' message types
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
