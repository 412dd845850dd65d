//! Reconstructs transactions, and sends them.

use super::order::{Changes, TransientKeys};
use super::output::NetOutput;
use super::records::Logs;
use super::schema_change::Transaction;
use super::sources::{Source, SourceReader, read_change};
use super::writes::Writes;
use crate::decoding::decoder::Decoder;
use crate::decoding::history::Scan;
use crate::decoding::origins::Origin;
use crate::decoding::output::{Output, Sink};
use crate::decoding::published::PublishedTables;
use std::collections::BTreeSet;
use trandb_sql_catalog::definitions::Catalog;
use trandb_sql_exec::kv::replication::Replication;
use trandb_sql_session::Session;
use trandb_sql_types::error::Result;

impl Decoder {
    /// Sends the transaction that has led from a catalog and its tables to the present ones.
    pub(in crate::decoding) async fn send_net_schema_change(
        &mut self,
        (before, tables): (&Catalog, &PublishedTables),
        at: u64,
        session: &Session,
        sink: &mut dyn Sink,
    ) -> Result<()> {
        let history = session.shared.replication()?;
        let origin = self.origins.find(at, (&self.catalog, &self.tables), session).await?;
        if self.omits(origin.as_ref()) {
            self.position = at;
            return Ok(());
        }
        let transaction =
            Transaction::of_schema_change([before, &self.catalog], [tables, &self.tables], at, history)
                .await?;
        self.send_scanned((transaction, origin), at, history, sink).await
    }

    /// Sends the first transactions up to a position, before which the catalog does not change.
    pub(in crate::decoding) async fn send_net_changes(
        &mut self,
        upto: u64,
        session: &Session,
        sink: &mut dyn Sink,
    ) -> Result<()> {
        let history = session.shared.replication()?;
        let keyspaces: Vec<u32> = self.tables.keys().copied().collect();
        let (versions, end) = history.row_versions(&keyspaces, self.position, upto).await?;
        let mut writes = Writes::new(versions.into());
        while let Some(at) = writes.peek().map(|next| next.at) {
            let origin = self.origins.find(at, (&self.catalog, &self.tables), session).await?;
            if self.omits(origin.as_ref()) {
                writes.skip_transaction(at);
                self.position = at;
                continue;
            }
            let changes =
                if end.is_some() { self.take_transaction(&mut writes, at, history).await? } else { None };
            if let Some((changes, logs)) = changes {
                let mut output =
                    NetOutput::new(Output::new(sink, &mut self.described, at, history.time_of(at), origin));
                send_ordered(changes, &mut output).await?;
                logs.send(history, &mut output).await?;
                output.commit().await?;
                self.position = at;
            } else {
                writes.skip_transaction(at);
                let transaction = Transaction::of_writes(&self.tables, at, history).await?;
                self.send_scanned((transaction, origin), at, history, sink).await?;
            }
            if sink.is_full() {
                return Ok(());
            }
        }
        self.position = end.unwrap_or(self.position);
        Ok(())
    }

    /// None if the transaction is too large for memory.
    async fn take_transaction(
        &self,
        writes: &mut Writes,
        at: u64,
        history: &dyn Replication,
    ) -> Result<Option<(Changes, Logs)>> {
        let (mut changes, mut logs) = (Changes::default(), Logs::default());
        for (keyspace, records) in writes.records(at) {
            logs.add_complete(&self.tables[&keyspace], Scan::of_versions(keyspace, at, records), history)
                .await?;
        }

        while let Some(table) =
            writes.peek().filter(|next| next.at == at).map(|next| &self.tables[&next.keyspace])
        {
            if logs.contains(table.keyspace) {
                writes.skip();
            } else if let Some(pair) = writes.next(history).await?
                && !changes.add(read_change([table, table], pair, at, history).await?)
            {
                return Ok(None);
            }
        }
        Ok(Some((changes, logs)))
    }

    /// Sends a transaction of any size.
    async fn send_scanned(
        &mut self,
        (transaction, origin): (Transaction, Option<Origin>),
        at: u64,
        history: &dyn Replication,
        sink: &mut dyn Sink,
    ) -> Result<()> {
        let mut output =
            NetOutput::new(Output::new(sink, &mut self.described, at, history.time_of(at), origin));
        output.truncate(&transaction.truncated).await?;
        match collect(&transaction, at, history).await? {
            Some(changes) => send_ordered(changes, &mut output).await?,
            None => send_in_two_passes(&transaction, at, history, &mut output).await?,
        }
        transaction.logs.send(history, &mut output).await?;
        output.commit().await?;
        self.position = at;
        Ok(())
    }
}

/// None if the changes are too large for memory.
async fn collect(transaction: &Transaction, at: u64, history: &dyn Replication) -> Result<Option<Changes>> {
    let mut changes = Changes::default();
    for source in transaction.sources.iter().chain(&transaction.transient) {
        let mut reader = SourceReader::new(source, at)?;
        while let Some(change) = reader.next(false, history).await? {
            if !changes.add(change) {
                return Ok(None);
            }
        }
    }
    Ok(Some(changes))
}

async fn send_ordered(changes: Changes, output: &mut NetOutput<'_>) -> Result<()> {
    for change in changes.ordered()? {
        output.change(change).await?;
    }
    Ok(())
}

/// The transient rows are sent between the passes.
async fn send_in_two_passes(
    transaction: &Transaction,
    at: u64,
    history: &dyn Replication,
    output: &mut NetOutput<'_>,
) -> Result<()> {
    let (mut vacated, mut taken) = (BTreeSet::new(), TransientKeys::default());
    for source in &transaction.transient {
        let mut reader = SourceReader::new(source, at)?;
        while let Some(change) = reader.next(false, history).await? {
            taken.add(&change);
        }
    }

    for is_first in [true, false] {
        for source in &transaction.sources {
            let mut reader = SourceReader::new(source, at)?;
            while let Some(change) = reader.next(is_first, history).await? {
                let [first, second] = change.split(&mut vacated, &taken)?;
                output.change(if is_first { first } else { second }).await?;
            }
        }
        if is_first {
            send_transient(&transaction.transient, at, history, output).await?;
        }
    }
    Ok(())
}

async fn send_transient(
    sources: &[Source],
    at: u64,
    history: &dyn Replication,
    output: &mut NetOutput<'_>,
) -> Result<()> {
    for source in sources {
        let mut reader = SourceReader::new(source, at)?;
        while let Some(change) = reader.next(false, history).await? {
            for part in change.insert_and_delete()? {
                output.change(part).await?;
            }
        }
    }
    Ok(())
}
