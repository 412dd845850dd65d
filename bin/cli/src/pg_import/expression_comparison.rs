//! Compares the expressions and views of two servers, which print the same definition differently.
//!
//! Where the texts differ, each server prints both in its own way: as a temporary view, which evaluates nothing and is rolled back.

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
        "SELECT t.oid::regtype, 'check ' || quote_ident(conname),
            'SELECT (' || pg_get_expr(conbin, 0) || ') AS holds FROM (SELECT NULL::' || format_type(typbasetype, -1) || ' AS value) d'
         FROM pg_constraint JOIN pg_type t ON t.oid = contypid WHERE typnamespace <> 'information_schema'::regnamespace"
            .to_owned(),
        format!(
            "SELECT c.oid::regclass, 'query', pg_get_viewdef(c.oid) FROM {RELATIONS} AND relkind IN ('v', 'm')"
        ),
        format!(
            r"SELECT tgrelid::regclass, 'WHEN of ' || quote_ident(tgname),
                'SELECT (' || substring(pg_get_triggerdef(oid) FROM ' FOR EACH \w+ WHEN \((.*)\) EXECUTE FUNCTION ')
                    || format(') AS holds FROM ONLY %s old, ONLY %1$s new', tgrelid::regclass)
             FROM pg_trigger WHERE NOT tgisinternal AND tgparentid = 0 AND tgrelid IN (SELECT c.oid FROM {RELATIONS})"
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
            "'ROW(' || pg_get_expr(indexprs, indrelid) || ')::text'",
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

/// The inner error is the server's reason to reject the query.
fn normalize(query: &str, database: &mut Connection) -> Result<std::result::Result<String, String>> {
    // The first pass changes some casts, which the other server's text may have been through already.
    let print = |query: String, _| {
        database.execute("BEGIN")?;
        // The extended protocol accepts only one statement.
        let created = database.client.execute(&format!("CREATE TEMPORARY VIEW compared AS {query}"), &[]);
        let created = created.map_err(|error| database.server.failure(&error));
        let text =
            created.and_then(|_| database.value("SELECT pg_get_viewdef('pg_temp.compared'::regclass)"));
        database.execute("ROLLBACK").and(text)
    };
    match (0..2).try_fold(query.to_owned(), print) {
        Err(failure) if failure.exit != UNAVAILABLE => Ok(Err(failure.message)),
        text => text.map(Ok),
    }
}

/// Whether a server gives another query the same meaning as its own. The inner error is its reason to reject its own.
fn agrees([own, other]: [&str; 2], database: &mut Connection) -> Result<std::result::Result<bool, String>> {
    let (own, other) = (normalize(own, database)?, normalize(other, database)?);
    Ok(own.map(|own| other == Ok(own)))
}

/// Both texts, from shortly before their first difference.
fn excerpts(texts: [&str; 2]) -> [String; 2] {
    let [one, other] = texts.map(|text| Vec::from_iter(text.split_whitespace()));
    let start = one.iter().zip(&other).take_while(|(one, other)| one == other).count().saturating_sub(4);
    [one, other].map(|words| escaped(&words[start..].join(" "), 200))
}

/// One line for each definition that both servers have, and whose meanings differ or cannot be compared. Neither session may have an open transaction.
pub(super) fn differences(postgres: &mut Connection, trandb: &mut Connection) -> Result<Vec<String>> {
    let (others, mut lines) = (read(trandb)?, Vec::new());
    for (key @ (object, property), own) in &read(postgres)? {
        let Some(other) = others.get(key).filter(|other| *other != own) else { continue };
        let (name, verdict) =
            (escaped(&format!("{object}, {property}"), 200), agrees([own, other], postgres)?);
        if verdict == Ok(true) {
            continue;
        }
        match (verdict, agrees([other, own], trandb)?) {
            (_, Ok(true)) => {}
            (Err(reason), Err(_)) => {
                lines.push(format!("{name}: cannot be compared: {}", escaped(&reason, 400)));
            }
            _ => {
                let [own, other] = excerpts([own, other]);
                lines.push(format!("{name}: PostgreSQL has {own}, TranDB has {other}"));
            }
        }
    }
    Ok(lines)
}
