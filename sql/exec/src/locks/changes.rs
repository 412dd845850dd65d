//! Compares two catalogs to find the table locks that a schema change needs, and the statements that it outdates.
//!
//! A transaction uses the same comparison to detect a change that has committed without waiting for it.

use std::collections::{BTreeMap, BTreeSet};
use trandb_sql_catalog::definitions::{
    AccessRecord, Catalog, Dependent, Excluded, OBJECT_ID_END, Object, ObjectId, Table,
};
use trandb_sql_records::encode_object;
use trandb_sql_types::parse::ast::LockMode::{
    self, AccessExclusive, AccessShare, Share, ShareRowExclusive, ShareUpdateExclusive,
};

/// A table, and the partitioned tables through which its rows can be written or locked.
pub fn with_roots(table: ObjectId, catalog: &Catalog) -> Vec<ObjectId> {
    let partition = catalog.table(table).filter(|table| table.is_partition());
    let roots = partition.map(|table| catalog.ancestors(table)).unwrap_or_default();
    std::iter::once(table).chain(roots.into_iter().map(|root| root.id)).collect()
}

/// PostgreSQL's lock mode for a change of a table's record. The change is taken back step by step, from its weakest parts on.
fn mode_of_change(old: &Table, new: &Table) -> Option<LockMode> {
    let (mut old, mut rest) = (old.clone(), new.clone());
    for table in [&mut old, &mut rest] {
        table.discard_hidden();
        table.forget_automatic_indexes(|_| true);
        table.remove_indexes(|index| index.is_building);
        table.columns.retain(|column| !column.is_dropped);
        (table.statistics, table.dependencies, table.collation_version) = Default::default();
        (table.generation, table.is_ingested) = (0, false);
    }
    if rest == old {
        return None;
    }

    for table in [&mut old, &mut rest] {
        (table.comments, table.options, table.statistics_objects) = Default::default();
        (table.clustered_on, table.jobs, table.publications, table.storage_origin) = Default::default();
        table
            .columns
            .iter_mut()
            .for_each(|column| (column.statistics_target, column.options) = Default::default());
        table
            .indexes_mut()
            .for_each(|index| (index.name, index.parent, index.options.parameters) = Default::default());
        table.checks.iter_mut().for_each(|check| check.is_not_valid = false);
        table.foreign_keys.iter_mut().for_each(|key| key.is_not_valid = false);
    }
    if rest == old {
        return Some(ShareUpdateExclusive);
    }

    rest.indexes.retain(|index| index.is_constraint || old.indexes.iter().any(|known| known.id == index.id));
    rest.columns.retain(|column| !column.is_computed() || old.column(column.id).is_some());
    if rest == old {
        return Some(Share);
    }

    rest.foreign_keys.retain(|key| old.foreign_keys.iter().any(|known| known.id == key.id));
    rest.disabled_foreign_keys.clone_from(&old.disabled_foreign_keys);
    if rest.triggers.len() >= old.triggers.len() {
        rest.triggers.clone_from(&old.triggers);
    }
    Some(if rest == old { ShareRowExclusive } else { AccessExclusive })
}

/// The objects, and all that they need.
fn with_requirements(objects: impl Iterator<Item = ObjectId>, catalog: &Catalog) -> BTreeSet<ObjectId> {
    let (mut all, mut pending) = (BTreeSet::new(), Vec::from_iter(objects));
    while let Some(id) = pending.pop() {
        if all.insert(id) {
            pending.extend(catalog.object(id).map(|object| catalog.requirements(object)).unwrap_or_default());
        }
    }
    all
}

/// See the [module](self).
pub struct Changes<'a> {
    before: &'a Catalog,
    /// The locks that the changes need on existing relations.
    pub modes: BTreeMap<ObjectId, LockMode>,
    /// The tables that have gained a descendant.
    pub grown: BTreeSet<ObjectId>,
    /// The types, functions and schemas that have changed, and the objects whose privileges have. No lock covers these.
    pub redefined: BTreeSet<ObjectId>,
}

