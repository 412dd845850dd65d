//! Finds the changes of a transaction that has also changed the catalog.
//!
//! `TRUNCATE`, rewrites and bulk loads give a table a new keyspace, whose rows can be older than the commit. A rewrite keeps the
//! [versions](RowVersion) of its rows, so these tell which rows the same transaction has changed.

use super::records::Logs;
use super::sources::{Source, VersionReader};
use crate::decoding::history::Scan;
use crate::decoding::published::{PublishedTable, PublishedTables};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hasher};
use std::sync::Arc;
use trandb_sql_catalog::definitions::publications::Operation;
use trandb_sql_catalog::definitions::{Catalog, Table};
use trandb_sql_catalog::row_version::RowVersion;
use trandb_sql_exec::kv::replication::Replication;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

#[derive(Default)]
pub(super) struct Transaction {
    pub(super) truncated: Vec<Arc<PublishedTable>>,
    pub(super) sources: Vec<Source>,
    pub(super) transient: Vec<Source>,
    pub(super) logs: Logs,
}

impl Transaction {
    /// A transaction that has not changed the catalog.
    pub(super) async fn of_writes(
        tables: &PublishedTables,
        at: u64,
        history: &dyn Replication,
    ) -> Result<Self> {
        let mut found = Self::default();
        for table in tables.values() {
            if !found.logs.add_complete(table, Scan::of_records(table.keyspace, at), history).await? {
                found.sources.push(Source::Written(table.clone()));
                found.transient.push(Source::Transient { table: table.clone(), is_new_keyspace: false });
            }
        }
        Ok(found)
    }

    /// `catalog` and `before` precede the transaction.
    pub(super) async fn of_schema_change(
        [catalog, later]: [&Catalog; 2],
        [before, after]: [&PublishedTables; 2],
        at: u64,
        history: &dyn Replication,
    ) -> Result<Self> {
        let keyspaces: Vec<u32> = after.keys().copied().collect();
        let (versions, end) = history.row_versions(&keyspaces, at - 1, at).await?;
        let written: BTreeSet<u32> = versions.into_iter().map(|(key, _)| key.keyspace).collect();
        let earlier: BTreeMap<_, _> =
            before.values().map(|published| (published.table.id, published)).collect();

        let mut found = Self::default();
        for new in after.values() {
            let old = earlier.get(&new.table.id).copied();
            let previous = catalog.table(new.table.id);
            if let Some(first) = new.first_late_publication
                && previous.and_then(|table| table.late_publications()) != new.table.late_publications()
            {
                found.logs.add_late(new, first, at);
                continue;
            }

            let is_truncated = previous.is_some_and(|table| {
                table.rows.keyspace != new.table.rows.keyspace
                    && table.storage_origin.truncations != new.table.storage_origin.truncations
            });
            // As in PostgreSQL, truncating a partition that is published through its root sends nothing.
            if is_truncated && new.publishes(Operation::Truncate) && new.relation.oid == new.table.id {
                found.truncated.push(new.clone());
            }

            let may_be_written = end.is_none() || written.contains(&new.keyspace);
            if let Some(old) = old.filter(|old| may_be_written && keeps_log(old, &new.table, is_truncated))
                && catalog.publications() == later.publications()
            {
                let [_, new] = with_common_identity([old, new]);
                if found.logs.add_complete(&new, Scan::of_records(new.keyspace, at), history).await? {
                    continue;
                }
            }
            if may_be_written {
                let is_new_keyspace =
                    previous.is_none_or(|table| table.rows.keyspace != new.table.rows.keyspace);
                found.transient.push(Source::Transient { table: new.clone(), is_new_keyspace });
            }
            match previous {
                None => found.sources.push(Source::Loaded(new.clone(), None)),
                Some(table) if table.rows.keyspace == new.table.rows.keyspace => {
                    if may_be_written {
                        let [_, new] = with_common_identity([old.unwrap_or(new), new]);
                        found.sources.push(Source::Written(new));
                    }
                }
                Some(_) if is_truncated => found.sources.push(Source::Loaded(new.clone(), None)),
                Some(_) => match (old, new.table.storage_origin.rewritten_by) {
                    (Some(old), _) => found.add_rewrite(old, new, at, history).await?,
                    // A table that becomes published, as by `ATTACH PARTITION`, does not send its earlier rows.
                    (None, Some(xmin)) => found.sources.push(Source::Loaded(new.clone(), Some(xmin))),
                    (None, None) => {}
                },
            }
        }
        Ok(found)
    }

