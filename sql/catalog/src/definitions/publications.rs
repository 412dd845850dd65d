//! Publications.
//!
//! A publication is stored in the record of its database, and each table stores its own memberships. So a row filter or a column list
//! follows the table's changes like a check constraint.

use super::{
    AccessData, AccessRecord, Catalog, Column, DatabaseAccess, Index, ObjectId, ReplicaIdentity, RoleId,
    TEMPORARY, Table,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use trandb_sql_types::error::{Result, SqlError, state};

/// A kind of change that can be published.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Operation {
    Insert,
    Update,
    Delete,
    Truncate,
}

impl Operation {
    pub const ALL: [Self; 4] = [Self::Insert, Self::Update, Self::Delete, Self::Truncate];

    pub fn name(self) -> &'static str {
        ["insert", "update", "delete", "truncate"][self as usize]
    }
}

#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
pub struct Publication {
    pub id: ObjectId,
    pub name: String,
    pub owner: RoleId,
    pub all_tables: bool,
    /// The published schemas, each with the OID of the membership.
    pub schemas: BTreeMap<ObjectId, ObjectId>,
    pub operations: BTreeSet<Operation>,
    /// The changes of partitions are published as those of their topmost published ancestor.
    pub via_root: bool,
    pub comment: Option<String>,
    /// Grows with each statement, so that concurrent ones conflict even if they change only memberships.
    pub revision: u64,
}

impl Publication {
    /// Whether it sends some, but not all, of inserts, updates and deletes. Net changes would then hide a published operation
    /// behind an unpublished one.
    pub fn is_partial(&self) -> bool {
        matches!(self.operations.range(..Operation::Truncate).count(), 1 | 2)
    }
}

/// Whether a database has a [change log](crate::change_log).
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChangeLog {
    /// The database has no publications, or only those from before cluster version 12.
    #[default]
    Off,
    /// Writers write it, but some may not know that yet.
    Starting,
    /// Slots read it.
    On,
}

/// A table's membership in a publication.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
pub struct Membership {
    pub id: ObjectId,
    pub publication: ObjectId,
    /// The numbers in its column list. Empty without one.
    pub columns: BTreeSet<u32>,
    pub filter: Option<String>,
    /// The numbers of the columns that the filter reads.
    pub filter_columns: Vec<u32>,
}

/// Tells the decoding of transactions from before the change log why a table has a new keyspace. Nothing writes it.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StorageOrigin {
    /// The number of `TRUNCATE` statements so far. The next two fields describe the last one.
    pub truncations: u64,
    pub cascade: bool,
    pub restarts_identity: bool,
    /// The `xmin` of the transaction that last rewrote the table.
    pub rewritten_by: Option<u32>,
    /// The number of rewrites that have computed a column, and of those among them that have computed a key column.
    pub conversions: u64,
    pub key_conversions: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub late_publications: Option<Box<LatePublications>>,
}

/// The publications to which a transaction has added a table after writing to it. Of that transaction, they send only the
/// [change records](crate::legacy_record).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LatePublications {
    pub xmin: u32,
    /// The keyspace that has the records.
    pub keyspace: String,
    /// In the order in which it was added to them.
    pub publications: Vec<ObjectId>,
}

/// How one publication publishes the changes of a table.
#[derive(Debug, Clone, Copy)]
pub struct Publishing<'a> {
    pub publication: &'a Publication,
    /// The table itself, or an ancestor.
    pub as_table: &'a Arc<Table>,
    /// The column list and row filter that apply. They refer to `as_table`.
    pub membership: Option<&'a Membership>,
}

impl Publishing<'_> {
    /// The published columns of `as_table`.
    pub fn columns(&self) -> Vec<&Column> {
        let list = self.membership.map(|membership| &membership.columns).filter(|list| !list.is_empty());
        let stored = self.as_table.visible_columns().filter(|column| column.generated.is_none());
        stored.filter(|column| list.is_none_or(|list| list.contains(&column.id))).collect()
    }
}

impl Table {
    pub fn is_publishable(&self) -> bool {
        self.schema != TEMPORARY && !self.is_unlogged && self.holds.is_none()
    }

    /// None if a truncation or a rewrite has discarded their records.
    #[inline]
    pub fn late_publications(&self) -> Option<&LatePublications> {
        self.storage_origin.late_publications.as_deref().filter(|late| *late.keyspace == *self.rows.keyspace)
    }

    pub fn membership(&self, publication: ObjectId) -> Option<&Membership> {
        self.publications.iter().find(|membership| membership.publication == publication)
    }

    /// The index whose columns are its replica identity.
    pub fn identity_index(&self) -> Option<&Index> {
        match self.replica_identity {
            ReplicaIdentity::Default => Some(&self.rows).filter(|rows| rows.is_constraint),
            ReplicaIdentity::Index(id) => self.all_indexes().find(|index| index.id == id),
            ReplicaIdentity::Full | ReplicaIdentity::Nothing => None,
        }
    }

    /// The index that identifies old rows in the change log. None if subscribers may need other columns too, as when an ancestor's
    /// identity applies.
    pub fn logged_identity(&self) -> Option<&Index> {
        self.identity_index().filter(|_| !self.is_partition())
    }

