//! User-defined types, and the row types of relations. Names and OIDs resolve only through a catalog, so types follow transactions like
//! all other objects.
//!
//! Records refer to types by OID. A [`Type`] is built from them on first use, and cached until the catalog changes.

mod domains;
mod record;
mod retained;
pub(super) mod standard;
mod uses;

pub use record::{Domain, DomainCheck, TypeKind, TypeReference, UserType};
pub use retained::RetainedTypes;

use super::indexes::Link;
use super::{Catalog, FIRST_ID, Mark, Name, Object, ObjectId, PG_CATALOG, Relation, SystemTable, Table};
use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use trandb_collections::SharedMap;
use trandb_sql_types::data_types::{Attribute, Modifier, RangeType, Type, TypeIdentity, TypeOwner};

/// The OID of a row type is that of its relation with this bit.
const ROW_TYPE: u32 = 1 << 30;

/// The OID of its array type has this bit as well.
const ROW_ARRAY: u32 = 1 << 29;

/// The OID of the row type of a table or view.
pub fn row_type_oid(relation: ObjectId) -> u32 {
    relation | ROW_TYPE
}

/// The indexes and the cache of a catalog's types.
#[derive(Debug, Default, Clone)]
pub(super) struct Types {
    /// The record that defines each OID.
    records: SharedMap<u32, ObjectId>,
    /// Keeps the definitions of each type and row type, by its OID.
    owners: SharedMap<u32, Arc<TypeOwner>>,
    cache: Arc<Mutex<Cache>>,
}

#[derive(Debug, Default)]
struct Cache {
    /// By the defining object. None while it is being built, which ends a cycle.
    types: BTreeMap<ObjectId, Option<Type>>,
    /// The bound condition of each check of a domain.
    checks: BTreeMap<ObjectId, Arc<dyn Any + Send + Sync>>,
}

impl Catalog {
    fn type_cache(&self) -> MutexGuard<'_, Cache> {
        self.types.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The type record or the relation that defines the type or array type with this OID.
    pub fn type_definer(&self, oid: u32) -> Option<ObjectId> {
        self.types
            .records
            .get(&oid)
            .copied()
            .or((oid & ROW_TYPE != 0).then_some(oid & !(ROW_TYPE | ROW_ARRAY)))
    }

    /// The record that defines the type or array type with this OID.
    pub fn user_type(&self, oid: u32) -> Option<&Arc<UserType>> {
        if oid < FIRST_ID {
            return standard::with_oid(oid);
        }
        if let Object::Type(own) = self.object(*self.types.records.get(&oid)?)? { Some(own) } else { None }
    }

    /// The type with this OID; for a domain, its base type.
    pub fn type_of(&self, oid: u32) -> Option<Type> {
        if oid < FIRST_ID {
            standard::built_in_type(oid)
        } else {
            self.resolve_type(oid, &mut self.type_cache())
        }
    }

    /// The type with this OID, with the modifier of a domain.
    pub fn declared_type(&self, oid: u32) -> Option<(Type, Modifier)> {
        let is_domain = self.user_type(oid).is_some_and(|own| own.domain().is_some());
        Some((self.type_of(oid)?, if is_domain { Modifier::of_domain(oid) } else { Modifier::NONE }))
    }

    /// The row type of a table or view.
    pub fn row_type(&self, relation: ObjectId) -> Option<Type> {
        self.type_of(row_type_oid(relation))
    }

    fn resolve_type(&self, oid: u32, cache: &mut Cache) -> Option<Type> {
        let Some(id) = self.type_definer(oid) else { return Type::of_oid(oid) };
        let Some(object) = self.object(id) else {
            let table = self.system_table(id)?;
            let ty = (*cache.types.entry(id).or_insert_with(|| Some(table.row_type())))?;
            return if oid & ROW_ARRAY == 0 { Some(ty) } else { ty.array() };
        };
        if !cache.types.contains_key(&id) {
            cache.types.insert(id, None);
            let built = self.build_type(object, cache);
            cache.types.insert(id, built);
        }

        let ty = cache.types[&id]?;
        // An array type is never freed, so it is built only on request.
        match object.defined_types().iter().position(|own| *own == oid)? {
            0 => Some(ty),
            1 => ty.array(),
            2 => ty.range_type().map(Type::Multirange),
            _ => Type::Multirange(ty.range_type()?).array(),
        }
    }

