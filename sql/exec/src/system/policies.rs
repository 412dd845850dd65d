//! `pg_policy` and `pg_policies`.

use super::pg::table;
use super::roles::array;
use super::rows::flag;
use super::{Definition, id, optional, text};
use std::collections::BTreeSet;
use trandb_sql_catalog::catalog::{PUBLIC_ROLE, Policy, PolicyCommand, Table};
use trandb_sql_expr::functions::Environment;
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

/// Each row ends with the two conditions, which are printed if `is_shown`.
fn rows(environment: &Environment, is_shown: bool, head: impl Fn(&Table, &Policy) -> Row) -> Vec<Row> {
    let mut rows = Vec::new();
    for table in environment.catalog.tables() {
        let condition = |query: &String| {
            if is_shown { environment.shown_expression(query, Some(table), false) } else { query.clone() }
        };
        for policy in &table.security.policies {
            let conditions =
                [&policy.using, &policy.check].map(|query| optional(query.as_ref().map(condition)));
            rows.push(head(table, policy).into_iter().chain(conditions).collect());
        }
    }
    rows
}

fn by_oid(environment: &Environment) -> Vec<Row> {
    rows(environment, false, |table, policy| {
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
    rows(environment, true, |table, policy| {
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
