//! Subscriptions. They are part of the record of their database.

use super::{AccessData, AccessRecord, Catalog, ObjectId, RoleId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use trandb_sql_types::error::{Result, SqlError, state};

/// The OID of `pg_subscription`.
pub const PG_SUBSCRIPTION: ObjectId = 6100;

/// The subscribed tables, each with whether it needs an initial copy. A dropped table stays until the next refresh.
pub type SubscribedTables = BTreeMap<ObjectId, bool>;

/// The option `origin`: which transactions of a publisher are wanted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum OriginFilter {
    Any,
    /// Only those that it has not itself received through replication.
    None,
}

impl OriginFilter {
    pub fn name(self) -> &'static str {
        match self {
            Self::Any => "any",
            Self::None => "none",
        }
    }

    pub fn parse(value: &str) -> Result<Self> {
        let found =
            [Self::Any, Self::None].into_iter().find(|filter| filter.name().eq_ignore_ascii_case(value));
        found.ok_or_else(|| {
            SqlError::new(state::INVALID_PARAMETER_VALUE, format!("unrecognized origin value: \"{value}\""))
        })
    }
}

#[derive(Default, Clone, PartialEq, Serialize, Deserialize)]
pub struct Subscription {
    pub id: ObjectId,
    pub name: String,
    pub owner: RoleId,
    /// It may contain a password.
    pub connection: String,
    pub slot: Option<String>,
    pub publications: Vec<String>,
    pub tables: Arc<SubscribedTables>,
    pub is_enabled: bool,
    /// The cluster on which it was created or last enabled. Any other one has a copy, and must not use the slot.
    pub cluster: String,
    pub is_binary: bool,
    pub disables_on_error: bool,
    /// Only shown: every commit is durable.
    pub synchronous_commit: String,
    /// The commit LSN of a transaction that is not to be applied, or zero.
    pub skip_lsn: u64,
    pub comment: Option<String>,
    /// The number of its changes.
    pub revision: u32,
    /// None refuses the changes that come from this database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<OriginFilter>,
}

impl fmt::Debug for Subscription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Subscription").field("name", &self.name).finish_non_exhaustive()
    }
}

impl Subscription {
    pub fn runs_on(&self, cluster: &str) -> bool {
        self.is_enabled && self.cluster == cluster
    }
}

impl AccessData {
    fn subscriptions(&self) -> &[Subscription] {
        if let Self::Database(database) = self { &database.subscriptions } else { &[] }
    }
}

impl Catalog {
    /// The subscriptions of the current database. It has none once it was renamed or dropped.
    pub fn subscriptions(&self) -> &[Subscription] {
        let key = Some(self.own_database_key()).filter(|key| self.is_own(*key));
        let record = key.and_then(|key| self.access_data(AccessRecord::id_for_database(key)));
        record.map(AccessData::subscriptions).unwrap_or_default()
    }

    pub fn subscription_named(&self, name: &str) -> Option<&Subscription> {
        self.subscriptions().iter().find(|subscription| subscription.name == name)
    }

    /// The subscriptions of all databases, each with the key of its database.
    pub fn all_subscriptions(&self) -> impl Iterator<Item = (ObjectId, &Subscription)> {
        let records = self.access.shared.values();
        records.flat_map(|record| std::iter::repeat(record.subject()).zip(record.data.subscriptions()))
    }
}
