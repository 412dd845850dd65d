//! Binds calls of user-defined functions, and the variables in their bodies.

mod arguments;
mod body;
pub(super) mod built_ins;
mod calls;
mod cursors;
mod natives;
mod signatures;
mod variables;

pub use arguments::variadic_element;
pub use calls::is_stable_call;
pub use cursors::add_row_key;
pub use natives::LOG_BYTES;
pub use signatures::mode_of;
pub use variables::{fields_of, missing_field};

use std::borrow::Cow;
use std::cell::Cell;
use trandb_sql_expr::functions::variables::Variables;

/// The binder's state for functions.
#[derive(Default)]
pub struct Body<'a> {
    variables: Option<Cow<'a, Variables>>,
    /// The statement calls a function that reads at the statement's snapshot.
    pub calls_stable: Cell<bool>,
    /// It calls a built-in routine that the session runs.
    pub calls_native: Cell<bool>,
    /// The relations and routines that it names, also through views and policies.
    pub named_objects: std::cell::RefCell<Vec<trandb_sql_catalog::definitions::ObjectId>>,
    /// It has a literal such as `'now'`, so its plan is valid for one execution.
    pub reads_clock: Cell<bool>,
    /// The cursor's name in the outermost statement's `WHERE CURRENT OF`.
    pub cursor: Cell<Option<trandb_sql_types::parse::ast::Span>>,
}
