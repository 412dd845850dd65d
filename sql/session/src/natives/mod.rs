//! Built-in routines that run in the session, like user-defined ones. They can run statements and change the catalog.
//!
//! All are called with NULL arguments too, and may be called by any role: each checks its own privileges.

pub mod call;

pub use call::{Call, set_of};

use futures_util::future::BoxFuture;
use trandb_sql_catalog::definitions::routines::{Mode, Parameter};
use trandb_sql_catalog::definitions::{ObjectId, PG_CATALOG, Routine, Volatility};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

/// Routines that read at the snapshot of the calling statement. All others are volatile.
const STABLE: &[&str] = &["lo_get"];

pub type Body = for<'a> fn(Call<'a>) -> BoxFuture<'a, Result<Value>>;

/// An input parameter. With `Type::Any`, the argument keeps its type, and an untyped literal is `text`.
pub struct Input {
    name: &'static str,
    ty: Type,
    default: Option<&'static str>,
    mode: Mode,
}

pub const fn required(name: &'static str, ty: Type) -> Input {
    Input { name, ty, default: None, mode: Mode::In }
}

/// `default` is a SQL expression.
pub const fn optional(name: &'static str, ty: Type, default: &'static str) -> Input {
    Input { name, ty, default: Some(default), mode: Mode::In }
}

/// Any number of further arguments, as an array of type `ty`.
pub const fn variadic(name: &'static str, ty: Type) -> Input {
    Input { name, ty, default: Some("'{}'"), mode: Mode::Variadic }
}

/// The result of a routine.
#[derive(Clone, Copy)]
pub enum Returns {
    Value(Type),
    /// See [`set_of`].
    SetOf(Type),
    /// A set of `Value::Record` with two or more columns.
    Table(&'static [(&'static str, Type)]),
    /// One `Value::Record` of these output parameters.
    Outputs(&'static [(&'static str, Type)]),
    /// Nothing: it is run by `CALL`.
    Procedure,
}

/// A routine. Several may have the same name.
pub struct Native {
    pub name: &'static str,
    pub inputs: &'static [Input],
    pub returns: Returns,
    pub body: Body,
}

impl Native {
    pub(crate) fn declaration(&self, id: ObjectId) -> Routine {
        let (returns, columns) = match self.returns {
            Returns::Value(ty) | Returns::SetOf(ty) => (ty, &[][..]),
            Returns::Table(columns) | Returns::Outputs(columns) => (Type::Record, columns),
            Returns::Procedure => (Type::Void, &[][..]),
        };
        let parameter = |name: &str, ty: Type, mode, default: Option<&str>| Parameter {
            name: name.to_owned(),
            ty: ty.oid(),
            mode,
            default: default.map(str::to_owned),
        };
        let inputs =
            self.inputs.iter().map(|input| parameter(input.name, input.ty, input.mode, input.default));
        let mode = if matches!(self.returns, Returns::Table(_)) { Mode::Table } else { Mode::Out };
        let outputs = columns.iter().map(|(name, ty)| parameter(name, *ty, mode, None));
        Routine {
            id,
            schema: PG_CATALOG,
            name: self.name.to_owned(),
            volatility: if STABLE.contains(&self.name) { Volatility::Stable } else { Volatility::Volatile },
            parameters: self.inputs.iter().map(|input| (input.name.to_owned(), input.ty.oid())).collect(),
            declared: inputs.chain(outputs).collect(),
            returns: returns.oid(),
            returns_set: matches!(self.returns, Returns::SetOf(_) | Returns::Table(_)),
            is_procedure: matches!(self.returns, Returns::Procedure),
            ..Routine::default()
        }
    }
}
