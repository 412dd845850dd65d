//! Refuses the schema changes that would keep a transaction's earlier writes from subscribers. Decoding sees only the catalog of the commit.

use crate::Session;
use trandb_sql_catalog::catalog::publications::Publishing;
use trandb_sql_catalog::catalog::{Catalog, ObjectId};
use trandb_sql_types::error::{Result, SqlError};

/// Whether the changes of a table that `old` sends are also sent under a later catalog, or are of no use any more.
fn keeps_publishing(old: Publishing<'_>, table: ObjectId, later: &Catalog) -> bool {
    let publication = later.publications().iter().find(|known| known.id == old.publication.id);
    let Some(publication) = publication.filter(|_| later.table(old.as_table.id).is_some()) else {
        return true;
    };
    let Some(new) = later.table(table).and_then(|table| later.publishing(publication, table)) else {
        return false;
    };

    let is_unrestricted = new.membership.is_none_or(|new| {
        new.filter.is_none() && new.columns.is_empty()
            || old.membership.is_some_and(|old| {
                old.id == new.id || (&old.filter, &old.columns) == (&new.filter, &new.columns)
            })
    });
    is_unrestricted
        && old.publication.operations.is_subset(&publication.operations)
        && [table, new.as_table.id].contains(&old.as_table.id)
}

impl Session {
    /// `TRUNCATE` discards the transaction's earlier writes. A subscriber that does not receive the `TRUNCATE` would need them.
    pub(crate) fn refuse_discarding_published_writes(&self, truncated: &[ObjectId]) -> Result<()> {
        let Some(open) = &self.open else { return Ok(()) };
        for table in truncated.iter().filter_map(|id| open.catalog.table(*id)) {
            let mut definitions = open.written_by.table(table.id).into_iter().chain([table]);
            if definitions.any(|known| open.store.has_written(&known.rows.keyspace))
                && let Some(publication) = open.catalog.publication_without_truncate(table, truncated)
            {
                return Err(SqlError::unsupported(format!(
                    "truncating table \"{}\" after changing its rows",
                    table.name
                ))
                .detail(format!(
                    "Publication \"{}\" sends those changes, but not this TRUNCATE.",
                    publication.name
                ))
                .hint("Use separate transactions."));
            }
        }
        Ok(())
    }

    /// `later` is the result of a statement, such as `DETACH PARTITION` or `ALTER PUBLICATION`.
    pub(crate) fn refuse_unpublishing_writes(&self, later: &Catalog) -> Result<()> {
        let Some(open) = self.open.as_ref().filter(|open| !open.written_by.publications().is_empty()) else {
            return Ok(());
        };
        let (catalog, keyspaces) = (&open.catalog, open.store.written_keyspaces());
        let written = [catalog.tables_in(&keyspaces), open.written_by.tables_in(&keyspaces)].concat();
        for table in written.iter().filter_map(|table| catalog.table(table.id)) {
            let mut all = catalog.publications().iter().filter_map(|known| catalog.publishing(known, table));
            if let Some(old) = all.find(|old| !keeps_publishing(*old, table.id, later)) {
                return Err(SqlError::unsupported(format!(
                    "this schema change after changing rows of table \"{}\"",
                    table.name
                ))
                .detail(format!(
                    "Publication \"{}\" would no longer send those changes.",
                    old.publication.name
                ))
                .hint("Use separate transactions."));
            }
        }
        Ok(())
    }
}
