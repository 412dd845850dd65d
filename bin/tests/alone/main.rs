//! A database of one node: what the README shows, what survives, what is refused. Also upgrades from earlier releases.

// Whole processes on a real machine: the doors of the simulation are not theirs.
#![allow(clippy::disallowed_methods)]

#[path = "../harness/mod.rs"]
mod harness;

use harness::PATIENT as TIMING;

mod archives;
mod compressed;
mod descriptors;
mod earlier;
mod encrypted_disk;
mod engines;
mod hostile;
mod import;
mod lost_log;
mod memory;
mod panics;
mod refusals;
mod releases;
mod rolling_upgrade;
mod sql_files;
mod tour;
