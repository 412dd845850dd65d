//! Joins whose right rows do not fit in memory.
//!
//! Both sides spill to disk, partitioned by the hash of the join keys, and each partition is joined separately. Without keys there is only
//! one. If a partition's right rows still do not fit, they are joined in chunks, and its left rows are read again for each.

use super::{JoinState, Left, Part};
use crate::operators::spill::SpilledRows;
use crate::operators::{Exec, Operator};
use trandb_sql_types::error::Result;
use trandb_sql_types::hashing::hash;
use trandb_sql_types::value::{Row, Value, weight};

/// The number of spill partitions.
const PARTS: usize = 32;

impl<'p> JoinState<'p> {
    /// Spills both sides to disk, so that rows which can match are in the same partition.
    pub(super) async fn split(
        &mut self,
        rights: Vec<Row>,
        mut rest: Operator<'p>,
        exec: &mut Exec<'_>,
    ) -> Result<()> {
        self.parts.resize_with(PARTS, Default::default);
        let mut next = Some(rights);
        while let Some(rows) = next {
            for row in rows {
                let part = self.part_of(&row, true, exec)?;
                self.parts[part].right.push(&row, exec).await?;
            }
            next = rest.next(exec).await?;
        }
        let mut left = std::mem::replace(&mut self.left, Left::Disk(SpilledRows::default()));
        let mut next = Some(self.lefts.by_ref().collect::<Vec<_>>());
        while let Some(rows) = next {
            for row in rows {
                let part = self.part_of(&row, false, exec)?;
                self.parts[part].left.push(&row, exec).await?;
            }
            next = left.next(exec).await?;
        }
        for part in &mut self.parts {
            part.left.close(exec).await?;
            part.right.close(exec).await?;
        }
        Ok(())
    }

    fn part_of(&self, row: &[Value], is_right: bool, exec: &Exec<'_>) -> Result<usize> {
        let key = |(left, right)| exec.value(if is_right { right } else { left }, row, &self.outer);
        let keys = self.join.keys.iter().map(|(left, right)| key((left, right))).collect::<Result<Row>>()?;
        // The lowest bits are left for the hash table of each partition.
        Ok((hash(&keys) >> 32) as usize % PARTS)
    }

    /// Advances to the next right rows of the current partition, or else to the next partition.
    pub(super) async fn next_part(&mut self, exec: &mut Exec<'_>) -> Result<bool> {
        let Some(mut part) = self.parts.pop() else { return Ok(false) };
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while let Some(more) = part.right.next(exec).await? {
            let added = weight(&more);
            exec.charge(added)?;
            bytes += added;
            rows.extend(more);
            if !exec.fits_in_memory(added) {
                break;
            }
        }
        self.right = Some(self.indexed(rows, bytes, exec)?);
        if !part.has_begun {
            exec.release(self.had_pair.len());
            self.had_pair.clear();
        }
        self.count = 0;
        self.left = Left::Disk(part.left.clone());
        self.rereads_left = !part.right.is_empty();
        if self.rereads_left {
            self.parts.push(Part { has_begun: true, ..part });
        }
        Ok(true)
    }
}
