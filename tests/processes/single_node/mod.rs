//! A database of one node: the README's tour, durability, resource limits and startup errors.

mod blocked_output;
mod compressed_log;
mod container;
mod descriptors;
mod encrypted_disk;
mod engines;
mod lost_log;
mod malformed_input;
mod memory;
mod panics;
mod request_memory;
mod startup_errors;
mod tour;
