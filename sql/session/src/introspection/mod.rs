//! The statistics, system views and functions that show a session's own state.

mod activity;
pub(crate) mod functions;
pub(crate) mod system_views;
