//! [`Database`], the node's implementation of [`Backend`]. Each method checks its privilege, or says why it needs none, and then calls
//! the module that does the work.

mod administration;
mod audit;
mod authentication;
mod authorization;
mod catalog_leases;
mod cluster_status;
mod extensions;
mod fault_injection;
mod import;
mod key_value;
mod node_requests;
mod notifications;
mod remote_sql;
mod resources;
mod slot_feeds;

pub(crate) use node_requests::serve_node_request;

use crate::context::{NodeContext, Principal};
use crate::kv::KvClient;
use std::sync::Arc;
use trandb_backend::{Backend, SlotFeeds, SqlIdentity};

/// The database as protocols and SQL use it. Clones share the same state.
#[derive(Clone)]
pub(crate) struct Database {
    kv: KvClient,
}

/// The database for a principal.
pub(crate) fn backend(principal: Principal, context: Arc<NodeContext>) -> Arc<dyn Backend> {
    Arc::new(Database { kv: KvClient::acting_as(principal, context) })
}

impl SqlIdentity for Database {
    fn for_sql(&self) -> Arc<dyn Backend> {
        backend(self.kv.principal.through_sql(), self.kv.context.clone())
    }

    fn slot_feeds(&self) -> Option<&dyn SlotFeeds> {
        if self.kv.principal.is_sql() { Some(self) } else { None }
    }
}
