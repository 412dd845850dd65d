//! Functions and operators, each a row of a table: to add one, add a row where its kin stands.
//!
//! | file | what |
//! |---|---|
//! | `arithmetic.rs` | the operators of numbers, and functions of them |
//! | `text.rs`, `like.rs`, `pattern.rs`, `bytes.rs` | texts, patterns to look for in them, and bytes |
//! | `time.rs` | dates, times and intervals |
//! | `to_char.rs`, `digits.rs` | `to_char` of these, and of numbers |
//! | `json.rs`, `array.rs` | values made of values |
//! | `system.rs`, `names.rs` | the session and the catalog |
//! | `definitions.rs`, `routines.rs`, `access.rs` | statements that make objects, and who owns these |
//! | `cast.rs`, `to_json.rs` | conversions between types |
//! | `rows.rs` | functions that answer rows |

pub(crate) mod access;
mod arithmetic;
mod array;
mod bytes;
mod cast;
mod definitions;
mod digits;
mod environment;
mod json;
mod like;
pub(crate) mod names;
mod pattern;
mod routines;
pub(crate) mod rows;
pub(crate) mod system;
#[cfg(test)]
mod tests;
pub(crate) mod text;
mod time;
mod to_char;
pub(crate) mod to_json;
mod wire;

pub use cast::{CastKind, can_cast, cast, fit};
pub use environment::{Environment, Introspection};
pub(crate) use like::LikePattern;
pub use rows::RowsFunction;
pub(crate) use rows::{record_field, rows_named};
pub use to_json::{Fields, Shape};
pub(crate) use wire::deserialize;

use crate::catalog::Volatility;
use crate::error::{Result, SqlError, state};
use crate::types::Type;
use crate::value::Value;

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
    /// Nodes of the previous release do not know it, so it is never pushed down.
    is_local: bool,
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
        volatility: Volatility::Immutable,
        run,
    }
}

/// See [`Function::is_local`].
const fn local(function: Function) -> Function {
    Function { is_local: true, ..function }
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

const ALL: &[&[Function]] = &[
    arithmetic::FUNCTIONS,
    text::FUNCTIONS,
    bytes::FUNCTIONS,
    pattern::FUNCTIONS,
    time::FUNCTIONS,
    digits::FUNCTIONS,
    json::FUNCTIONS,
    array::FUNCTIONS,
    system::FUNCTIONS,
    definitions::FUNCTIONS,
    access::FUNCTIONS,
];

/// The functions of that name.
fn named(name: &str) -> impl Iterator<Item = &'static Function> {
    ALL.iter().flat_map(|functions| functions.iter()).filter(move |function| function.name == name)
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
        tables.iter().any(|functions| functions.iter().any(|function| function == self))
    }

    /// Whether its result depends only on its arguments.
    pub(crate) fn is_immutable(&self) -> bool {
        let is_pure = matches!(self.name, "num_nulls" | "num_nonnulls" | "pg_size_pretty");
        self.volatility == Volatility::Immutable && (is_pure || !self.reads_session())
    }

    /// Whether it may format an argument as text.
    pub(crate) fn formats_argument(&self, at: usize) -> bool {
        matches!(self.arg(at), Some(ANY | ANY_ARRAY))
            && matches!(self.returns, Returns::Is(Type::Text | Type::Json | Type::Jsonb))
    }

    /// Whether a call has an effect, or may answer differently each time within one statement.
    pub(crate) fn is_volatile(&self) -> bool {
        self.volatility == Volatility::Volatile
    }

    fn arg(&self, at: usize) -> Option<Type> {
        self.args.get(at).copied().or_else(|| self.args.last().copied().filter(|_| self.variadic))
    }

    fn takes(&self, count: usize) -> bool {
        count == self.args.len() || self.variadic && count + 1 >= self.args.len()
    }

    /// How well it fits these arguments: exact ones, and preferred ones among the others. None if it does not.
    fn fit(&self, args: &[Type]) -> Option<(usize, usize)> {
        if !self.takes(args.len()) {
            return None;
        }
        self.common_element(args)?;
        fit_arguments(args, |at| self.arg(at))
    }

    /// The type that the elements of its arrays share with the elements beside them. None if they cannot be cast to one type.
    fn common_element(&self, args: &[Type]) -> Option<Type> {
        if !self.args.contains(&ANY_ARRAY) {
            return Some(Type::Text);
        }
        let given = |wanted: Type| {
            self.args.iter().zip(args).filter(move |(ty, _)| **ty == wanted).map(|(_, ty)| *ty)
        };
        let is_implicit = |from, to| can_cast(from, to) == Some(CastKind::Implicit);
        let mut common = Type::Unknown;
        for ty in given(ANY_ARRAY).filter_map(Type::element).chain(given(ANY)) {
            if !is_implicit(ty, common) {
                common = is_implicit(common, ty).then_some(ty)?;
            }
        }
        if common == Type::Unknown { Some(Type::Text) } else { common.array().map(|_| common) }
    }

    /// The types that its arguments are cast to, and the type of its result.
    pub fn types(&self, args: &[Type]) -> (Vec<Type>, Type) {
        let element = self.common_element(args).unwrap_or(Type::Text);
        let cast_to = |(at, &given): (usize, &Type)| match self.arg(at) {
            Some(ANY_ARRAY) if given.element() != Some(element) => element.array().unwrap_or(given),
            Some(ANY) if self.args.contains(&ANY_ARRAY) => element,
            Some(ANY) if given == Type::Unknown => Type::Text,
            Some(ANY) if !given.is_plain() && matches!(self.returns, Returns::Is(Type::Text)) => Type::Text,
            Some(ANY | ANY_ARRAY) | None => given,
            Some(wanted) => wanted,
        };
        let types: Vec<Type> = args.iter().enumerate().map(cast_to).collect();
        let returns = match self.returns {
            Returns::Is(ty) => ty,
            Returns::Same(at) => types.get(at).copied().unwrap_or(Type::Unknown),
            Returns::Element(at) => types.get(at).and_then(|ty| ty.element()).unwrap_or(Type::Unknown),
        };
        (types, returns)
    }
}

