//! The statistics, system views and functions that show a session's own state.

mod activity;
pub mod functions;
pub mod system_views;
