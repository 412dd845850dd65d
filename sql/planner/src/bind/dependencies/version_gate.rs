//! Finds the stored text that a node of an earlier cluster version could not bind. `catalog/version_gate.rs` checks the rest of a record.

use super::map_definitions;
use crate::bind::{Binder, Stored, of_row};
use regex::Regex;
use std::sync::LazyLock;
use trandb_sql_catalog::catalog::{Catalog, Object, Table};
use trandb_sql_expr::functions::{Environment, is_legacy_name, is_version_7_name, rows_named};
use trandb_sql_expr::plan::{Kind, Plan};
use trandb_sql_types::parse::stored_query;
use trandb_sql_types::parse::token::{Token, tokens};
use trandb_sql_types::value::{Value, to_text};

/// The clauses and aggregates of version 6, as the printer writes them: keywords in upper case, and names in lower case.
const LATER_SYNTAX: &[&str] = &[
    r"ROWS WITH TIES|ROWS FROM \(|TABLESAMPLE|GROUP BY DISTINCT|VARIADIC|\)\.\*",
    r"EXCLUDE (CURRENT ROW|GROUP|TIES)|SEARCH \w+ FIRST BY|CYCLE [\w, ]+ SET|USING \([\w, ]+\) AS",
    r"\binterval (year|month|day|hour|minute|second)\b|\w+ TO (MONTH|HOUR|MINUTE|SECOND)\b",
    // A column definition list.
    r"\) AS [a-z0-9_]+ \(\w+ \w+",
    r"\b(corr|covar_\w+|regr_\w+|bit_xor)\(",
];

fn called_names(text: &str) -> Vec<String> {
    let tokens: Vec<Token<'_>> = tokens(text).collect();
    tokens.windows(2).filter(|pair| pair[1].text == "(").filter_map(|pair| pair[0].name()).collect()
}

fn later_syntax(text: &str) -> Option<String> {
    static PATTERN: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(&LATER_SYNTAX.join("|")).expect("the patterns are valid"));
    let is_quoted = |token: &Token<'_>| token.string().is_some() || token.text.ends_with('"');
    let masked: String = tokens(text).map(|token| if is_quoted(&token) { "x" } else { token.text }).collect();

    let returns_set = called_names(text)
        .into_iter()
        .find(|name| rows_named(name).next().is_some() && !is_legacy_name(name));
    returns_set.or_else(|| PATTERN.find(&masked).map(|found| format!("\"{}\"", found.as_str())))
}

/// Returns a built-in function of cluster version 7 that one of its stored definitions calls.
pub fn version_7_function(object: &Object, catalog: &Catalog) -> Option<String> {
    called_built_in(object, catalog, is_version_7_name)
}

/// The same for cluster version 8.
pub fn version_8_function(object: &Object, catalog: &Catalog) -> Option<String> {
    called_built_in(object, catalog, |name| {
        matches!(name, "pg_blocking_pids" | "pg_isolation_test_session_is_blocked")
            || name.starts_with("pg_") && name.contains("advisory") && name.ends_with("_shared")
    })
}

fn called_built_in(object: &Object, catalog: &Catalog, is_later: fn(&str) -> bool) -> Option<String> {
    let own = || {
        object
            .dependencies()
            .into_iter()
            .flatten()
            .filter_map(|dependency| catalog.routine(dependency.object))
    };
    let is_own = |name: &str| own().any(|routine| routine.name == name);
    let is_new = |name: &String| is_later(name) && !is_own(name);
    let mut found = None;
    map_definitions(object, catalog, |_, text, _| {
        found = found.take().or_else(|| called_names(text).into_iter().find(is_new));
        None
    });
    found
}

/// Returns a clause, built-in function, operator or type of cluster version 6 that one of its stored definitions uses.
pub fn later_built_in(object: &Object, environment: &Environment) -> Option<String> {
    let mut found = None;
    map_definitions(object, &environment.catalog, |_, text, kind| {
        found = found.take().or_else(|| later_syntax(text));
        let mut plan = match kind {
            Stored::Query => Binder::stored(environment).query(&stored_query(text).ok()?, None).ok()?.plan,
            Stored::OfRow(table) | Stored::Generated(table, _) => {
                Plan::Values(vec![vec![of_row(table, text, None, environment).ok()?]])
            }
            _ => Plan::Values(vec![vec![of_row(&Table::default(), text, None, environment).ok()?]]),
        };
        // The binder also uses new functions for old syntax, so only those count that the text names.
        let text = text.to_lowercase();
        plan.replace(0, &mut |expr, _| {
            let name = match &expr.kind {
                Kind::Call { function, .. } if !is_legacy_name(function.name) => function.name.to_owned(),
                Kind::Const(value @ Value::Numeric(number)) if !number.is_finite() => {
                    to_text(value, expr.ty).to_lowercase()
                }
                _ if expr.ty.is_extended() && !expr.ty.is_record() => expr.ty.to_string(),
                _ => return None,
            };
            found = found.take().or(text.contains(&name).then_some(name));
            None
        });
        None
    });
    found
}
