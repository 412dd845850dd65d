//! Finds the columns that an `UPDATE` needs.

use super::{Change, ChangeKind, Expr, Plan, TargetKind};
use trandb_sql_catalog::row_patch::RowPatch;
use trandb_sql_types::data_types::Type;

/// Whether the executor sees that an unchanged value of this type is the same. Otherwise it compares whole keys.
fn is_compared_exactly(ty: Type) -> bool {
    ty.is_integer()
        || matches!(
            ty,
            Type::Bool | Type::Text | Type::Varchar | Type::Uuid | Type::Timestamp | Type::Timestamptz
        )
}

impl Change {
    /// None if it changes the primary key, or if a trigger, a function or another table may need the whole row.
    pub(super) fn derive_patch(&self) -> Option<RowPatch> {
        let ChangeKind::Update { found: Plan::Scan(scan), .. } = &self.kind else { return None };
        let (table, rules) = (&*self.table, &*self.rules);
        let mut exprs = self.exprs();
        exprs.extend(&scan.filter);
        exprs.extend(rules.generated.iter().map(|(_, expr)| expr));
        exprs.extend(rules.checks.iter().map(|(_, expr)| expr));
        let is_plain = self.target == TargetKind::Table
            && scan.table.id == table.id
            && scan.width() == table.columns.len() + 1
            && table.triggers.is_empty()
            && table.hypertable.is_none()
            && table.time_dimension().is_none()
            && rules.partition.is_none()
            && !exprs.iter().copied().any(Expr::needs_database);
        if !is_plain {
            return None;
        }

        let mut is_changed = vec![false; table.columns.len()];
        let generated = rules.generated.iter().map(|(place, _)| *place);
        self.updated_places().into_iter().chain(generated).for_each(|place| is_changed[place] = true);
        if table.key_places().any(|place| is_changed[place]) {
            return None;
        }
        // A default for older rows is decoded in any case.
        let columns = table.columns.iter().zip(&is_changed);
        let mut is_read =
            Vec::from_iter(columns.map(|(column, is_changed)| *is_changed || column.missing.is_some()));
        table.key_places().for_each(|place| is_read[place] = true);
        for expr in exprs {
            expr.columns(0, &mut |place| {
                is_read.get_mut(place).into_iter().for_each(|is_read| *is_read = true)
            });
        }

        // An index or a foreign key needs all of its columns once one of them may look changed.
        let indexes = table.indexes.iter().map(|index| Vec::from_iter(index.needs()));
        let keys = indexes.chain(table.foreign_keys.iter().map(|key| key.columns.clone()));
        let mut groups: Vec<Vec<usize>> =
            keys.map(|ids| ids.into_iter().filter_map(|id| table.place(id)).collect()).collect();
        let may_differ = |is_read: &[bool], place: usize| {
            is_changed[place] || is_read[place] && !is_compared_exactly(table.columns[place].ty())
        };
        while let Some(position) =
            groups.iter().position(|group| group.iter().any(|place| may_differ(&is_read, *place)))
        {
            groups.swap_remove(position).into_iter().for_each(|place| is_read[place] = true);
        }
        RowPatch::new(table, &is_read, &is_changed).ok()
    }
}
