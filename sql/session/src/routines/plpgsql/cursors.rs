//! Cursor variables. Each holds the name of one of the session's cursors.

use super::Interpreter;
use crate::planning::demand::Demand;
use crate::routines::record_of;
use crate::statement::cursors::ReturnedRows;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::FetchDirection;
use trandb_sql_types::parse::plpgsql::{CursorSource, Direction, Slot, Target};
use trandb_sql_types::value::Value;

impl Interpreter<'_> {
    fn cursor_name(&self, slot: Slot) -> Result<String> {
        let variable = &self.program.variables[slot].name;
        if self.call.types[slot].0 != Type::Refcursor {
            return Err(SqlError::new(
                state::DATATYPE_MISMATCH,
                format!("variable \"{variable}\" must be of type cursor or refcursor"),
            ));
        }
        let name = self.call.values[slot].as_text().map(str::to_owned);
        name.ok_or_else(|| {
            SqlError::new(state::NULL_VALUE_NOT_ALLOWED, format!("cursor variable \"{variable}\" is null"))
        })
    }

    pub(super) async fn open(&mut self, slot: Slot, source: &CursorSource) -> Result<()> {
        if self.call.values[slot].is_null() && self.call.types[slot].0 == Type::Refcursor {
            self.check_assignable(slot)?;
            self.call.values[slot] = Value::text(self.call.session.unnamed_cursor());
        }
        let name = self.cursor_name(slot)?;
        self.call.session.cursors.check_name(&name)?;

        let (scroll, outcome) = match (source, &self.program.variables[slot].cursor) {
            (CursorSource::Query { scroll, query }, _) => {
                (*scroll, self.command(query, Demand::Cursor).await?.0)
            }
            (CursorSource::Bound(args), Some(bound)) => {
                for (parameter, arg) in bound.parameters.iter().zip(args) {
                    self.declare(*parameter, Some(arg)).await?;
                }
                (bound.scroll, self.call.execute(&bound.query, Demand::Cursor).await?)
            }
            (CursorSource::Bound(_), None) => return Err(SqlError::internal("a cursor has no query")),
        };
        let query = self.call.session.routines.suspended.take();
        let ((fields, rows), environment) = (outcome.into_rows()?, self.call.environment());
        Box::pin(self.call.session.add_cursor(
            &name,
            (fields.to_vec(), rows, query),
            Some(environment),
            scroll,
        ))
        .await
        .map(drop)
    }

    /// Opens a cursor that survives a `COMMIT` in the loop's body.
    pub(super) async fn open_for_loop(&mut self, slot: Slot, source: &CursorSource) -> Result<String> {
        self.open(slot, source).await?;
        let name = self.cursor_name(slot)?;
        self.call.session.cursors.find(&name)?.outlives_transaction = true;
        Ok(name)
    }

    /// Returns the number of rows passed.
    pub(super) async fn fetch_into(
        &mut self,
        name: &str,
        direction: FetchDirection,
        targets: &[Target],
    ) -> Result<u64> {
        let returned = if targets.is_empty() { ReturnedRows::None } else { ReturnedRows::Last };
        let mut fetched = Box::pin(self.call.session.move_cursor(name, direction, returned, None)).await?;
        if !targets.is_empty() {
            let row_type = record_of(&self.call.session.cursors.find(name)?.fields)?;
            self.assign_row(targets, fetched.rows.pop(), row_type)?;
        }
        Ok(fetched.count)
    }

    pub(super) async fn fetch(
        &mut self,
        slot: Slot,
        direction: &Direction,
        targets: &[Target],
    ) -> Result<()> {
        let direction = match direction {
            Direction::Fixed(direction) => *direction,
            Direction::Computed(direction, count) => direction(self.integer(count, "cursor position").await?),
        };
        let count = self.fetch_into(&self.cursor_name(slot)?, direction, targets).await?;
        self.set_row_count(count);
        Ok(())
    }

    pub(super) fn close(&mut self, slot: Slot) -> Result<()> {
        let name = self.cursor_name(slot)?;
        self.call.session.cursors.close(Some(&name)).map(drop)
    }
}
