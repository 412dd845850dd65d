//! Recordings of disk operations, and the disk images that a power cut may leave of them.
//!
//! This part of `tests/processes/faults/power_cuts` is a crate so that it can be optimized: parsing a trace takes minutes otherwise.

#![allow(missing_docs, reason = "test support, whose events are named after system calls")]

pub mod image;
pub mod recording;
pub mod strace;
