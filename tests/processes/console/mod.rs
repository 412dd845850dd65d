//! The web console.

mod browser;
mod diagnosis;
mod editor;
mod kv;
mod sign_in;
mod sql;
