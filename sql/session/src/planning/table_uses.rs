//! Finds the weak table locks that a statement needs.

use super::Planned;
use std::collections::BTreeMap;
use trandb_sql_catalog::definitions::{Catalog, ForeignKey, Object, ObjectId, Table, TriggerTiming};
use trandb_sql_expr::plan::{Assignments, Change, ChangeKind, Expr, Kind, Plan, SubplanKind};
use trandb_sql_types::parse::ast::LockMode;
use trandb_sql_types::value::Value;

/// Permanent relations, each with its mode. In a mode above `ACCESS SHARE`, a partitioned table stands for its partitions.
pub(crate) type Uses = Vec<(ObjectId, LockMode)>;

/// The foreign keys that a change checks or follows.
enum Affected<'a> {
    None,
    By(&'a Assignments),
    All,
}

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

        // A trigger can assign any column, and a generated one follows others. The columns of a descendant have other numbers.
        let assigns = |member: &Table, assignments: &Assignments, columns: &[u32]| {
            let mut places = assignments.iter().flat_map(|(places, _)| places);
            member.id != table.id
                || member.triggers.iter().any(|trigger| trigger.timing == TriggerTiming::Before)
                || columns
                    .iter()
                    .any(|id| member.column(*id).is_some_and(|column| column.generated.is_some()))
                || places
                    .any(|place| table.columns.get(*place).is_some_and(|column| columns.contains(&column.id)))
        };
        for member in self.catalog.descendants(table.id) {
            // A key of the whole partitioned table is judged at its root.
            let is_own = |key: &ForeignKey| member.id == table.id || key.parent.is_none();
            let is_target = |key: &ForeignKey| member.id == table.id || key.to == member.id;
            let (parents, children) = match &change.kind {
                ChangeKind::Insert { conflict, .. } => (
                    Affected::All,
                    conflict.as_ref().and_then(|it| it.update.as_ref()).map_or(Affected::None, Affected::By),
                ),
                ChangeKind::Update { assignments, .. } => {
                    (Affected::By(assignments), Affected::By(assignments))
                }
                ChangeKind::Delete { .. } => (Affected::None, Affected::All),
                ChangeKind::Merge { .. } => (Affected::All, Affected::All),
            };
            let affects = |keys: &Affected, columns: &[u32]| match keys {
                Affected::By(assignments) => assigns(member, assignments, columns),
                other => matches!(other, Affected::All),
            };
            self.parents(member, &|key| is_own(key) && affects(&parents, &key.columns));
            self.children(member, &|key| is_target(key) && affects(&children, &key.to_columns));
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
                pending.extend(
                    self.catalog.descendants(from.id).into_iter().flat_map(|member| references(member)),
                );
            }
        }
        modes.into_iter().for_each(|(table, mode)| self.add(table, mode));
    }
}
