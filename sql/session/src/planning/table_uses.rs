//! Finds the weak table locks that a statement needs.

use super::Planned;
use std::collections::BTreeMap;
use trandb_sql_catalog::definitions::{Catalog, ForeignKey, Object, ObjectId, Table};
use trandb_sql_expr::plan::{Assignments, Change, ChangeKind, Expr, Kind, Plan, SubplanKind};
use trandb_sql_types::parse::ast::LockMode;
use trandb_sql_types::value::Value;

/// Permanent relations, each with its mode. In a mode above `ACCESS SHARE`, a partitioned table stands for its partitions.
pub(crate) type Uses = Vec<(ObjectId, LockMode)>;

pub(crate) struct UseCollector<'a> {
    catalog: &'a Catalog,
    modes: BTreeMap<ObjectId, LockMode>,
}

/// The statements of a function or trigger lock their own tables.
pub(crate) fn uses_of_plan(planned: &Planned, named: &[ObjectId], catalog: &Catalog) -> Uses {
    let mut needed = UseCollector::new(named, catalog);
    match planned {
        Planned::Query(query) => needed.plan(&query.plan),
        Planned::Change(change, _) => needed.change(change),
        Planned::Other => {}
    }
    needed.into_uses()
}

impl<'a> UseCollector<'a> {
    /// `named` are the objects that the statement names. Its plan lacks the views, and the tables that it need not read.
    pub(crate) fn new(named: &[ObjectId], catalog: &'a Catalog) -> Self {
        Self { catalog, modes: named.iter().map(|id| (*id, LockMode::AccessShare)).collect() }
    }

    pub(crate) fn into_uses(self) -> Uses {
        let is_shared = |id: &ObjectId| {
            let object = self.catalog.object(*id).filter(|object| !object.is_temporary());
            matches!(object, Some(Object::Table(_) | Object::View(_) | Object::Sequence(_)))
        };
        self.modes.iter().filter(|(id, _)| is_shared(id)).map(|(id, mode)| (*id, *mode)).collect()
    }

    fn add(&mut self, table: ObjectId, mode: LockMode) {
        self.modes.entry(table).and_modify(|known| *known = mode.max(*known)).or_insert(mode);
    }

    fn add_tree(&mut self, table: &Table, mode: LockMode) {
        if table.is_partitioned() && mode > LockMode::AccessShare {
            return self.add(table.id, mode);
        }
        self.catalog.descendants(table.id).into_iter().for_each(|table| self.add(table.id, mode));
    }

    pub(crate) fn plan(&mut self, plan: &Plan) {
        match plan {
            Plan::Change(change) => return self.change(change),
            Plan::Scan(scan) => self.add(scan.table.id, LockMode::AccessShare),
            Plan::Partitioned(scan) => self.add_tree(&scan.table, LockMode::AccessShare),
            Plan::Lock { tables, .. } => {
                tables.iter().for_each(|locked| self.add_tree(&locked.table, LockMode::RowShare))
            }
            _ => {}
        }
        let (exprs, inputs) = plan.parts();
        self.subqueries(exprs);
        inputs.into_iter().for_each(|(input, _)| self.plan(input));
    }

    fn subqueries(&mut self, exprs: Vec<&Expr>) {
        for expr in exprs {
            expr.any(&mut |part| {
                if let Kind::Subplan(subplan) = &part.kind
                    && let SubplanKind::Sequence { args, .. } = &subplan.what
                    && let Some(Kind::Const(Value::Int(sequence))) = args.first().map(|name| &name.kind)
                    && self.catalog.sequence(*sequence as ObjectId).is_some()
                {
                    self.add(*sequence as ObjectId, LockMode::RowExclusive);
                }
                part.subplan().into_iter().for_each(|plan| self.plan(plan));
                false
            });
        }
    }

    pub(crate) fn change(&mut self, change: &Change) {
        self.plan(change.source());
        self.subqueries(change.exprs());
        let table = &*change.table;
        self.add_tree(table, LockMode::RowExclusive);

        let assigns = |assignments: &Assignments, columns: &[u32]| {
            let mut places = assignments.iter().flat_map(|(places, _)| places);
            places.any(|place| table.columns.get(*place).is_some_and(|column| columns.contains(&column.id)))
        };
        match &change.kind {
            ChangeKind::Insert { conflict, .. } => {
                self.parents(table, &|_| true);
                if let Some(assignments) = conflict.as_ref().and_then(|conflict| conflict.update.as_ref()) {
                    self.children(table, &|key| assigns(assignments, &key.to_columns));
                }
            }
            ChangeKind::Update { assignments, .. } => {
                self.parents(table, &|key| assigns(assignments, &key.columns));
                self.children(table, &|key| assigns(assignments, &key.to_columns));
            }
            ChangeKind::Delete { .. } => self.children(table, &|_| true),
            ChangeKind::Merge { .. } => {
                self.parents(table, &|_| true);
                self.children(table, &|_| true);
            }
        }
    }

    /// The tables in which it locks referenced rows.
    fn parents(&mut self, table: &Table, is_checked: &dyn Fn(&ForeignKey) -> bool) {
        for key in table.foreign_keys.iter().filter(|key| is_checked(key)) {
            self.add(key.to, LockMode::RowShare);
        }
    }

    /// The tables in which it looks for referencing rows, or changes them.
    fn children(&mut self, table: &Table, is_affected: &dyn Fn(&ForeignKey) -> bool) {
        let references = |table: &Table| {
            let all = self.catalog.references_to(table.id).into_iter();
            all.chain(self.catalog.references_through_ancestors(table))
                .filter(|(_, key)| key.parent.is_none())
        };
        let (mut pending, mut modes) =
            (Vec::from_iter(references(table).filter(|(_, key)| is_affected(key))), BTreeMap::new());
        while let Some((from, key)) = pending.pop() {
            if !key.on_delete.changes() && !key.on_update.changes() {
                modes.entry(from.id).or_insert(LockMode::RowShare);
            } else if modes.insert(from.id, LockMode::RowExclusive) != Some(LockMode::RowExclusive) {
                pending.extend(references(&from));
            }
        }
        modes.into_iter().for_each(|(table, mode)| self.add(table, mode));
    }
}
