//! Cursors: queries whose rows are asked for a few at a time. All rows are found when one is declared. With `FOR UPDATE`, each is locked
//! when it is first fetched.

use super::{Answer, Session, Status};
use std::sync::Arc;
use trandb_sql_catalog::catalog::ObjectId;
use trandb_sql_catalog::store::LockTimeout;
use trandb_sql_exec::exec::UnlockedRows;
use trandb_sql_expr::functions::Environment;
use trandb_sql_planner::bind::{Field, Query};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{Declare, FetchDirection, Statement};
use trandb_sql_types::value::{Row, Value};

/// Cursors of one session at the most.
const CURSORS_MAX: usize = 1000;

/// The rest of a locking query, with the state of the statement that opened its cursor.
pub(super) struct Unfetched {
    rows: UnlockedRows,
    environment: Arc<Environment>,
    params: Vec<Value>,
}

/// Rows, and a place among them.
pub(super) struct Cursor {
    pub(super) fields: Vec<Field>,
    pub(super) rows: Vec<Row>,
    /// The rows that follow `rows`.
    unfetched: Option<Box<Unfetched>>,
    pub(super) names: Option<Arc<Environment>>,
    /// The number of the present row. The first one has 1; 0 and the number behind the last one are places, too.
    at: usize,
    /// About how many bytes the rows take.
    bytes: usize,
    /// The only table that it scans, and the key of each row there.
    table: Option<ObjectId>,
    keys: Vec<Value>,
    may_go_back: bool,
    is_held: bool,
    /// Its transaction has been committed.
    pub(super) is_kept: bool,
    /// The number of cursors that the session has opened before it.
    pub(super) number: u64,
    /// The text of its `DECLARE`. None if PL/pgSQL has opened it.
    statement: Option<Arc<str>>,
    opened_at: i64,
}

impl Cursor {
    pub(super) fn new(
        (mut fields, mut rows): (Vec<Field>, Vec<Row>),
        names: Option<Arc<Environment>>,
        may_go_back: bool,
        unfetched: Option<Box<Unfetched>>,
    ) -> Self {
        let bytes = rows.iter().flatten().map(Value::weight).sum::<usize>()
            + unfetched.as_ref().map_or(0, |unfetched| unfetched.rows.bytes());
        let table = fields
            .pop_if(|field| field.is_hidden && field.name.is_empty())
            .and_then(|key| key.source)
            .map(|(table, _)| table);
        let keys = if table.is_some() { rows.iter_mut().filter_map(Vec::pop).collect() } else { Vec::new() };
        Self {
            table,
            keys,
            fields,
            rows,
            unfetched,
            names,
            at: 0,
            bytes,
            may_go_back,
            is_held: false,
            is_kept: false,
            number: 0,
            statement: None,
            opened_at: 0,
        }
    }

    /// Its row in `pg_cursors`.
    pub(super) fn described(&self, name: &str) -> Row {
        let statement = self.statement.clone().map_or(Value::Null, Value::Text);
        vec![
            name.into(),
            statement,
            self.is_held.into(),
            false.into(),
            self.may_go_back.into(),
            Value::Timestamp(self.opened_at),
        ]
    }

    /// All rows on a way of so many steps, back for a negative number.
    fn walk(&mut self, steps: i64) -> Result<Vec<Row>> {
        let (at, end) = (self.at as i64, self.rows.len() as i64 + 1);
        let to = at.saturating_add(steps).clamp(0, end);
        let numbers: Vec<i64> = if steps >= 0 { (at + 1..=to).collect() } else { (to..at).rev().collect() };
        self.go(to)?;
        Ok(numbers.into_iter().filter_map(|number| self.row(number)).collect())
    }

    fn row(&self, number: i64) -> Option<Row> {
        self.rows.get(usize::try_from(number - 1).ok()?).cloned()
    }

    fn go(&mut self, to: i64) -> Result<()> {
        let to = to.clamp(0, self.rows.len() as i64 + 1) as usize;
        if to < self.at && !self.may_go_back {
            return Err(SqlError::new(
                state::OBJECT_NOT_IN_PREREQUISITE_STATE,
                "cursor can only scan forward",
            )
            .hint("Declare it with SCROLL option to enable backward scan."));
        }
        self.at = to;
        Ok(())
    }

    /// One row, found by its number.
    fn jump(&mut self, to: i64) -> Result<Vec<Row>> {
        self.go(to)?;
        Ok(self.row(to).into_iter().collect())
    }

