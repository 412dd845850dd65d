//! Searches that use the catalog's [indexes](super::indexes), so that their cost follows their result. They return only objects of the
//! current database, the oldest first unless stated otherwise.

use super::indexes::{Link, Mark, long_names};
use super::{Catalog, ForeignKey, Index, OBJECT_ID_END, Object, ObjectId, PUBLIC, Sequence, Table};
use std::collections::BTreeSet;
use std::sync::Arc;

impl Catalog {
    /// The object with this OID, if [`Self::objects`] has it.
    pub fn own_object(&self, id: ObjectId) -> Option<&Object> {
        self.object(id).filter(|object| object.schema() != 0 && self.is_own(object.schema()))
    }

    pub(super) fn linked(&self, link: Link) -> impl Iterator<Item = &Object> {
        self.indexes.linked(link).filter_map(|id| self.own_object(id))
    }

    /// The objects in a schema, with the schema's own record.
    pub fn in_schema(&self, schema: ObjectId) -> impl Iterator<Item = &Object> {
        self.linked(Link::InSchema(schema))
    }

    /// The permanent tables, schema by schema. Unlike [`Self::tables`], it finds the first ones without passing those of other databases.
    pub fn permanent_tables(&self) -> impl Iterator<Item = &Arc<Table>> {
        let recorded = self.own_schemas().map(|schema| schema.id).filter(|id| *id != PUBLIC);
        let schemas = self.database.is_none().then_some(PUBLIC).into_iter().chain(recorded);
        schemas.flat_map(|schema| self.linked(Link::TableInSchema(schema))).filter_map(Object::as_table)
    }

    pub fn marked(&self, mark: Mark) -> impl Iterator<Item = &Object> {
        self.linked(Link::Marked(mark))
    }

    pub fn marked_tables(&self, mark: Mark) -> impl Iterator<Item = &Arc<Table>> {
        self.marked(mark).filter_map(Object::as_table)
    }

    /// Like [`Self::marked`], for all databases.
    pub fn marked_records(&self, mark: Mark) -> impl Iterator<Item = &Object> {
        self.indexes.linked(Link::Marked(mark)).filter_map(|id| self.object(id))
    }

    /// The objects that have this name, or an index, constraint, trigger or multirange type of this name; in one schema, or schema by schema.
    pub fn with_name(&self, name: &str, schema: Option<ObjectId>) -> Vec<&Object> {
        let from =
            self.indexes.names.seek(|(known, place, _)| (&**known, *place) < (name, schema.unwrap_or(0)));
        let found =
            from.take_while(|(known, place, _)| &**known == name && schema.is_none_or(|id| id == *place));
        found.filter_map(|(.., id)| self.own_object(*id)).collect()
    }

    /// The objects that have or contain a name with this prefix, by name. An object may be repeated.
    pub fn with_name_prefix(&self, prefix: &str) -> Vec<&Object> {
        let from = self.indexes.names.seek(|(known, ..)| &**known < prefix);
        from.take_while(|(known, ..)| known.starts_with(prefix))
            .filter_map(|(.., id)| self.own_object(*id))
            .collect()
    }

    /// An index and its table.
    pub fn index_named(&self, schema: ObjectId, name: &str) -> Option<(&Arc<Table>, &Index)> {
        let mut tables = self.with_name(name, Some(schema)).into_iter().filter_map(Object::as_table);
        tables.find_map(|table| {
            table.all_indexes().find(|index| index.name == name).map(|index| (table, index))
        })
    }

    /// The names in all databases that are too long for an identifier.
    pub fn long_names(&self) -> BTreeSet<&str> {
        self.marked_records(Mark::LongName).flat_map(long_names).collect()
    }

    /// The object with the index, constraint, trigger or policy of this OID, or the composite type that has it in `pg_class`.
    pub fn owner_of_part(&self, part: ObjectId) -> Option<&Object> {
        self.linked(Link::HasPart(part % OBJECT_ID_END)).next()
    }

    /// The object whose record defines an OID: the object itself, or one of its parts or types.
    pub fn definer_of(&self, oid: u32) -> Option<&Object> {
        let id = self.type_definer(oid).unwrap_or(oid) % OBJECT_ID_END;
        self.own_object(id).or_else(|| self.owner_of_part(id))
    }

    /// Foreign keys of other tables, or of the same one, that refer to a table.
    pub fn references_to(&self, table: ObjectId) -> Vec<(Arc<Table>, ForeignKey)> {
        let tables = self.linked(Link::References(table)).filter_map(Object::as_table);
        let all = tables.flat_map(|from| from.foreign_keys.iter().map(move |key| (from, key)));
        all.filter(|(_, key)| key.to == table).map(|(from, key)| (from.clone(), key.clone())).collect()
    }

    /// Whether a foreign key refers to a table.
    pub fn is_referenced(&self, table: ObjectId) -> bool {
        self.linked(Link::References(table)).next().is_some()
    }

    /// The sequences that a table's columns own.
    pub fn sequences_of(&self, table: ObjectId) -> impl Iterator<Item = &Arc<Sequence>> {
        self.linked(Link::OwnedBy(table)).filter_map(|object| self.sequence(object.id()))
    }

    /// The objects whose definitions, triggers, columns or parameters refer to an object or to its types. It need not exist any more.
    pub fn users_of(&self, object: &Object) -> Vec<&Object> {
        let ids = object.defined_types().into_iter().chain([object.id()]);
        self.linked_to_any(ids.flat_map(|id| [Link::Uses(id), Link::HasType(id)]))
    }

    /// An object's [`Self::users_of`], children and sequences, and the tables with foreign keys to it.
    pub fn referrers_of(&self, object: &Object) -> Vec<&Object> {
        let id = object.id();
        let mut all = self.linked_to_any([Link::References(id), Link::OwnedBy(id)].into_iter());
        all.extend(self.users_of(object));
        all.extend(self.child_ids(id).filter_map(|child| self.own_object(child)));
        all.sort_by_key(|object| object.id());
        all.dedup_by_key(|object| object.id());
        all
    }

    fn linked_to_any(&self, links: impl Iterator<Item = Link>) -> Vec<&Object> {
        let ids: BTreeSet<ObjectId> = links.flat_map(|link| self.indexes.linked(link)).collect();
        ids.into_iter().filter_map(|id| self.own_object(id)).collect()
    }

    /// The OIDs of the records that may differ from those of another version. The cost follows their number if both versions descend from one
    /// catalog in memory; otherwise all records are returned.
    pub fn changed_ids(&self, other: &Self) -> Vec<ObjectId> {
        self.objects.changed_keys(&other.objects, Object::is_same_record).into_iter().copied().collect()
    }

    /// This catalog's objects among those of [`Self::changed_ids`].
    pub fn changed_objects(&self, other: &Self) -> Vec<&Object> {
        self.changed_ids(other).into_iter().filter_map(|id| self.own_object(id)).collect()
    }

    /// The permanent tables among these.
    pub fn changed_tables(&self, other: &Self) -> Vec<&Arc<Table>> {
        let permanent = self.changed_objects(other).into_iter().filter(|object| !object.is_temporary());
        permanent.filter_map(Object::as_table).collect()
    }
}
