//! The web console.

mod browser;
mod kv;
mod sql;
