//! `VACUUM`: has the replicas of tables reclaim the disk space of dead rows.

use crate::Shared;
use crate::notices::Notices;
use trandb_sql_catalog::definitions::{Catalog, TEMPORARY, Table};
use trandb_sql_catalog::privileges::Rights;
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast::QualifiedName;

/// Whether a role may vacuum or analyze a table.
pub(super) fn may_maintain(rights: &Rights, table: &Table, catalog: &Catalog) -> bool {
    rights.writes_everywhere() || rights.owns_database() || rights.owns(table.id, catalog)
}

/// Without names it takes all tables that the user owns. The compaction continues in the background.
pub(crate) async fn vacuum(
    shared: &Shared,
    notices: &mut Notices,
    names: &[QualifiedName],
    environment: &Environment,
) -> Result<()> {
    let catalog = &environment.catalog;
    let mut tables = if names.is_empty() { catalog.tables().collect() } else { Vec::new() };
    for name in names {
        match catalog.table(catalog.relation(&catalog.object_name(name)?, &environment.path)?.id()) {
            Some(table) if table.is_partitioned() => tables.extend(catalog.members(table.id)),
            table => tables.extend(table),
        }
    }

    let (rights, mut keyspaces) = (environment.authority.rights(catalog), Vec::new());
    for table in tables.into_iter().filter(|table| table.schema != TEMPORARY) {
        if may_maintain(&rights, table, catalog) {
            environment.statements.counters.record_vacuum(table.id, environment.now);
            let indexes = std::iter::once(&table.rows).chain(&table.indexes).map(|index| &index.keyspace);
            keyspaces.extend(indexes.chain(table.batch_keyspace()).map(|keyspace| keyspace.to_string()));
        } else if !names.is_empty() {
            notices.push(("WARNING", format!("skipping \"{}\": permission denied to vacuum", table.name)));
        }
    }
    shared.database.compact(keyspaces).await
}
