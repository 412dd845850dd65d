//! Property tests that compare the optimized code with simple reference models on random inputs.

mod amplification;
mod audit;
mod check;
mod decided;
#[path = "../shared/disk.rs"]
mod disk;
mod held_locks;
mod memory;
mod oracle;
mod partition;
mod placement;
mod shape;
mod steps;
mod twin;
