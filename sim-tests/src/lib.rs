//! Runs whole clusters in one deterministic process: real nodes and clients on a simulated network, clock and disk. One seed determines
//! everything, and the same seed produces the same trace, byte for byte.
//!
//! ```text
//!   run ──▶ Plan (from the seed) ──▶ scenario ──orders──▶ Cluster: crash, power back on
//!                                       │                    │
//!                                       │ partition, heal    ├─ n1 n2 n3: Host = node + disk + engine
//!                                       ▼                    └─ c1 c2 c3: clients of all workloads, one per node
//!                                     History ──▶ checker ──▶ Outcome, with the Trace's hash
//! ```
//!
//! Start with [`run`] and [`plan`]. Each [`scenario`], fault, workload and invariant is one file, and one line in its module's list.
//!
//! Caveats. A process runs one simulation, because `mad-turmoil` pins entropy and clocks process-wide, and `ractor` keeps its names and IDs
//! per process. The simulated TCP does not retransmit, so a network partition breaks the streams in use; surviving it shows that links are
//! closed and reconnected. Threads, the kernel's TCP and real disks are not simulated; tests with real processes cover them.

pub mod allocator;
pub mod background_faults;
pub mod clock;
pub mod cluster;
pub mod corruption;
pub mod coverage;
pub mod disk_delay;
pub mod draw;
pub mod entries;
#[cfg(target_os = "linux")]
mod epoll;
pub mod fault;
pub mod history;
pub mod host;
pub mod invariant;
pub mod listen;
pub mod liveness;
pub mod membership;
pub mod name_service;
pub mod net;
pub mod observe;
pub mod outage;
pub mod plan;
pub mod planted_search;
pub mod run;
pub mod scenario;
pub mod settings;
pub mod steps;
pub mod sweep;
pub mod trace;
pub mod watchdog;
pub mod workload;
