//! New rules for the rows of tables that others write to. Until every node knows them, rows may come by the old ones.

use super::Session;
use crate::catalog::{Catalog, Table};
use crate::ddl::Schema;
use crate::error::Result;
use crate::kv::Store;
use crate::store::{Begin, Reading};
use std::sync::Arc;

impl Session {
    /// Looks at all rows once more when every node knows the rules that a transaction has added. If one breaks them, they go again.
    /// `waited` is the outcome of [`Self::wait_for_writers`], if that was done already.
    pub(super) async fn check_new_rules(
        &mut self,
        before: &Catalog,
        mut waited: Option<Result<()>>,
    ) -> Result<()> {
        let catalog = self.shared.of_database(self.shared.catalog(false).await?, self.database.as_ref());
        let is_stricter = |then: &Table, now: &Table| {
            then.rows.keyspace == now.rows.keyspace && !then.keeps_to_rules_of(now)
        };
        let tables: Vec<(Arc<Table>, Arc<Table>)> = catalog
            .tables()
            .filter_map(|now| Some((before.table(now.id)?.clone(), now.clone())))
            .filter(|(then, now)| is_stricter(then, now))
            .collect();
        if !tables.is_empty() && waited.is_none() {
            waited = Some(self.wait_for_writers().await);
        }
        let mut outcome = Ok(());
        for (then, now) in tables {
            let environment = self.environment(catalog.clone());
            let mut store = self.shared.database.begin(Begin { read_only: true, ..Begin::default() }).await?;
            let checked = Schema {
                store: &mut *store,
                database: &*self.shared.database,
                sequences: &self.shared.sequences,
                environment: &environment,
                catalog: (*catalog).clone(),
                keyspaces: Default::default(),
                notices: Vec::new(),
                unfilled: Vec::new(),
                own: Vec::new(),
                changed: Default::default(),
            }
            .check_rows(&now, Reading::Snapshot)
            .await;
            Store::abort(store).await;
            if let Err(error) = waited.clone().transpose().and(checked) {
                self.repair_table(now.id, |table| table.take_rules_back(&then)).await?;
                outcome = outcome.and(Err(error));
            }
        }
        outcome
    }
}
