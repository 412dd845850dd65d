//! Copies rows and the values of sequences.

use super::connection::{Connection, Result, literal, retry};
use super::tables::Table;
use crate::failure::UNAVAILABLE;
use crate::rows::Meter;
use std::io::Write;

const SEQUENCES_PER_REQUEST: usize = 200;
const ROWS_PER_REDRAW: u64 = 1024;

/// Replaces the rows of the target's table. A change of leader can interrupt a bulk load, so it is repeated while both sessions last.
pub(super) fn load(table: &Table, source: &mut Connection, target: &mut Connection) -> Result {
    retry(|| {
        // A table that its transaction has truncated is loaded in bulk.
        let loaded = target
            .execute(&format!("BEGIN; TRUNCATE ONLY {}", table.name))
            .and_then(|()| rows(table, source, target))
            .and_then(|()| target.execute("COMMIT"));
        let can_repeat = loaded.as_ref().is_err_and(|failure| failure.exit == UNAVAILABLE)
            && target.execute("ROLLBACK").is_ok()
            && source.execute("SELECT 1").is_ok();
        if can_repeat { loaded.map(Ok) } else { Ok(loaded) }
    })?
}

/// Replaces the rows of the target's table, without its triggers and foreign keys.
pub(super) fn replace(table: &Table, source: &mut Connection, target: &mut Connection) -> Result {
    target.with_own_styles(|target| {
        target.execute(&format!(
            "BEGIN; SET LOCAL session_replication_role = replica; DELETE FROM ONLY {}",
            table.name
        ))?;
        rows(table, source, target)?;
        target.execute("COMMIT")
    })
}

/// Appends the source's rows to the target's table.
fn rows(table: &Table, source: &mut Connection, target: &mut Connection) -> Result {
    let Table { name, label, stored_columns: columns, .. } = table;
    let list = if columns.is_empty() { String::new() } else { format!("({columns})") };
    let (server, statement) = (target.server, format!("COPY {name} {list} FROM STDIN"));
    let mut writer = target.client.copy_in(statement.as_str()).map_err(|error| server.failure(&error))?;

    let meter = Meter::new(None);
    let (mut rows, mut bytes) = (0_u64, 0_u64);
    let copied = source.copy_out(&format!("SELECT {columns} FROM ONLY {name}"), &mut |row| {
        if rows.is_multiple_of(ROWS_PER_REDRAW) {
            meter.show(bytes, format!("{rows} rows of {label}"));
        }
        (rows, bytes) = (rows + 1, bytes + row.len() as u64);
        writer.write_all(row).map_err(|error| server.io_failure(&error))
    });
    copied.and_then(|()| writer.finish().map_err(|error| server.failure(&error))).map_err(
        |mut failure| {
            failure.message = format!("cannot copy {label}: {}", failure.message);
            failure
        },
    )?;
    meter.say(&format!("copied {label}: {}", meter.rate(rows)));
    Ok(())
}

pub(super) fn sequences(sequences: &[Table], source: &mut Connection, target: &mut Connection) -> Result {
    for batch in sequences.chunks(SEQUENCES_PER_REQUEST) {
        let reads: Vec<String> = batch
            .iter()
            .map(|sequence| format!("SELECT last_value, is_called FROM {}", sequence.name))
            .collect();
        let calls =
            batch.iter().zip(source.rows::<2>(&reads.join(";"))?).map(|(sequence, [value, is_called])| {
                format!(
                    "setval({}, {}::bigint, {})",
                    literal(&sequence.name),
                    literal(&value),
                    is_called == "t"
                )
            });
        target.execute(&format!("SELECT {}", calls.collect::<Vec<_>>().join(", ")))?;
    }
    Ok(())
}