    /// How many rows from the start a fetch depends on.
    fn rows_needed(&self, direction: FetchDirection) -> usize {
        let last = match direction {
            FetchDirection::Absolute(..0) => i64::MAX,
            FetchDirection::Absolute(number) => number,
            FetchDirection::Count(steps) | FetchDirection::Relative(steps) => {
                (self.at as i64).saturating_add(steps)
            }
        };
        usize::try_from(last).unwrap_or(0)
    }

    fn fetch(&mut self, direction: FetchDirection) -> Result<Vec<Row>> {
        let (at, last) = (self.at as i64, self.rows.len() as i64);
        match direction {
            FetchDirection::Count(steps) => self.some(steps),
            FetchDirection::Absolute(from_end @ ..0) => self.jump((last + 1).saturating_add(from_end).max(0)),
            FetchDirection::Absolute(number) => self.jump(number),
            FetchDirection::Relative(steps) => self.jump(at.saturating_add(steps)),
        }
    }

    /// So many rows; for none of them the present one again.
    fn some(&mut self, steps: i64) -> Result<Vec<Row>> {
        if steps == 0 { self.jump(self.at as i64) } else { self.walk(steps) }
    }
}

fn missing(name: &str) -> SqlError {
    SqlError::new(state::INVALID_CURSOR_NAME, format!("cursor \"{name}\" does not exist"))
}

impl Session {
    /// The columns of a cursor.
    pub fn cursor_fields(&self, name: &str) -> Option<&[Field]> {
        self.cursors.get(name).map(|cursor| &cursor.fields[..])
    }

    /// Whether a cursor can be declared so.
    pub(super) fn check_declaration(&self, declared: &Declare) -> Result<()> {
        if !declared.with_hold && self.status() == Status::Idle && !self.is_nested() {
            let message = "DECLARE CURSOR can only be used in transaction blocks";
            return Err(SqlError::new(state::NO_ACTIVE_SQL_TRANSACTION, message));
        }
        self.check_cursor_name(&declared.name.name)
    }

    /// Finds the row of a statement's `WHERE CURRENT OF`.
    pub(super) fn locate_cursor_row(&mut self, statement: &Statement, params: &[Value]) -> Result<()> {
        self.nesting.frame.cursor_row = None;
        let name = match statement {
            Statement::Explain { statement, .. } => return self.locate_cursor_row(statement, params),
            Statement::Dml(dml) if let Some(cursor) = &dml.current_of => &cursor.name,
            _ => return Ok(()),
        };
        let variable = self
            .nesting
            .frame
            .variables
            .iter()
            .flat_map(|all| &all.names)
            .find(|(known, _)| known.name == *name);
        let name = variable.and_then(|(known, _)| params[known.slot].as_text()).unwrap_or(name);

        let cursor = self.cursor(name)?;
        if cursor.is_held && cursor.is_kept || !(1..=cursor.rows.len()).contains(&cursor.at) {
            return Err(SqlError::new(
                state::INVALID_CURSOR_STATE,
                format!("cursor \"{name}\" is not positioned on a row of this transaction"),
            ));
        }
        self.nesting.frame.cursor_row =
            Some((cursor.table, cursor.keys.get(cursor.at - 1).cloned().unwrap_or(Value::Null)));
        Ok(())
    }

    pub(super) fn unnamed_cursor(&mut self) -> String {
        self.routines.unnamed_cursors += 1;
        format!("<unnamed portal {}>", self.routines.unnamed_cursors)
    }

    pub(super) fn cursor(&mut self, name: &str) -> Result<&mut Cursor> {
        self.cursors.get_mut(name).ok_or_else(|| missing(name))
    }

