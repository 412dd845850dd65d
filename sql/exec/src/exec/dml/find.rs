//! Finds and locks the rows of `UPDATE` and `DELETE`.

use super::lock_ahead::lock_by_key;
use super::member::{Member, locate};
use super::part::Part;
use super::recheck::{is_touched, lock_newest, recheck_target};
use super::writer::Locked;
use crate::exec::{Exec, Outer};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql_catalog::store::LockMode;
use trandb_sql_catalog::stored::StoredRow;
use trandb_sql_expr::plan::{Expr, LockWait, Plan, TargetKind};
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
    /// Its further matches in the join. One of them is used if the first fails its recheck.
    alternatives: Vec<Row>,
    /// Its newest version, once it is locked.
    newest: Option<StoredRow>,
}

/// The rows to change, each once.
pub(super) struct ToChange {
    /// None for a view.
    lock: Option<LockMode>,
    found: std::vec::IntoIter<Candidate>,
    locked: std::vec::IntoIter<Candidate>,
    /// See [`Locked::rewrites`].
    rewrites: u64,
}

impl ToChange {
    pub(super) async fn find(
        plan: &Plan,
        mode: LockMode,
        part: &mut Part<'_>,
        exec: &mut Exec<'_>,
    ) -> Result<Self> {
        let lock = (part.change.target != TargetKind::View).then_some(mode);
        let (mut found, mut locked, rewrites) = (Vec::new(), Vec::new(), exec.nested_rewrites());
        if let Plan::Scan(scan) = plan
            && part.change.target == TargetKind::Table
            && part.is_whole_statement
            && let Some(row) =
                lock_by_key(scan, mode, !part.change.exprs().into_iter().any(Expr::needs_database), exec)
                    .await?
        {
            locked.extend(row.map(|(found, newest)| Candidate {
                member: part.writer.members.root.clone(),
                key: newest.key.clone(),
                found,
                alternatives: Vec::new(),
                newest: Some(newest),
            }));
        } else {
            found = Box::pin(candidates(plan, part, exec)).await?;
        }
        Ok(Self { lock, found: found.into_iter(), locked: locked.into_iter(), rewrites })
    }

    /// Returns the next row that still meets the condition once it is locked, and the row of the plan for it.
    pub(super) async fn next(
        &mut self,
        condition: Option<&Expr>,
        exec: &mut Exec<'_>,
    ) -> Result<Option<(Row, Locked)>> {
        loop {
            let Some(Candidate { member, key, found, alternatives, newest }) = self.locked.next() else {
                if self.found.len() == 0 {
                    return Ok(None);
                }
                Box::pin(self.lock_batch(exec)).await?;
                continue;
            };
            let (table, rewrites) = (member.table(), self.rewrites);
            if self.lock.is_none() {
                let row = StoredRow::with_key(key, found[..table.columns.len()].to_vec());
                return Ok(Some((found, Locked { member, row, rewrites })));
            }

            let Some(row) = newest.filter(|row| !is_touched(table, &row.key, exec)) else { continue };
            for mut found in std::iter::once(found).chain(alternatives) {
                if recheck_target(&member.layout, &mut found, &row, condition, exec).await? != Some(false) {
                    return Ok(Some((found, Locked { member, row, rewrites })));
                }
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
                let newest = lock_newest(&rows[0].member.layout, &seen, (mode, LockWait::Wait), exec).await?;
                rows.into_iter()
                    .zip(newest.into_iter().flatten())
                    .for_each(|(row, newest)| row.newest = newest);
            }
        }
        (self.locked, self.rewrites) = (batch.into_iter(), exec.nested_rewrites());
        Ok(())
    }
}

/// Runs the plan on the statement's snapshot.
async fn candidates(plan: &Plan, part: &mut Part<'_>, exec: &mut Exec<'_>) -> Result<Vec<Candidate>> {
    let (change, mut all, mut places) = (part.change, Vec::<Candidate>::new(), BTreeMap::new());
    for found in exec.collect(plan, &Outer::default()).await? {
        let (table, key) = locate(&change.table, change.target, &found, &exec.environment.catalog)?;
        let place = *places.entry((table.id, key.clone())).or_insert(all.len());
        if place < all.len() && change.target != TargetKind::View {
            all[place].alternatives.push(found);
            continue;
        }
        let member = part.writer.members.get(table, exec.environment)?;
        all.push(Candidate { member, key, found, alternatives: Vec::new(), newest: None });
    }
    Ok(all)
}
