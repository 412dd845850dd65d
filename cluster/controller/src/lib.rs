//! The controller's decisions: which replicas and leaders move, which partitions split or merge, and which keyspaces change their partitions.
//!
//! All of it is pure. Unlike the state machines of `trandb-cluster`, it need not be the same on all nodes: its results enter the system group's log.
//!
//! Read `planner.rs` first: [`Planner`] chooses replica moves. [`ResizePolicy`] chooses splits and merges,
//! [`policy_steps`] enforces placement policies, and [`removal`] decides whether a member can be removed.
//! [`Fitness`] and [`Handover`] move leadership off a node, and [`catch_up`] paces snapshot transfers.
//! [`Backpressure`] lets the copy of a split keep up with the writes.

mod backpressure;
pub mod catch_up;
mod fitness;
mod handover;
mod leaders;
mod peak;
mod planner;
#[cfg(test)]
mod planner_tests;
mod policies;
pub mod removal;
mod resize;

pub use backpressure::Backpressure;
pub use fitness::{Fitness, Sample, is_majority, outranks};
pub use handover::{AGAIN_MS, Handover, TRANSFERS_MAX};
pub use leaders::balance_by_load;
pub use peak::Peak;
pub use planner::{NodeState, Placed, Planner, Status};
pub use policies::{PolicyStep, Scope, keyspace_scopes, policy_steps};
pub use resize::{Measured, Resize, ResizePolicy};
