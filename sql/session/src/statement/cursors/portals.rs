//! The portals of the extended protocol. Named ones share a namespace with cursors. The rest of a portal's result is a hidden cursor.

use crate::planning::demand::{Demand, Prefix};
use crate::{Prepared, Session, StatementResult, Status};
use std::sync::Arc;
use trandb_memory::{Charge, Kind};
use trandb_sql_planner::bind::Field;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{FetchDirection, Ident, Statement};
use trandb_sql_types::value::{Row, Value};

/// The named portals of one session.
const PORTALS_MAX: usize = 10_000;

/// The format codes of a `BINARY` cursor.
const BINARY: &[i16] = &[1];

/// A statement with its parameters.
pub struct Portal {
    /// Its statement.
    pub prepared: Arc<Prepared>,
    /// The values of its parameters.
    pub params: Vec<Value>,
    /// Passed to the client with each row.
    pub format_codes: Vec<i16>,
    /// Orders it among savepoints.
    pub number: u64,
    /// Its statement has started. It never runs twice.
    pub has_run: bool,
    /// Set once its statement has returned rows.
    pub result: Option<Rest>,
    /// When it got its name, and its memory. None if it has no name, or stands for a cursor.
    named: Option<(i64, Charge)>,
}

/// What remains of a portal's result.
pub struct Rest {
    /// The cursor for the rows that the client has not fetched, unless there are none.
    pub cursor: Option<String>,
    /// The command tag.
    pub tag: String,
}

impl Portal {
    /// Frees the rest of its result.
    pub fn close(&self, session: &mut Session) {
        if let Some(cursor) = self.rest() {
            session.cursors.by_name.remove(cursor);
        }
    }

    pub(super) fn rest(&self) -> Option<&str> {
        self.result.as_ref()?.cursor.as_deref()
    }

    fn is_pending_query(&self) -> bool {
        !self.has_run && matches!(self.prepared.statement, Some(Statement::Query(_)))
    }

    /// Its columns, if it returns rows, and their format codes.
    pub fn format(&self) -> (Option<&[Field]>, &[i16]) {
        (self.prepared.fields.as_deref(), &self.format_codes)
    }

    /// Precedes the execution of its statement.
    ///
    /// # Errors
    /// `55000` if that has started before.
    pub fn begin_run(&mut self, name: &str) -> Result<()> {
        if std::mem::replace(&mut self.has_run, true) { Err(cannot_run(name)) } else { Ok(()) }
    }

    /// Its row in `pg_cursors`.
    pub(crate) fn described(&self, name: &str) -> Row {
        let opened_at = self.named.as_ref().map_or(Value::Null, |(time, _)| Value::Timestamp(*time));
        vec![
            name.into(),
            self.prepared.full_text().into(),
            false.into(),
            false.into(),
            false.into(),
            opened_at,
        ]
    }
}

fn cannot_run(name: &str) -> SqlError {
    SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("portal \"{name}\" cannot be run"))
}

impl Session {
    /// A portal without a name.
    pub fn new_portal(
        &mut self,
        prepared: Arc<Prepared>,
        params: Vec<Value>,
        format_codes: Vec<i16>,
    ) -> Portal {
        self.cursors.opened += 1;
        let number = self.cursors.opened - 1;
        Portal { prepared, params, format_codes, number, has_run: false, result: None, named: None }
    }

