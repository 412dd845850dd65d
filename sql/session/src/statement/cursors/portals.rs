//! Portals whose client asks for a limited number of rows. The rest of such a result is a hidden cursor.

use crate::planning::demand::{Demand, Prefix};
use crate::{Prepared, Session, StatementResult, Status};
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast::{FetchDirection, Ident, Statement};

impl Session {
    /// The number of a new portal, which orders it among savepoints.
    pub fn number_portal(&mut self) -> u64 {
        self.cursors.opened += 1;
        self.cursors.opened - 1
    }

    /// Lets the next execution of a query stop after so many rows. `is_last` promises that the client's message ends with it.
    /// [`Self::split_result`] must follow.
    pub fn limit_rows(&mut self, prepared: &Prepared, rows: usize, is_last: bool) {
        self.routines.suspended = None;
        if let Some(Statement::Query(_)) = prepared.statement {
            let is_final = is_last && self.status() == Status::Idle;
            self.nesting.demand = Demand::Portal(Prefix { rows, is_final });
        }
    }

    /// Leaves so many rows in a result. Returns the name of a cursor for the others, if there may be any.
    ///
    /// # Errors
    /// The remaining rows exceed the memory limit.
    pub async fn split_result(
        &mut self,
        answer: Option<&mut StatementResult>,
        count: usize,
        portal: u64,
    ) -> Result<Option<String>> {
        self.nesting.demand = Demand::All;
        let query = self.routines.suspended.take();
        let Some(StatementResult::Rows { fields, rows, names, .. }) = answer else { return Ok(None) };
        let rest = rows.split_off(count.min(rows.len()));
        if rest.is_empty() && query.is_none() {
            return Ok(None);
        }
        let name = Box::pin(self.add_hidden_cursor(fields.clone(), rest, query, names.clone())).await?;

        // The portal survives a rollback to a later savepoint, which a query that began after that savepoint cannot.
        if self.has_savepoint_after(portal) {
            Box::pin(self.materialize(&name)).await.inspect_err(|_| self.close_cursor(&name))?;
        }
        self.cursors.find(&name)?.number = portal;
        Ok(Some(name))
    }

    /// Closes a cursor, if it still exists.
    pub fn close_cursor(&mut self, name: &str) {
        self.cursors.by_name.remove(name);
    }
}

impl Prepared {
    /// The statement that fetches further rows of this one's result from a cursor. It has the same text.
    #[must_use]
    pub fn continued(&self, cursor: &str, rows: Option<usize>) -> Self {
        let direction = FetchDirection::Count(rows.and_then(|rows| rows.try_into().ok()).unwrap_or(i64::MAX));
        let fetch = Statement::Fetch { cursor: Ident::quoted(cursor), direction, returns_rows: true };
        Self::new(Some(fetch), Vec::new(), None).with_text_of(self)
    }
}
