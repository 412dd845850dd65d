//! `pg_policy` and `pg_policies`.

use super::listing::{Key, Listing, Lookup};
use super::pg::keyed;
use super::roles::array;
use super::rows::flag;
use super::{Definition, id, optional, text};
use std::collections::BTreeSet;
use trandb_sql_catalog::definitions::{PUBLIC_ROLE, Policy, PolicyCommand, Table};
use trandb_sql_types::data_types::Type::{self, Bool, Name, NodeTree, Oid, OneChar, Text};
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
fn rows(listing: Listing<'_>, is_shown: bool, head: impl Fn(&Table, &Policy) -> Row) -> Vec<Row> {
    let (environment, mut rows) = (listing.environment, Vec::new());
    for table in listing.tables() {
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

fn by_oid(listing: Listing<'_>) -> Vec<Row> {
    let environment = listing.environment;
    rows(listing, false, |table, policy| {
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

fn by_name(listing: Listing<'_>) -> Vec<Row> {
    let environment = listing.environment;
    let name = |role: &u32| {
        if *role == PUBLIC_ROLE { "public".to_owned() } else { environment.directory().name(*role) }
    };
    rows(listing, true, |table, policy| {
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
    keyed(
        3256,
        "pg_policy",
        &[
            ("oid", Oid),
            ("polname", Name),
            ("polrelid", Oid),
            ("polcmd", OneChar),
            ("polpermissive", Bool),
            ("polroles", Type::Array(&Oid)),
            ("polqual", NodeTree),
            ("polwithcheck", NodeTree),
        ],
        Lookup { keys: &[("oid", Key::Object), ("polrelid", Key::Object)], density: 0.02, rows: by_oid },
    ),
    keyed(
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
        Lookup {
            keys: &[("schemaname", Key::Schema), ("tablename", Key::Name)],
            density: 0.02,
            rows: by_name,
        },
    ),
];
