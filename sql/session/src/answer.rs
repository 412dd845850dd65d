//! The results of statements.

use super::CopyIn;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::names::name_of;
use trandb_sql_planner::bind::Field;
use trandb_sql_types::error::Result;
use trandb_sql_types::types::Type;
use trandb_sql_types::value::{OutputStyle, Row, Value};

/// Takes rows of a query while the others are still being looked for, so that an answer may be larger than memory.
pub trait Receiver: Send {
    /// Takes the next rows.
    ///
    /// # Errors
    /// Why no more can be taken: the statement ends then.
    fn take<'a>(
        &'a mut self,
        fields: &'a [Field],
        rows: Vec<Row>,
        names: Option<&'a Environment>,
    ) -> BoxFuture<'a, Result<()>>;
    /// Takes rows for a file, each as a message: so many columns in binary form or not.
    ///
    /// # Errors
    /// The same.
    fn take_copied(&mut self, width: usize, is_binary: bool, rows: Vec<Vec<u8>>)
    -> BoxFuture<'_, Result<()>>;
}

/// What a statement answers.
#[derive(Debug)]
pub enum Answer {
    /// Rows.
    Rows {
        /// Their columns.
        fields: Vec<Field>,
        /// The rows.
        rows: Vec<Row>,
        /// What was done, as clients are told.
        tag: String,
        /// What numbers of objects are called, where there are any.
        names: Option<Arc<Environment>>,
        /// How many rows before these a [`Receiver`] has taken.
        taken: u64,
    },
    /// Something was done.
    Done(String),
    /// There was no statement.
    Empty,
    /// The client sends rows now, by [`super::Session::copy_data`].
    CopyIn(Box<CopyIn>),
    /// Rows for a file.
    CopyOut {
        /// How many columns they have.
        width: usize,
        /// Whether they are in binary form.
        is_binary: bool,
        /// Each row as a message of its own.
        messages: Vec<Vec<u8>>,
        /// What was done.
        tag: String,
        /// Whether a [`Receiver`] has taken rows before these.
        has_begun: bool,
    },
}

/// A value as text, with the names of objects instead of their numbers.
pub fn shown(value: &Value, ty: Type, names: Option<&Environment>) -> String {
    match value {
        Value::Int(number) if ty.is_object_number() && ty != Type::Oid => name_of(*number, ty, names),
        _ if ty.contains(&Type::is_catalog_name) => {
            OutputStyle::current().text(&trandb_sql_expr::functions::with_object_names(value, ty, names), ty)
        }
        value => OutputStyle::current().text(value, ty),
    }
}
