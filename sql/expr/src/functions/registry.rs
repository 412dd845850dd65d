//! Finds built-in functions by name. The order of the tables breaks ties between overloads.

use super::{
    Function, RowsFunction, access, arithmetic, array, array_shape, array_strings, bits, bytes, citext,
    definitions, digits, enums, format, from_clause, geometry, hashes, hstore, json, lsn, ltree, math, money,
    network, partition, passwords, pattern, point, range, records, regex_functions, routines, rows, system,
    text, time, transactions, trigram,
};
use std::collections::BTreeMap;
use std::sync::{LazyLock, OnceLock};

type Tables = &'static [&'static [&'static [Function]]];

static BASIC: Tables = &[
    &[
        arithmetic::FUNCTIONS,
        text::FUNCTIONS,
        bytes::FUNCTIONS,
        pattern::FUNCTIONS,
        regex_functions::FUNCTIONS,
    ],
    &[math::FUNCTIONS, format::FUNCTIONS, from_clause::FUNCTIONS, hashes::FUNCTIONS],
    time::TABLES,
    &[digits::FUNCTIONS, json::FUNCTIONS, array::FUNCTIONS, array_shape::FUNCTIONS, array_strings::FUNCTIONS],
    &[system::FUNCTIONS, definitions::FUNCTIONS, access::FUNCTIONS],
    &[routines::FUNCTIONS, partition::FUNCTIONS, passwords::FUNCTIONS, super::built_in::HELPERS],
    json::TABLES,
    super::information::TABLES,
    &[super::collation::FUNCTIONS, super::collation::INTERNAL],
];

static SPECIALIZED: Tables = &[
    &[trigram::FUNCTIONS, enums::FUNCTIONS, records::FUNCTIONS, range::FUNCTIONS],
    &[bits::FUNCTIONS, network::FUNCTIONS, citext::FUNCTIONS, point::FUNCTIONS],
    &[money::FUNCTIONS, lsn::FUNCTIONS, transactions::FUNCTIONS],
    &[hstore::FUNCTIONS, ltree::FUNCTIONS],
    geometry::TABLES,
];

static SET_RETURNING: &[&[RowsFunction]] =
    &[rows::FUNCTIONS, regex_functions::ROWS, super::keywords::ROWS, super::information::ROWS, json::ROWS];

static SPECIALIZED_SET_RETURNING: &[&[RowsFunction]] =
    &[access::ROWS, partition::ROWS, range::ROWS, transactions::ROWS, hstore::ROWS];

/// Functions that the planner and the executor are compiled without.
#[derive(Default)]
pub struct Extensions {
    /// Overloads that follow those of the basic types, and precede those of ranges, records and other specialized types.
    pub preferred: Tables,
    /// Overloads that follow all others.
    pub last: Tables,
    /// Set-returning functions, in the position of `preferred`.
    pub set_returning: &'static [&'static [RowsFunction]],
}

#[derive(Default)]
struct Registry {
    scalar: BTreeMap<&'static str, Vec<&'static Function>>,
    set_returning: Vec<&'static RowsFunction>,
}

static REGISTERED: OnceLock<Registry> = OnceLock::new();

impl Registry {
    fn new(extensions: &Extensions) -> Self {
        let mut registry = Self::default();
        let tables = [BASIC, extensions.preferred, SPECIALIZED, extensions.last].concat().concat();
        for function in tables.into_iter().flatten() {
            registry.scalar.entry(function.name).or_default().push(function);
        }

        let tables = [SET_RETURNING, extensions.set_returning, SPECIALIZED_SET_RETURNING].concat();
        registry.set_returning.extend(tables.into_iter().flatten());
        registry
    }

    fn current() -> &'static Self {
        static CORE: LazyLock<Registry> = LazyLock::new(|| Registry::new(&Extensions::default()));
        REGISTERED.get().unwrap_or_else(|| &CORE)
    }
}

/// Adds the extensions for the rest of the process. Only the first call has an effect.
pub fn register(extensions: &Extensions) {
    REGISTERED.get_or_init(|| Registry::new(extensions));
}

/// All scalar functions and operators.
pub fn all() -> impl Iterator<Item = &'static Function> {
    Registry::current().scalar.values().flatten().copied()
}

/// All set-returning functions.
pub(super) fn all_set_returning() -> impl Iterator<Item = &'static RowsFunction> {
    Registry::current().set_returning.iter().copied()
}

/// The scalar functions of that name.
pub(super) fn named(name: &str) -> impl Iterator<Item = &'static Function> {
    Registry::current().scalar.get(name).into_iter().flatten().copied()
}

/// The set-returning functions of that name.
pub fn rows_named(name: &str) -> impl Iterator<Item = &'static RowsFunction> {
    Registry::current().set_returning.iter().copied().filter(move |function| function.name == name)
}
