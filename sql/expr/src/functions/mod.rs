//! Functions and operators, each a row of a table: to add one, add a row beside related ones.
//!
//! | file | contents |
//! |---|---|
//! | `resolve`, `overload`, `legacy` | overload resolution; polymorphic types; the functions of cluster version 5 |
//! | `registry` | the list of all tables, and the registration of extensions |
//! | `built_in` | the OIDs and signatures that the catalogs show, and the functions that SQL defines |
//! | `cast` | casts, type modifiers and domains |
//! | `arithmetic`, `math`, `digits` | numbers, and their formatting |
//! | `text`, `format`, `like`, `pattern`, `citext`, `collation` | strings and patterns |
//! | `regex`, `regex_functions`, `similar` | regular expressions |
//! | `bytes`, `hashes`, `passwords`, `bits`, `network`, `point`, `enums`, `time`, `money`, `lsn`, `transactions` | other scalar types |
//! | `array`, `array_shape`, `array_strings`, `records`, `range` | containers |
//! | `json`, `trigram`, `tsvector_trigger` | documents and search |
//! | `hstore`, `ltree` | the extensions of these names |
//! | `geometry` | the formats and accessors of PostGIS |
//! | `environment`, `system`, `names`, `definitions`, `access`, `routines` | the session and the catalog |
//! | `information`, `keywords`, `system_row` | further system information functions |
//! | `rows` | set-returning functions |

pub mod access;
mod arithmetic;
mod array;
mod array_shape;
mod array_strings;
mod bits;
pub mod built_in;
mod bytes;
mod cast;
mod citext;
pub mod collation;
pub mod definitions;
mod digits;
mod enums;
pub mod environment;
mod format;
mod from_clause;
mod geometry;
mod hashes;
mod hstore;
mod information;
pub mod json;
mod keywords;
mod legacy;
mod like;
mod lsn;
mod ltree;
mod math;
pub(crate) mod money;
pub mod names;
mod network;
pub mod overload;
pub mod partition;
mod passwords;
mod pattern;
mod point;
pub(crate) mod range;
mod records;
pub mod regex;
mod regex_functions;
mod registry;
mod resolve;
pub mod routines;
pub mod rows;
pub mod seeded;
mod similar;
pub mod system;
mod system_row;
pub mod text;
pub mod time;
pub mod to_json;
mod transactions;
pub mod triggers;
pub mod trigram;
mod tsvector_trigger;
pub mod variables;
mod wire;

pub(crate) use cast::Cast;
pub use cast::{
    CastKind, can_cast, cast, common_type, fit, has_constrained_members, with_names_in_path,
    with_object_names,
};
pub use environment::{Environment, Introspection};
pub use legacy::is_legacy_name;
pub(crate) use like::LikePattern;
use registry::named;
pub use registry::{Extensions, all, register, rows_named};
pub use resolve::resolve;
pub use rows::RowsFunction;
pub use tsvector_trigger::update_trigger;
pub(crate) use wire::deserialize;

use trandb_sql_catalog::definitions::Volatility;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::scalars::CallTypes;
use trandb_sql_types::value::{Scalar, Value};

/// Any type, as an argument.
pub const ANY: Type = Type::Unknown;

/// Any array, as an argument.
pub const ANY_ARRAY: Type = Type::Array(&Type::Unknown);

/// The type of a result.
#[derive(Debug, Clone, Copy)]
pub enum Returns {
    /// Always this one.
    Is(Type),
    /// That of an argument.
    Same(usize),
    /// That of the elements of an argument.
    Element(usize),
    /// A record of these output parameters.
    Outputs(&'static [(&'static str, Type)]),
}

/// The implementation of a function.
pub type Run = fn(&[Value], &Environment) -> Result<Value>;

