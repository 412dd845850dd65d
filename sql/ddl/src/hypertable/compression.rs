//! `ALTER TABLE … SET (timescaledb.compress, …)`.
//!
//! Turning compression on or off, or changing the segment columns, rewrites the table. A statement with an older catalog, which would
//! overlook batches, then fails at the dropped keyspace of the rows.

use super::not_a_hypertable;
use crate::Schema;
use crate::errors::{fail, place_of};
use crate::storage::{of_table, reset_parameters, set_parameters};
use std::collections::BTreeSet;
use trandb_sql_catalog::definitions::{Compression, IndexColumn, Table};
use trandb_sql_catalog::encoding::check_type;
use trandb_sql_catalog::store::{KeyspaceName, Placement};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::NamedOption;
use trandb_sql_types::parse::token::{Token, significant};

/// Each takes room in the key of every batch.
const SEGMENT_COLUMNS_MAX: usize = 32;

pub(crate) fn is_compression_option(option: &NamedOption) -> bool {
    option.name.starts_with("timescaledb.")
}

fn invalid(option: &NamedOption) -> SqlError {
    let value = option.value.as_deref().unwrap_or_default();
    SqlError::new(
        state::INVALID_PARAMETER_VALUE,
        format!("invalid value for option \"{}\": \"{value}\"", option.name),
    )
}

/// Parses `column [ASC | DESC] [NULLS FIRST | NULLS LAST], …`.
fn column_list(table: &Table, option: &NamedOption, has_order: bool) -> Result<Vec<IndexColumn>> {
    let tokens: Vec<Token<'_>> =
        significant(option.value.as_deref().ok_or_else(|| invalid(option))?).collect();
    let column = |item: &[Token<'_>]| {
        let name = item
            .first()
            .and_then(Token::name)
            .filter(|_| has_order || item.len() == 1)
            .ok_or_else(|| invalid(option))?;
        let column = &table.columns[place_of(table, &name)?];
        check_type(column.ty())?;

        let words: Vec<String> = item[1..].iter().map(|word| word.text.to_lowercase()).collect();
        let direction = words.first().filter(|word| matches!(word.as_str(), "asc" | "desc"));
        let descending = direction.is_some_and(|word| word == "desc");
        let moves_nulls = match &*words[usize::from(direction.is_some())..].join(" ") {
            "" => false,
            "nulls first" => !descending,
            "nulls last" => descending,
            _ => return Err(invalid(option)),
        };
        Ok(IndexColumn { descending, moves_nulls, ..IndexColumn::ascending(column.id) })
    };
    tokens.split(|token| token.text == ",").filter(|_| !tokens.is_empty()).map(column).collect()
}

/// The settings after a statement, with the old keyspace. Options that it does not name stay.
fn settings(table: &Table, options: &[NamedOption], resets: bool) -> Result<Option<Compression>> {
    let (mut is_on, mut names_columns) = (table.compression().is_some(), false);
    let blank = || Compression { keyspace: "".into(), segment_by: Vec::new(), order_by: Vec::new() };
    let mut new = table.compression().cloned().unwrap_or_else(blank);
    for option in options {
        let mut columns = |has_order| {
            names_columns |= !resets;
            if resets { Ok(Vec::new()) } else { column_list(table, option, has_order) }
        };
        match option.name.trim_start_matches("timescaledb.") {
            "compress" | "enable_columnstore" => {
                is_on = !resets && option.is_on().ok_or_else(|| invalid(option))?
            }
            "compress_segmentby" | "segmentby" => {
                new.segment_by = columns(false)?.iter().map(|part| part.column).collect()
            }
            "compress_orderby" | "orderby" => new.order_by = columns(true)?,
            _ => return Err(SqlError::unsupported(format!("the option {}", option.name))),
        }
    }

    if names_columns && !is_on {
        return fail(
            state::INVALID_PARAMETER_VALUE,
            "compression options need timescaledb.compress to be on",
        );
    }
    if new.segment_by.len() > SEGMENT_COLUMNS_MAX {
        return fail(
            state::PROGRAM_LIMIT_EXCEEDED,
            format!("cannot segment by more than {SEGMENT_COLUMNS_MAX} columns"),
        );
    }
    let mut seen = BTreeSet::new();
    if !new.order_by.iter().map(|part| &part.column).chain(&new.segment_by).all(|id| seen.insert(*id)) {
        return fail(
            state::INVALID_PARAMETER_VALUE,
            "a column appears twice in compress_segmentby and compress_orderby",
        );
    }
    Ok(is_on.then_some(new))
}

impl Schema<'_> {
    pub(crate) async fn set_compression_options(
        &mut self,
        before: Table,
        options: &[NamedOption],
        resets: bool,
    ) -> Result<()> {
        let (own, others): (Vec<_>, Vec<_>) = options.iter().cloned().partition(is_compression_option);
        let mut table = before.clone();
        match resets {
            true => reset_parameters(&mut table.options, options)?,
            false => set_parameters(&mut table.options, &others, of_table)?,
        }

        let hypertable = table.hypertable.as_mut().ok_or_else(|| not_a_hypertable(&before.name))?;
        let (old, mut new) = (hypertable.compression.take(), settings(&before, &own, resets)?);
        if old.as_ref().map(|old| &old.segment_by) != new.as_ref().map(|new| &new.segment_by) {
            self.rewrite_table(&before, &mut table, &[]).await?;
            table.statistics = before.statistics;
            self.keyspaces.dropped.extend(old.map(|old| old.keyspace.to_string()));
            if let Some(new) = &mut new {
                new.keyspace = self.new_batch_keyspace(&table).await?;
            }
        }
        if let Some(hypertable) = &mut table.hypertable {
            hypertable.compression = new;
        }
        self.put_table(table);
        Ok(())
    }

    async fn new_batch_keyspace(&mut self, table: &Table) -> Result<KeyspaceName> {
        let id = self.next_id().await?;
        self.keyspace(table, id, Placement::Column).await
    }

    /// Discards the batches of a table whose rows get a new keyspace.
    pub(crate) async fn replace_batches(&mut self, table: &mut Table) -> Result<()> {
        let Some(old) = table.batch_keyspace() else { return Ok(()) };
        self.keyspaces.dropped.push(old.to_string());
        let keyspace = self.new_batch_keyspace(table).await?;
        if let Some(compression) = table.compression_mut() {
            compression.keyspace = keyspace;
        }
        Ok(())
    }
}
