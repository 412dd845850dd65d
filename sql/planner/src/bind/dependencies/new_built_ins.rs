//! Finds the built-in functions in stored definitions that a node of the previous release could not bind.

use super::map_definitions;
use crate::bind::LOG_BYTES;
use trandb_sql_catalog::definitions::{Catalog, Object};
use trandb_sql_types::parse::token::{Token, tokens};

const NEW_NAMES: [&str; 2] = ["pg_logical_emit_message", LOG_BYTES];

fn called_names(text: &str) -> Vec<String> {
    let tokens: Vec<Token<'_>> = tokens(text).collect();
    tokens.windows(2).filter(|pair| pair[1].text == "(").filter_map(|pair| pair[0].name()).collect()
}

/// Returns such a function that one of the object's definitions calls.
pub fn new_built_in(object: &Object, catalog: &Catalog) -> Option<String> {
    let used = || object.dependencies().into_iter().flatten();
    let is_own =
        |name: &str| used().filter_map(|used| catalog.routine(used.object)).any(|own| own.name == name);
    let is_new = |name: &String| NEW_NAMES.contains(&name.as_str()) && !is_own(name);
    let mut found = None;
    map_definitions(object, catalog, |_, text, _| {
        found = found.take().or_else(|| called_names(text).into_iter().find(is_new));
        None
    });
    found
}