/// Counts the arguments that match their parameters exactly, and those that are cast to a preferred type. None if one cannot be cast.
pub(crate) fn fit_arguments(
    args: &[Type],
    parameter: impl Fn(usize) -> Option<Type>,
) -> Option<(usize, usize)> {
    let (mut exact, mut preferred) = (0, 0);
    for (at, &given) in args.iter().enumerate() {
        let wanted = parameter(at)?;
        let is_exact = given == wanted || wanted == ANY || wanted == ANY_ARRAY && (given.element().is_some());
        if is_exact {
            exact += usize::from(given != Type::Unknown);
            preferred += usize::from(given == Type::Unknown);
        } else if wanted == ANY_ARRAY && given == Type::Unknown {
            // A literal can be an array.
        } else if wanted == ANY_ARRAY || can_cast(given, wanted) != Some(CastKind::Implicit) {
            return None;
        } else {
            let is_preferred = matches!(
                wanted,
                Type::Text | Type::Float8 | Type::Timestamptz | Type::Interval | Type::Bool | Type::Oid
            );
            preferred += usize::from(is_preferred);
        }
    }
    Some((exact, preferred))
}

/// Finds the function of that name that fits these arguments best.
///
/// # Errors
/// `42883` if there is none, `42725` if several fit equally well.
pub(crate) fn resolve(name: &str, args: &[Type]) -> Result<&'static Function> {
    let is_ambiguous = matches!(
        (args, name),
        ([Type::Unknown, Type::Unknown], "+" | "-" | "*" | "/" | "%")
            | ([Type::Date | Type::Time, Type::Unknown] | [Type::Unknown, Type::Date | Type::Time], "+")
    );
    if is_ambiguous {
        let message = format!("operator is not unique: {} {name} {}", args[0], args[1]);
        return Err(SqlError::new(state::AMBIGUOUS_FUNCTION, message)
            .hint("Could not choose a best candidate operator. You might need to add explicit type casts."));
    }
    if matches!(name, "@?" | "@@") || name.starts_with("jsonb_path_") {
        return Err(SqlError::unsupported(format!("{name}, like all of JSON paths and text search,")));
    }
    let fitting: Vec<(&'static Function, (usize, usize))> =
        named(name).filter_map(|function| Some((function, function.fit(args)?))).collect();
    let Some(best) = fitting.iter().map(|(_, fit)| *fit).max() else {
        let types: Vec<String> = args.iter().map(ToString::to_string).collect();
        let is_operator = !name.starts_with(|first: char| first.is_alphabetic() || first == '_');
        let (what, hint) = match (is_operator, &types[..]) {
            (true, [left, right]) => (format!("operator does not exist: {left} {name} {right}"), "operator"),
            (true, _) => (format!("operator does not exist: {name} {}", types.join(", ")), "operator"),
            _ => (format!("function {name}({}) does not exist", types.join(", ")), "function"),
        };
        return Err(SqlError::new(state::UNDEFINED_FUNCTION, what).hint(format!(
            "No {hint} matches the given name and argument types. You might need to add explicit type casts."
        )));
    };
    // Of those that fit equally, the first one of the table is the one that is meant most often.
    Ok(fitting
        .into_iter()
        .find(|(_, fit)| *fit == best)
        .map(|(function, _)| function)
        .unwrap_or_else(|| unreachable!("one has the best fit")))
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
