//! Passes the keys of one side of a join to the system tables on the other side, which then compute only the matching rows.
//!
//! The side that reads less of the catalog runs first, whichever the planner has chosen for the hash table.

use super::{JoinState, Left};
use crate::operators::spill::SpilledRows;
use crate::operators::system_scan::{Breadth, SystemScan};
use crate::operators::{Exec, Operator};
use trandb_sql_expr::plan::{Expr, JoinKind};
use trandb_sql_expr::pushdown::HashTable;
use trandb_sql_planner::optimize::catalog_column;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

/// The most left rows that are read ahead for their keys. With more, the right side is read as a whole.
const READ_AHEAD_MAX: usize = 4096;

impl<'p> JoinState<'p> {
    /// See [`Operator::system_scan`].
    pub(in crate::operators) fn system_scan(
        &mut self,
        column: usize,
    ) -> Option<(&mut SystemScan<'p>, usize)> {
        let kind = self.join.kind;
        match (column.checked_sub(self.join.left_width), &mut self.left) {
            _ if self.has_begun || self.has_method => None,
            (None, Left::Plan(left)) if !kind.preserves_right() => left.system_scan(column),
            (Some(column), _) if matches!(kind, JoinKind::Inner | JoinKind::Right) => {
                self.unread.as_mut()?.system_scan(column)
            }
            _ => None,
        }
    }

    pub(in crate::operators) fn breadth(&self) -> Breadth {
        let Left::Plan(left) = &self.left else { return Breadth::Unknown };
        let (left, right) = (left.breadth(), self.unread.as_ref().map_or(Breadth::All, Operator::breadth));
        // Joined with other tables, a schema stands for all of its objects.
        let [left, right] =
            [left, right].map(|side| if side == Breadth::Namespaces { Breadth::Schemas } else { side });
        match (self.join.kind.preserves_left(), self.join.kind.preserves_right()) {
            (false, false) => left.min(right),
            (true, false) => left,
            (false, true) => right,
            (true, true) => left.max(right),
        }
    }

    /// Restricts the left side to the keys of the right rows. The join must discard left rows without a match.
    pub(super) fn restrict_left(&mut self, rights: &HashTable) {
        let (Left::Plan(left), keys) = (&mut self.left, &self.join.keys) else { return };
        for (number, (key, _)) in keys.iter().enumerate() {
            if let Some((scan, column)) = catalog_column(key).and_then(|column| left.system_scan(column)) {
                let values: Vec<Value> =
                    rights.keys.iter().skip(number).step_by(keys.len()).cloned().collect();
                scan.restrict(column, &values);
            }
        }
    }

    /// Reads the left rows first if that saves work, and restricts the right side to their keys.
    pub(super) async fn restrict_right(
        &mut self,
        right: &mut Operator<'p>,
        exec: &mut Exec<'_>,
    ) -> Result<()> {
        let (join, mut keys) = (self.join, Vec::<(&Expr, usize)>::new());
        for (of_left, of_right) in &join.keys {
            if let Some(column) = catalog_column(of_right)
                && right.system_scan(column).is_some_and(|(scan, column)| scan.is_key(column))
            {
                keys.push((of_left, column));
            }
        }
        let Left::Plan(left) = &mut self.left else { return Ok(()) };
        if keys.is_empty() || join.lookup.is_some() || join.kind.preserves_right() || join.left.is_volatile()
        {
            return Ok(());
        }
        // The right rows of an outer join cannot restrict its left ones.
        let narrower = if join.kind.preserves_left() { Breadth::Objects } else { left.breadth() };
        if narrower >= right.breadth() {
            return Ok(());
        }

        let mut rows = Vec::new();
        while let Some(more) = left.next(exec).await? {
            rows.extend(more);
            if rows.len() > READ_AHEAD_MAX {
                self.lefts = rows.into_iter();
                return Ok(());
            }
        }
        for (key, column) in keys {
            let values =
                rows.iter().map(|row| exec.value(key, row, &self.outer)).collect::<Result<Vec<_>>>()?;
            if let Some((scan, column)) = right.system_scan(column) {
                scan.restrict(column, &values);
            }
        }
        (self.left, self.lefts) = (Left::Disk(SpilledRows::default()), rows.into_iter());
        Ok(())
    }
}
