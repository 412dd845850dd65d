//! Functions and operators, each a row of a table: to add one, add a row where its kin stands.
//!
//! | file | what |
//! |---|---|
//! | `resolve`, `overload`, `legacy` | overload resolution; polymorphic types; the functions of cluster version 5 |
//! | `cast` | casts, type modifiers and domains |
//! | `arithmetic`, `math`, `digits` | numbers, and their formatting |
//! | `text`, `format`, `like`, `pattern`, `regex`, `citext` | strings and patterns |
//! | `bytes`, `hashes`, `bits`, `network`, `point`, `enums`, `time` | other scalar types |
//! | `array`, `array_shape`, `array_strings`, `records`, `range` | containers |
//! | `json`, `jsonpath`, `text_search`, `trigram` | documents and search |
//! | `geometry`, `spatial` | PostGIS: formats and accessors; predicates, measures and constructions |
//! | `environment`, `system`, `names`, `definitions`, `access`, `routines` | the session and the catalog |
//! | `rows` | set-returning functions |

pub(crate) mod access;
mod arithmetic;
mod array;
mod array_shape;
mod array_strings;
mod bits;
mod bytes;
mod cast;
mod citext;
pub(crate) mod definitions;
mod digits;
mod enums;
pub(crate) mod environment;
mod format;
mod from_clause;
mod geometry;
mod hashes;
pub(crate) mod json;
pub(crate) mod jsonpath;
mod legacy;
mod like;
mod math;
pub(crate) mod names;
mod network;
pub mod overload;
pub(crate) mod partition;
mod pattern;
mod point;
pub(crate) mod range;
mod records;
pub(crate) mod regex;
mod resolve;
pub(crate) mod routines;
pub(crate) mod rows;
pub(crate) mod spatial;
pub(crate) mod system;
#[cfg(test)]
mod tests;
pub(crate) mod text;
pub(crate) mod text_search;
pub(crate) mod time;
pub(crate) mod to_json;
pub(crate) mod triggers;
pub(crate) mod trigram;
pub(crate) mod variables;
mod wire;

pub(crate) use cast::{Cast, common_type, has_constrained_members, with_object_names};
pub use cast::{CastKind, can_cast, cast, fit};
pub use environment::{Environment, Introspection};
pub(crate) use legacy::{is_legacy_name, is_version_7_name};
pub(crate) use like::LikePattern;
pub(crate) use resolve::resolve;
pub use rows::RowsFunction;
pub(crate) use rows::rows_named;
pub(crate) use wire::deserialize;

use crate::catalog::Volatility;
use crate::error::{Result, SqlError, state};
use crate::types::Type;
use crate::value::Value;
use crate::value::scalars::CallTypes;
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// Any type, as an argument.
const ANY: Type = Type::Unknown;

/// Any array, as an argument.
const ANY_ARRAY: Type = Type::Array(&Type::Unknown);

/// The type of a result.
#[derive(Debug, Clone, Copy)]
pub enum Returns {
    /// Always this one.
    Is(Type),
    /// That of an argument.
    Same(usize),
    /// That of the elements of an argument.
    Element(usize),
}

/// What computes a function.
pub(crate) type Run = fn(&[Value], &Environment) -> Result<Value>;

/// A function or an operator.
pub struct Function {
    /// Its name, or its sign.
    pub name: &'static str,
    /// The types of its arguments.
    pub args: &'static [Type],
    /// The last argument can be given any number of times.
    pub variadic: bool,
    /// The type of its result.
    pub returns: Returns,
    /// It answers NULL where an argument is NULL, without being asked.
    pub strict: bool,
    /// It is never pushed down.
    is_local: bool,
    /// It gets [`CallTypes`] as an additional, last argument.
    pub(crate) is_typed: bool,
    volatility: Volatility,
    /// What computes it.
    pub run: Run,
}

impl std::fmt::Debug for Function {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name)
    }
}

