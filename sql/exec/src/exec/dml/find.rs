//! Finds and locks the rows of `UPDATE` and `DELETE`.

use super::lock::recheck_row;
use super::member::{Member, Members, locate};
use super::writer::Locked;
use crate::exec::{Exec, Outer, key_of, table_access};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use trandb_sql_catalog::store::{Lock, LockMode};
use trandb_sql_catalog::stored::{StoredRow, read_row};
use trandb_sql_expr::plan::{Expr, LockWait, Plan, Scan, TargetKind};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Row;

/// Rows that are locked together.
const LOCKED_AT_ONCE: usize = 4096;

/// A row that the statement's snapshot shows.
struct Candidate {
    member: Arc<Member>,
    key: Bytes,
    /// The target's row, followed by those that it was joined with.
    found: Row,
    /// The stored row, once it is locked.
    value: Option<Bytes>,
}

/// The rows to change, each once.
pub(super) struct ToChange {
    /// None for a view.
    lock: Option<LockMode>,
    found: std::vec::IntoIter<Candidate>,
    locked: std::vec::IntoIter<Candidate>,
    /// The row of a lookup by primary key, which needs no recheck.
    only: Option<Locked>,
    /// See [`Locked::rewrites`].
    rewrites: u64,
}

impl ToChange {
    pub(super) async fn find(
        plan: &Plan,
        mode: LockMode,
        members: &mut Members,
        exec: &mut Exec<'_>,
    ) -> Result<Self> {
        let (root, lock) = (members.root.clone(), (members.kind != TargetKind::View).then_some(mode));
        let (mut found, mut only, rewrites) = (Vec::new(), None, exec.nested_rewrites());
        match plan {
            Plan::Scan(scan)
                if members.kind == TargetKind::Table
                    && scan.reads_one_key()
                    && !exec.store.has_single_snapshot() =>
            {
                only = lock_one(scan, mode, exec).await?.map(|row| Locked { member: root, row, rewrites });
            }
            _ => {
                let mut seen = BTreeSet::new();
                for row in exec.collect(plan, &Outer::default()).await? {
                    let (table, key) = locate(root.table(), members.kind, &row, &exec.environment.catalog)?;
                    if lock.is_none() || seen.insert((table.id, key.clone())) {
                        found.push(Candidate {
                            member: members.get(table, exec.environment)?,
                            key,
                            found: row,
                            value: None,
                        });
                    }
                }
            }
        }
        Ok(Self { lock, found: found.into_iter(), locked: Vec::new().into_iter(), only, rewrites })
    }

    /// Returns the next row that still meets the condition once it is locked, and the row of the plan for it.
    pub(super) async fn next(
        &mut self,
        condition: Option<&Expr>,
        exec: &mut Exec<'_>,
    ) -> Result<Option<(Row, Locked)>> {
        if let Some(only) = self.only.take() {
            return Ok(Some((only.row.values.clone(), only)));
        }
        loop {
            let Some(Candidate { member, key, mut found, value }) = self.locked.next() else {
                if self.found.len() == 0 {
                    return Ok(None);
                }
                self.lock_batch(exec).await?;
                continue;
            };
            let row = match self.lock {
                None => Some(StoredRow {
                    key,
                    values: found[..member.table().columns.len()].to_vec(),
                    others: Vec::new(),
                }),
                Some(_) if exec.pending().has_touched(member.table(), &key) => None,
                Some(_) => recheck_row(&member.layout, &mut found, (key, value), condition, exec).await?,
            };
            if let Some(row) = row {
                return Ok(Some((found, Locked { member, row, rewrites: self.rewrites })));
            }
        }
    }

    async fn lock_batch(&mut self, exec: &mut Exec<'_>) -> Result<()> {
        let mut batch: Vec<Candidate> = self.found.by_ref().take(LOCKED_AT_ONCE).collect();
        if let Some(mode) = self.lock {
            let mut by_table: BTreeMap<_, Vec<&mut Candidate>> = BTreeMap::new();
            batch.iter_mut().for_each(|row| by_table.entry(row.member.table().id).or_default().push(row));
            for rows in by_table.into_values() {
                let seen: Vec<_> = rows.iter().map(|row| (&row.key, &row.found[..])).collect();
                let table = rows[0].member.table();
                let values =
                    table_access(table).lock_rows(table, &seen, (mode, LockWait::Wait), exec).await?;
                rows.into_iter().zip(values.into_iter().flatten()).for_each(|(row, value)| row.value = value);
            }
        }
        (self.locked, self.rewrites) = (batch.into_iter(), exec.nested_rewrites());
        Ok(())
    }
}

/// Finds and locks the only row that a scan can return, in one step.
async fn lock_one(scan: &Scan, mode: LockMode, exec: &mut Exec<'_>) -> Result<Option<StoredRow>> {
    let Some(key) = key_of(scan, &Outer::default(), exec).await? else { return Ok(None) };
    let Some(value) = exec.lock(&scan.table.rows.keyspace, &key, Lock::Present(mode)).await? else {
        return Ok(None);
    };
    let row = read_row(&scan.table, key, value)?;
    let fits = !exec.pending().has_touched(&scan.table, &row.key)
        && exec.is_met(scan.filter.as_ref(), &row.values).await?;
    Ok(fits.then_some(row))
}
