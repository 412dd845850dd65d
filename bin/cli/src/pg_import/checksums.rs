//! Compares the rows of both databases. The client hashes them, so the result depends on neither server's functions or sort order.

use super::connection::{Connection, Result};
use super::large_objects;
use super::migration::Migration;
use super::row_hashes::RowHasher;
use super::tables::{self, Table};
use crate::args::Format;
use crate::failure::{FAILED, Failure};
use crate::output::Rows;
use std::collections::{BTreeMap, BTreeSet};
use xxhash_rust::xxh3::Xxh3;

/// A table's rows are summed in this many buckets, by key. Only a few buckets are then searched for the rows that differ.
const BUCKETS: usize = 1 << 14;

/// Maximum number of differing rows that are reported per table.
const NAMED_MAX: usize = 10;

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

    /// Also returns the checksums of the buckets.
    fn of_table(rows: &RowHasher<'_>, connection: &mut Connection) -> Result<(Self, Vec<Self>)> {
        let (mut total, mut buckets) = (Self::default(), vec![Self::default(); BUCKETS]);
        rows.read(connection, &mut |row| {
            total.add(row.hash);
            buckets[row.key_hash as usize % BUCKETS].add(row.hash);
        })?;
        Ok((total, buckets))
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

/// Describes some of the rows that differ, within these buckets.
fn differing_rows(
    rows: &RowHasher<'_>,
    buckets: &BTreeSet<usize>,
    connections: [&mut Connection; 2],
) -> Result<Vec<String>> {
    let mut found: BTreeMap<u64, (String, [Checksum; 2])> = BTreeMap::new();
    for (side, connection) in connections.into_iter().enumerate() {
        rows.read(connection, &mut |row| {
            if buckets.contains(&(row.key_hash as usize % BUCKETS)) {
                found.entry(row.key_hash).or_insert_with(|| (row.key(), Default::default())).1[side]
                    .add(row.hash);
            }
        })?;
    }
    let described =
        found.into_values().filter_map(|(key, [original, copy])| match (original.rows, copy.rows) {
            _ if original == copy => None,
            (_, 0) => Some(format!("{key} is missing in TranDB")),
            (0, _) => Some(format!("{key} is only in TranDB")),
            _ => Some(format!("{key} differs")),
        });
    Ok(described.take(NAMED_MAX).collect())
}

#[derive(Default)]
pub(super) struct Comparison {
    /// Each table's checksum in the source, and in the target if it exists there.
    checksums: Vec<(String, Checksum, Option<Checksum>)>,
    differing_rows: Vec<String>,
}

impl Comparison {
    /// Both connections must be in a snapshot.
    pub(super) fn of(tables: &[Table], source: &mut Connection, target: &mut Connection) -> Result<Self> {
        let mut comparison = Self::default();
        for table in tables {
            let rows = RowHasher::new(table, source)?;
            let (copy, copied) =
                table.is_in_target.then(|| Checksum::of_table(&rows, target)).transpose()?.unzip();
            let (original, originals) = Checksum::of_table(&rows, source)?;
            comparison.checksums.push((table.label.clone(), original, copy));

            if let Some(copied) = copied.filter(|_| copy != Some(original)) {
                let buckets =
                    (0..BUCKETS).filter(|at| originals[*at] != copied[*at]).take(NAMED_MAX).collect();
                let described = differing_rows(&rows, &buckets, [source, target])?;
                comparison
                    .differing_rows
                    .extend(described.iter().map(|row| format!("{}: {row}", table.label)));
            }
        }
        Ok(comparison)
    }

    /// Like [`of`](Self::of), and also compares the large objects.
    pub(super) fn of_all(tables: &[Table], source: &mut Connection, target: &mut Connection) -> Result<Self> {
        let mut comparison = Self::of(tables, source, target)?;
        let (original, copy) = (Checksum::of_large_objects(source)?, Checksum::of_large_objects(target)?);
        if original.rows + copy.rows > 0 {
            comparison.checksums.push(("large objects".to_owned(), original, Some(copy)));
        }
        Ok(comparison)
    }

    pub(super) fn agrees(&self) -> bool {
        self.checksums.iter().all(|(_, original, copy)| Some(*original) == *copy)
    }

    /// Prints the comparison and fails, if any table differs.
    pub(super) fn require_agreement(&self, format: Format) -> Result {
        if self.agrees() { Ok(()) } else { self.report(format) }
    }

    /// Prints the comparison, and fails if any table differs.
    pub(super) fn report(&self, format: Format) -> Result {
        let mut rows = Rows::new(&["table", "postgres_rows", "trandb_rows", "checksum"]);
        for (name, original, copy) in &self.checksums {
            let verdict = copy.map_or("missing", |copy| if copy == *original { "equal" } else { "differs" });
            rows.push(vec![
                name.as_str().into(),
                original.rows.into(),
                copy.map(|copy| copy.rows).into(),
                verdict.into(),
            ]);
        }
        let printed = rows.print(format, &mut std::io::stdout().lock());
        for row in &self.differing_rows {
            eprintln!("trandb: {row}");
        }
        if self.agrees() { Ok(printed?) } else { Err(Failure::new(FAILED, "the checksums differ")) }
    }
}

pub(super) fn verify(migration: &Migration<'_>) -> Result {
    let (mut source, mut target) = (migration.source.connect()?, migration.target()?);
    source.begin_snapshot()?;
    target.begin_snapshot()?;
    let tables = tables::list('r', &mut source, &mut target)?;
    Comparison::of_all(&tables, &mut source, &mut target)?.report(migration.global.output)
}
