//! Moves a cursor. Its query runs only as far as the movement needs.

use super::{Cursor, Source, shown_name};
use crate::statement::run::STREAMED_FROM;
use crate::{Receiver, Session, StatementResult};
use trandb_memory::{Charge, Kind};
use trandb_sql_exec::operators::out_of_memory;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{FetchDirection, Scroll};
use trandb_sql_types::value::{Row, Value, weight};

/// Which of the rows that a cursor passes are returned.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum ReturnedRows {
    None,
    Last,
    All,
}

/// The rows that a cursor has passed.
pub(crate) struct Fetched<'r> {
    returned: ReturnedRows,
    receiver: Option<&'r mut dyn Receiver>,
    pub(crate) count: u64,
    /// Those that the receiver has not taken.
    pub(crate) rows: Vec<Row>,
    bytes: usize,
    charge: Charge,
}

impl Cursor {
    fn go_back(&mut self, to: usize) -> Result<()> {
        if to < self.at && self.scroll == Scroll::No {
            return Err(SqlError::new(
                state::OBJECT_NOT_IN_PREREQUISITE_STATE,
                "cursor can only scan forward",
            )
            .hint("Declare it with SCROLL option to enable backward scan."));
        }
        self.at = to;
        Ok(())
    }

    fn forget_passed_rows(&mut self) {
        if self.scroll == Scroll::No {
            self.rows.forget_before(self.at.min(self.rows.len()).saturating_sub(1));
        }
    }

    /// The current row, without its key.
    async fn row(&mut self) -> Result<Row> {
        let row = self.rows.get(self.at - 1).await?;
        Ok(row[..row.len() - usize::from(self.table.is_some())].to_vec())
    }
}

impl Session {
    /// Spills a cursor's rows if they are many. One that was declared without `SCROLL` stops keeping the passed ones once that is costly.
    async fn settle_cursor(&mut self, name: &str) -> Result<()> {
        let shared = self.shared.clone();
        let cursor = self.cursors.find(name)?;
        let may_forget = cursor.scroll == Scroll::Default && !matches!(cursor.source, Source::Ended);
        if may_forget && cursor.at > 1 && cursor.rows.total_bytes > shared.statement_bytes_max {
            cursor.scroll = Scroll::No;
        }
        cursor.forget_passed_rows();
        match cursor.rows.spill_if_large(&shared).await {
            Err(_) if may_forget && cursor.at > 1 => {
                cursor.scroll = Scroll::No;
                cursor.forget_passed_rows();
                cursor.rows.spill_if_large(&shared).await
            }
            result => result,
        }
    }

