//! Turns tables into hypertables, and keeps other schema changes from breaking them.

mod compression;
mod invariants;

pub(super) use compression::is_compression_option;

use super::Schema;
use super::errors::{fail, place_of, wrong_object};
use futures_util::future::BoxFuture;
use trandb_sql_catalog::definitions::{Hypertable, Index, IndexColumn, ObjectId, TEMPORARY, Table, TimeSpan};
use trandb_sql_catalog::store::Placement;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{DAY, Value, from_text};

/// TimescaleDB's SQLSTATEs.
const HYPERTABLE_NOT_EXIST: &str = "TS001";
const HYPERTABLE_EXISTS: &str = "TS110";
const BAD_HYPERTABLE_INDEX: &str = "TS103";

/// The arguments of `create_hypertable`.
#[derive(Clone)]
pub struct NewHypertable {
    pub table: ObjectId,
    pub time_column: String,
    pub interval: Value,
    pub creates_index: bool,
    pub if_not_exists: bool,
    pub migrates_data: bool,
}

pub fn not_a_hypertable(name: &str) -> SqlError {
    SqlError::new(HYPERTABLE_NOT_EXIST, format!("table \"{name}\" is not a hypertable"))
}

/// Converts a chunk interval to the unit of a time column. For dates and timestamps, an integer means microseconds.
fn chunk_width(interval: &Value, ty: Type) -> Result<i64> {
    let invalid = |problem: &str| {
        SqlError::new(
            state::INVALID_PARAMETER_VALUE,
            format!("invalid interval for a {ty} dimension: {problem}"),
        )
    };
    let width = match (interval, ty) {
        (Value::Text(text), _) => {
            return chunk_width(
                &from_text(text, Type::Int8).or_else(|_| from_text(text, Type::Interval))?,
                ty,
            );
        }
        (Value::Int(width), _) => *width,
        (Value::Null, Type::Int2) => 10_000,
        (Value::Null, Type::Int4) => 100_000,
        (Value::Null, Type::Int8) => 1_000_000,
        (Value::Null, _) => 7 * DAY,
        _ if ty.is_integer() => return Err(invalid("it must be an integer")),
        (Value::Interval(interval), _) => {
            interval.length().try_into().map_err(|_| invalid("it is too long"))?
        }
        _ => return Err(invalid("it must be an interval or an integer")),
    };
    match ty {
        _ if width <= 0 => Err(invalid("it must be positive")),
        Type::Date if width % DAY != 0 => Err(invalid("it must be a multiple of one day")),
        Type::Date => Ok(width / DAY),
        _ => Ok(width),
    }
}

/// Puts the time in front of the hidden key of a hypertable. See `trandb_sql_exec::row_ids` for the rest.
pub(super) fn key_by_time(table: &mut Table) {
    if let Some(hypertable) = &table.hypertable
        && let Some(row_id) = table.place(table.rows.columns[0].column)
    {
        table.rows.columns.insert(0, IndexColumn::ascending(hypertable.time_column));
        table.columns[row_id].default = None;
    }
}

impl Schema<'_> {
    pub(crate) fn owned_table(&self, id: ObjectId) -> Result<Table> {
        self.environment.authority.require_owner(id, &self.catalog)?;
        self.table_copy(id)
    }

    pub fn create_hypertable(&mut self, new: NewHypertable) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let before = self.owned_table(new.table)?;
            if before.hypertable.is_some() {
                let message = format!("table \"{}\" is already a hypertable", before.name);
                return self.skip_if(new.if_not_exists, SqlError::new(HYPERTABLE_EXISTS, message));
            }
            if before.holds.is_some() || before.schema == TEMPORARY {
                return wrong_object(format!("\"{}\" is not a permanent table", before.name));
            }
            self.environment.deferred.require_no_triggers(&before, "create_hypertable")?;

            let mut table = before.clone();
            let time = &mut table.columns[place_of(&before, &new.time_column)?];
            if !matches!(
                time.ty(),
                Type::Date | Type::Timestamp | Type::Timestamptz | Type::Int2 | Type::Int4 | Type::Int8
            ) {
                return fail(
                    state::INVALID_PARAMETER_VALUE,
                    format!("invalid type for dimension \"{}\"", time.name),
                );
            }
            time.not_null = true;
            let (time_column, chunk_width) = (time.id, chunk_width(&new.interval, time.ty())?);
            table.hypertable = Some(Box::new(Hypertable {
                time_column,
                chunk_width,
                earlier_widths: Vec::new(),
                compression: None,
            }));
            self.drop_automatic_indexes(&mut table);
            self.check_hypertable(&table)?;
            if !new.migrates_data && !self.is_empty(&before).await? {
                return Err(SqlError::new(
                    state::FEATURE_NOT_SUPPORTED,
                    format!("table \"{}\" is not empty", table.name),
                )
                .hint("Specify migrate_data => true."));
            }

            if !table.has_primary_key() {
                key_by_time(&mut table);
                self.rewrite_table(&before, &mut table, &[]).await?;
            } else if new.creates_index {
                self.index_time(&mut table, time_column).await?;
            }
            self.put_table(table);
            Ok(())
        })
    }

    /// Adds an index on the time, unless there is one.
    async fn index_time(&mut self, table: &mut Table, column: u32) -> Result<()> {
        if table.all_indexes().any(|index| index.columns[0].column == column && index.only_if.is_none()) {
            return Ok(());
        }
        let columns = vec![IndexColumn { descending: true, ..IndexColumn::ascending(column) }];
        let mut index = Index { id: self.next_id().await?, columns, ..Index::default() };
        index.name = self.index_name(table, &index, false);
        index.options.is_local = self.wants_local(table, &index)?;
        self.add_filled_index(table, index, Placement::Column).await
    }

    /// The chunks up to `newest` keep their bounds.
    pub fn set_chunk_interval(
        &mut self,
        id: ObjectId,
        interval: &Value,
        newest: Option<TimeSpan>,
    ) -> Result<()> {
        let mut table = self.owned_table(id)?;
        let width = chunk_width(interval, table.time_type())?;
        table
            .hypertable
            .as_mut()
            .ok_or_else(|| not_a_hypertable(&table.name))?
            .set_chunk_width(width, newest);
        self.put_table(table);
        Ok(())
    }
}
