//! The life cycle of the `trandb-node` process around the node itself.
//!
//! ```text
//!   flags ─▶ configuration ─▶ file descriptors ─▶ telemetry ─▶ runtime ─▶ start ─▶ "ready" line
//!                                                                          │
//!                       exit 0 ◀─ flush ◀─ shut down (drain) ◀─ signal ◀───┤
//!                       exit 130 ◀──── second signal ◀─────────┘           │
//!                       exit with the failure's code ◀─ the node ended ◀───┘
//! ```
//!
//! The node is passed in as a [`Service`], so that the life cycle can be tested without a real node.

mod lifecycle;
mod process;
mod recover;
mod repair;
mod run;
mod serve;

pub use lifecycle::{Addresses, Failure, Service};
pub use run::{Launch, run};
pub use serve::{Node, serve};
