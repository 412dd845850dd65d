//! Compares the rows of both databases. The client hashes their text, so the result depends on neither server's functions or sort order.

use super::connection::{Connection, Result};
use super::large_objects;
use super::migration::Migration;
use super::tables::{self, Table};
use crate::args::Format;
use crate::failure::{FAILED, Failure};
use crate::output::Rows;
use crate::rows::Meter;
use xxhash_rust::xxh3::{Xxh3, xxh3_128};

/// A sum, because two equal rows would cancel each other in an XOR.
#[derive(Default, Clone, Copy, PartialEq, Eq)]
struct Checksum {
    rows: u64,
    sum: u128,
}

impl Checksum {
    fn add(&mut self, hash: u128) {
        *self = Self { rows: self.rows + 1, sum: self.sum.wrapping_add(hash) };
    }

    fn of_table(table: &Table, connection: &mut Connection) -> Result<Self> {
        let (mut checksum, mut bytes) = (Self::default(), 0);
        let (meter, server) = (Meter::new(None), connection.server.0);
        connection.copy_out(&format!("SELECT {} FROM ONLY {}", table.columns, table.name), &mut |row| {
            if checksum.rows.is_multiple_of(1024) {
                meter.show(bytes, format!("verifying {} in {server}", table.label));
            }
            bytes += row.len() as u64;
            checksum.add(xxh3_128(row));
            Ok(())
        })?;
        Ok(checksum)
    }

    fn of_large_objects(connection: &mut Connection) -> Result<Self> {
        let mut checksum = Self::default();
        large_objects::pages(connection, &mut |connection, oids| {
            for &oid in oids {
                let mut hasher = Xxh3::with_seed(oid.into());
                large_objects::read(connection, oid, &mut |_, chunk| {
                    hasher.update(chunk);
                    Ok(())
                })?;
                checksum.add(hasher.digest128());
            }
            Ok(())
        })?;
        Ok(checksum)
    }
}

pub(super) fn of_large_objects(connection: &mut Connection) -> Result<u128> {
    Ok(Checksum::of_large_objects(connection)?.sum)
}

/// Each table's checksum in the source, and in the target if it exists there.
pub(super) struct Comparison(Vec<(String, Checksum, Option<Checksum>)>);

impl Comparison {
    pub(super) fn of(tables: &[Table], source: &mut Connection, target: &mut Connection) -> Result<Self> {
        let mut compared = Vec::new();
        for table in tables {
            let copy = table.is_in_target.then(|| Checksum::of_table(table, target)).transpose()?;
            compared.push((table.label.clone(), Checksum::of_table(table, source)?, copy));
        }
        let (original, copy) = (Checksum::of_large_objects(source)?, Checksum::of_large_objects(target)?);
        if original.rows + copy.rows > 0 {
            compared.push(("large objects".to_owned(), original, Some(copy)));
        }
        Ok(Self(compared))
    }

    pub(super) fn agrees(&self) -> bool {
        self.0.iter().all(|(_, original, copy)| Some(*original) == *copy)
    }

    /// Prints the comparison, and fails if any table differs.
    pub(super) fn report(&self, format: Format) -> Result {
        let mut rows = Rows::new(&["table", "postgres_rows", "trandb_rows", "checksum"]);
        for (name, original, copy) in &self.0 {
            let verdict = copy.map_or("missing", |copy| if copy == *original { "equal" } else { "differs" });
            rows.push(vec![
                name.as_str().into(),
                original.rows.into(),
                copy.map(|copy| copy.rows).into(),
                verdict.into(),
            ]);
        }
        let printed = rows.print(format, &mut std::io::stdout().lock());
        if self.agrees() { Ok(printed?) } else { Err(Failure::new(FAILED, "the checksums differ")) }
    }
}

pub(super) fn verify(migration: &Migration<'_>) -> Result {
    let (mut source, mut target) = (migration.source.connect()?, migration.target()?);
    source.begin_snapshot()?;
    target.begin_snapshot()?;
    let tables = tables::list('r', &mut source, &mut target)?;
    Comparison::of(&tables, &mut source, &mut target)?.report(migration.global.output)
}
