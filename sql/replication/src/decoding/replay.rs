//! Sends the transactions of the [change log](trandb_sql_catalog::change_log), each change by the catalog of its own moment.

use super::decoder::Decoder;
use super::history::with_large_values;
use super::log_reader::LogReader;
use super::output::{Output, Sink};
use super::published::{PublishedTable, PublishedTables};
use super::subscribed::Subscribed;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use trandb_sql_catalog::change_log::{Change, LoggedRow};
use trandb_sql_catalog::definitions::publications::Operation;
use trandb_sql_catalog::definitions::{Catalog, ObjectId, Table};
use trandb_sql_catalog::store::KeyspaceName;
use trandb_sql_catalog::stored::read_row;
use trandb_sql_exec::kv::catalog::corrupt;
use trandb_sql_exec::kv::lsn;
use trandb_sql_exec::kv::replication::{LogPosition, Replication};
use trandb_sql_expr::functions::Environment;
use trandb_sql_records::decode_object;
use trandb_sql_session::Session;
use trandb_sql_types::error::Result;
use trandb_sql_types::pgoutput::Message;
use trandb_sql_types::value::Row;

/// A summary of a transaction's records, which is needed before its first change is sent.
#[derive(Default)]
struct Survey {
    records: u64,
    /// The keyspaces of the tables that it has defined, if it has logged any definitions.
    defined: Option<BTreeSet<KeyspaceName>>,
}

/// A transaction's own catalog, and the tables that were looked up in it.
struct OwnCatalog {
    environment: Arc<Environment>,
    tables: BTreeMap<ObjectId, Option<Arc<PublishedTable>>>,
}

/// The published tables at one moment of a transaction.
struct Tables<'a> {
    subscribed: &'a Subscribed,
    catalog: &'a Arc<Catalog>,
    committed: &'a PublishedTables,
    own: Option<OwnCatalog>,
    at: u64,
}

impl Tables<'_> {
    fn define(&mut self, definitions: &[(ObjectId, Option<Bytes>)], session: &Session) -> Result<()> {
        let mut catalog =
            Catalog::clone(self.own.as_ref().map_or(self.catalog, |own| &own.environment.catalog));
        // A name may have moved from one object to another.
        definitions.iter().for_each(|(id, _)| catalog.remove(*id));
        for record in definitions.iter().filter_map(|(_, record)| record.as_ref()) {
            catalog.put(decode_object(record).map_err(corrupt)?);
        }
        let environment = Arc::new(session.unrestricted(Arc::new(catalog)));
        self.own = Some(OwnCatalog { environment, tables: BTreeMap::new() });
        Ok(())
    }

    /// None unless the table is published. Only a transaction with a catalog of its own has changes without a keyspace.
    fn get(&mut self, id: ObjectId, keyspace: Option<u32>) -> Result<Option<Arc<PublishedTable>>> {
        let Some(OwnCatalog { environment, tables }) = &mut self.own else {
            return Ok(keyspace.and_then(|keyspace| self.committed.get(&keyspace)).cloned());
        };
        if let Some(known) = tables.get(&id) {
            return Ok(known.clone());
        }
        let table = environment.catalog.table(id);
        let published =
            table.map(|table| self.subscribed.present((table, 0), environment)).transpose()?.flatten();
        if let Some(table) = table {
            self.subscribed.require_not_dropped(table, [self.catalog, &environment.catalog], self.at)?;
        }
        Ok(tables.entry(id).or_insert(published).clone())
    }
}

fn has_rows(table: &Table) -> bool {
    table.is_publishable() && !table.is_partitioned()
}

impl Decoder {
    /// Sends the first transactions up to a position. Only the last one may have changed the catalog.
    pub(super) async fn replay(&mut self, upto: u64, session: &Session, sink: &mut dyn Sink) -> Result<()> {
        let keyspaces: Arc<[u32]> = self.tables.keys().copied().collect();
        let from = LogPosition::after(self.position);
        let (page, end) = session.shared.replication()?.change_log(Some(&keyspaces), from, upto).await?;
        for values in page.chunk_by(|one, next| one.at == next.at) {
            let (at, rest) = (values[0].at, end.key.is_some().then(|| end.clone()));
            self.replay_transaction(
                LogReader::continuing(at, keyspaces.clone(), values, rest),
                session,
                sink,
            )
            .await?;
            self.position = at;
            if sink.is_full() {
                return Ok(());
            }
        }
        self.position = end.at;
        Ok(())
    }

    /// Surveys the records of a transaction, which has none if it belongs to another database.
    async fn survey(&self, mut reader: LogReader, history: &dyn Replication) -> Result<Survey> {
        let mut survey = Survey::default();
        while let Some(stored) = reader.next(history).await? {
            survey.records += 1;
            if stored.keyspace.is_some() {
                continue;
            }
            let record = stored.decode()?;
            if record.database != self.database {
                return Ok(Survey::default());
            }
            if let Change::Definitions(definitions) = record.change {
                let defined = survey.defined.get_or_insert_default();
                for record in definitions.into_iter().filter_map(|(_, record)| record) {
                    let object = decode_object(&record).map_err(corrupt)?;
                    defined.extend(
                        object.as_table().filter(|it| has_rows(it)).map(|it| it.rows.keyspace.clone()),
                    );
                }
            }
        }
        Ok(survey)
    }

