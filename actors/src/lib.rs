//! The key-value node. Its actors are thin shells that pass inputs to the pure state machines of `trandb-cluster`, and execute their
//! effects through the I/O interfaces of `trandb-runtime`.
//!
//! Start reading at [`node`]: [`node::open`] takes [`node::NodeOptions`] and returns a [`node::OpenedNode`], which starts as a
//! [`node::RunningNode`]. A request enters through `Database`, is admitted by `access`, routed by the `KvClient` in `kv`, and
//! executed by a `PartitionActor` in `partition`. The modules between `database` and `kv` keep no state: their types borrow a `KvClient`,
//! as in `Locks::of(&kv)`. All state that actors share is in `NodeContext`.
//!
//! Each module imports only from those below it:
//!
//! ```text
//! node                             starts and supervises everything
//! controller, control, retention   placement, control requests from other nodes, log retention
//! jobs                             backups, restores and standby replication
//! database                         implements `Backend` for protocols and SQL, by composing the modules below
//! admin                            members, keyspaces, placement, users, and requests about jobs
//! replication, closed_timestamps   the primary's side of a standby; snapshots for stale reads
//! txn, feeds                       transactions and locks; change feeds
//! access, system                   privileges, rate limits and auditing; proposals to the system group
//! status, sql_catalog, sql_peers   topology and health; catalog snapshots; calls to SQL on other nodes
//! notifications                    carries SQL's notifications to the listeners of all nodes
//! kv                               routes keys, scans and transaction steps to partitions
//! replica                          starts and stops this node's replicas; the system group
//! partition, oracle, router        the actors for a partition, for timestamps, and for routing
//! context                          the state shared by all actors of a node
//! mailboxes                        the actors' message types
//! checkpointed                     a partition's checkpoint, with its runs open
//! ```

mod access;
mod admin;
mod alarms;
mod checkpointed;
mod closed_timestamps;
mod context;
mod control;
mod controller;
mod database;
mod feeds;
#[cfg(test)]
mod floors_tests;
mod gauges;
mod group_health;
mod jobs;
mod kv;
mod large;
mod leaders;
mod mailboxes;
mod monitoring;
pub mod node;
mod notifications;
mod oracle;
mod partition;
mod replica;
mod replication;
mod retention;
mod router;
mod snapshot_throttle;
mod sql_catalog;
mod sql_peers;
mod status;
mod supervise;
mod survey;
mod system;
#[cfg(test)]
mod testing;
mod txn;
mod wal;
