//! The placement policies of databases and tables. A table inherits from the table that it is a partition of, and then from its database.

use super::{AccessData, AccessRecord, Catalog, Object, Table};
use crate::store::PolicyOptions;

pub(super) fn version_11_feature(object: &Object, _: &Catalog) -> Option<String> {
    has_policy(object).then(|| "a placement policy".to_owned())
}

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
}
