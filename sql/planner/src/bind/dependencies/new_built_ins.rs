//! Finds the built-in functions in stored definitions that a node of the previous release could not bind.

use super::map_definitions;
use crate::bind::LOG_BYTES;
use crate::bind::operator_functions::operator_of;
use crate::bind::routines::built_ins::ADDED;
use trandb_sql_catalog::definitions::{Catalog, Object};
use trandb_sql_expr::functions::built_in::substitutes;
use trandb_sql_expr::functions::{exists, rows_named};
use trandb_sql_types::parse::token::{Token, significant};

const NEW_NAMES: [&str; 2] = ["pg_logical_emit_message", LOG_BYTES];

/// The SQL/JSON constructors, as only they are printed.
const CONSTRUCTORS: [&str; 4] = ["JSON_ARRAY", "JSON_ARRAYAGG", "JSON_OBJECT", "JSON_OBJECTAGG"];

fn is_substitute(name: &str) -> bool {
    let is_older = exists(name) || rows_named(name).next().is_some() || operator_of(name).is_some();
    !is_older && name != "position" && substitutes(name).iter().any(|routine| !routine.body.is_empty())
}

fn new_call(text: &str, is_own: &dyn Fn(&str) -> bool) -> Option<String> {
    let is_new = |name: &String| NEW_NAMES.iter().chain(&ADDED).any(|new| new == name) || is_substitute(name);
    let tokens: Vec<Token<'_>> = significant(text).collect();
    tokens.windows(2).find_map(|pair| match [pair[0].text, pair[1].text] {
        ["IS", "JSON"] => Some("IS JSON".to_owned()),
        [name, "("] if CONSTRUCTORS.contains(&name) => Some(name.to_owned()),
        // The operator, before a pattern in parentheses.
        ["LIKE", "("] => None,
        [_, "("] => pair[0].name().filter(|name| is_new(name) && !is_own(name)),
        _ => None,
    })
}

/// Returns such a function that one of the object's definitions calls.
pub fn new_built_in(object: &Object, catalog: &Catalog) -> Option<String> {
    let used = || object.dependencies().into_iter().flatten();
    let is_own =
        |name: &str| used().filter_map(|used| catalog.routine(used.object)).any(|own| own.name == name);
    let mut found = None;
    map_definitions(object, catalog, |_, text, _| {
        found = found.take().or_else(|| new_call(text, &is_own));
        None
    });
    found
}
