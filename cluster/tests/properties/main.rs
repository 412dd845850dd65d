//! Property tests that compare the optimized code with simple reference models on random inputs.

mod amplification;
mod audit;
mod check;
mod decided;
mod engine;
mod held_locks;
mod memory;
mod oracle;
mod partition;
mod placement;
mod shape;
mod steps;
mod twin;
