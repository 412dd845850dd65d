//! Implements the traits of [`Backend`]. Each method checks its privilege, or says why it needs none.

mod administration;
mod audit;
mod authentication;
mod authorization;
mod catalog_leases;
mod cluster_status;
mod fault_injection;
mod key_value;
mod notifications;
mod remote_sql;
mod resources;

use crate::database::Database;
use std::sync::Arc;
use trandb_backend::{Backend, SlotFeeds, SqlIdentity};

impl SqlIdentity for Database {
    fn for_sql(&self) -> Option<Arc<dyn Backend>> {
        Some(Arc::new(Self { is_sql: true, ..self.clone() }))
    }

    fn slot_feeds(&self) -> Option<&dyn SlotFeeds> {
        if self.is_sql { Some(self) } else { None }
    }
}
