//! Compares the expressions and views of two servers, which print the same definition differently.
//!
//! Where the texts differ, PostgreSQL prints both in its own way: as a temporary view, which evaluates nothing and is rolled back.

use super::connection::{Connection, Result};
use super::migration::names_import_object;
use super::tables::RELATIONS;
use crate::failure::UNAVAILABLE;
use crate::output::escaped;
use std::collections::BTreeMap;

/// A query for each definition, by object and property.
type Definitions = BTreeMap<(String, String), String>;

fn read(database: &mut Connection) -> Result<Definitions> {
    let of_table = |catalog: &str, table: &str, property: &str, expression: &str| {
        format!(
            "SELECT {table}::regclass, {property}, 'SELECT (' || {expression} || ') AS value FROM ONLY ' || {table}::regclass::text
             FROM {catalog} WHERE {table} IN (SELECT c.oid FROM {RELATIONS})"
        )
    };
    let queries = [
        format!(
            "SELECT c.oid::regclass, 'query', pg_get_viewdef(c.oid) FROM {RELATIONS} AND relkind IN ('v', 'm')"
        ),
        of_table(
            "pg_attrdef JOIN pg_attribute ON attrelid = adrelid AND attnum = adnum",
            "adrelid",
            "'default or generation of ' || quote_ident(attname)",
            "'CAST((' || pg_get_expr(adbin, adrelid) || ') AS ' || format_type(atttypid, -1) || ')'",
        ),
        of_table(
            "pg_constraint",
            "conrelid",
            "'check ' || quote_ident(conname)",
            "pg_get_expr(conbin, conrelid)",
        ),
        of_table(
            "pg_index",
            "indrelid",
            "'keys of ' || indexrelid::regclass::text",
            "pg_get_expr(indexprs, indrelid)",
        ),
        of_table(
            "pg_index",
            "indrelid",
            "'predicate of ' || indexrelid::regclass::text",
            "pg_get_expr(indpred, indrelid)",
        ),
        of_table(
            "pg_policy",
            "polrelid",
            "'USING of ' || quote_ident(polname)",
            "pg_get_expr(polqual, polrelid)",
        ),
        of_table(
            "pg_policy",
            "polrelid",
            "'WITH CHECK of ' || quote_ident(polname)",
            "pg_get_expr(polwithcheck, polrelid)",
        ),
    ];
    let mut definitions = Definitions::new();
    for query in queries {
        for [object, property, text] in database.rows(&query)? {
            if !text.is_empty() && !names_import_object(&object) && !names_import_object(&property) {
                definitions.insert((object, property), text);
            }
        }
    }
    Ok(definitions)
}

/// The inner error is PostgreSQL's reason to reject the query.
fn normalize(query: &str, postgres: &mut Connection) -> Result<std::result::Result<String, String>> {
    // The first pass changes some casts, which the other server's text may have been through already.
    let print = |query: String, _| {
        postgres.execute("BEGIN")?;
        // The extended protocol accepts only one statement.
        let created = postgres.client.execute(&format!("CREATE TEMPORARY VIEW compared AS {query}"), &[]);
        let created = created.map_err(|error| postgres.server.failure(&error));
        let text = created.and_then(|_| postgres.value("SELECT pg_get_viewdef('pg_temp.compared')"));
        postgres.execute("ROLLBACK").and(text)
    };
    match (0..2).try_fold(query.to_owned(), print) {
        Err(failure) if failure.exit != UNAVAILABLE => Ok(Err(failure.message)),
        text => text.map(Ok),
    }
}

/// One line for each definition that both servers have, with different meanings. PostgreSQL's session must have no open transaction.
pub(super) fn differences(postgres: &mut Connection, trandb: &mut Connection) -> Result<Vec<String>> {
    let (others, mut lines) = (read(trandb)?, Vec::new());
    for (key @ (object, property), own) in &read(postgres)? {
        let Some(other) = others.get(key).filter(|other| *other != own) else { continue };
        match normalize(own, postgres)? {
            Err(reason) => {
                let warning = format!("cannot compare {object}, {property}: {reason}");
                eprintln!("trandb: warning: {}", escaped(&warning, 400));
            }
            expected if expected == normalize(other, postgres)? => {}
            Ok(_) => {
                let [own, other] = [own, other].map(|text| Vec::from_iter(text.split_whitespace()).join(" "));
                lines.push(escaped(
                    &format!("{object}, {property}: PostgreSQL has {own}, TranDB has {other}"),
                    400,
                ));
            }
        }
    }
    Ok(lines)
}
