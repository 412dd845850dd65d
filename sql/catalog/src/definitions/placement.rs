//! The placement policies of databases and tables. A table inherits from the table that it is a partition of, and then from its database.

use super::{AccessData, AccessRecord, Catalog, Index, IndexMethod, Object, ObjectId, TEMPORARY, Table};
use crate::store::PolicyOptions;
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_types::data_types::Type;

fn has_policy(object: &Object) -> bool {
    match object {
        Object::Table(table) => !PolicyOptions::of(&table.options).is_empty(),
        Object::Access(record) => {
            matches!(&record.data, AccessData::Database(database) if !database.placement.is_empty())
        }
        _ => false,
    }
}

impl Catalog {
    /// Whether any database or table has a policy.
    pub fn has_placement_policies(&self) -> bool {
        self.records().any(has_policy)
    }

    /// The policy of the current database.
    pub fn database_policy(&self) -> PolicyOptions {
        match self.access_data(AccessRecord::id_for_database(self.own_database_key())) {
            Some(AccessData::Database(database)) => PolicyOptions::of(&database.placement),
            _ => PolicyOptions::default(),
        }
    }

    /// The policy of a table of the current database, with what it inherits.
    pub fn table_policy(&self, table: &Table) -> PolicyOptions {
        let source = table.continuous.as_ref().map(|aggregate| aggregate.source);
        let outer = match table.partition_parent().or(source).and_then(|id| self.table(id)) {
            Some(parent) => self.table_policy(parent),
            None => self.database_policy(),
        };
        PolicyOptions::of(&table.options).inherit(&outer)
    }

    /// The policy of a table or of a database's record, in whichever database it is. Other objects have an empty one.
    fn policy_of(&self, id: ObjectId) -> PolicyOptions {
        match self.object(id) {
            Some(Object::Table(table)) => {
                let database = match self.object(table.schema) {
                    Some(Object::Schema(schema)) => schema.database.clone(),
                    _ => None,
                };
                if database == self.database {
                    self.table_policy(table)
                } else {
                    self.of_database(database).table_policy(table)
                }
            }
            Some(Object::Access(record)) => match &record.data {
                AccessData::Database(database) => PolicyOptions::of(&database.placement),
                _ => PolicyOptions::default(),
            },
            _ => PolicyOptions::default(),
        }
    }

    /// Whether one of the `changed` objects has other regions or another number of replicas than in `before`.
    pub fn changes_placement(&self, before: &Self, changed: &BTreeSet<ObjectId>) -> bool {
        let mut kept = changed.iter().filter(|id| self.object(**id).is_some());
        kept.any(|id| self.policy_of(*id).without_leader() != before.policy_of(*id).without_leader())
    }

    /// Removes the values from the statistics of tables that are restricted to regions, because every node has the catalog. Only a change
    /// of placement can affect other tables than the `changed` ones. Returns the tables that it has rewritten.
    pub fn remove_restricted_values(&mut self, before: &Self, changed: &BTreeSet<ObjectId>) -> Vec<ObjectId> {
        let tables: Vec<&Arc<Table>> = if self.changes_placement(before, changed) {
            self.records().filter(|object| !object.is_temporary()).filter_map(Object::as_table).collect()
        } else {
            changed.iter().filter_map(|id| self.table(*id)).collect()
        };

        let mut rewritten = Vec::new();
        for table in tables {
            if let Some(statistics) = &table.statistics
                && self.policy_of(table.id).regions.is_some()
            {
                let bare = statistics.without_values();
                if bare != **statistics {
                    rewritten.push(Table { statistics: Some(Arc::new(bare)), ..Table::clone(table) });
                }
            }
        }

        let ids = rewritten.iter().map(|table| table.id).collect();
        for table in rewritten {
            self.put(Object::Table(Arc::new(table)));
        }
        ids
    }
}

/// The storage parameter that places a table or an index.
pub const PLACEMENT_OPTION: &str = "placement";

/// The option of a reference table.
pub const REFERENCE_OPTION: (&str, &str) = (PLACEMENT_OPTION, "reference");

impl Table {
    /// Whether every node keeps a copy of it.
    pub fn is_reference(&self) -> bool {
        self.options.iter().any(|(name, value)| (&**name, &**value) == REFERENCE_OPTION)
    }

    /// Whether a new index is local, unless the table has range placement. An index that begins with a timestamp is, since its ranges are
    /// in all partitions anyway.
    pub fn is_local_by_default(&self, index: &Index) -> bool {
        matches!(index.options.method, IndexMethod::Btree | IndexMethod::Brin | IndexMethod::Hash)
            && index.options.method.is_ordered()
            && !(index.is_unique || index.is_constraint || self.schema == TEMPORARY)
            && !self.shares_first_column(index)
            && matches!(self.parts(index)[..], [first, ..] if matches!(first.ty, Type::Timestamp | Type::Timestamptz))
    }

    /// Whether an index begins with the same encoded column as the keys of the rows.
    pub fn shares_first_column(&self, index: &Index) -> bool {
        let first = |index: &Index| index.columns.first().map(|column| (column.column, self.part(column)));
        index.options.method == IndexMethod::Btree && first(index) == first(&self.rows)
    }
}
