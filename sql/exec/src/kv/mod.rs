//! The SQL transaction, and the stored forms of the catalog, rows and jobs. It also exports the cluster's services.

pub mod catalog;
pub mod catalog_log;
mod flat_rows;
pub mod jobs;
pub mod large;
pub mod rows;
pub mod subscriptions;
mod transaction;

pub use crate::database::*;
pub(crate) use flat_rows::FlatRows;
pub use transaction::{
    CursorView, Definitions, Key, SessionLink, SessionResources, SqlTransaction, TemporaryRows, replaced,
};
