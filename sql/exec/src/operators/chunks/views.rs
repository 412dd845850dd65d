//! Lists the chunks for the views of `timescaledb_information`.

use super::list_chunks;
use crate::operators::Exec;
use crate::system::hypertables::{CHUNKS, HYPERTABLES, chunk_row, hypertable_row};
use trandb_sql_catalog::definitions::{Mark, SystemTable, Table, TimeSpan};
use trandb_sql_catalog::privileges::Privileges;
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Row;

/// Fails unless the user may learn of a table's chunks, which tell of rows that a policy may hide.
pub fn require_all_rows(table: &Table, environment: &Environment) -> Result<()> {
    let Environment { authority, catalog, .. } = environment;
    match authority.is_subject_to_policies(table, catalog) {
        true => authority.require_owner(table.id, catalog),
        false => authority.require(table.id, Privileges::SELECT, catalog),
    }
}

/// The rows of one of these views. None for any other table.
pub(crate) async fn view_rows(view: &SystemTable, exec: &mut Exec<'_>) -> Result<Option<Vec<Row>>> {
    if !matches!(view.id, HYPERTABLES | CHUNKS) {
        return Ok(None);
    }
    let (environment, mut rows) = (exec.environment, Vec::new());
    for table in Vec::from_iter(environment.catalog.marked_tables(Mark::Hypertable)) {
        let may_read = require_all_rows(table, environment).is_ok();
        let chunks = if may_read { Some(list_chunks(table, TimeSpan::ALL, exec).await?) } else { None };
        if view.id == HYPERTABLES {
            rows.push(hypertable_row(table, chunks.map(|chunks| chunks.len()), environment));
        } else {
            rows.extend(chunks.into_iter().flatten().map(|chunk| chunk_row(table, chunk, environment)));
        }
    }
    Ok(Some(rows))
}
