//! Creates exclusion constraints, and validates the existing rows.
//!
//! A check needs a complete index. So a table that others may write to is rewritten, and the index is filled in the same transaction.

use super::fill::BULK_PAGE_ROWS;
use super::options::check_index;
use crate::Schema;
use crate::constraint::deferral;
use crate::errors::fail;
use bytes::Bytes;
use trandb_sql_catalog::definitions::{ExclusionOperator, Index, Table};
use trandb_sql_catalog::index::exclusion::Exclusion;
use trandb_sql_catalog::store::{Placement, Range, ReadMode};
use trandb_sql_catalog::stored::read_row;
use trandb_sql_exec::kv::large::load;
use trandb_sql_exec::operators::dml::exclusion_violation;
use trandb_sql_types::budget::{STEP, reserve, spend};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, Constraint, CreateIndex, Ident};
use trandb_sql_types::value::Row;

/// An entry that later ones may conflict with.
struct OpenEntry {
    /// The two parts of [`Exclusion::split`].
    cell: Bytes,
    row: Bytes,
    values: Option<Row>,
}

fn operator(sign: &str) -> Result<ExclusionOperator> {
    match ExclusionOperator::ALL.into_iter().find(|operator| operator.sign() == sign) {
        Some(operator) => Ok(operator),
        None if sign == "!=" => Ok(ExclusionOperator::NotEqual),
        None if matches!(sign, "<" | "<=" | ">" | ">=" | "@>" | "<@" | "<<" | ">>" | "&<" | "&>") => {
            Err(SqlError::new(state::WRONG_OBJECT_TYPE, format!("operator {sign} is not commutative"))
                .detail("Only commutative operators can be used in exclusion constraints."))
        }
        None => Err(SqlError::unsupported(format!("the operator {sign} in an exclusion constraint"))),
    }
}

impl Schema<'_> {
    pub(crate) async fn add_exclusion(
        &mut self,
        before: Table,
        constraint: &Constraint,
        exclusion: &ast::Exclusion,
    ) -> Result<()> {
        let mut table = before.clone();
        let mut index = self.exclusion_index(&mut table, constraint, exclusion).await?;
        super::check_global(&index)?;
        if self.is_own(&table) {
            self.add_filled_index(&mut table, index, Placement::Column).await?;
        } else {
            index.keyspace = self.keyspace(&table, index.id, Placement::Column).await?;
            table.indexes.push(index);
            self.rewrite_table(&before, &mut table, &[]).await?;
            table.statistics = before.statistics;
        }
        self.put_table(table);
        Ok(())
    }

    /// Returns the index without a keyspace, and adds its hidden columns to the table.
    async fn exclusion_index(
        &mut self,
        table: &mut Table,
        constraint: &Constraint,
        exclusion: &ast::Exclusion,
    ) -> Result<Index> {
        let (options, elements) = (&constraint.options, &exclusion.elements);
        if elements.len() > 1 && exclusion.method.as_ref().is_some_and(|method| method.name == "hash") {
            return fail(
                state::FEATURE_NOT_SUPPORTED,
                "access method \"hash\" does not support multicolumn indexes",
            );
        }
        if elements.is_empty() {
            return fail(state::SYNTAX_ERROR, "an exclusion constraint needs at least one element");
        }
        let keys = elements.iter().map(|(key, _)| key.clone()).collect();
        let create = CreateIndex {
            method: exclusion.method.clone(),
            predicate: exclusion.predicate.clone(),
            include: options.include.clone(),
            options: options.storage.clone(),
            ..CreateIndex::plain(Ident::quoted(&table.name).into(), keys)
        };

        let (mut index, names) = self.define_index(table, &create)?;
        index.options.exclusion = elements.iter().map(|(_, sign)| operator(sign)).collect::<Result<_>>()?;
        check_index(table, &index)?;
        let name = match &constraint.name {
            Some(name) => self.check_key_name(table, &name.name).map(|()| name.name.clone())?,
            None => self.constraint_name(table, &[&names.join("_")], "excl"),
        };
        let deferral = deferral(options.is_deferrable, options.is_initially_deferred);
        Ok(Index { id: self.next_id().await?, name, is_constraint: true, deferral, ..index })
    }

    /// Looks for conflicts in one pass over a filled index, in which a cell directly precedes its descendants.
    pub(super) async fn validate_exclusion(&mut self, constraint: Exclusion<'_>) -> Result<()> {
        let (start, end) = constraint.all_entries();
        let (mut next, mut open, mut open_max) = (Some(start), Vec::<OpenEntry>::new(), 0);
        let mut exempt_group = None;
        while let Some(start) = next {
            let (keyspace, end) = (constraint.index.keyspace.clone(), end.clone());
            let page = self
                .store
                .scan(Range { keyspace, start, end, limit: BULK_PAGE_ROWS, read_mode: ReadMode::Current })
                .await?;
            next = page.next;
            for (key, value) in page.entries {
                let ((cell, row), values) = (constraint.split(&key)?, constraint.decode(&value)?);
                open.truncate(open.partition_point(|earlier| cell.starts_with(&earlier.cell)));
                spend((1 + open.len()) * STEP)?;

                if let Some(values) = &values {
                    let others = open.iter().filter(|earlier| earlier.row != row);
                    let mut others = others.filter_map(|earlier| earlier.values.as_deref());
                    if let Some(other) = others.find(|other| constraint.conflicts(other, values)) {
                        return Err(exclusion_violation(constraint, [other, values], true));
                    }
                } else if !open.is_empty() && exempt_group.as_ref() != Some(&cell) {
                    // B-tree and hash indexes also have entries for NULL.
                    if let Some(values) = self.key_values(constraint, row.clone()).await? {
                        return Err(exclusion_violation(constraint, [&values, &values], true));
                    }
                    exempt_group = Some(cell.clone());
                }

                if open.iter().all(|earlier| earlier.values != values) {
                    open.push(OpenEntry { cell, row, values });
                }
                if open.len() > open_max {
                    open_max = open.len();
                    reserve(size_of::<OpenEntry>() + key.len() + value.len())?;
                }
            }
        }
        Ok(())
    }

    async fn key_values(&mut self, constraint: Exclusion<'_>, key: Bytes) -> Result<Option<Row>> {
        let (table, read_mode) = (constraint.table, ReadMode::Current);
        let mut rows = [self.store.get(&table.rows.keyspace, &key, read_mode).await?];
        let (keys, is_wanted) = (std::slice::from_ref(&key), |_, column| table.is_key_column(column));
        load(&mut self.store, &table.rows.keyspace, (keys, &mut rows[..]), read_mode, &is_wanted).await?;
        let [Some(row)] = rows else { return Err(SqlError::internal("a new index entry has no row")) };
        Ok(constraint.values_of(&read_row(table, key, row)?.values))
    }
}
