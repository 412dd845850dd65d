//! The triggers that fire outside of DML: those of `TRUNCATE`, and deferred ones.

use crate::Session;
use trandb_sql_catalog::definitions::{ObjectId, TriggerEvent, TriggerTiming};
use trandb_sql_exec::operators::dml;
use trandb_sql_types::error::Result;

impl Session {
    pub(crate) async fn fire_truncate_triggers(
        &mut self,
        tables: &[ObjectId],
        timing: TriggerTiming,
    ) -> Result<()> {
        for &id in tables {
            let Some(catalog) = self.open.as_ref().map(|open| open.catalog.clone()) else { break };
            let Some(table) = catalog.table(id) else { continue };
            let environment = self.environment(catalog.clone());
            if timing == TriggerTiming::Before {
                environment.deferred.require_no_triggers(table, "TRUNCATE")?;
            }
            if table.triggers.iter().any(|trigger| trigger.events.contains(&TriggerEvent::Truncate)) {
                Box::pin(dml::fire_truncate_triggers(table, timing, &mut self.exec(&environment, &[])))
                    .await?;
            }
        }
        Ok(())
    }

    /// Fires all deferred triggers, or those that have become immediate.
    pub(crate) async fn fire_deferred_triggers(&mut self, all: bool) -> Result<()> {
        if self.open.as_ref().is_none_or(|open| !open.deferred.has_triggers()) {
            return Ok(());
        }
        Box::pin(async {
            let catalog = self.statement_catalog().await?;
            let environment = self.environment(catalog);
            dml::fire_deferred_triggers(all, &mut self.exec(&environment, &[])).await
        })
        .await
    }
}
