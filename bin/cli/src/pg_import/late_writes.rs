//! Detects the changes that the fence cannot refuse: those of sequences, large objects and the schema.
//!
//! The comment on the fence's schema keeps their fingerprint as of the cutover, so that the check can be repeated.

use super::connection::{Connection, Result, literal};
use super::dump::Dump;
use super::migration::Migration;
use super::{checksums, fingerprint};
use crate::failure::{FAILED, Failure};

const SEQUENCE: &str = "sequence ";
const LARGE_OBJECTS: &str = "large objects";

/// The fingerprint of the sequences. They ignore snapshots.
pub(super) fn sequences(source: &mut Connection) -> Result<String> {
    let rows = source.rows::<2>(&format!(
        "SELECT format('{SEQUENCE}%I.%I', schemaname, sequencename), last_value FROM pg_sequences"
    ))?;
    Ok(rows.iter().map(|[name, value]| fingerprint::line(name, value)).collect())
}

/// The fingerprint of the large objects.
pub(super) fn large_objects(database: &mut Connection) -> Result<String> {
    Ok(fingerprint::line(LARGE_OBJECTS, &checksums::of_large_objects(database)?.to_string()))
}

fn state(sequences: &str, dump: &Dump, source: &mut Connection) -> Result<String> {
    Ok(format!("{sequences}{}{}", large_objects(source)?, dump.fingerprint()))
}

/// Stores the state that the target has received, and ends the snapshot from which it was copied.
pub(super) fn record(name: &str, sequences: &str, dump: &Dump, source: &mut Connection) -> Result {
    let comment = format!("The state at the cutover to TranDB\n{}", state(sequences, dump, source)?);
    source.execute("COMMIT")?;
    source.execute(&format!("COMMENT ON SCHEMA {name} IS {}", literal(&comment)))
}

/// Replaces the recorded state of the large objects, which a revert has copied.
pub(super) fn record_large_objects(name: &str, recorded: &str, source: &mut Connection) -> Result {
    let current = large_objects(source)?;
    let lines = recorded
        .split_inclusive('\n')
        .map(|line| if line.starts_with(LARGE_OBJECTS) { &current } else { line });
    source.execute(&format!("COMMENT ON SCHEMA {name} IS {}", literal(&lines.collect::<String>())))
}

pub(super) fn recorded(name: &str, source: &mut Connection) -> Result<String> {
    source.value(&format!("SELECT obj_description('{name}'::regnamespace, 'pg_namespace')"))
}

/// Fails if the source has changed since the cutover. A sequence only warns, because clients often advance it for a refused insert.
pub(super) fn check(migration: &Migration<'_>, source: &mut Connection) -> Result {
    let recorded = recorded(&migration.name, source)?;
    if fingerprint::is_empty(&recorded) {
        return Err(Failure::new(
            FAILED,
            "the cutover was interrupted, or found different checksums. It cannot be checked for later changes in PostgreSQL, \
             and may have left materialized views stale: refresh them, and compare the rows with `trandb postgres verify`",
        ));
    }

    let dump = Dump::read(migration, source, Dump::had_owners(&recorded))?;
    source.begin_snapshot()?;
    let current = state(&sequences(source)?, &dump, source)?;
    source.execute("COMMIT")?;

    let (advanced, lost): (Vec<String>, Vec<String>) =
        fingerprint::changes(&recorded, &current).into_iter().partition(|name| name.starts_with(SEQUENCE));
    if !advanced.is_empty() {
        let message = "PostgreSQL has issued values after the cutover, which TranDB may issue again";
        eprintln!("trandb: warning: {}", fingerprint::listed(message, &advanced));
    }
    if !lost.is_empty() {
        let message = "TranDB lacks changes that were made in PostgreSQL during or after the cutover";
        return Err(Failure::new(FAILED, fingerprint::listed(message, &lost)));
    }
    eprintln!("trandb: large objects and the schema are unchanged in PostgreSQL since the cutover");
    Ok(())
}
