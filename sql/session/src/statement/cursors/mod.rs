//! Cursors: queries whose rows are fetched a few at a time. A query stays suspended between fetches, and sees the snapshot of its statement.
//!
//! | file | contents |
//! |---|---|
//! | `query.rs` | suspending and resuming a query |
//! | `rows.rs` | the rows that may still be fetched, in memory and on disk |
//! | `fetch.rs` | `FETCH` and `MOVE` |
//! | `portals.rs` | the portals of the extended protocol |

mod fetch;
mod portals;
mod query;
mod rows;

pub(crate) use fetch::ReturnedRows;
pub use portals::{Portal, Rest};
pub(crate) use query::CursorQuery;

use crate::{Session, StatementResult};
use rows::CursorRows;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_memory::{Charge, Kind};
use trandb_sql_catalog::definitions::ObjectId;
use trandb_sql_expr::functions::Environment;
use trandb_sql_planner::bind::Field;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{Declare, Scroll, Statement};
use trandb_sql_types::value::{Row, Value};

/// The named cursors of one session.
const CURSORS_MAX: usize = 1000;

/// Begins the names of the cursors of portals and `FOR` loops, which no statement can spell.
const HIDDEN: char = '\0';

/// The memory of a cursor besides its query and rows.
const CURSOR_BYTES: usize = 4 << 10;

/// Where a cursor gets further rows.
enum Source {
    Suspended(Box<CursorQuery>),
    /// Its query is running, or has failed.
    Unusable,
    Ended,
}

/// Rows, and a position among them.
pub(crate) struct Cursor {
    pub(crate) fields: Vec<Field>,
    rows: CursorRows,
    source: Source,
    /// Shows OIDs as names, and keeps the types of the columns defined.
    names: Option<Arc<Environment>>,
    /// The number of the current row. The first one has 1; 0 and the number after the last one are positions too.
    at: usize,
    /// The only table that it scans. The last column of each row is then its key and version there.
    table: Option<ObjectId>,
    /// The key and version of the current row.
    key: Value,
    scroll: Scroll,
    is_held: bool,
    is_binary: bool,
    /// It outlasts the end of the transaction.
    pub(crate) outlives_transaction: bool,
    /// The number of cursors that the session has opened before it.
    pub(crate) number: u64,
    /// The text of its `DECLARE`. None if PL/pgSQL has opened it.
    statement: Option<(Arc<str>, Charge)>,
    opened_at: i64,
}

/// A statement's result for a new cursor: its columns, its first rows, and the rest of its query.
pub(crate) type Opened = (Vec<Field>, Vec<Row>, Option<Box<CursorQuery>>);

impl Cursor {
    fn is_on_row(&self) -> bool {
        (1..=self.rows.len()).contains(&self.at)
    }

    /// Its row in `pg_cursors`, unless it is hidden.
    pub(crate) fn described(&self, name: &str) -> Option<Row> {
        let statement = self.statement.as_ref().map_or(Value::Null, |(text, _)| Value::Text(text.clone()));
        let (may_scroll, opened_at) = (self.scroll != Scroll::No, Value::Timestamp(self.opened_at));
        (!name.starts_with(HIDDEN)).then(|| {
            vec![
                name.into(),
                statement,
                self.is_held.into(),
                self.is_binary.into(),
                may_scroll.into(),
                opened_at,
            ]
        })
    }
}

fn shown_name(name: &str) -> &str {
    if name.starts_with(HIDDEN) { "" } else { name }
}

fn missing(name: &str) -> SqlError {
    SqlError::new(state::INVALID_CURSOR_NAME, format!("cursor \"{}\" does not exist", shown_name(name)))
}

/// The cursors of a session.
#[derive(Default)]
pub(crate) struct Cursors {
    pub(crate) by_name: BTreeMap<String, Cursor>,
    /// Their names are not those of cursors.
    pub(crate) portals: BTreeMap<String, Portal>,
    /// The cursors, portals and large-object descriptors opened so far. It orders them among savepoints.
    pub(crate) opened: u64,
}

impl Cursors {
    pub(crate) fn find(&mut self, name: &str) -> Result<&mut Cursor> {
        self.by_name.get_mut(name).ok_or_else(|| missing(name))
    }

    fn check_unused(&self, name: &str) -> Result<()> {
        if self.by_name.contains_key(name) || self.portals.contains_key(name) {
            return Err(SqlError::new(state::DUPLICATE_CURSOR, format!("cursor \"{name}\" already exists")));
        }
        Ok(())
    }

    /// Closes a portal or a cursor. False if there is none.
    fn remove(&mut self, name: &str) -> bool {
        let portal = self.portals.remove(name);
        self.by_name.remove(portal.as_ref().and_then(Portal::rest).unwrap_or(name)).is_some()
            || portal.is_some()
    }

