//! Automatic and hypothetical indexes. An automatic index gives way to every schema change.

use super::check_index;
use crate::{Schema, keyspace_name};
use futures_util::future::BoxFuture;
use trandb_sql_catalog::definitions::auto_index::{Key, KeyColumn};
use trandb_sql_catalog::definitions::{Index, ObjectId, Table};
use trandb_sql_catalog::index::markers;
use trandb_sql_catalog::store::Placement;
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast::CreateIndex;

impl Schema<'_> {
    /// Creates the keyspace of an automatic index, outside of the transaction. Returns the index in the first state of a build.
    pub fn allocate_automatic_index<'f>(
        &'f mut self,
        table: &'f Table,
        key: &'f [KeyColumn],
    ) -> BoxFuture<'f, Result<Index>> {
        Box::pin(async move {
            let id = self.next_id().await?;
            let keyspace = keyspace_name(table, id);
            self.create_keyspace(&keyspace, Placement::Column, &self.catalog.table_policy(table)).await?;

            let columns = key.iter().filter_map(|part| Some(&*table.column(part.column)?.name));
            let parts: Vec<&str> = std::iter::once(&*table.name).chain(columns).collect();
            let taken: Vec<String> = table.automatic_indexes().map(|index| index.name.clone()).collect();
            let name = self.free_name(table.schema, &parts, "auto", &taken);
            Ok(Index {
                id,
                name,
                keyspace: keyspace.into(),
                is_building: true,
                only_deletes: true,
                ..Index::automatic(key)
            })
        })
    }

    /// Before a table's rows move to another keyspace. The advisor builds the indexes again if they are still useful.
    pub(crate) fn drop_automatic_indexes(&mut self, table: &mut Table) {
        let keys: Vec<Key> = table.automatic_indexes().map(Index::key_columns).collect();
        let dropped = table.forget_automatic_indexes(|key| keys.contains(key));
        self.keyspaces.dropped.extend(dropped.iter().map(|index| index.keyspace.to_string()));
    }

    /// Before a column is dropped. Running statements may still use the keyspaces, so these are left to the search for orphans.
    pub(crate) async fn drop_automatic_indexes_on(&mut self, table: ObjectId, column: u32) -> Result<()> {
        let mut table = self.table_copy(table)?;
        if table.index_decisions.is_empty() {
            return Ok(());
        }
        for index in table.forget_automatic_indexes(|key| key.iter().any(|part| part.column == column)) {
            self.store.write(&index.keyspace, markers::REMOVED.into(), Some(Default::default())).await?;
        }
        self.put_table(table);
        Ok(())
    }

    /// Resolves a `CREATE INDEX` on a copy of its table, which gets the hidden columns. The name follows HypoPG's.
    pub fn hypothetical_index(&self, table: &mut Table, create: &CreateIndex, id: ObjectId) -> Result<Index> {
        let (index, columns) = self.define_index(table, create)?;
        check_index(table, &index)?;
        let name = format!("<{id}>{}_{}_{}", index.options.method.name(), table.name, columns.join("_"));
        Ok(Index { id, name: trandb_sql_types::parse::truncated(&name).to_owned(), ..index })
    }
}
