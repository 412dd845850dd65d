//! Finds the stored text that a node of an earlier cluster version could not bind. `catalog/version_gate.rs` checks the rest of a record.

use super::map_definitions;
use crate::bind::stored::function_ids;
use crate::bind::{Binder, LOG_BYTES, Stored, of_row};
use regex::Regex;
use std::sync::LazyLock;
use trandb_sql_catalog::catalog::{Catalog, Dependent, Object, Routine, Table};
use trandb_sql_catalog::row_version::XMIN;
use trandb_sql_expr::functions::{
    Environment, is_legacy_name, is_version_7_name, is_version_11_name, rows_named,
};
use trandb_sql_expr::plan::{Kind, Plan};
use trandb_sql_types::parse::token::{Token, significant, tokens};
use trandb_sql_types::parse::{script, stored_query};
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
        matches!(
            name,
            "pg_blocking_pids" | "pg_isolation_test_session_is_blocked" | "pg_notification_queue_usage"
        ) || name.starts_with("pg_") && name.contains("advisory") && name.ends_with("_shared")
    })
}

/// The same for cluster version 11.
pub fn version_11_function(object: &Object, catalog: &Catalog) -> Option<String> {
    called_built_in(object, catalog, is_version_11_name)
}

/// The same for cluster version 12.
pub fn version_12_function(object: &Object, catalog: &Catalog) -> Option<String> {
    called_built_in(object, catalog, |name| matches!(name, "pg_logical_emit_message" | LOG_BYTES))
}

/// Whether one of its stored definitions names a function by OID, as those of cluster version 8 do.
pub fn names_function_by_id(object: &Object, catalog: &Catalog) -> bool {
    let mut found = false;
    map_definitions(object, catalog, |_, text, _| {
        found |= function_ids::may_have_id(text);
        None
    });
    found
}

/// Returns the definitions that use `xmin` or a form of release 7e9e899, each with the name of that. Release 1595379 has neither.
/// `quoted_body` has the statements of a function whose names are resolved at each call.
pub fn version_8_forms(
    object: &Object,
    quoted_body: &[String],
    environment: &Environment,
) -> Vec<(Dependent, &'static str)> {
    const LEGACY: &str = "the SQL of another dialect";
    let has_legacy_syntax = |text: &str| script(text, &|_| true).is_ok_and(|script| script.has_legacy_syntax);
    let mut found = Vec::new();
    map_definitions(object, &environment.catalog, |dependent, text, kind| {
        let binder = kind.read(text, false, environment).ok();
        if binder.as_ref().is_some_and(|binder| binder.reads_xmin.get()) {
            found.push((dependent, XMIN));
        }
        // An expression is no statement, and a statement is no expression.
        if binder.is_some_and(|binder| binder.has_legacy_form.get())
            || has_legacy_syntax(text)
            || !matches!(kind, Stored::Query) && has_legacy_syntax(&format!("SELECT WHERE {text}"))
        {
            found.push((dependent, LEGACY));
        }
        None
    });

    if let Object::Function(routine) = object
        && !quoted_body.is_empty()
    {
        let binds_as_release = |text: &str| {
            Stored::Body(routine)
                .read(text, true, environment)
                .is_ok_and(|binder| binder.has_legacy_form.get())
        };
        if quoted_body.iter().any(|text| has_legacy_syntax(text) || binds_as_release(text)) {
            found.push((Dependent::Query, LEGACY));
        }
        if names_system_xmin(routine, &environment.catalog) {
            found.push((Dependent::Query, XMIN));
        }
    }
    found
}

/// Whether a quoted body has the name `xmin`, and no variable, alias, parameter or user's column can be meant.
fn names_system_xmin(routine: &Routine, catalog: &Catalog) -> bool {
    let words: Vec<Token<'_>> = significant(&routine.body).collect();
    let is_xmin = |word: &Token<'_>| word.name().as_deref() == Some(XMIN);
    let declares = |pair: &[Token<'_>]| {
        is_xmin(&pair[1]) && matches!(&*pair[0].text.to_ascii_lowercase(), ";" | "as" | "declare" | "for")
    };
    let is_used = |text: &str| significant(text).any(|word| is_xmin(&word));
    let has_column = |object: &Object| match object {
        Object::View(view) => is_used(&view.query),
        Object::Function(other) => other.all_parameters().iter().any(|parameter| parameter.name == XMIN),
        _ => object.type_members().iter().any(|member| member.1 == XMIN),
    };
    words.iter().any(is_xmin) && !words.windows(2).any(declares) && !catalog.objects().any(has_column)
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