    pub(super) fn check_cursor_name(&self, name: &str) -> Result<()> {
        if self.cursors.contains_key(name) {
            return Err(SqlError::new(state::DUPLICATE_CURSOR, format!("cursor \"{name}\" already exists")));
        }
        if self.cursors.len() >= CURSORS_MAX {
            let message = format!("a session has at most {CURSORS_MAX} cursors");
            return Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message));
        }
        Ok(())
    }

    /// Runs the query of a cursor up to its locks. None if it takes none, or must take all at once.
    pub(super) async fn find_unlocked(
        &mut self,
        query: &Query,
        params: &[Value],
        environment: &Arc<Environment>,
    ) -> Result<Option<Box<Unfetched>>> {
        let rows = UnlockedRows::find(&query.plan, &mut self.exec(environment, params)).await?;
        Ok(rows.map(|rows| {
            Box::new(Unfetched { rows, environment: environment.clone(), params: params.to_vec() })
        }))
    }

    /// Locks rows until a cursor has so many, or all.
    async fn lock_cursor_rows(&mut self, name: &str, wanted: usize) -> Result<()> {
        let Some(mut unfetched) = self.cursor(name)?.unfetched.take() else { return Ok(()) };
        let (known, mut locked) = (self.cursor(name)?.rows.len(), Vec::new());
        let result = self.lock_next_rows(&mut unfetched, wanted.saturating_sub(known), &mut locked).await;

        let cursor = self.cursor(name)?;
        cursor.unfetched = Some(unfetched);
        for mut row in locked {
            cursor.keys.extend(cursor.table.and_then(|_| row.pop()));
            cursor.rows.push(row);
        }
        result
    }

    async fn lock_next_rows(
        &mut self,
        unfetched: &mut Unfetched,
        count: usize,
        locked: &mut Vec<Row>,
    ) -> Result<()> {
        let Unfetched { rows, environment, params } = unfetched;
        self.transaction().store.lock_timeout = LockTimeout::new(self.settings.all().get("lock_timeout"));
        self.begin_statement().await?;
        let mut exec = self.exec(environment, params);
        while locked.len() < count
            && let Some(row) = rows.next(&mut exec).await?
        {
            exec.charge(row.iter().map(Value::weight).sum())?;
            locked.push(row);
        }
        self.do_as_told(environment).await
    }

    /// Before a routine ends its transaction: locks the remaining rows of the cursors that outlast it.
    pub(super) async fn complete_kept_cursors(&mut self) -> Result<()> {
        let kept = self.cursors.iter().filter(|(_, cursor)| cursor.is_kept && cursor.unfetched.is_some());
        for name in kept.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            self.lock_cursor_rows(&name, usize::MAX).await?;
            self.cursor(&name)?.unfetched = None;
        }
        Ok(())
    }

    /// Moves a cursor, and returns the rows that it passes.
    pub(super) async fn fetch_rows(&mut self, name: &str, direction: FetchDirection) -> Result<Vec<Row>> {
        let cursor = self.cursor(name)?;
        let wanted = cursor.rows_needed(direction);
        if cursor.unfetched.is_some() && wanted > cursor.rows.len() {
            Box::pin(self.lock_cursor_rows(name, wanted)).await?;
        }
        self.cursor(name)?.fetch(direction)
    }

    pub(super) fn declare(
        &mut self,
        declared: &Declare,
        text: &str,
        (fields, rows): (Vec<Field>, Vec<Row>),
        names: Option<Arc<Environment>>,
        unfetched: Option<Box<Unfetched>>,
    ) -> Result<Answer> {
        let cursor = Cursor::new((fields, rows), names, declared.may_scroll, unfetched);
        let cursor = Cursor { is_held: declared.with_hold, statement: Some(text.into()), ..cursor };
        self.add_cursor(declared.name.name.clone(), cursor)?;
        Ok(Answer::Done("DECLARE CURSOR".to_owned()))
    }

    pub(super) fn add_cursor(&mut self, name: String, cursor: Cursor) -> Result<()> {
        let others: usize = self.cursors.values().map(|cursor| cursor.bytes).sum();
        let limit = self.shared.statement_bytes_max;
        if others + cursor.bytes > limit {
            let detail = format!("The cursors of a session may hold up to {} MiB of rows.", limit >> 20);
            return Err(SqlError::new(state::OUT_OF_MEMORY, "out of memory")
                .detail(detail)
                .hint("Close cursors, or raise postgres.statement_bytes_max."));
        }
        self.cursors.insert(
            name,
            Cursor { number: self.cursors_opened, opened_at: self.shared.database.now(), ..cursor },
        );
        self.cursors_opened += 1;
        Ok(())
    }

    pub(super) async fn fetch(
        &mut self,
        name: &str,
        direction: FetchDirection,
        returns_rows: bool,
    ) -> Result<Answer> {
        let rows = self.fetch_rows(name, direction).await?;
        let cursor = self.cursor(name)?;
        if !returns_rows {
            return Ok(Answer::Done(format!("MOVE {}", rows.len())));
        }
        let tag = format!("FETCH {}", rows.len());
        Ok(Answer::Rows { fields: cursor.fields.clone(), rows, tag, names: cursor.names.clone(), taken: 0 })
    }

    pub(super) fn close(&mut self, cursor: Option<&str>) -> Result<Answer> {
        match cursor {
            None => self.cursors.clear(),
            Some(name) => drop(self.cursors.remove(name).ok_or_else(|| missing(name))?),
        }
        Ok(Answer::Done("CLOSE CURSOR".to_owned()))
    }

    /// A transaction has ended: what was declared in it ends, too, unless it is to be held.
    pub(super) fn end_cursors(&mut self, is_committed: bool) {
        self.cursors.retain(|_, cursor| {
            cursor.is_kept |= cursor.is_held && is_committed;
            cursor.is_kept
        });
    }
}
