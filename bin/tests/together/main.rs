//! Three nodes: operations through any of them, failures of one of them, memory that changes by itself,
//! nodes that join.

// Whole processes on a real machine: the doors of the simulation are not theirs.
#![allow(clippy::disallowed_methods)]

#[path = "../harness/mod.rs"]
mod harness;

use harness::PATIENT as TIMING;

mod activity;
mod actor_kills;
mod anew;
mod authentication;
mod backups;
mod browser;
mod changes;
mod differential;
mod divergence;
mod drivers;
mod elastic;
mod encrypted;
mod ends;
mod failures;
mod feeds;
mod functions;
mod gone;
mod grpc;
mod health;
mod heavy;
mod idle;
mod invitations;
mod joining;
mod keyspaces;
mod limits;
mod migrations;
mod operations;
mod orchestrated;
mod page;
mod past;
mod places;
mod privileges;
mod pushdown;
mod recency;
mod recovery;
mod removal;
mod repair;
mod resuming;
mod row_locks;
mod rust_client;
mod scans;
mod schema_changes;
mod snapshots;
mod sql;
mod sql_console;
mod sql_storm;
mod standby;
mod storage;
mod strangers;
mod traces;
mod transactions;
mod triggers;
mod users;
mod wire;
