//! The initial copy of a table. Its rows commit together with the LSN of their snapshot.
//!
//! The stream reaches that LSN first. So the checks of the subscription's position also cover the copied rows.

use super::apply::execute_in_open;
use super::position::WAIT_MICROS_MAX;
use super::publisher::{Publisher, identifier, list};
use super::target::{local_place, quoted_name};
use super::worker::Worker;
use trandb_sql_catalog::definitions::{Catalog, ObjectId, Table};
use trandb_sql_catalog::store::CATALOG;
use trandb_sql_exec::kv::CopyOutput;
use trandb_sql_exec::kv::subscriptions::copy_key;
use trandb_sql_session::StatementResult;
use trandb_sql_types::error::{Result, SqlError};

impl Worker<'_> {
    /// Returns a connection in a snapshot, and the commit LSN from which on the stream applies to the table.
    pub(super) async fn begin_copy(&mut self, table: &Table) -> Result<(Publisher, u64)> {
        self.commit(&|progress| progress.copying = Some(table.id)).await?;
        let (mut publisher, _) = Box::pin(self.connect()).await?;
        let lsn = publisher.begin_snapshot(self.session).await?;
        Ok((publisher, lsn))
    }

    pub(super) async fn copy_table(
        &mut self,
        (mut publisher, lsn): (Publisher, u64),
        table: &Table,
        catalog: &Catalog,
    ) -> Result<u64> {
        let columns =
            publisher.start_copy(&catalog.schema_name(table.schema), &table.name, self.session).await?;
        columns.iter().try_for_each(|name| local_place(table, name).map(drop))?;

        let columns =
            if columns.is_empty() { String::new() } else { format!("({})", list(&columns, identifier)) };
        self.load(publisher, &format!("COPY {} {columns} FROM STDIN", quoted_name(table, catalog))).await?;

        self.store_start(table.id, lsn).await?;
        self.commit(&|progress| progress.copying = None).await?;
        Ok(lsn)
    }

    /// Stores in the open transaction that a table has been copied at this LSN.
    pub(super) async fn store_start(&mut self, table: ObjectId, lsn: u64) -> Result<()> {
        let (key, value) = (copy_key(self.subscription.id, table), lsn.to_be_bytes().to_vec().into());
        self.session.transaction().store.write(&CATALOG.into(), key, Some(value)).await
    }

    /// The transaction is an implicit one, in which a large `COPY` can switch to bulk ingest. Closing the connection drops its slot.
    async fn load(&mut self, mut publisher: Publisher, statement: &str) -> Result<()> {
        let StatementResult::CopyIn(mut copy) = execute_in_open(self.session, statement).await? else {
            return Err(SqlError::internal("COPY does not wait for its rows"));
        };
        loop {
            match publisher.connection.receive(WAIT_MICROS_MAX).await? {
                CopyOutput::Data(row) => drop(self.session.copy_data(&mut copy, &row, false, false).await?),
                CopyOutput::Idle => {}
                CopyOutput::End => {
                    return self.session.copy_data(&mut copy, &[], true, false).await.map(drop);
                }
            }
            self.stay_alive().await?;
        }
    }
}
