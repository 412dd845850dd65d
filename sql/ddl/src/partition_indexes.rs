//! The indexes of partitioned tables. Such an index stays empty, and each partition has an equal one that is attached to it.

use super::Schema;
use super::errors::fail;
use super::keys::multiple_primary_keys;
use trandb_sql_catalog::definitions::{Column, Index, ObjectId, Table};
use trandb_sql_catalog::store::{Placement, ReadMode};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, QualifiedName};
use trandb_sql_types::parse::stored_expression;

/// Each partition enforces uniqueness by itself, so equal keys must be in the same partition.
pub(super) fn check_partitioned_key(table: &Table, index: &Index) -> Result<()> {
    let is_covered = |id: &u32| {
        table.column(*id).is_some_and(Column::is_visible)
            && index.columns.iter().any(|part| part.column == *id)
    };
    if (index.is_unique || index.is_constraint) && !table.partition_columns().iter().all(is_covered) {
        return fail(
            state::FEATURE_NOT_SUPPORTED,
            "unique constraint on partitioned table must include all partitioning columns",
        );
    }
    Ok(())
}

impl Schema<'_> {
    /// `CREATE INDEX`, on the partitions too.
    pub(crate) async fn create_index_tree(&mut self, create: &ast::CreateIndex) -> Result<()> {
        let before = self.plain_table(&create.table).ok().filter(Table::is_partitioned);
        if before.is_some() && create.is_concurrent {
            return Err(SqlError::unsupported("CREATE INDEX CONCURRENTLY on a partitioned table"));
        }
        self.create_index(create).await?;

        let Some(before) = before else { return Ok(()) };
        let table = self.table_copy(before.id)?;
        let Some(index) = table.indexes.get(before.indexes.len()) else { return Ok(()) };
        check_partitioned_key(&table, index)?;
        if create.only { Ok(()) } else { self.index_partitions(table.id, index.id).await }
    }

    /// Adds the index of a constraint or a partition, and checks the rows against it.
    pub(super) async fn add_filled_index(
        &mut self,
        table: &mut Table,
        index: Index,
        placement: Placement,
    ) -> Result<()> {
        check_partitioned_key(table, &index)?;
        if index.is_deferrable_primary && table.primary_key().is_some() {
            return multiple_primary_keys(table);
        }
        let before = table.clone();
        self.add_index(table, index, placement).await?;
        if self.defers_scan(table) {
            Ok(())
        } else {
            self.check_new_rules(&before, table, ReadMode::Checked).await
        }
    }

    /// Generates the name of an index.
    pub(super) fn index_name(&self, table: &Table, index: &Index, is_primary: bool) -> String {
        let name = |column: &Column| match column
            .generated
            .as_ref()
            .filter(|_| column.is_computed())
            .map(|text| stored_expression(text))
        {
            None => column.name.clone(),
            Some(Ok(ast::Expr::Call(call))) => call.name.name().to_owned(),
            Some(_) => "expr".to_owned(),
        };
        let ids = index.columns.iter().map(|part| &part.column).chain(&index.options.include);
        let names: Vec<String> = ids.filter_map(|id| table.column(*id)).map(name).collect();
        match is_primary || index.is_deferrable_primary {
            true => self.constraint_name(table, &[], "pkey"),
            false => self.constraint_name(
                table,
                &[&names.join("_")],
                if index.is_exclusion() {
                    "excl"
                } else if index.is_constraint {
                    "key"
                } else {
                    "idx"
                },
            ),
        }
    }

    /// Translates the column numbers of an index to another table, which gets the hidden columns that it lacks.
    fn translate_index(&self, from: &Table, index: &Index, to: &mut Table) -> Result<Index> {
        let mut copy = index.clone();
        let keys = copy.columns.iter_mut().map(|part| &mut part.column);
        for id in keys.chain(&mut copy.only_if).chain(&mut copy.options.include) {
            let column =
                from.column(*id).ok_or_else(|| SqlError::internal("an index has a dropped column"))?;
            let is_same = |own: &&Column| match (&column.generated, &own.generated) {
                (Some(text), Some(other)) if column.is_computed() => {
                    own.is_computed() && self.is_same_expression(to, text, other)
                }
                _ => own.is_visible() && own.name == column.name,
            };
            *id = to.columns.iter().find(is_same).map_or_else(|| to.next_column_id(), |own| own.id);
            if to.column(*id).is_none() {
                to.columns.push(Column { id: *id, name: format!("?{id}"), ..column.clone() });
            }
        }
        Ok(copy)
    }

    /// Returns a new index for `to` that is like one of `from`, without a keyspace.
    pub(super) async fn copy_index(&mut self, from: &Table, index: &Index, to: &mut Table) -> Result<Index> {
        let copy = self.translate_index(from, index, to)?;
        let (id, name) = (self.next_id().await?, self.index_name(to, &copy, index.id == from.rows.id));
        Ok(Index {
            id,
            name,
            keyspace: "".into(),
            parent: None,
            is_building: false,
            only_deletes: false,
            load_state: Default::default(),
            ..copy
        })
    }

    fn can_attach(&self, (parent, index): (&Table, &Index), (child, own): (&Table, &Index)) -> bool {
        self.translate_index(parent, index, &mut child.clone()).is_ok_and(|mut wanted| {
            wanted.options.parameters.clone_from(&own.options.parameters);
            wanted.options.is_local = own.options.is_local;
            (&wanted.columns, wanted.only_if, &wanted.options) == (&own.columns, own.only_if, &own.options)
                && (wanted.is_unique, wanted.deferral) == (own.is_unique, own.deferral)
                && (own.is_constraint || !wanted.is_constraint)
        })
    }

    /// Gives all partitions of a table one of its indexes.
    pub(super) async fn index_partitions(&mut self, table: ObjectId, index: ObjectId) -> Result<()> {
        let table = self.table_copy(table)?;
        let Some(index) = table.all_indexes().find(|other| other.id == index) else { return Ok(()) };
        for child in self.partition_ids(&table) {
            Box::pin(self.index_partition(&table, index, child)).await?;
        }
        Ok(())
    }

    /// Attaches an equal index of a partition, or creates one.
    pub(super) async fn index_partition(
        &mut self,
        parent: &Table,
        index: &Index,
        child: ObjectId,
    ) -> Result<()> {
        let mut table = self.table_copy(child)?;
        let fits = |own: &&Index| {
            own.parent.is_none()
                && self.catalog.is_index_valid(&table, own)
                && self.can_attach((parent, index), (&table, own))
        };
        if let Some(own) = table.all_indexes().find(fits).map(|own| own.id) {
            return self.edit_index(child, own, |own| own.parent = Some(index.id));
        }

        let copy = Index { parent: Some(index.id), ..self.copy_index(parent, index, &mut table).await? };
        let id = copy.id;
        if index.id == parent.rows.id {
            self.add_primary_key(&mut table, copy).await?;
        } else {
            self.add_filled_index(&mut table, copy, self.placement(parent, &index.keyspace)?).await?;
        }
        self.put_table(table);
        self.index_partitions(child, id).await
    }

    /// `ALTER INDEX … ATTACH PARTITION`.
    pub(super) fn attach_index(&mut self, parent: &Table, index: &Index, name: &QualifiedName) -> Result<()> {
        let name = self.catalog.object_name(name)?;
        let (child, own) = self.index_named(&name).map_err(|_| SqlError::missing_relation(&name))?;
        let message = format!("cannot attach index \"{name}\" as a partition of index \"{}\"", index.name);
        if own.parent == Some(index.id) {
            return Ok(());
        }
        if child.partition_parent() != Some(parent.id)
            || own.parent.is_some()
            || child.index_attached_to(index.id).is_some()
        {
            return fail(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message);
        }
        if !self.can_attach((parent, index), (&child, &own)) {
            return Err(SqlError::new(state::INVALID_OBJECT_DEFINITION, message)
                .detail("The index definitions do not match."));
        }
        self.edit_index(child.id, own.id, |own| own.parent = Some(index.id))
    }

    /// Drops an index or a key, with those that are attached to it.
    pub(super) async fn drop_index_tree(&mut self, id: ObjectId, index: &Index, cascade: bool) -> Result<()> {
        let mut table = self.table_copy(id)?;
        if index.id == table.rows.id {
            self.drop_primary_key(&mut table, cascade).await?;
        } else {
            table.remove_indexes(|other| other.id == index.id);
            self.release_index(&mut table, index, cascade).await?;
            self.keyspaces.dropped.push(index.keyspace.to_string());
        }
        self.put_table(table);

        for child in self.child_ids(id) {
            if let Some(attached) = self.table_copy(child)?.index_attached_to(index.id) {
                Box::pin(self.drop_index_tree(child, attached, cascade)).await?;
            }
        }
        Ok(())
    }
}
