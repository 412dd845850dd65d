//! Binds calls of user-defined functions, and the variables in their bodies.

mod arguments;
mod body;
mod calls;
mod cursors;
mod natives;
mod signatures;
mod variables;

pub(crate) use arguments::variadic_element;
pub(crate) use body::read_body;
pub(crate) use calls::is_stable_call;
pub(crate) use cursors::add_row_key;
pub(crate) use natives::NATIVE_IDS;
pub(crate) use signatures::mode_of;
pub(crate) use variables::{fields_of, missing_field};

use crate::functions::variables::Variables;
use std::borrow::Cow;
use std::cell::Cell;

/// The binder's state for functions.
#[derive(Default)]
pub(crate) struct Body<'a> {
    variables: Option<Cow<'a, Variables>>,
    /// The statement calls a function that reads at the statement's snapshot.
    pub(crate) calls_stable: Cell<bool>,
    /// It calls a built-in routine that the session runs.
    pub(crate) calls_native: Cell<bool>,
    /// The cursor's name in the outermost statement's `WHERE CURRENT OF`.
    pub(crate) cursor: Cell<Option<crate::parse::ast::Span>>,
}
