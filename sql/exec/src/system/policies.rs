//! `pg_policy` and `pg_policies`.

use super::pg::table;
use super::roles::array;
use super::rows::flag;
use super::{Definition, id, optional, text};
use std::collections::BTreeSet;
use trandb_sql_catalog::catalog::{PUBLIC_ROLE, Policy, PolicyCommand, Table};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::text::quote_name;
use trandb_sql_planner::bind::References;
use trandb_sql_types::parse::ast::Alias;
use trandb_sql_types::parse::token::{Token, tokens};
use trandb_sql_types::types::Type::{self, Bool, Name, Oid, OneChar, Text};
use trandb_sql_types::value::Row;

/// The letter and the keyword.
fn command(policy: &Policy) -> (&'static str, &'static str) {
    match policy.command {
        PolicyCommand::All => ("*", "ALL"),
        PolicyCommand::Select => ("r", "SELECT"),
        PolicyCommand::Insert => ("a", "INSERT"),
        PolicyCommand::Update => ("w", "UPDATE"),
        PolicyCommand::Delete => ("d", "DELETE"),
    }
}

/// Replaces the names that a condition had for its table and columns by the present ones.
fn with_present_names(condition: &str, table: &Table, alias: &Alias) -> String {
    let tokens: Vec<Token<'_>> = tokens(condition).collect();
    let text_at = |at: usize| tokens.get(at).map_or("", |token| token.text);
    let replacement = |at: usize| {
        let name = tokens[at].name()?;
        match (text_at(at.wrapping_sub(1)), text_at(at + 1)) {
            (_, "(") | (":", _) => None,
            (_, ".") => (name == alias.name.name).then_some(&table.name),
            (".", _) if tokens.get(at.wrapping_sub(2))?.name()? != alias.name.name => None,
            _ => {
                let mut columns =
                    alias.columns.iter().zip(table.columns.iter().filter(|column| column.is_visible()));
                columns.find(|(old, new)| old.name == name && new.name != name).map(|(_, new)| &new.name)
            }
        }
    };
    (0..tokens.len())
        .map(|at| replacement(at).map_or_else(|| text_at(at).to_owned(), |name| quote_name(name)))
        .collect()
}

/// The text of a condition for `CREATE POLICY`. After a rename, its stored query has the old names as an alias.
fn condition(query: &str, table: &Table, environment: &Environment) -> Option<String> {
    let (condition, alias) = Policy::parse(&environment.shown_query(query)).ok()?;
    let Some(alias) = alias.filter(|alias| alias.name.name != table.name || !alias.columns.is_empty()) else {
        return Some(format!("({condition})"));
    };

    let (renamed, name) =
        (with_present_names(&condition.to_string(), table, &alias), quote_name(&table.name));
    let renamed_query = format!(
        "SELECT {renamed} FROM ONLY {}.{name}",
        quote_name(&environment.catalog.schema_name(table.schema))
    );
    let [old, new] = [query, &renamed_query]
        .map(|query| References::of(query, environment).ok().map(|found| found.columns));
    if old.is_some() && old == new {
        return Some(format!("({renamed})"));
    }
    // The new names would be captured.
    let columns: Vec<String> = alias.columns.iter().map(|column| quote_name(&column.name)).collect();
    let columns = if columns.is_empty() { String::new() } else { format!(" ({})", columns.join(", ")) };
    Some(format!("(SELECT {condition} FROM (SELECT {name}.*) AS {}{columns})", quote_name(&alias.name.name)))
}

/// Each row ends with the two conditions.
fn rows(environment: &Environment, head: impl Fn(&Table, &Policy) -> Row) -> Vec<Row> {
    let mut rows = Vec::new();
    for table in environment.catalog.tables() {
        for policy in &table.security.policies {
            let conditions = [&policy.using, &policy.check]
                .map(|query| optional(query.as_ref().and_then(|query| condition(query, table, environment))));
            rows.push(head(table, policy).into_iter().chain(conditions).collect());
        }
    }
    rows
}

fn by_oid(environment: &Environment) -> Vec<Row> {
    rows(environment, |table, policy| {
        let roles = array(policy.roles.iter().map(|role| id(environment.directory().current_id(*role))));
        vec![
            id(policy.id),
            text(&policy.name),
            id(table.id),
            text(command(policy).0),
            flag(!policy.is_restrictive),
            roles,
        ]
    })
}

fn by_name(environment: &Environment) -> Vec<Row> {
    let name = |role: &u32| {
        if *role == PUBLIC_ROLE { "public".to_owned() } else { environment.directory().name(*role) }
    };
    rows(environment, |table, policy| {
        vec![
            text(environment.catalog.schema_name(table.schema)),
            text(&table.name),
            text(&policy.name),
            text(if policy.is_restrictive { "RESTRICTIVE" } else { "PERMISSIVE" }),
            array(policy.roles.iter().map(name).collect::<BTreeSet<_>>().into_iter().map(text)),
            text(command(policy).1),
        ]
    })
}

pub(super) const TABLES: &[Definition] = &[
    table(
        3256,
        "pg_policy",
        &[
            ("oid", Oid),
            ("polname", Name),
            ("polrelid", Oid),
            ("polcmd", OneChar),
            ("polpermissive", Bool),
            ("polroles", Type::Array(&Oid)),
            ("polqual", Text),
            ("polwithcheck", Text),
        ],
        by_oid,
    ),
    table(
        12_703,
        "pg_policies",
        &[
            ("schemaname", Name),
            ("tablename", Name),
            ("policyname", Name),
            ("permissive", Text),
            ("roles", Type::Array(&Name)),
            ("cmd", Text),
            ("qual", Text),
            ("with_check", Text),
        ],
        by_name,
    ),
];
