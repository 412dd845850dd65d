//! The turns of three replicas of one partition.

#![allow(clippy::unwrap_used, reason = "tests")]

mod commit_path;
mod early_release;
mod runner;
