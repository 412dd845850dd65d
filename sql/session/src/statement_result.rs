//! The results of statements.

use crate::CopyIn;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::names::name_of;
use trandb_sql_planner::bind::Field;
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{OutputStyle, Row, Value};

/// Receives the rows of a query while it is still running, so that a result may exceed memory.
pub trait Receiver: Send {
    /// Takes the next rows.
    ///
    /// # Errors
    /// The reason why no more rows can be accepted, which ends the statement.
    fn take<'a>(
        &'a mut self,
        fields: &'a [Field],
        rows: Vec<Row>,
        names: Option<&'a Environment>,
    ) -> BoxFuture<'a, Result<()>>;
    /// Takes rows of `COPY TO`, one message each, with `width` columns in text or binary format.
    ///
    /// # Errors
    /// The same.
    fn take_copied(&mut self, width: usize, is_binary: bool, rows: Vec<Vec<u8>>)
    -> BoxFuture<'_, Result<()>>;

    /// Whether [`Self::check`] can fail.
    fn may_refuse(&self) -> bool {
        false
    }

    /// Precedes the commit of a statement, whose remaining rows are sent after it.
    ///
    /// # Errors
    /// They could not be delivered, so the statement must fail.
    fn check(&mut self, _result: &StatementResult) -> Result<()> {
        Ok(())
    }
}

/// The result of a statement.
#[derive(Debug)]
pub enum StatementResult {
    /// Rows.
    Rows {
        /// The rows' columns.
        fields: Arc<[Field]>,
        /// The rows.
        rows: Vec<Row>,
        /// The command tag.
        tag: String,
        /// Resolves OIDs to names, if the result has any.
        names: Option<Arc<Environment>>,
        /// The number of earlier rows that a [`Receiver`] has taken.
        taken: u64,
    },
    /// A statement without rows has completed.
    Done(String),
    /// There was no statement.
    Empty,
    /// The client now sends rows, through [`crate::Session::copy_data`].
    CopyIn(Box<CopyIn>),
    /// The rows of `COPY TO`.
    CopyOut {
        /// The number of columns.
        width: usize,
        /// Whether they are in binary format.
        is_binary: bool,
        /// Each row as a message of its own.
        messages: Vec<Vec<u8>>,
        /// The command tag.
        tag: String,
        /// Whether a [`Receiver`] has taken rows before these.
        has_begun: bool,
    },
}

/// Formats a value as text, with object names in place of OIDs.
pub fn shown(value: &Value, ty: Type, names: Option<&Environment>) -> String {
    match value {
        Value::Int(number) if ty.is_object_number() && ty != Type::Oid => name_of(*number, ty, names),
        _ if ty.contains(&Type::is_catalog_name) => {
            OutputStyle::current().text(&trandb_sql_expr::functions::with_object_names(value, ty, names), ty)
        }
        value => OutputStyle::current().text(value, ty),
    }
}

/// Describes the only column of a text result.
pub(crate) fn text_field(name: &str) -> Vec<Field> {
    vec![Field::new(name, Type::Text, Modifier::NONE)]
}

pub(crate) fn done(tag: &str) -> Result<StatementResult> {
    Ok(StatementResult::Done(tag.to_owned()))
}

pub type Typed = (Value, Type);

/// The result of a statement.
#[derive(Default)]
pub struct Outcome {
    /// None if it is not one that returns rows.
    pub(crate) rows: Option<(Arc<[Field]>, Vec<Row>)>,
    /// The rows that it has processed. None for a utility command.
    pub(crate) count: Option<u64>,
    pub(crate) is_change: bool,
}

impl Outcome {
    pub(crate) fn into_rows(self) -> Result<(Arc<[Field]>, Vec<Row>)> {
        self.rows.ok_or_else(|| {
            SqlError::new(state::INVALID_CURSOR_DEFINITION, "the statement does not return rows")
        })
    }
}

/// The number of rows at the end of a command tag.
pub(crate) fn count_in(tag: &str) -> Option<u64> {
    let digits = tag.bytes().rev().take_while(u8::is_ascii_digit).count();
    tag[tag.len() - digits..].parse().ok()
}