    /// Runs a cursor's query for up to so many further rows. False if it has ended before.
    async fn extend_cursor(&mut self, name: &str, count: usize) -> Result<bool> {
        if matches!(self.cursors.find(name)?.source, Source::Ended) {
            return Ok(false);
        }
        self.settle_cursor(name).await?;
        let cursor = self.cursors.find(name)?;
        let (Source::Suspended(mut query), number) =
            (std::mem::replace(&mut cursor.source, Source::Unusable), cursor.number)
        else {
            let message = format!("portal \"{}\" cannot be run", shown_name(name));
            return Err(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        };
        let (rows, has_ended) = Box::pin(self.resume(&mut query, count)).await?;

        let Some(cursor) = self.cursors.by_name.get_mut(name).filter(|cursor| cursor.number == number) else {
            let message = format!("cannot drop active portal \"{}\"", shown_name(name));
            return Err(SqlError::new(state::INVALID_CURSOR_STATE, message));
        };
        cursor.source = if has_ended { Source::Ended } else { Source::Suspended(query) };
        cursor.rows.append(rows);
        Ok(true)
    }

    /// Runs a cursor's query to its end, and keeps the rows.
    pub(super) async fn materialize(&mut self, name: &str) -> Result<()> {
        // All rows are kept anyway, so a cursor that can go back stays so.
        let scroll = self.cursors.find(name)?.scroll;
        if scroll == Scroll::Default {
            self.cursors.find(name)?.scroll = Scroll::Yes;
        }
        while self.extend_cursor(name, usize::MAX).await? {}
        self.settle_cursor(name).await
    }

    /// Counts the cursor's current row, and stores it if it is to be returned.
    async fn pass_row(&mut self, name: &str, fetched: &mut Fetched<'_>) -> Result<()> {
        fetched.count += 1;
        if fetched.returned == ReturnedRows::None {
            return Ok(());
        }
        self.check_cancelled()?;
        let limit = self.shared.statement_bytes_max;
        let cursor = self.cursors.find(name)?;
        let row = cursor.row().await?;
        if fetched.returned == ReturnedRows::Last {
            fetched.rows = vec![row];
            return Ok(());
        }

        fetched.bytes += weight(std::slice::from_ref(&row));
        fetched.rows.push(row);
        if let Some(receiver) = &mut fetched.receiver
            && fetched.bytes >= STREAMED_FROM.min(limit / 2).min(fetched.charge.spill_bytes() / 4)
        {
            fetched.charge.set(std::mem::take(&mut fetched.bytes));
            receiver.take(&cursor.fields, std::mem::take(&mut fetched.rows), cursor.names.as_deref()).await?;
        }
        if fetched.bytes > limit {
            return Err(SqlError::new(state::OUT_OF_MEMORY, "out of memory")
                .detail("The fetched rows exceed postgres.statement_bytes_max."));
        }
        fetched.charge.resize(fetched.bytes).map_err(out_of_memory)
    }

    /// Passes so many rows, or all. They are skipped without `fetched`.
    async fn go_forward(
        &mut self,
        name: &str,
        mut count: usize,
        mut fetched: Option<&mut Fetched<'_>>,
    ) -> Result<()> {
        while count > 0 {
            let cursor = self.cursors.find(name)?;
            let available = cursor.rows.len().saturating_sub(cursor.at).min(count);
            if available == 0 {
                if self.extend_cursor(name, count).await? {
                    continue;
                }
                let cursor = self.cursors.find(name)?;
                cursor.at = cursor.rows.len() + 1;
                break;
            }
            let steps = if fetched.is_some() { 1 } else { available };
            (cursor.at, count) = (cursor.at + steps, count - steps);
            if let Some(fetched) = &mut fetched {
                self.pass_row(name, fetched).await?;
            }
        }
        Ok(())
    }

    async fn go_backward(&mut self, name: &str, count: u64, fetched: &mut Fetched<'_>) -> Result<()> {
        for _ in 0..count {
            let cursor = self.cursors.find(name)?;
            cursor.go_back(cursor.at.saturating_sub(1))?;
            if cursor.at == 0 {
                break;
            }
            self.pass_row(name, fetched).await?;
        }
        Ok(())
    }

    /// Goes to the row with this number, and passes only that.
    async fn jump(&mut self, name: &str, to: i64, fetched: &mut Fetched<'_>) -> Result<()> {
        let (cursor, to) = (self.cursors.find(name)?, usize::try_from(to).unwrap_or(0));
        match to.checked_sub(cursor.at) {
            Some(steps) => self.go_forward(name, steps, None).await?,
            None => cursor.go_back(to)?,
        }
        if self.cursors.find(name)?.is_on_row() { self.pass_row(name, fetched).await } else { Ok(()) }
    }

    pub(crate) async fn move_cursor<'r>(
        &mut self,
        name: &str,
        direction: FetchDirection,
        returned: ReturnedRows,
        receiver: Option<&'r mut dyn Receiver>,
    ) -> Result<Fetched<'r>> {
        let charge = self.account.charge(Kind::Statement);
        let mut fetched = Fetched { returned, receiver, count: 0, rows: Vec::new(), bytes: 0, charge };
        let at = self.cursors.find(name)?.at as i64;
        match direction {
            FetchDirection::Count(0) => self.jump(name, at, &mut fetched).await?,
            FetchDirection::Count(steps @ 1..) => {
                self.go_forward(name, steps as usize, Some(&mut fetched)).await?
            }
            FetchDirection::Count(steps) => {
                self.go_backward(name, steps.unsigned_abs(), &mut fetched).await?
            }
            FetchDirection::Absolute(from_end @ ..0) => {
                self.materialize(name).await?;
                let end = self.cursors.find(name)?.rows.len() as i64 + 1;
                self.jump(name, end.saturating_add(from_end), &mut fetched).await?;
            }
            FetchDirection::Absolute(number) => self.jump(name, number, &mut fetched).await?,
            FetchDirection::Relative(steps) => {
                self.jump(name, at.saturating_add(steps), &mut fetched).await?
            }
        }

        let cursor = self.cursors.find(name)?;
        if cursor.table.is_some() && cursor.is_on_row() {
            cursor.key = cursor.rows.get(cursor.at - 1).await?.last().cloned().unwrap_or(Value::Null);
        }
        self.settle_cursor(name).await?;
        Ok(fetched)
    }

    /// `FETCH` and `MOVE`.
    pub(crate) async fn fetch(
        &mut self,
        name: &str,
        direction: FetchDirection,
        returns_rows: bool,
        receiver: Option<&mut dyn Receiver>,
    ) -> Result<StatementResult> {
        let name = &self.cursor_of(name).await?;
        let returned = if returns_rows { ReturnedRows::All } else { ReturnedRows::None };
        let Fetched { count, rows, .. } = self.move_cursor(name, direction, returned, receiver).await?;
        if !returns_rows {
            return Ok(StatementResult::Done(format!("MOVE {count}")));
        }
        let (cursor, taken) = (self.cursors.find(name)?, count - rows.len() as u64);
        let (fields, names) = (cursor.fields.clone(), cursor.names.clone());
        Ok(StatementResult::Rows { fields: fields.into(), rows, tag: format!("FETCH {count}"), names, taken })
    }
}