    /// The columns of the identity index. None of them if it has no such index.
    pub fn identity_columns(&self) -> Vec<&Column> {
        self.identity_index()
            .into_iter()
            .flat_map(|index| &index.columns)
            .filter_map(|part| self.column(part.column))
            .collect()
    }
}

pub fn missing_publication(name: &str) -> SqlError {
    SqlError::new(state::UNDEFINED_OBJECT, format!("publication \"{name}\" does not exist"))
}

/// Compression deletes rows from their table's keyspace, so a subscriber would lose them.
pub fn refuse_compression(table: &Table) -> Result<()> {
    match table.compression() {
        Some(_) => {
            Err(SqlError::unsupported(format!("publishing the compressed hypertable \"{}\"", table.name)))
        }
        None => Ok(()),
    }
}

impl Catalog {
    /// The record of the current database, unless no database has a publication.
    #[inline]
    fn publisher(&self) -> Option<&DatabaseAccess> {
        let id = (self.access.publications != 0)
            .then(|| AccessRecord::id_for_database(self.own_database_key()))?;
        match self.access_data(id)? {
            AccessData::Database(database) => Some(database),
            _ => None,
        }
    }

    /// The publications of the current database, the oldest first.
    pub fn publications(&self) -> &[Publication] {
        self.publisher().map_or(&[], |database| &database.publications)
    }

    /// Whether writers log the changes of a table.
    #[inline]
    pub fn logs_changes(&self, table: &Arc<Table>) -> bool {
        self.publisher().filter(|database| database.change_log != ChangeLog::Off).is_some_and(|database| {
            database.publications.iter().any(|known| self.publishing(known, table).is_some())
        })
    }

    /// A table of another catalog, and its definition in this one.
    pub fn with_own_definition<'a>(&'a self, table: &'a Arc<Table>) -> impl Iterator<Item = &'a Arc<Table>> {
        [table].into_iter().chain(self.table(table.id))
    }

    /// Whether the database has publications but no change log, so that slots reconstruct changes from the committed rows.
    #[inline]
    pub fn has_legacy_decoding(&self) -> bool {
        self.publisher()
            .is_some_and(|database| database.change_log != ChangeLog::On && !database.publications.is_empty())
    }

    pub fn publication(&self, name: &str) -> Result<&Publication> {
        self.publications().iter().find(|known| known.name == name).ok_or_else(|| missing_publication(name))
    }

    /// None unless the publication includes the table, or a table of which it is a partition.
    pub fn publishing<'a>(
        &'a self,
        publication: &'a Publication,
        table: &'a Arc<Table>,
    ) -> Option<Publishing<'a>> {
        if !table.is_publishable() || table.is_partitioned() && !publication.via_root {
            return None;
        }
        let is_implied =
            |table: &Table| publication.all_tables || publication.schemas.contains_key(&table.schema);
        let ancestors = if table.is_partition() { self.ancestors(table) } else { Vec::new() };
        let mut lineage = ancestors.into_iter().rev().chain([table]);
        let topmost =
            lineage.find(|table| is_implied(table) || table.membership(publication.id).is_some())?;

        let as_table = if publication.via_root { topmost } else { table };
        let membership = as_table.membership(publication.id).filter(|_| !is_implied(as_table));
        Some(Publishing { publication, as_table, membership })
    }

    /// The tables under whose names a publication sends changes.
    pub fn published_tables<'a>(&'a self, publication: &'a Publication) -> Vec<Publishing<'a>> {
        let own = |table: &'a Arc<Table>| {
            self.publishing(publication, table).filter(|found| found.as_table.id == table.id)
        };
        self.permanent_tables().filter_map(own).collect()
    }

    /// Fails if a table publishes an update or a delete, and subscribers could not identify its row.
    pub fn require_replica_identity(&self, table: &Arc<Table>, operation: Operation) -> Result<()> {
        let publications = self.publications().iter().filter(|known| known.operations.contains(&operation));
        for Publishing { as_table, membership, .. } in
            publications.filter_map(|known| self.publishing(known, table))
        {
            let verb = if operation == Operation::Update { "update" } else { "delete from" };
            let refusal = || format!("cannot {verb} table \"{}\"", table.name);
            let is_full = table.replica_identity == ReplicaIdentity::Full;

            if let Some(Membership { columns, filter_columns, .. }) = membership {
                let in_ancestor =
                    |column: &Column| as_table.column_named(&column.name).map(|column| column.id);
                let identity: BTreeSet<u32> =
                    table.identity_columns().into_iter().filter_map(in_ancestor).collect();
                let error = || SqlError::new(state::INVALID_COLUMN_REFERENCE, refusal());
                if !is_full && filter_columns.iter().any(|id| !identity.contains(id)) {
                    return Err(error().detail(
                        "A publication's row filter reads a column outside of the replica identity.",
                    ));
                }
                if !columns.is_empty() && (is_full || !identity.is_subset(columns)) {
                    return Err(
                        error().detail("A publication's column list does not cover the replica identity.")
                    );
                }
            }
            if !is_full && table.identity_index().is_none() {
                let message = format!(
                    "{} because it does not have a replica identity and publishes {}s",
                    refusal(),
                    operation.name()
                );
                return Err(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                    .hint("Add a primary key, or set REPLICA IDENTITY with ALTER TABLE."));
            }
        }
        Ok(())
    }
}