    fn build_type(&self, object: &Object, cache: &mut Cache) -> Option<Type> {
        let identity = match object {
            Object::Type(own) => match &own.kind {
                TypeKind::Enum => return Some(Type::enumeration(own.identity(), own.labels.clone())),
                TypeKind::Domain(domain) => return self.resolve_type(domain.base.type_id, cache),
                TypeKind::Range { subtype, multirange } => {
                    let ty = self.resolve_type(subtype.type_id, cache)?;
                    return Some(Type::Range(
                        RangeType::new(own.identity(), multirange.clone(), ty, subtype.modifier).interned(),
                    ));
                }
                TypeKind::Composite { .. } => own.identity(),
            },
            _ => object.row_type_identity()?,
        };
        let attribute = |(id, name, TypeReference { type_id, modifier, collation }): (u32, &str, _)| {
            Some(Attribute {
                id,
                name: name.to_owned(),
                ty: self.resolve_type(type_id, cache)?,
                modifier,
                collation,
            })
        };
        Some(Type::composite(
            identity,
            object.type_members().into_iter().map(attribute).collect::<Option<_>>()?,
            object.last_member_id(),
        ))
    }

    /// The OID of the type or domain with this name.
    ///
    /// Stored definitions name built-in types without a schema, so nothing that a user creates may hide one. The exception is an enum
    /// that had the name first. `citext` is found in any schema, as it belongs to an extension.
    /// They qualify a type of cluster version 11, which any relation or type on the search path hides.
    pub fn type_oid_named(&self, name: &Name, path: &[String]) -> Option<u32> {
        let schemas = self.schemas_of(name, path);
        let mut own = schemas.iter().filter_map(|schema| self.type_in(*schema, &name.name));
        if let Some(ty) = Type::named(&name.name)
            && let Some(extension) = ty.required_extension()
        {
            return own.next().or_else(|| self.reaches_extension(name, extension).then(|| ty.oid()));
        }
        let is_visible =
            |ty: &Type| schemas.contains(&PG_CATALOG) || ty.element().unwrap_or(*ty) == Type::Citext;
        let Some(built_in) = Type::named(&name.name).filter(is_visible) else { return own.next() };

        let hides_it = |oid: &u32| {
            built_in.needs_version_11()
                || built_in.is_extended()
                    && self.user_type(*oid).is_some_and(|own| !own.is_extended() && !own.yields_to_built_in)
        };
        Some(own.find(hides_it).unwrap_or(built_in.oid()))
    }

    /// The type of this name that a statement may use and no definition may store: an unsupported one, or the row type of a system
    /// relation. Any other type of the name hides it.
    pub fn transient_type(&self, name: &Name, path: &[String]) -> Option<Type> {
        let is_searched = self.schemas_of(name, path).contains(&PG_CATALOG);
        let row_type = || match self.find_relation(name, path).ok()?? {
            Relation::System(table) => self.row_type(table.id),
            _ => None,
        };
        Type::unsupported_named(&name.name).filter(|_| is_searched).or_else(row_type)
    }

    /// The type with this name; for a domain, its base type.
    pub fn type_named(&self, name: &Name, path: &[String]) -> Option<Type> {
        self.type_of(self.type_oid_named(name, path)?)
    }

    /// Whether a range or multirange type in any schema has this name. It is faster than a lookup.
    pub fn has_range_named(&self, name: &str) -> bool {
        let mut records =
            self.marked_records(Mark::Multirange).filter_map(|record| self.user_type(record.id()));
        Type::named(name).and_then(Type::range_type).is_some()
            || records.any(|own| {
                own.multirange().is_some_and(|multirange| own.name == name || multirange.name == name)
            })
    }