/// A function or an operator.
pub struct Function {
    /// Its name, or its operator symbol.
    pub name: &'static str,
    /// The types of its arguments.
    pub args: &'static [Type],
    /// The last argument can be given any number of times.
    pub variadic: bool,
    /// The type of its result.
    pub returns: Returns,
    /// It returns NULL without being called if an argument is NULL.
    pub strict: bool,
    /// It is never pushed down.
    is_local: bool,
    /// It gets [`CallTypes`] as an additional, last argument.
    pub is_typed: bool,
    volatility: Volatility,
    /// Its implementation.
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

/// Declares a strict function, which returns NULL if an argument is NULL.
pub const fn f(name: &'static str, args: &'static [Type], returns: Type, run: Run) -> Function {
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
pub const fn local(function: Function) -> Function {
    Function { is_local: true, ..function }
}

/// See [`Function::is_typed`].
pub(crate) const fn typed(function: Function) -> Function {
    Function { is_typed: true, ..function }
}

/// Separates the arguments of a [`typed`] function from the types of its call.
pub(crate) fn call_types(args: &[Value]) -> (&[Value], &CallTypes) {
    let split = args.split_last().and_then(|(types, args)| Some((args, types.as_scalar()?)));
    split.expect("the binder appends the types")
}

/// See [`Volatility::Stable`].
pub const fn stable(function: Function) -> Function {
    Function { volatility: Volatility::Stable, ..function }
}

/// See [`Volatility::Volatile`].
pub(crate) const fn volatile(function: Function) -> Function {
    Function { volatility: Volatility::Volatile, ..function }
}

/// Declares a non-strict function, which is called with NULL arguments too.
pub const fn lax(name: &'static str, args: &'static [Type], returns: Type, run: Run) -> Function {
    Function { strict: false, ..f(name, args, returns, run) }
}

/// Declares a function whose last argument can be repeated.
pub(crate) const fn variadic(name: &'static str, args: &'static [Type], returns: Type, run: Run) -> Function {
    Function { variadic: true, ..lax(name, args, returns, run) }
}

/// Declares a function whose result has the type of an argument.
pub(crate) const fn same(name: &'static str, args: &'static [Type], returns: Returns, run: Run) -> Function {
    Function { returns, ..lax(name, args, ANY, run) }
}

/// Finds a function by its name and the OIDs of its argument types.
pub(crate) fn known_by(name: &str, args: &[u32]) -> Option<&'static Function> {
    named(name).find(|function| function.args.iter().map(|ty| ty.oid()).eq(args.iter().copied()))
}

/// Whether there is a function of that name.
pub fn exists(name: &str) -> bool {
    named(name).next().is_some()
}

impl Function {
    /// Whether it depends only on its arguments and the time, so that other nodes can evaluate it.
    pub fn is_portable(&'static self) -> bool {
        !self.is_local && !self.is_volatile() && !self.reads_session()
    }

    fn reads_session(&self) -> bool {
        let tables = [system::FUNCTIONS, definitions::FUNCTIONS, access::FUNCTIONS];
        tables.iter().any(|functions| {
            functions.iter().any(|function| function.name == self.name && function.args == self.args)
        })
    }

    /// Whether its result depends only on its arguments.
    pub fn is_immutable(&self) -> bool {
        let is_pure = matches!(self.name, "num_nulls" | "num_nonnulls" | "pg_size_pretty");
        self.volatility == Volatility::Immutable && (is_pure || !self.reads_session())
    }

    /// Whether it may format an argument as text.
    pub(crate) fn formats_argument(&self, at: usize) -> bool {
        matches!(self.arg(at), Some(ANY | ANY_ARRAY | Type::Any | Type::AnyElement | Type::AnyArray))
            && matches!(self.returns, Returns::Is(Type::Text | Type::Json | Type::Jsonb))
    }

    /// Whether a call has side effects, or may return different results within one statement.
    pub fn is_volatile(&self) -> bool {
        self.volatility == Volatility::Volatile
    }
}

/// The text argument at a position.
pub fn text_at(args: &[Value], at: usize) -> &str {
    args.get(at).and_then(Value::as_text).unwrap_or_default()
}

/// The [`Scalar`] in an argument that is not NULL.
fn scalar_of<T: Scalar>(value: &Value) -> Result<&T> {
    value.as_scalar().ok_or_else(|| SqlError::internal(format!("an argument is not of type {}", T::TYPE)))
}

/// The integer argument at a position.
pub fn int_at(args: &[Value], at: usize) -> i64 {
    args.get(at).and_then(Value::as_int).unwrap_or_default()
}

/// The floating-point argument at a position.
pub fn float_at(args: &[Value], at: usize) -> f64 {
    match args.get(at) {
        Some(Value::Float(number)) => *number,
        _ => 0.0,
    }
}

pub fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(state::INVALID_PARAMETER_VALUE, message)
}