    pub(crate) fn check_name(&self, name: &str) -> Result<()> {
        self.check_unused(name)?;
        if self.by_name.len() >= CURSORS_MAX
            && self.by_name.keys().filter(|name| !name.starts_with(HIDDEN)).count() >= CURSORS_MAX
        {
            let message = format!("a session has at most {CURSORS_MAX} cursors");
            return Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message));
        }
        Ok(())
    }

    pub(crate) fn close(&mut self, cursor: Option<&str>) -> Result<StatementResult> {
        match cursor {
            None => {
                Vec::from_iter(self.portals.keys().cloned()).iter().for_each(|name| _ = self.remove(name));
                self.by_name.retain(|name, _| name.starts_with(HIDDEN));
            }
            Some(name) => self.remove(name).then_some(()).ok_or_else(|| missing(name))?,
        }
        Ok(StatementResult::Done(
            if cursor.is_some() { "CLOSE CURSOR" } else { "CLOSE CURSOR ALL" }.to_owned(),
        ))
    }

    /// Closes the cursors of a transaction that has ended, except those declared `WITH HOLD`.
    pub(crate) fn end_transaction(&mut self, is_committed: bool) {
        if self.by_name.is_empty() {
            return;
        }
        self.by_name.retain(|_, cursor| {
            cursor.outlives_transaction |= cursor.is_held && is_committed;
            cursor.outlives_transaction
        });
    }
}

impl Session {
    /// Whether a cursor can be declared so.
    pub(super) fn check_declaration(&self, declared: &Declare) -> Result<()> {
        if !declared.with_hold && !self.is_in_block() {
            let message = "DECLARE CURSOR can only be used in transaction blocks";
            return Err(SqlError::new(state::NO_ACTIVE_SQL_TRANSACTION, message));
        }
        self.cursors.check_name(&declared.name.name)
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

        let cursor = self.cursors.find(name)?;
        if cursor.is_held && cursor.outlives_transaction || !cursor.is_on_row() {
            return Err(SqlError::new(
                state::INVALID_CURSOR_STATE,
                format!("cursor \"{name}\" is not positioned on a row of this transaction"),
            ));
        }
        self.nesting.frame.cursor_row = Some((cursor.table, cursor.key.clone()));
        Ok(())
    }

    pub(crate) fn unnamed_cursor(&mut self) -> String {
        self.routines.unnamed_cursors += 1;
        format!("<unnamed portal {}>", self.routines.unnamed_cursors)
    }

    /// Precedes the end of a transaction: stores the remaining rows of the cursors that outlast it.
    pub(crate) async fn materialize_held_cursors(&mut self, commits: bool) -> Result<()> {
        let is_due = |cursor: &Cursor| {
            matches!(cursor.source, Source::Suspended(_))
                && (cursor.outlives_transaction || commits && cursor.is_held)
        };
        // A query may open further cursors.
        while let Some(name) =
            self.cursors.by_name.iter().find_map(|(name, cursor)| is_due(cursor).then(|| name.clone()))
        {
            Box::pin(self.materialize(&name)).await?;
        }
        Ok(())
    }

    pub(crate) async fn declare(
        &mut self,
        declared: &Declare,
        text: &str,
        opened: Opened,
        environment: Arc<Environment>,
    ) -> Result<StatementResult> {
        let charge = self.charge(Kind::Cursor, text.len())?;
        let cursor = self.add_cursor(&declared.name.name, opened, Some(environment), declared.scroll).await?;
        (cursor.is_held, cursor.statement) = (declared.with_hold, Some((text.into(), charge)));
        cursor.is_binary = declared.is_binary;
        Ok(StatementResult::Done("DECLARE CURSOR".to_owned()))
    }

    pub(crate) async fn add_cursor(
        &mut self,
        name: &str,
        (mut fields, rows, query): Opened,
        names: Option<Arc<Environment>>,
        scroll: Scroll,
    ) -> Result<&mut Cursor> {
        let key_field = fields.pop_if(|field| field.is_hidden && field.name.is_empty());
        let bytes = CURSOR_BYTES + self.settings_bytes() + query.as_ref().map_or(0, |query| query.bytes());
        let mut cursor = Cursor {
            fields,
            rows: CursorRows::new(&self.account, bytes),
            source: query.map_or(Source::Ended, Source::Suspended),
            names,
            at: 0,
            table: key_field.and_then(|key| key.source).map(|(table, _)| table),
            key: Value::Null,
            scroll,
            is_held: false,
            is_binary: false,
            outlives_transaction: false,
            number: self.cursors.opened,
            statement: None,
            opened_at: self.shared.database.now(),
        };
        cursor.rows.append(rows);
        cursor.rows.spill_if_large(&self.shared).await?;
        self.cursors.opened += 1;
        self.cursors.by_name.insert(name.to_owned(), cursor);
        self.cursors.find(name)
    }

    /// Adds a cursor that only goes forward, and returns its name.
    pub(crate) async fn add_hidden_cursor(
        &mut self,
        fields: Vec<Field>,
        rows: Vec<Row>,
        query: Option<Box<CursorQuery>>,
        names: Option<Arc<Environment>>,
    ) -> Result<String> {
        let name = format!("{HIDDEN}{}", self.cursors.opened);
        self.add_cursor(&name, (fields, rows, query), names, Scroll::No).await?;
        Ok(name)
    }
}