    /// An enum with this name in any schema. A stored definition may lack the schema, or have an outdated one.
    pub fn type_in_any_schema(&self, name: &str) -> Option<u32> {
        let names = [Some(name), name.strip_prefix('_'), name.strip_suffix("[]")].into_iter().flatten();
        let owners = names
            .flat_map(|name| self.with_name(name, None))
            .filter_map(|object| self.user_type(object.id()));
        let schemas: BTreeSet<ObjectId> = owners
            .flat_map(|own| [own.schema, own.multirange().map_or(own.schema, |other| other.schema)])
            .collect();
        let mut found = schemas.into_iter().filter_map(|schema| self.type_in(schema, name));
        found.find(|oid| self.user_type(*oid).is_some())
    }

    fn type_in(&self, schema: ObjectId, name: &str) -> Option<u32> {
        let array = || self.types_named(schema, name.strip_suffix("[]").or_else(|| name.strip_prefix('_'))?);
        self.types_named(schema, name).map(|[own, _]| own).or_else(|| array().map(|[_, array]| array))
    }

    /// The OIDs of a type and of its array type.
    pub fn types_named(&self, schema: ObjectId, name: &str) -> Option<[u32; 2]> {
        if schema == super::INFORMATION_SCHEMA {
            return standard::named(name).map(|own| [own.id, own.array_id]);
        }
        if let Some(object) = self.named(schema, name) {
            return object.defined_types().first_chunk().copied();
        }
        let records = self.marked_records(Mark::Multirange);
        let mut multiranges = records.filter_map(|record| self.user_type(record.id())?.multirange());
        multiranges.find(|own| own.schema == schema && own.name == name).map(|own| [own.id, own.array_id])
    }

    /// Updates the types after an object was added, and points columns at the current definitions.
    pub(super) fn define_types(&mut self, id: ObjectId) {
        self.types.cache = Arc::default();
        if let Some(Object::Type(own)) = self.objects.get(&id) {
            for oid in own.oids() {
                self.types.records.insert(oid, id);
            }
        }

        let built_on = self.types_built_on(id);
        if built_on.len() > 1 {
            // The parsed bounds of partitions may contain values of the type.
            self.partition_cache = Default::default();
        }
        built_on.into_iter().for_each(|table| self.resolve_columns(table));
    }

    /// An object, and all whose columns, attributes, base types or subtypes contain its type.
    pub(super) fn types_built_on(&self, id: ObjectId) -> BTreeSet<ObjectId> {
        let (mut all, mut pending) = (BTreeSet::from([id]), vec![id]);
        while let Some(id) = pending.pop() {
            for oid in self.object(id).map(Object::defined_types).unwrap_or_default() {
                pending.extend(self.indexes.linked(Link::HasType(oid)).filter(|user| all.insert(*user)));
            }
        }
        all
    }

    /// Owns the type of an object's new record instead of that of its old one.
    pub(super) fn update_type_owners(&mut self, records: [Option<&Object>; 2]) {
        let [old, new] = records.map(|record| record?.defined_types().first().copied());
        if old == new {
            return;
        }
        if let Some(oid) = old {
            self.types.owners.remove(&oid);
        }
        if let Some(oid) = new {
            self.types.owners.insert(oid, Arc::new(TypeOwner::new(oid)));
        }
    }

    /// Updates the types after an object was removed.
    pub(super) fn forget_types(&mut self, object: &Object) {
        self.types.cache = Arc::default();
        for oid in object.defined_types() {
            self.types.records.remove(&oid);
        }
    }

    fn resolve_columns(&mut self, id: ObjectId) {
        let has_user_types =
            |table: &&Arc<Table>| table.columns.iter().any(|column| column.type_id >= FIRST_ID);
        let Some(mut table) = self.table(id).filter(has_user_types).map(|table| Table::clone(table)) else {
            return;
        };
        for column in &mut table.columns {
            column.user_type =
                self.type_of(column.type_id).filter(|ty| ty.is_user_defined()).or(column.user_type);
        }
        let new = Object::Table(Arc::new(table));
        let old = self.objects.insert(id, new.clone());
        self.indexes.update([old.as_ref(), Some(&new)]);
    }
}