impl<'a> Changes<'a> {
    /// The changes of these records.
    pub fn of(before: &'a Catalog, after: &Catalog, changed: impl IntoIterator<Item = ObjectId>) -> Self {
        let mut all =
            Self { before, modes: BTreeMap::new(), grown: BTreeSet::new(), redefined: BTreeSet::new() };
        for id in changed {
            match (before.object(id), after.object(id)) {
                (old, new) if old.or(new).is_none_or(Object::is_temporary) => {}
                (old @ Some(Object::Table(_)), new) | (old, new @ Some(Object::Table(_))) => {
                    let [old, new] =
                        [old, new].map(|table| table.and_then(Object::as_table).map(|table| &**table));
                    all.add_table(id, old, new, after);
                }
                (Some(Object::View(_) | Object::Sequence(_)), None) => all.require(id, AccessExclusive),
                (Some(Object::View(old)), Some(Object::View(new))) if old != new => {
                    all.require(id, AccessExclusive)
                }
                (Some(Object::Sequence(old)), Some(Object::Sequence(new))) if old != new => {
                    all.require(id, ShareRowExclusive)
                }
                // `==` does not compare the labels of a type.
                (Some(old @ (Object::Type(_) | Object::Function(_) | Object::Schema(_))), Some(new))
                    if encode_object(old).ok() != encode_object(new).ok() =>
                {
                    all.redefined.insert(id);
                }
                _ => all.add_access(id, after),
            }
        }
        all
    }

    /// All changes up to a later committed catalog, as the database of `before` sees them.
    pub fn between(before: &'a Catalog, after: &Catalog) -> Self {
        Self::of(before, &after.of_database(before.database.clone()), before.changed_ids(after))
    }

    fn require(&mut self, id: ObjectId, mode: LockMode) {
        if self.before.object(id).is_some() {
            self.modes.entry(id).and_modify(|known| *known = mode.max(*known)).or_insert(mode);
        }
    }

    fn add_table(&mut self, id: ObjectId, old: Option<&Table>, new: Option<&Table>, after: &Catalog) {
        match (old, new) {
            _ if old == new => return,
            (Some(old), Some(new)) => {
                mode_of_change(old, new).into_iter().for_each(|mode| self.require(id, mode))
            }
            _ => self.require(id, AccessExclusive),
        }
        if !after.publications().is_empty() {
            self.add_published(after.descendants(id).into_iter().map(|table| table.id), after);
        }

        for (one, other, is_added) in [(new, old, true), (old, new, false)] {
            let Some(one) = one else { continue };
            let is_shared = |id: ObjectId| {
                other.is_some_and(|other| {
                    !other.hides(id) && other.foreign_keys.iter().any(|key| key.id == id)
                })
            };
            for key in one.foreign_keys.iter().filter(|key| !one.hides(key.id) && !is_shared(key.id)) {
                for table in self.before.descendants(key.to) {
                    self.require(table.id, if is_added { ShareRowExclusive } else { AccessExclusive });
                }
            }
            if let Some(aggregate) = one.continuous.as_ref()
                && other
                    .and_then(|other| other.continuous.as_ref())
                    .is_none_or(|same| same.log != aggregate.log)
            {
                self.require(aggregate.source, ShareRowExclusive);
            }

            let is_attached = is_added && other.is_some();
            for &parent in
                one.parents.iter().filter(|id| other.is_none_or(|other| !other.parents.contains(id)))
            {
                let is_exclusive = one.is_partition() && !is_attached;
                self.require(parent, if is_exclusive { AccessExclusive } else { ShareUpdateExclusive });
                if let Some(parent) = self.before.table(parent).filter(|_| is_added) {
                    self.grown.extend(
                        self.before.ancestors(parent).into_iter().chain([parent]).map(|table| table.id),
                    );
                }
            }
        }
    }

    /// A table's open writers must end before its changes are logged.
    fn add_published(&mut self, tables: impl Iterator<Item = ObjectId>, after: &Catalog) {
        let before = self.before;
        for id in tables {
            if let Some((old, new)) = before.table(id).zip(after.table(id))
                && after.logs_changes(new)
                && !before.logs_changes(old)
            {
                self.require(id, ShareRowExclusive);
            }
        }
    }