    async fn add_rewrite(
        &mut self,
        old: &Arc<PublishedTable>,
        new: &Arc<PublishedTable>,
        at: u64,
        history: &dyn Replication,
    ) -> Result<()> {
        let (all_rows, own_rows) = (
            Source::Loaded(new.clone(), None),
            Source::Loaded(new.clone(), new.table.storage_origin.rewritten_by),
        );
        let [before, _] = digests(old, at - 1, history).await?;
        if before.rows == 0 {
            self.sources.push(all_rows);
            return Ok(());
        }
        let [after, copied] = digests(new, at, history).await?;
        if before == after || before == copied {
            self.sources.extend((before != after).then_some(own_rows));
            return Ok(());
        }

        let [old_key, new_key] = [&old.table, &new.table].map(|table| {
            (&table.rows.columns, table.parts(&table.rows), table.storage_origin.key_conversions)
        });
        let sends_old_rows = new.publishes(Operation::Update) || new.publishes(Operation::Delete);
        if sends_old_rows && has_converted_identity(&old.table, &new.table) {
            new.require_published(&[Operation::Truncate, Operation::Delete, Operation::Insert])?;
            // The options of an earlier `TRUNCATE` do not apply.
            let mut plain = PublishedTable::clone(new);
            Arc::make_mut(&mut plain.table).storage_origin = Default::default();
            self.truncated.push(Arc::new(plain));
            self.sources.push(all_rows);
        } else if old_key == new_key {
            self.sources.push(Source::Rewritten(with_common_identity([old, new])));
        } else if sends_old_rows || new.publishes(Operation::Insert) {
            // No key relates the old rows to the new ones, so all are replaced.
            new.require_published(&[Operation::Delete, Operation::Insert])?;
            self.sources.extend([Source::Discarded(old.clone()), all_rows]);
        }
        Ok(())
    }
}

/// Whether a transaction has logged a table from its start, and no rewrite has discarded the records.
fn keeps_log(old: &PublishedTable, new: &Table, is_truncated: bool) -> bool {
    let [before, after] = [&old.table.storage_origin, &new.storage_origin];
    old.is_logged
        && (before.rewritten_by, &before.late_publications) == (after.rewritten_by, &after.late_publications)
        && (is_truncated || old.table.rows.keyspace == new.rows.keyspace)
}

/// A new replica identity need not identify the old rows, so the transaction that sets it sends them whole.
fn with_common_identity(tables: [&Arc<PublishedTable>; 2]) -> [Arc<PublishedTable>; 2] {
    let is_same = tables[0].sent_places(false).flatten().eq(tables[1].sent_places(false).flatten());
    tables.map(|table| if is_same { table.clone() } else { Arc::new(table.with_full_identity()) })
}

/// The number of some rows, and a checksum of their versions that does not depend on their order.
#[derive(Default, Clone, Copy, PartialEq)]
struct Digest {
    rows: u64,
    sum: u64,
}

impl Digest {
    fn add(&mut self, version: RowVersion) {
        let mut hasher = DefaultHasher::new();
        hasher.write_i64(Value::from(version).as_int().unwrap_or(0));
        *self = Self { rows: self.rows + 1, sum: self.sum.wrapping_add(hasher.finish()) };
    }
}

/// The digests of all rows of a table, and of those that its last rewrite has only copied.
async fn digests(published: &PublishedTable, at: u64, history: &dyn Replication) -> Result<[Digest; 2]> {
    let (mut rows, versions) = (Scan::of_rows(published.keyspace, at, true), VersionReader::new(published)?);
    let [mut all, mut copied] = [Digest::default(); 2];
    while let Some((_, row)) = rows.next(history).await? {
        let version = versions.read(row.as_ref())?.unwrap_or_default();
        all.add(version);
        if published.table.storage_origin.rewritten_by != Some(version.xmin()) {
            copied.add(version);
        }
    }
    Ok([all, copied])
}

/// Whether only their values identify a table's rows, and a rewrite has changed or extended these. The converted form of an updated or deleted
/// row was never committed, so no old row could match that of a subscriber which has made the same change.
fn has_converted_identity(old: &Table, new: &Table) -> bool {
    !old.has_primary_key()
        && old.identity_index().is_none()
        && (old.storage_origin.conversions != new.storage_origin.conversions
            || new.visible_columns().any(|column| old.column(column.id).is_none()))
}