impl PartialEq for Function {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

/// A function that answers NULL where an argument is NULL.
const fn f(name: &'static str, args: &'static [Type], returns: Type, run: Run) -> Function {
    Function {
        name,
        args,
        variadic: false,
        returns: Returns::Is(returns),
        strict: true,
        is_local: false,
        is_typed: false,
        volatility: Volatility::Immutable,
        run,
    }
}

/// See [`Function::is_local`].
const fn local(function: Function) -> Function {
    Function { is_local: true, ..function }
}

/// See [`Function::is_typed`].
const fn typed(function: Function) -> Function {
    Function { is_typed: true, ..function }
}

/// Separates the arguments of a [`typed`] function from the types of its call.
fn call_types(args: &[Value]) -> (&[Value], &CallTypes) {
    let split = args.split_last().and_then(|(types, args)| Some((args, types.as_scalar()?)));
    split.expect("the binder appends the types")
}

/// See [`Volatility::Stable`].
const fn stable(function: Function) -> Function {
    Function { volatility: Volatility::Stable, ..function }
}

/// See [`Volatility::Volatile`].
const fn volatile(function: Function) -> Function {
    Function { volatility: Volatility::Volatile, ..function }
}

/// A function that is told of NULL.
const fn lax(name: &'static str, args: &'static [Type], returns: Type, run: Run) -> Function {
    Function { strict: false, ..f(name, args, returns, run) }
}

/// One whose last argument can be given any number of times.
const fn variadic(name: &'static str, args: &'static [Type], returns: Type, run: Run) -> Function {
    Function { variadic: true, ..lax(name, args, returns, run) }
}

/// One whose result has the type of an argument.
const fn same(name: &'static str, args: &'static [Type], returns: Returns, run: Run) -> Function {
    Function { returns, ..lax(name, args, ANY, run) }
}

/// The order breaks ties between overloads.
const TABLES: &[&[&[Function]]] = &[
    &[arithmetic::FUNCTIONS, text::FUNCTIONS, bytes::FUNCTIONS, pattern::FUNCTIONS],
    &[math::FUNCTIONS, format::FUNCTIONS, from_clause::FUNCTIONS, hashes::FUNCTIONS],
    time::TABLES,
    &[digits::FUNCTIONS, json::FUNCTIONS, array::FUNCTIONS, array_shape::FUNCTIONS, array_strings::FUNCTIONS],
    &[system::FUNCTIONS, definitions::FUNCTIONS, access::FUNCTIONS],
    &[routines::FUNCTIONS, partition::FUNCTIONS],
    json::TABLES,
    text_search::TABLES,
    &[jsonpath::FUNCTIONS, trigram::FUNCTIONS, enums::FUNCTIONS, records::FUNCTIONS, range::FUNCTIONS],
    &[bits::FUNCTIONS, network::FUNCTIONS, citext::FUNCTIONS, point::FUNCTIONS],
    geometry::TABLES,
    spatial::TABLES,
];

/// All built-in functions and operators.
pub(crate) fn all() -> impl Iterator<Item = &'static Function> {
    TABLES.iter().copied().flatten().copied().flatten()
}

/// The functions of that name.
fn named(name: &str) -> impl Iterator<Item = &'static Function> {
    static BY_NAME: LazyLock<BTreeMap<&str, Vec<&Function>>> = LazyLock::new(|| {
        let mut by_name: BTreeMap<_, Vec<_>> = BTreeMap::new();
        all().for_each(|function| by_name.entry(function.name).or_default().push(function));
        by_name
    });
    BY_NAME.get(name).into_iter().flatten().copied()
}

/// The function of that name whose arguments have these types, by their numbers.
pub(crate) fn known_by(name: &str, args: &[u32]) -> Option<&'static Function> {
    named(name).find(|function| function.args.iter().map(|ty| ty.oid()).eq(args.iter().copied()))
}

/// Whether there is a function of that name.
pub(crate) fn exists(name: &str) -> bool {
    named(name).next().is_some()
}

impl Function {
    /// Whether it goes by its arguments and the time alone, so that other nodes can compute it.
    pub(crate) fn is_portable(&'static self) -> bool {
        !self.is_local && !self.is_volatile() && !self.reads_session()
    }

    fn reads_session(&self) -> bool {
        let tables = [system::FUNCTIONS, definitions::FUNCTIONS, access::FUNCTIONS];
        tables.iter().any(|functions| {
            functions.iter().any(|function| function.name == self.name && function.args == self.args)
        })
    }

    /// Whether its result depends only on its arguments.
    pub(crate) fn is_immutable(&self) -> bool {
        let is_pure = matches!(self.name, "num_nulls" | "num_nonnulls" | "pg_size_pretty");
        self.volatility == Volatility::Immutable && (is_pure || !self.reads_session())
    }

    /// Whether it may format an argument as text.
    pub(crate) fn formats_argument(&self, at: usize) -> bool {
        matches!(self.arg(at), Some(ANY | ANY_ARRAY | Type::Any | Type::AnyElement | Type::AnyArray))
            && matches!(self.returns, Returns::Is(Type::Text | Type::Json | Type::Jsonb))
    }

    /// Whether a call has an effect, or may answer differently each time within one statement.
    pub(crate) fn is_volatile(&self) -> bool {
        self.volatility == Volatility::Volatile
    }
}

/// The text at that place.
fn text_at(args: &[Value], at: usize) -> &str {
    args.get(at).and_then(Value::as_text).unwrap_or_default()
}

/// The whole number at that place.
fn int_at(args: &[Value], at: usize) -> i64 {
    args.get(at).and_then(Value::as_int).unwrap_or_default()
}

/// The floating-point number at that place.
fn float_at(args: &[Value], at: usize) -> f64 {
    match args.get(at) {
        Some(Value::Float(number)) => *number,
        _ => 0.0,
    }
}

fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(state::INVALID_PARAMETER_VALUE, message)
}
