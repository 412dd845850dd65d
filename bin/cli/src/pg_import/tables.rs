//! Lists the relations of the source.

use super::connection::{Connection, Result, identifier, literal};
use crate::failure::{Failure, UNAVAILABLE};
use std::collections::BTreeSet;

/// The user's relations `c` in their schemas `n`, without temporary ones and those of extensions.
pub(super) const RELATIONS: &str = "pg_class c JOIN pg_namespace n ON n.oid = relnamespace
    WHERE nspname !~ '^pg_' AND nspname <> 'information_schema'
    AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')";

/// A table or a sequence. All names are quoted.
#[derive(Clone)]
pub(super) struct Table {
    pub(super) name: String,
    /// The name for messages.
    pub(super) label: String,
    pub(super) columns: String,
    /// The columns that are not generated.
    pub(super) stored_columns: String,
    /// False for an unlogged table.
    pub(super) is_replicated: bool,
    pub(super) is_in_target: bool,
}

/// Lists the relations with this `relkind`.
pub(super) fn list(kind: char, source: &mut Connection, target: &mut Connection) -> Result<Vec<Table>> {
    let names = "SELECT nspname, relname FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace";
    let in_target: BTreeSet<[String; 2]> = target.rows::<2>(names)?.into_iter().collect();

    let columns = r#"SELECT string_agg('"' || replace(attname, '"', '""') || '"', ', ' ORDER BY attnum) FROM pg_attribute
        WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped"#;
    let rows = source.rows::<6>(&format!(
        "SELECT nspname, relname, c.oid::regclass, ({columns}), ({columns} AND attgenerated = ''), relpersistence
         FROM {RELATIONS} AND relkind = '{kind}' ORDER BY 1, 2"
    ))?;
    let tables = rows.into_iter().map(|[schema, name, label, columns, stored_columns, persistence]| Table {
        name: format!("{}.{}", identifier(&schema), identifier(&name)),
        label: crate::output::escaped(&label, usize::MAX),
        columns,
        stored_columns,
        is_replicated: persistence == "p",
        is_in_target: in_target.contains(&[schema, name]),
    });
    Ok(tables.collect())
}

/// Like [`list`], without the relations that `--skip-unsupported` has left out.
pub(super) fn imported(kind: char, source: &mut Connection, target: &mut Connection) -> Result<Vec<Table>> {
    let mut tables = list(kind, source, target)?;
    for table in tables.extract_if(.., |table| !table.is_in_target) {
        eprintln!("trandb: warning: {} is not imported", table.label);
    }
    Ok(tables)
}

/// A table that is truncated or rewritten looks empty to an earlier snapshot. The locks prevent that, and the check detects it for the
/// time before them: `pg_class` is read at the snapshot, but `pg_relation_filenode` is not.
pub(super) fn lock(tables: &[Table], source: &mut Connection) -> Result {
    for table in tables {
        source.execute(&format!("LOCK TABLE ONLY {} IN ACCESS SHARE MODE", table.name))?;
    }
    let replaced =
        format!("{RELATIONS} AND relkind = 'r' AND relfilenode IS DISTINCT FROM pg_relation_filenode(c.oid)");
    match source.exists(&replaced)? {
        true => Err(Failure::new(UNAVAILABLE, "a table was truncated or rewritten in PostgreSQL")),
        false => Ok(()),
    }
}

/// The clause of `CREATE PUBLICATION` for the replicated tables.
pub(super) fn publication_clause(tables: &[Table]) -> String {
    let replicated = tables.iter().filter(|table| table.is_replicated);
    let names: Vec<String> = replicated.map(|table| format!("ONLY {}", table.name)).collect();
    if names.is_empty() { String::new() } else { format!("FOR TABLE {}", names.join(", ")) }
}

/// Whether a table is in the publication and in the subscription of this name.
pub(super) fn is_replicated(
    table: &Table,
    name: &str,
    publisher: &mut Connection,
    subscriber: &mut Connection,
) -> Result<bool> {
    let table = literal(&table.name);
    Ok(publisher.exists(&format!(
        "pg_publication_rel JOIN pg_publication p ON p.oid = prpubid WHERE pubname = '{name}' AND prrelid = {table}::regclass"
    ))? && subscriber.exists(&format!(
        "pg_subscription_rel JOIN pg_subscription s ON s.oid = srsubid WHERE subname = '{name}' AND srrelid = {table}::regclass"
    ))?)
}
