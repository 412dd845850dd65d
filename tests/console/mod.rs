//! The web console.

mod browser;
mod diagnosis;
mod kv;
mod sql;