    async fn replay_transaction(
        &mut self,
        mut reader: LogReader,
        session: &Session,
        sink: &mut dyn Sink,
    ) -> Result<()> {
        let (history, at) = (session.shared.replication()?, reader.at);
        let Survey { mut records, defined } = self.survey(reader.clone(), history).await?;
        if records == 0 {
            return Ok(());
        }
        // It may have published any table, and written to new keyspaces.
        if let Some(mut names) = defined {
            names.extend(
                self.catalog.permanent_tables().filter(|it| has_rows(it)).map(|it| it.rows.keyspace.clone()),
            );
            let mut keyspaces = Vec::new();
            for name in names {
                keyspaces.push(history.keyspace_at(&name, at).await?);
            }
            reader = LogReader::new(at, keyspaces.into());
            records = self.survey(reader.clone(), history).await?.records;
        }
        let origin = self.origins.find(at, (&self.catalog, &self.tables), session).await?;
        if self.omits(origin.as_ref()) {
            return Ok(());
        }

        let mut tables = Tables {
            subscribed: &self.subscribed,
            catalog: &self.catalog,
            committed: &self.tables,
            own: None,
            at,
        };
        let time = origin.as_ref().and_then(|origin| origin.time).unwrap_or_else(|| history.time_of(at));
        let mut output = Output::new(sink, &mut self.described, at, time, origin);
        while let Some(stored) = reader.next(history).await? {
            records -= 1;
            let position = lsn::change(at, records);
            match stored.decode()?.change {
                Change::Definitions(definitions) => {
                    definitions.iter().for_each(|(id, _)| output.forget_description(*id));
                    tables.define(&definitions, session)?;
                }
                Change::Truncate { tables: ids, cascade, restarts_identity } => {
                    let mut sent = Vec::new();
                    for id in ids {
                        // As in PostgreSQL, a partition that is published through its root is left out.
                        let is_sent = |table: &Arc<PublishedTable>| {
                            table.publishes(Operation::Truncate) && table.relation.oid == id
                        };
                        sent.extend(tables.get(id, None)?.filter(is_sent));
                    }
                    let relations = sent.iter().map(|table| table.relation.oid).collect();
                    if output.prepare_truncate(position, &sent).await? {
                        let message =
                            Message::Truncate { relations, cascade, restart_identity: restarts_identity };
                        output.send(Some(position), message).await?;
                    }
                }
                Change::Message { .. } if !self.options.sends_messages => {}
                Change::Message { is_transactional, prefix, content } => {
                    let lsn = if is_transactional { position } else { lsn::end(at) };
                    if is_transactional {
                        output.begin(lsn).await?;
                    }
                    output
                        .send(Some(lsn), Message::Logical { is_transactional, lsn, prefix, content })
                        .await?;
                }
                change @ (Change::Insert { table, .. }
                | Change::Update { table, .. }
                | Change::Delete { table, .. }) => {
                    let Some((table, keyspace)) = tables.get(table, stored.keyspace)?.zip(stored.keyspace)
                    else {
                        continue;
                    };
                    let rows = RowDecoder { table: &table, committed: (keyspace, at - 1), history };
                    if let Some(message) = rows.message(change).await? {
                        let has_old = !matches!(message, Message::Insert { .. });
                        output.prepare_row(position, &table, has_old).await?;
                        output.send(Some(position), message).await?;
                    }
                }
            }
        }
        output.commit().await
    }
}

/// Turns the change of a row into its message.
struct RowDecoder<'a> {
    table: &'a PublishedTable,
    /// The keyspace and the position that have the large values which a logged row points to.
    committed: (u32, u64),
    history: &'a dyn Replication,
}

impl RowDecoder<'_> {
    /// The values that filters read, and those of all published columns or of the replica identity.
    async fn read(&self, (key, row): LoggedRow, is_whole: bool) -> Result<Row> {
        let is_needed = |column| self.table.reads(column, is_whole);
        let row = with_large_values(row, self.committed, &is_needed, self.history).await?;
        Ok(read_row(&self.table.table, key, row)?.values)
    }

    /// None unless it is published. A row filter can turn an update into an insert or a delete.
    async fn message(&self, change: Change) -> Result<Option<Message>> {
        let (table, relation) = (self.table, self.table.relation.oid);
        let (operation, old, new) = match change {
            Change::Insert { new, .. } => (Operation::Insert, None, Some(new)),
            Change::Update { old, new, .. } => (Operation::Update, old, Some(new)),
            Change::Delete { old, .. } => (Operation::Delete, Some(old), None),
            _ => return Ok(None),
        };
        if !table.publishes(operation) {
            return Ok(None);
        }
        let keeps_identity = operation == Operation::Update && old.is_none();
        let mut tuples = [None, None];
        for (is_whole, row) in [(false, old), (true, new)] {
            let Some(row) = row else { continue };
            let row = self.read(row, is_whole).await?;
            if table.matches(operation, &row)? {
                tuples[usize::from(is_whole)] = Some(table.tuple(&row, is_whole)?);
            }
        }
        Ok(match tuples {
            [None, None] => None,
            [None, Some(new)] if keeps_identity => Some(Message::Update { relation, old: None, new }),
            [None, Some(new)] => Some(Message::Insert { relation, new }),
            [Some(old), None] => Some(Message::Delete { relation, old: table.old_tuple(old) }),
            [Some(old), Some(new)] => Some(Message::Update { relation, old: table.replaced(old, &new), new }),
        })
    }
}
