//! Membership, replication, failover, repair and monitoring.

mod actor_kills;
mod colocation;
mod divergence;
mod elastic;
mod evicted_expiry;
mod failures;
mod health;
mod idle;
mod invitations;
mod joining;
mod orchestrated;
mod placement;
mod recovery;
pub(crate) mod regions;
mod regions_apart;
mod removal;
mod repair;
mod shared_runs;
mod snapshot_resume;
pub(crate) mod standby;
mod standby_fidelity;
mod standby_repair;
mod storage;
mod switchover;
mod timelines;
mod traces;
mod uninvited_nodes;