impl SystemTable {
    /// The type of its rows. No definition can name it, because a release may add columns, which stored values would not survive.
    pub fn row_type(&self) -> Type {
        let id = row_type_oid(self.id);
        let identity =
            TypeIdentity { id, array_id: id | ROW_ARRAY, schema: self.schema, name: self.name.to_owned() };
        let attributes = (1..).zip(self.declared_columns()).map(|(id, (name, ty, modifier))| Attribute {
            id,
            name: name.to_owned(),
            ty,
            modifier,
            collation: None,
        });
        Type::composite(identity, attributes.collect(), self.columns.len() as u32)
    }
}

impl Object {
    /// The OIDs of the types that it defines, each followed by that of its array type.
    pub fn defined_types(&self) -> Vec<u32> {
        match self {
            Self::Type(own) => own.oids().collect(),
            Self::Table(_) | Self::View(_) if !self.is_graph() => {
                vec![row_type_oid(self.id()), row_type_oid(self.id()) | ROW_ARRAY]
            }
            _ => Vec::new(),
        }
    }

    /// The OIDs and name of the type that it defines.
    pub fn row_type_identity(&self) -> Option<TypeIdentity> {
        let ([id, array_id], (schema, name)) = (*self.defined_types().first_chunk()?, self.qualified_name()?);
        Some(TypeIdentity { id, array_id, schema, name })
    }

    fn last_member_id(&self) -> u32 {
        match self {
            Self::Table(table) => table.columns.iter().map(|column| column.id).max().unwrap_or(0),
            Self::Type(own) if let TypeKind::Composite { attributes, .. } = &own.kind => {
                attributes.len() as u32
            }
            other => other.type_members().len() as u32,
        }
    }

    /// The number, name and type of each visible column or attribute. A base type or subtype has the number zero.
    pub fn type_members(&self) -> Vec<(u32, &str, TypeReference)> {
        let reference =
            |type_id, modifier, collation| TypeReference { type_id, modifier: Modifier(modifier), collation };
        match self {
            Self::Table(table) => {
                let visible = table.columns.iter().filter(|column| column.is_visible());
                visible
                    .map(|column| {
                        (
                            column.id,
                            &*column.name,
                            reference(column.type_id, column.modifier, column.collation),
                        )
                    })
                    .collect()
            }
            Self::View(view) => (1..)
                .zip(&view.columns)
                .map(|(id, (name, ty, modifier))| {
                    (id, &**name, reference(*ty, *modifier, view.collation(id)))
                })
                .collect(),
            Self::Type(own) => match &own.kind {
                TypeKind::Enum => Vec::new(),
                TypeKind::Domain(Domain { base, .. }) | TypeKind::Range { subtype: base, .. } => {
                    vec![(0, "", *base)]
                }
                TypeKind::Composite { attributes, .. } => (1..)
                    .zip(attributes)
                    .filter_map(|(id, attribute)| attribute.as_ref().map(|(name, ty)| (id, &**name, *ty)))
                    .collect(),
            },
            _ => Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::definitions::PUBLIC;

    #[test]
    fn only_an_older_enum_hides_a_new_built_in_type() {
        for (name, yields_to_built_in, oid) in
            [("point", false, 20_000), ("point", true, 600), ("text", false, 25)]
        {
            let own = UserType {
                id: 20_000,
                array_id: 20_001,
                schema: PUBLIC,
                name: name.to_owned(),
                yields_to_built_in,
                ..UserType::default()
            };
            let mut catalog = Catalog::default();
            catalog.put(Object::Type(Arc::new(own)));
            assert_eq!(
                catalog.type_oid_named(&Name { schema: None, name: name.to_owned() }, &["public".to_owned()]),
                Some(oid)
            );
        }
    }
}