    /// Keeps a portal under a name.
    ///
    /// # Errors
    /// `42P03` if a portal or a cursor has it, `54000` if the session has too many, `53200` if it has no memory for it.
    pub fn add_portal(&mut self, name: String, portal: Portal) -> Result<()> {
        self.cursors.check_unused(&name)?;
        if self.cursors.portals.len() >= PORTALS_MAX {
            let message = format!("a connection has at most {PORTALS_MAX} portals");
            return Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message));
        }
        let bytes =
            name.len() + portal.prepared.bytes() + portal.params.iter().map(Value::weight).sum::<usize>();
        let named = Some((self.clock_time(), self.charge(Kind::Cursor, bytes)?));
        self.cursors.portals.insert(name, Portal { named, ..portal });
        Ok(())
    }

    /// Lends out a portal, or one that continues the cursor of that name. [`Self::return_portal`] must follow.
    pub fn take_portal(&mut self, name: &str) -> Option<Portal> {
        self.cursors.portals.remove(name).or_else(|| {
            let format_codes = self.cursor_format(name)?.1.to_vec();
            let prepared = Arc::new(Prepared::new(None, Vec::new(), None).continued(name, None));
            let result = Some(Rest { cursor: Some(name.to_owned()), tag: "SELECT 0".to_owned() });
            Some(Portal { result, ..self.new_portal(prepared, Vec::new(), format_codes) })
        })
    }

    /// See [`Self::take_portal`].
    pub fn return_portal(&mut self, name: &str, portal: Portal) {
        match portal.named {
            None => {}
            // Its own statement has declared a cursor of its name.
            Some(_) if self.cursors.by_name.contains_key(name) => portal.close(self),
            Some(_) => drop(self.cursors.portals.insert(name.to_owned(), portal)),
        }
    }

    /// Closes all named portals.
    pub fn close_portals(&mut self) {
        while let Some((_, portal)) = self.cursors.portals.pop_first() {
            portal.close(self);
        }
    }

    /// The columns and the format codes of a portal or a cursor.
    pub fn cursor_format(&self, name: &str) -> Option<(Option<&[Field]>, &[i16])> {
        self.cursors.portals.get(name).map(Portal::format).or_else(|| {
            let cursor = self.cursors.by_name.get(name)?;
            Some((Some(&cursor.fields[..]), &[]))
        })
    }

    /// The format codes of a statement's result in the simple protocol.
    pub fn format_codes_of_fetch(&self, prepared: &Prepared) -> Vec<i16> {
        let Some(Statement::Fetch { cursor, .. }) = &prepared.statement else { return Vec::new() };
        let is_binary = self.cursors.by_name.get(&cursor.name).is_some_and(|cursor| cursor.is_binary);
        if is_binary { BINARY.to_vec() } else { Vec::new() }
    }

    /// The cursor that `FETCH` and `MOVE` use for a name. A portal's statement starts now, if it has not yet.
    pub(super) async fn cursor_of(&mut self, name: &str) -> Result<String> {
        let Some(mut portal) = self.cursors.portals.remove(name) else { return Ok(name.to_owned()) };
        let cursor = Box::pin(self.open_portal(name, &mut portal)).await;
        self.return_portal(name, portal);
        cursor
    }

    /// Whether a statement could change the rows of a portal that has not started.
    pub(in crate::statement) fn precedes_portals(&self, statement: &Statement) -> bool {
        use Statement::{Call, Copy, Dml, Do, Execute};
        self.cursors.portals.values().any(Portal::is_pending_query)
            && matches!(statement, Dml(_) | Call(_) | Do { .. } | Copy(_) | Execute { .. })
            && !self.is_nested()
            && !self.is_failed
            && self.status() != Status::Idle
    }

    /// Gives these portals their snapshots, which must not include writes after their Bind.
    pub(in crate::statement) async fn start_portals(&mut self) -> Result<()> {
        let pending = self.cursors.portals.iter().filter(|(_, portal)| portal.is_pending_query());
        for name in pending.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            self.cursor_of(&name).await?;
        }
        Ok(())
    }

    async fn open_portal(&mut self, name: &str, portal: &mut Portal) -> Result<String> {
        let prepared = portal.prepared.clone();
        let (Some(statement), Some(fields)) = (&prepared.statement, &prepared.fields) else {
            return Err(cannot_run(name));
        };
        if portal.result.is_none() {
            if !matches!(statement, Statement::Query(_) | Statement::Dml(_)) || self.is_nested() {
                return Err(SqlError::unsupported(format!(
                    "starting the portal \"{name}\" with this FETCH or MOVE"
                )));
            }
            portal.begin_run(name)?;
            self.limit_rows(&prepared, 0, false);
            let mut answer = self.in_transaction(&prepared, statement, &portal.params, false, None).await;
            let cursor = self.split_result(answer.as_mut().ok(), 0, portal.number).await?;
            let StatementResult::Rows { tag, .. } = answer? else { return Err(cannot_run(name)) };
            portal.result = Some(Rest { cursor, tag });
        }
        let rest = portal.result.as_mut().ok_or_else(|| cannot_run(name))?;
        if rest.cursor.is_none() {
            rest.cursor = Some(self.add_hidden_cursor(fields.to_vec(), Vec::new(), None, None).await?);
        }
        rest.cursor.clone().ok_or_else(|| cannot_run(name))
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
        let name = Box::pin(self.add_hidden_cursor(fields.to_vec(), rest, query, names.clone())).await?;

        // The portal survives a rollback to a later savepoint, which a query that began after that savepoint cannot.
        if self.has_savepoint_after(portal) {
            Box::pin(self.materialize(&name)).await.inspect_err(|_| self.close_cursor(&name))?;
        }
        self.cursors.find(&name)?.number = portal;
        Ok(Some(name))
    }

    /// Closes a portal or a cursor, if it still exists.
    pub fn close_cursor(&mut self, name: &str) {
        self.cursors.remove(name);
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
