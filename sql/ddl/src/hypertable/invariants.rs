//! The properties of hypertables that every schema change must keep.

use super::BAD_HYPERTABLE_INDEX;
use crate::Schema;
use crate::errors::fail;
use trandb_sql_catalog::definitions::{Deferral, Index, Table};
use trandb_sql_catalog::encoding::check_type;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError};

fn refuse_if(condition: bool, what: &str) -> Result<()> {
    if condition { Err(SqlError::unsupported(what)) } else { Ok(()) }
}

impl Schema<'_> {
    /// Checks the hypertables that a statement has changed, or that a changed table refers to.
    pub fn check_hypertables(&self) -> Result<()> {
        let changed = self.changed.iter().filter_map(|id| self.catalog.table(*id));
        let related = changed.flat_map(|table| {
            table.foreign_keys.iter().map(|key| &key.to).chain(&table.parents).chain([&table.id])
        });
        related.filter_map(|id| self.catalog.table(*id)).try_for_each(|table| self.check_hypertable(table))
    }

    pub(super) fn check_hypertable(&self, table: &Table) -> Result<()> {
        let Some(hypertable) = &table.hypertable else { return Ok(()) };
        let before = self.environment.catalog.table(table.id).filter(|before| before.hypertable.is_some());
        let Some(time) = table.column(hypertable.time_column) else {
            return Err(SqlError::unsupported("dropping the time column of a hypertable"));
        };
        let keeps_unit = |old: Type| old == time.ty() || old.is_integer() && time.ty().is_integer();
        refuse_if(
            before.is_some_and(|before| !keeps_unit(before.time_type())),
            "changing the type of a hypertable's time column",
        )?;
        refuse_if(
            table.is_partitioned() || !table.parents.is_empty() || self.catalog.has_children(table.id),
            "a hypertable with partitioning or inheritance",
        )?;
        refuse_if(table.is_reference(), "a hypertable that is a reference table")?;
        refuse_if(
            !self.catalog.references_to(table.id).is_empty(),
            "a foreign key that references a hypertable",
        )?;

        let lacks_time = |index: &Index| index.columns.iter().all(|part| part.column != time.id);
        if table.all_indexes().any(|index| (index.is_unique || index.is_constraint) && lacks_time(index)) {
            return fail(
                BAD_HYPERTABLE_INDEX,
                format!("a unique index of a hypertable must include its time column \"{}\"", time.name),
            );
        }
        check_compression(table, before.map(|before| &**before))
    }
}

fn check_compression(table: &Table, before: Option<&Table>) -> Result<()> {
    let Some(compression) = table.compression() else { return Ok(()) };
    for id in compression.order_by.iter().map(|part| &part.column).chain(&compression.segment_by) {
        let column = table.column(*id).ok_or_else(|| {
            SqlError::unsupported("dropping a column of compress_segmentby or compress_orderby")
        })?;
        check_type(column.ty())?;
    }
    refuse_if(
        table.indexes.iter().any(|index| index.deferral != Deferral::Never || index.is_exclusion()),
        "compression with a deferrable unique constraint or an exclusion constraint",
    )?;

    // An index build sees no compressed rows, so it can neither find their duplicates nor compute their hidden columns.
    let needs_all_rows = |index: &&Index| {
        index.is_unique || index.needs().any(|id| table.column(id).is_some_and(|column| column.is_computed()))
    };
    let is_unfilled =
        |index: &Index| match before.filter(|before| before.batch_keyspace() == table.batch_keyspace()) {
            Some(before) => before.indexes.iter().all(|known| known.id != index.id),
            None => index.is_building,
        };
    refuse_if(
        table.indexes.iter().filter(needs_all_rows).any(is_unfilled),
        "building a unique, partial or expression index on a hypertable with compression",
    )
    .map_err(|error| error.hint("Build the index while timescaledb.compress is off."))
}
