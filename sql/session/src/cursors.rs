//! Cursors: queries whose rows are asked for a few at a time. All rows are gathered when one is declared.

use super::{Answer, Session, Status};
use std::sync::Arc;
use trandb_sql_catalog::catalog::ObjectId;
use trandb_sql_expr::functions::Environment;
use trandb_sql_planner::bind::Field;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{Declare, FetchDirection, Statement};
use trandb_sql_types::value::{Row, Value};

/// Cursors of one session at the most.
const CURSORS_MAX: usize = 1000;

/// Rows, and a place among them.
pub(super) struct Cursor {
    pub(super) fields: Vec<Field>,
    pub(super) rows: Vec<Row>,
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
}

impl Cursor {
    pub(super) fn new(
        (mut fields, mut rows): (Vec<Field>, Vec<Row>),
        names: Option<Arc<Environment>>,
        may_go_back: bool,
    ) -> Self {
        let bytes = rows.iter().flatten().map(Value::weight).sum();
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
            names,
            at: 0,
            bytes,
            may_go_back,
            is_held: false,
            is_kept: false,
            number: 0,
        }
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

    pub(super) fn fetch(&mut self, direction: FetchDirection) -> Result<Vec<Row>> {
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

    pub(super) fn declare(
        &mut self,
        declared: &Declare,
        (fields, rows): (Vec<Field>, Vec<Row>),
        names: Option<Arc<Environment>>,
    ) -> Result<Answer> {
        let cursor =
            Cursor { is_held: declared.with_hold, ..Cursor::new((fields, rows), names, declared.may_scroll) };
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
        self.cursors.insert(name, Cursor { number: self.cursors_opened, ..cursor });
        self.cursors_opened += 1;
        Ok(())
    }

    pub(super) fn fetch(
        &mut self,
        name: &str,
        direction: FetchDirection,
        returns_rows: bool,
    ) -> Result<Answer> {
        let cursor = self.cursor(name)?;
        let rows = cursor.fetch(direction)?;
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
