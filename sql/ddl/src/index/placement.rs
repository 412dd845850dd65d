//! Local indexes, whose entries are stored beside their rows.

use super::options::PLACEMENT;
use crate::Schema;
use trandb_sql_catalog::definitions::{Index, IndexMethod, ObjectId, Table};
use trandb_sql_catalog::store::Placement;
use trandb_sql_types::error::{Result, SqlError};

/// The value of an index's `placement` parameter: whether it is `local`.
fn requested(parameters: &[(String, String)]) -> Option<bool> {
    parameters
        .iter()
        .rfind(|(name, _)| name == PLACEMENT)
        .map(|(_, value)| value.eq_ignore_ascii_case("local"))
}

/// Refuses a request for a local index that enforces a constraint, whose equal entries must meet in one partition.
pub(crate) fn check_global(index: &Index) -> Result<()> {
    if (index.is_unique || index.is_constraint) && requested(&index.options.parameters) == Some(true) {
        return Err(SqlError::unsupported("a local index that is unique or belongs to a constraint"));
    }
    Ok(())
}

impl Schema<'_> {
    /// Whether an index is to be local.
    pub(crate) fn wants_local(&self, table: &Table, index: &Index) -> Result<bool> {
        check_global(index)?;
        let refusal =
            if !matches!(index.options.method, IndexMethod::Btree | IndexMethod::Brin | IndexMethod::Hash) {
                Some(SqlError::unsupported(format!("a local {} index", index.options.method.name())))
            } else if self.placement(table, &table.rows.keyspace)? == Placement::Range {
                Some(SqlError::unsupported("a local index on a table with range placement"))
            } else {
                None
            };
        match (requested(&index.options.parameters), refusal) {
            (Some(true), Some(refusal)) => Err(refusal),
            (Some(is_local), _) => Ok(is_local),
            (None, refusal) => Ok(refusal.is_none() && table.is_local_by_default(index)),
        }
    }

    /// Sets the parameters of an index. If that changes its placement, it and the indexes attached to it are built again under new OIDs.
    pub(crate) async fn set_index_parameters(
        &mut self,
        table: &Table,
        index: &Index,
        parameters: Vec<(String, String)>,
    ) -> Result<()> {
        let mut new = index.clone();
        new.options.parameters = parameters;
        let is_unchanged = requested(&new.options.parameters) == requested(&index.options.parameters);
        let is_local = if is_unchanged { None } else { Some(self.wants_local(table, &new)?) };
        self.edit_index(table.id, index.id, |own| own.options.parameters = new.options.parameters)?;
        let Some(is_local) = is_local else { return Ok(()) };
        self.place_index_tree(table.id, index.id, is_local).await
    }

    async fn place_index_tree(&mut self, table: ObjectId, id: ObjectId, is_local: bool) -> Result<()> {
        let mut table = self.table_copy(table)?;
        let Some(old) = table.indexes.iter().find(|index| index.id == id).cloned() else { return Ok(()) };
        // It refuses a partition with range placement, if the placement is explicit.
        let is_local = is_local && self.wants_local(&table, &old)?;
        if old.options.is_local == is_local && !table.is_partitioned() {
            return Ok(());
        }
        if table.is_partitioned() {
            self.edit_index(table.id, id, |own| own.options.is_local = is_local)?;
            for child in self.child_ids(table.id) {
                let child = self.table_copy(child)?;
                let Some(mut attached) = child.index_attached_to(id).cloned() else { continue };
                attached.options.parameters.retain(|(name, _)| name != PLACEMENT);
                attached
                    .options
                    .parameters
                    .extend(old.options.parameters.iter().filter(|(name, _)| name == PLACEMENT).cloned());
                self.edit_index(child.id, attached.id, |own| {
                    own.options.parameters = attached.options.parameters
                })?;
                Box::pin(self.place_index_tree(child.id, attached.id, is_local)).await?;
            }
            return Ok(());
        }

        let mut new = Index {
            name: old.name.clone(),
            parent: old.parent,
            ..self.copy_index(&table.clone(), &old, &mut table).await?
        };
        new.options.is_local = is_local;
        table.comments.iter_mut().filter(|(about, _)| *about == id).for_each(|(about, _)| *about = new.id);
        table.clustered_on =
            table.clustered_on.map(|clustered| if clustered == id { new.id } else { clustered });
        self.add_index(&mut table, new, Placement::Column).await?;
        table.remove_indexes(|index| index.id == id);
        self.keyspaces.dropped.push(old.keyspace.to_string());
        self.put_table(table);
        Ok(())
    }
}
