//! Decides whether the sequences of a database rise in real time across nodes.

use crate::kv::Database;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use trandb_sql_catalog::definitions::{Catalog, ObjectId, PUBLIC};

/// How long a node trusts its view of a database's leaders.
const AGE_MS_MAX: u64 = 200;

/// The tables by which the placement of a database is judged.
const SAMPLED_TABLES_MAX: usize = 64;

/// The order of a database's sequences, by its reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Order {
    /// The node's cache is the only one.
    SingleNode,
    Colocated,
    /// By the database's option.
    Required,
    Spread,
}

impl Order {
    fn of(catalog: &Catalog, database: &dyn Database) -> Self {
        let tables = catalog.permanent_tables().take(SAMPLED_TABLES_MAX);
        if !database.is_distributed() {
            Self::SingleNode
        } else if catalog.has_strict_sequences() {
            Self::Required
        } else if database.are_leaders_spread(&mut tables.map(|table| &*table.rows.keyspace)) {
            Self::Spread
        } else {
            Self::Colocated
        }
    }

    /// Whether values must be checked against those of other nodes.
    pub(super) fn involves_other_nodes(self) -> bool {
        matches!(self, Self::Colocated | Self::Required)
    }

    /// Whether the statements of one session may be forwarded to several nodes.
    pub(super) fn may_be_spread(self) -> bool {
        matches!(self, Self::Spread | Self::Required)
    }

    pub(crate) fn mode(self) -> &'static str {
        match self {
            Self::SingleNode | Self::Colocated | Self::Required => "strict",
            Self::Spread => "per_node",
        }
    }

    pub(crate) fn reason(self) -> &'static str {
        match self {
            Self::SingleNode => "the cluster has one node",
            Self::Colocated => "the database's leaders are on one node",
            Self::Required => "the database has sequence_order = strict",
            Self::Spread => "the database's leaders are on several nodes",
        }
    }
}

#[derive(Clone, Copy)]
struct Known {
    order: Order,
    catalog_version: i64,
    at_ms: u64,
}

/// The order of each database whose sequences a node has used.
#[derive(Default)]
pub(crate) struct Orders(Mutex<BTreeMap<ObjectId, Known>>);

impl Orders {
    fn all(&self) -> MutexGuard<'_, BTreeMap<ObjectId, Known>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The order of the catalog's database. A change of its mode is logged.
    pub(crate) fn of(&self, catalog: &Catalog, database: &dyn Database) -> Order {
        let (id, at_ms) = (catalog.placement_id(), database.catalog_epoch().at_ms);
        let is_current =
            |known: &Known| known.catalog_version >= catalog.version && at_ms < known.at_ms + AGE_MS_MAX;
        if let Some(known) = self.all().get(&id).copied().filter(is_current) {
            return known.order;
        }

        let order = Order::of(catalog, database);
        let before = self.all().insert(id, Known { order, catalog_version: catalog.version, at_ms });
        if before.map_or(Order::Colocated, |known| known.order).mode() != order.mode() {
            database.log_sequence_order(catalog.database_name(), order.mode(), order.reason());
        }
        order
    }

    pub(super) fn forget_dropped(&self, catalog: &Catalog) {
        self.all().retain(|id, _| *id == PUBLIC || catalog.object(*id).is_some());
    }
}
