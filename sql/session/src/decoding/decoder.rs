//! Reads committed transactions in order, each by the catalog of its own time.

use super::command::PluginOption;
use super::history::{Scan, Writes, read_catalog};
use super::options::Options;
use super::order::{Changes, TransientKeys};
use super::origins::{Origin, Origins};
use super::output::{Described, Output, Sink};
use super::published::{PublishedTable, PublishedTables};
use super::records::Logs;
use super::schema_change::Transaction;
use super::sources::{Source, SourceReader, read_change};
use crate::Session;
use futures_util::future::BoxFuture;
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::catalog::subscriptions::OriginFilter;
use trandb_sql_catalog::catalog::{Catalog, Object, ObjectId, PUBLIC};
use trandb_sql_exec::kv::replication::Replication;
use trandb_sql_types::budget::yield_now;
use trandb_sql_types::error::{Result, SqlError, state};

/// Decodes the changes of some publications. A slot must hold its history, and it cannot continue after an error.
pub struct Decoder {
    options: Options,
    database: ObjectId,
    /// It has sent the transactions up to here. The catalog and the tables are those of this position.
    position: u64,
    catalog: Arc<Catalog>,
    tables: PublishedTables,
    described: Described,
    origins: Origins,
}

impl Decoder {
    pub(super) async fn open(
        session: &Session,
        slot: &str,
        position: u64,
        options: &[PluginOption],
    ) -> Result<Self> {
        let (options, catalog) = (Options::parse(options)?, session.committed_catalog(false).await?);
        let past = read_catalog(catalog.emptied(0), position, true, session.replication()?).await?;
        let database = catalog.find_database(catalog.database_name())?;
        let mut decoder = Self {
            origins: Origins::new(slot, options.origin.is_none()),
            options,
            database,
            position,
            catalog,
            tables: PublishedTables::new(),
            described: Described::new(),
        };
        decoder.adopt(past, position, session).await?;
        Ok(decoder)
    }

    /// The position up to which it has sent all transactions.
    pub fn position(&self) -> u64 {
        self.position
    }

    /// Sends the next page of transactions, up to a position or else up to the present. Returns whether it has reached that.
    ///
    /// # Errors
    /// `55000` if the history is gone, `42704` for a missing publication, and those of the sink.
    pub fn advance<'a>(
        &'a mut self,
        session: &'a Session,
        upto: Option<u64>,
        sink: &'a mut dyn Sink,
    ) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            session.require_decoding().await?;
            let history = session.replication()?;
            let upto = match upto {
                Some(upto) => upto,
                None => history.position().await?,
            };
            if self.position < upto {
                match history.next_schema_change(self.position, upto).await? {
                    Some(at) if at == self.position + 1 => self.send_schema_change(at, session, sink).await?,
                    Some(at) => self.send_page(at - 1, session, sink).await?,
                    None => self.send_page(upto, session, sink).await?,
                }
            }
            yield_now().await;
            Ok(self.position >= upto)
        })
    }

    /// Switches to the catalog of a position, and returns the tables of the previous one.
    async fn adopt(&mut self, mut catalog: Catalog, at: u64, session: &Session) -> Result<PublishedTables> {
        catalog.database = match catalog.object(self.database) {
            _ if self.database == PUBLIC => None,
            Some(Object::Schema(schema)) => schema.database.clone(),
            _ => {
                return Err(SqlError::new(
                    state::INVALID_CATALOG_NAME,
                    "the database of the slot does not exist",
                ));
            }
        };
        self.catalog = Arc::new(catalog);

        let mut publications = Vec::new();
        for name in &self.options.publications {
            match self.catalog.publication(name) {
                Ok(publication) => publications.push(publication),
                // It had another name, or was created later and has nothing to send yet.
                Err(_) => {
                    let id = session.committed_catalog(true).await?.publication(name)?.id;
                    publications.extend(self.catalog.publications().iter().find(|known| known.id == id));
                }
            }
        }

        let (environment, mut tables) =
            (Arc::new(session.unrestricted(self.catalog.clone())), PublishedTables::new());
        let permanent: Vec<_> = self.catalog.permanent_tables().collect();
        for table in permanent {
            let all: Vec<_> =
                publications.iter().filter_map(|one| self.catalog.publishing(one, table)).collect();
            if !all.is_empty() {
                let keyspace = session.replication()?.keyspace_at(&table.rows.keyspace, at).await?;
                let published =
                    PublishedTable::new((table, keyspace), &all, &environment, self.options.is_binary)?;
                tables.insert(keyspace, Arc::new(published));
            }
        }
        Ok(std::mem::replace(&mut self.tables, tables))
    }

    async fn send_schema_change(&mut self, at: u64, session: &Session, sink: &mut dyn Sink) -> Result<()> {
        let (history, before) = (session.replication()?, self.catalog.clone());
        let after = read_catalog(Catalog::clone(&before), at, false, history).await?;
        for id in after.changed_ids(&before) {
            self.described.remove(&id);
        }

        let tables = self.adopt(after, at, session).await?;
        let origin = self.origins.find(at, (&self.catalog, &self.tables), session).await?;
        if self.omits(origin.as_ref()) {
            self.position = at;
            return Ok(());
        }
        let transaction =
            Transaction::of_schema_change([&before, &self.catalog], [&tables, &self.tables], at, history)
                .await?;
        self.send_scanned((transaction, origin), at, history, sink).await
    }

    fn omits(&self, origin: Option<&Origin>) -> bool {
        origin.is_some() && self.options.origin == Some(OriginFilter::None)
    }

    /// Sends the first transactions up to a position, before which the catalog does not change.
    async fn send_page(&mut self, upto: u64, session: &Session, sink: &mut dyn Sink) -> Result<()> {
        let history = session.replication()?;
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
                let mut output = Output::new(sink, &mut self.described, at, history.time_of(at), origin);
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
        let mut output = Output::new(sink, &mut self.described, at, history.time_of(at), origin);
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

async fn send_ordered(changes: Changes, output: &mut Output<'_>) -> Result<()> {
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
    output: &mut Output<'_>,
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
    output: &mut Output<'_>,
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
