//! `VACUUM`: has the replicas of tables reclaim the disk space of dead rows.

use super::Session;
use trandb_sql_catalog::catalog::TEMPORARY;
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast::QualifiedName;

impl Session {
    /// Without names it takes all tables that the user owns. The compaction continues in the background.
    pub(super) async fn vacuum(&mut self, names: &[QualifiedName], environment: &Environment) -> Result<()> {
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
            if rights.writes_everywhere() || rights.owns_database() || rights.owns(table.id, catalog) {
                let indexes = std::iter::once(&table.rows).chain(&table.indexes).map(|index| &index.keyspace);
                keyspaces.extend(indexes.chain(table.batch_keyspace()).map(|keyspace| keyspace.to_string()));
            } else if !names.is_empty() {
                self.notices
                    .push(("WARNING", format!("skipping \"{}\": permission denied to vacuum", table.name)));
            }
        }
        self.shared.database.compact(keyspaces).await
    }
}
