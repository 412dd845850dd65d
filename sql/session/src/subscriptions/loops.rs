//! Keeps a subscription from applying the changes that its publisher has received from this database.

use super::publisher::Publisher;
use super::worker::Worker;
use std::collections::BTreeMap;
use trandb_sql_catalog::catalog::{Catalog, Table};
use trandb_sql_types::error::{Result, SqlError, state};

/// The remembered origins. At the limit they are forgotten.
const ORIGINS_MAX: usize = 1024;

/// Whether each origin that the publisher has named is its subscription to this database.
#[derive(Default)]
pub(super) struct Origins(BTreeMap<String, bool>);

impl Origins {
    /// A subscription counts as one to this database if a slot here has the name of its slot.
    pub(super) async fn is_local(&mut self, origin: &str, worker: &mut Worker<'_>) -> Result<bool> {
        if let Some(known) = self.0.get(origin) {
            return Ok(*known);
        }
        let (catalog, database) = (worker.session.cached_catalog(), worker.session.shared.database.clone());
        let own = catalog.find_database(catalog.database_name())?;
        let mut slots = match database.replication() {
            Some(replication) => replication.slots().await?,
            None => Vec::new(),
        };
        slots.retain(|slot| slot.database == own);

        let mut is_local = false;
        if !slots.is_empty() {
            let mut publisher = Publisher::connect(worker.subscription, worker.session).await?;
            let name = publisher.slot_of_origin(origin, worker.session).await?;
            is_local = slots.iter().any(|slot| Some(&slot.name) == name.as_ref());
        }
        if self.0.len() >= ORIGINS_MAX {
            self.0.clear();
        }
        self.0.insert(origin.to_owned(), is_local);
        Ok(is_local)
    }
}

/// Refuses a change of a local origin, if this database publishes its table. Any other one was made by a trigger of the publisher.
pub(super) fn check_returned_change(table: &Table, catalog: &Catalog) -> Result<()> {
    let is_published =
        |table| catalog.publications().iter().any(|one| catalog.publishing(one, table).is_some());
    if catalog.descendants(table.id).into_iter().any(is_published) {
        let message = format!(
            "the publisher returns changes of table \"{}\" that it has received from this database",
            table.name
        );
        let hint = "Leave them out with ALTER SUBSCRIPTION ... SET (origin = none). \
            If the publisher has dropped its own subscription since, empty the tables and create the subscription again.";
        return Err(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint(hint));
    }
    Ok(())
}