    fn add_access(&mut self, id: ObjectId, after: &Catalog) {
        let subject = id % OBJECT_ID_END;
        if id == AccessRecord::id_for_database(after.own_database_key()) && !after.publications().is_empty() {
            self.add_published(after.permanent_tables().map(|table| table.id), after);
        }
        // No writer may go on computing stored values by the old meaning of a function.
        if id == AccessRecord::id_for_database(after.own_database_key())
            && self.before.awaits_corrections()
            && !after.awaits_corrections()
        {
            self.before.tables_to_correct().into_iter().for_each(|id| self.require(id, ShareRowExclusive));
        }
        if id == AccessRecord::id_for_object(subject)
            && self.before.object(subject).and(after.object(subject)).is_some()
        {
            let [old, new] = [self.before, after]
                .map(|catalog| catalog.stored_access(subject).map(|it| (it.owner, &it.acl, &it.columns)));
            self.redefined.extend((old != new).then_some(subject));
        }
    }

    /// Also counts the hidden steps of online changes, and those of automatic indexes, as locks against writers.
    pub(super) fn add_hidden_steps(&mut self, after: &Catalog) {
        for id in self.before.changed_ids(after) {
            if let Some((old, new)) = self.before.table(id).zip(after.table(id))
                && !old.writes_as(new)
            {
                let added = new.foreign_keys.iter().filter(|key| !old.foreign_keys.contains(key));
                let referenced = added.flat_map(|key| after.descendants(key.to)).map(|table| table.id);
                referenced.chain([id]).for_each(|table| self.require(table, Share));
            }
        }
    }

    /// The relations whose weak locks the changes conflict with, each with the weakest such mode.
    pub(super) fn conflicts(&self) -> impl Iterator<Item = (ObjectId, LockMode)> {
        let excluded = self.modes.iter().filter_map(|(id, mode)| Some((*id, Excluded::by(*mode)?)));
        excluded
            .flat_map(|(id, excluded)| excluded_uses(id, excluded, self.before))
            .map(|(id, excluded)| (id, excluded.weakest()))
    }

    /// An object whose earlier definition does not fit the later rows, among those that a statement names and those that they need.
    /// If the statement has only locked such rows, it keeps its privileges, functions and partitions, as in PostgreSQL.
    pub fn outdated(&self, named: &[ObjectId], is_snapshot: bool) -> Option<ObjectId> {
        let before = self.before;
        let is_changed = |id: &ObjectId| {
            self.modes.get(id).and_then(|mode| Excluded::by(*mode)).map(Excluded::weakest)
                == Some(AccessShare)
                || is_snapshot && self.grown.contains(id)
        };
        let routines =
            named.iter().filter_map(|id| before.object(*id)).filter(|it| matches!(it, Object::Function(_)));
        let row_types = routines.flat_map(|routine| before.requirements(routine));
        let relation = named.iter().copied().chain(row_types).find(is_changed);
        if relation.is_some() || self.redefined.is_empty() {
            return relation;
        }

        let dependencies = named.iter().filter_map(|id| before.object(*id)?.dependencies()).flatten();
        let of_policies = dependencies.filter(|it| matches!(it.dependent, Dependent::Policy(_)));
        let in_policies = with_requirements(of_policies.map(|it| it.object), before);
        let needed = with_requirements(named.iter().copied(), before);
        self.redefined.intersection(&needed).copied().find(|id| match before.object(*id) {
            Some(Object::Type(_)) => true,
            Some(Object::Function(_)) if in_policies.contains(id) => true,
            _ => is_snapshot,
        })
    }
}

/// The weak locks that a strong lock on a relation conflicts with. Queries lock the partitions that they read, and other statements the root.
pub fn excluded_uses(
    relation: ObjectId,
    excluded: Excluded,
    catalog: &Catalog,
) -> impl Iterator<Item = (ObjectId, Excluded)> + use<> {
    let in_root = excluded.min(Excluded::RowLockers);
    with_roots(relation, catalog)
        .into_iter()
        .map(move |id| (id, if id == relation { excluded } else { in_root }))
}
