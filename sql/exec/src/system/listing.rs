//! Selects the objects whose rows a system table computes, so that a lookup does not cost the size of the catalog.
//!
//! A selection may have more objects than the lookup needs: the filter or join above the scan tests each row.

use std::collections::BTreeSet;
use trandb_sql_catalog::definitions::{
    Catalog, Mark, OBJECT_ID_END, Object, ObjectId, Routine, SystemTable, Table, Trigger, UserType,
    standard_domains,
};
use trandb_sql_expr::functions::{Environment, built_in};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::{Row, Value};

/// The name of an array type is truncated from this length on.
const ARRAY_NAME_BYTES_MAX: usize = 60;

/// What a scan needs in one column.
pub(crate) enum Wanted {
    Oids(Vec<i64>),
    Names(Vec<String>),
    Prefix(String),
}

impl Wanted {
    /// None for values that are neither OIDs nor names.
    pub(crate) fn of(values: &[Value]) -> Option<Self> {
        let present = || values.iter().filter(|value| !value.is_null());
        let names = || {
            present().map(|value| value.as_text().map(str::to_owned)).collect::<Option<_>>().map(Self::Names)
        };
        present().map(Value::as_int).collect::<Option<_>>().map(Self::Oids).or_else(names)
    }

    /// The number of values. A prefix stands for several.
    pub(crate) fn count(&self) -> usize {
        match self {
            Self::Oids(ids) => ids.len(),
            Self::Names(names) => names.len(),
            Self::Prefix(_) => 16,
        }
    }

    fn oids(&self) -> impl Iterator<Item = ObjectId> {
        let ids = if let Self::Oids(ids) = self { &ids[..] } else { &[] };
        ids.iter().filter_map(|id| ObjectId::try_from(*id).ok())
    }

    /// Each name, and whether it is only a prefix.
    fn names(&self) -> Vec<(&str, bool)> {
        match self {
            Self::Oids(_) => Vec::new(),
            Self::Names(names) => names.iter().map(|name| (&**name, false)).collect(),
            Self::Prefix(prefix) => vec![(&**prefix, true)],
        }
    }

    fn schemas(&self, catalog: &Catalog) -> Vec<ObjectId> {
        match self {
            Self::Oids(_) => self.oids().collect(),
            Self::Names(names) => names.iter().filter_map(|name| catalog.schema(name)).collect(),
            Self::Prefix(prefix) => catalog
                .schemas()
                .into_iter()
                .filter(|(_, name)| name.starts_with(prefix))
                .map(|(id, _)| id)
                .collect(),
        }
    }
}

fn is_named(name: &str, (wanted, is_prefix): (&str, bool)) -> bool {
    if is_prefix { name.starts_with(wanted) } else { name == wanted }
}

/// The meaning of a column by which objects are looked up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Key {
    /// The OID of the object that has the row, or of one of its parts or types.
    Object,
    /// The same, or zero in some rows.
    Optional,
    /// Like `Object`, or the OID of one of its defaults.
    Dependent,
    /// The OID of something that the object refers to, or zero.
    Target,
    /// The name of the object, or of one of its parts.
    Name,
    /// The name of one of its types.
    TypeName,
    /// The name of the object, or of a table that its foreign keys refer to.
    TargetName,
    /// The OID or name of its schema.
    Schema,
    /// The OID or name of the schema that the row describes.
    Namespace,
}

impl Key {
    /// Whether one value stands for a whole schema.
    fn is_wide(self) -> bool {
        matches!(self, Self::Schema | Self::Namespace)
    }
}

/// How a system table computes the rows of some objects.
pub(crate) struct Lookup {
    /// By the name of the column.
    pub(super) keys: &'static [(&'static str, Key)],
    /// The approximate number of rows for each record of the catalog.
    pub(super) density: f64,
    pub(super) rows: fn(Listing<'_>) -> Vec<Row>,
}

impl Lookup {
    pub(crate) fn key(&self, table: &SystemTable, column: usize) -> Option<Key> {
        let (name, _) = table.columns.get(column)?;
        self.keys.iter().find(|(known, _)| known == name).map(|(_, key)| *key)
    }

    /// The position of the restriction that selects the fewest objects, if any is on a key.
    pub(crate) fn best(&self, table: &SystemTable, wanted: &[(usize, Wanted)]) -> Option<usize> {
        let rank = |at: usize| {
            let (key, values) = (self.key(table, wanted[at].0)?, &wanted[at].1);
            let matches_any = matches!(key, Key::Optional | Key::Target) && values.oids().any(|oid| oid == 0);
            (!matches_any).then(|| (key.is_wide(), values.count(), at))
        };
        (0..wanted.len()).filter_map(rank).min().map(|(.., at)| at)
    }

    /// The OIDs of the objects, schemas, system tables and built-in types that can have rows with the wanted values.
    pub(super) fn select(
        &self,
        table: &SystemTable,
        wanted: &[(usize, Wanted)],
        environment: &Environment,
    ) -> Option<BTreeSet<ObjectId>> {
        let catalog = &*environment.catalog;
        let (column, best) = &wanted[self.best(table, wanted)?];
        let in_schemas = wanted.iter().find(|(column, _)| self.key(table, *column) == Some(Key::Schema));
        let schemas =
            in_schemas.map(|(_, wanted)| wanted.schemas(catalog)).filter(|schemas| schemas.len() == 1);
        let mut selection =
            Selection { catalog, ids: BTreeSet::new(), schema: schemas.map(|schemas| schemas[0]) };
        selection.add(self.key(table, *column)?, best);
        if matches!(table.name, "pg_proc" | "routines" | "parameters") {
            selection.add_built_in_routines(self.key(table, *column)?, best, environment);
        }
        Some(selection.ids)
    }
}

struct Selection<'a> {
    catalog: &'a Catalog,
    ids: BTreeSet<ObjectId>,
    /// The only schema in which names are searched.
    schema: Option<ObjectId>,
}

impl<'a> Selection<'a> {
    fn add(&mut self, key: Key, wanted: &Wanted) {
        let catalog = self.catalog;
        match key {
            Key::Object | Key::Optional => wanted.oids().for_each(|oid| self.definer(oid)),
            Key::Dependent => wanted.oids().for_each(|oid| {
                self.definer(oid);
                // The OID of a default has the low 21 bits of its relation's.
                self.objects(
                    (oid >> 11..OBJECT_ID_END).step_by(1 << 21).filter_map(|id| catalog.own_object(id)),
                );
            }),
            Key::Target => wanted.oids().for_each(|oid| {
                self.definer(oid);
                self.objects(
                    catalog.definer_of(oid).map(|object| catalog.referrers_of(object)).unwrap_or_default(),
                );
                self.objects(catalog.in_schema(oid).chain(catalog.marked(Mark::Legacy)));
            }),
            Key::Name => wanted.names().into_iter().for_each(|name| self.named(name)),
            Key::TypeName => wanted.names().into_iter().for_each(|name| self.type_named(name)),
            Key::TargetName => {
                // Its schema is not that of the objects which refer to it.
                self.schema = None;
                wanted.names().into_iter().for_each(|name| self.named(name));
                let references: Vec<_> = self.ids.iter().flat_map(|id| catalog.references_to(*id)).collect();
                self.ids.extend(references.iter().map(|(from, _)| from.id));
            }
            Key::Schema => wanted.schemas(catalog).into_iter().for_each(|schema| self.in_schema(schema)),
            Key::Namespace => self.ids.extend(wanted.schemas(catalog)),
        }
    }

    fn add_built_in_routines(&mut self, key: Key, wanted: &Wanted, environment: &Environment) {
        let (names, schemas) = match key {
            Key::Name => (wanted.names(), Vec::new()),
            Key::Schema => (Vec::new(), wanted.schemas(self.catalog)),
            _ => return,
        };
        let all = built_in::all().values().map(|own| &own.routine).chain(environment.calls.natives);
        let found = all.filter(|own| {
            schemas.contains(&own.schema) || names.iter().any(|name| is_named(&own.name, *name))
        });
        self.ids.extend(found.map(|own| own.id));
    }

    fn objects(&mut self, objects: impl IntoIterator<Item = &'a Object>) {
        self.ids.extend(objects.into_iter().map(Object::id));
    }

    fn definer(&mut self, oid: ObjectId) {
        self.ids.insert(oid);
        self.ids.extend(self.catalog.type_definer(oid));
        self.objects(self.catalog.definer_of(oid));
    }

    fn named(&mut self, wanted @ (name, is_prefix): (&str, bool)) {
        let catalog = self.catalog;
        self.objects(if is_prefix {
            catalog.with_name_prefix(name)
        } else {
            catalog.with_name(name, self.schema)
        });
        self.objects(
            standard_domains()
                .iter()
                .filter(|own| matches!(own, Object::Type(own) if is_named(&own.name, wanted))),
        );

        // The name of a NOT NULL constraint consists of the numbers of its schema, table and column.
        if name.starts_with(|first: char| first.is_ascii_digit()) {
            match is_prefix {
                true => self.objects(catalog.objects()),
                false => self.ids.extend(name.split('_').nth(1).and_then(|id| id.parse::<ObjectId>().ok())),
            }
        }
        self.ids.extend(
            catalog.system_tables().filter(|table| is_named(table.name, wanted)).map(|table| table.id),
        );
    }

    fn type_named(&mut self, wanted @ (name, is_prefix): (&str, bool)) {
        let element =
            name.strip_prefix('_').map(|element| (element, is_prefix || name.len() >= ARRAY_NAME_BYTES_MAX));
        for wanted in std::iter::once(wanted).chain(element) {
            self.named(wanted);
            self.ids.extend(Type::all().filter(|ty| is_named(&ty.catalog_name(), wanted)).map(Type::oid));
        }
    }

    fn in_schema(&mut self, schema: ObjectId) {
        let catalog = self.catalog;
        self.objects(standard_domains().iter().filter(|own| own.schema() == schema));
        // A multirange type need not be in the schema of its record.
        self.objects(catalog.in_schema(schema).chain(catalog.marked(Mark::Multirange)));
        self.ids.extend(catalog.system_tables().filter(|table| table.schema == schema).map(|table| table.id));
        self.ids
            .extend(catalog.built_in_types().filter(|ty| catalog.type_schema(*ty) == schema).map(Type::oid));
    }
}

/// The part of the catalog that a system table is computed for. It keeps the order of the whole.
#[derive(Clone, Copy)]
pub(super) struct Listing<'a> {
    pub(super) environment: &'a Environment,
    /// None for all.
    pub(super) ids: Option<&'a BTreeSet<ObjectId>>,
}

impl<'a> Listing<'a> {
    pub(super) fn all(environment: &'a Environment) -> Self {
        Self { environment, ids: None }
    }

    pub(super) fn catalog(self) -> &'a Catalog {
        &self.environment.catalog
    }

    pub(super) fn has(self, id: ObjectId) -> bool {
        self.ids.is_none_or(|ids| ids.contains(&id))
    }

    pub(super) fn objects(self) -> impl Iterator<Item = &'a Object> {
        let catalog = self.catalog();
        let all = self.ids.is_none().then(|| catalog.objects()).into_iter().flatten();
        all.chain(self.ids.into_iter().flatten().filter_map(move |id| catalog.own_object(*id)))
    }

    pub(super) fn tables(self) -> impl Iterator<Item = &'a Table> {
        self.objects().filter_map(|object| object.as_table().map(|table| &**table))
    }

    /// The objects, and the domains of `information_schema`.
    pub(super) fn type_definers(self) -> impl Iterator<Item = &'a Object> {
        let standard: &'a [Object] = standard_domains();
        standard
            .iter()
            .filter(move |own| own.defined_types().into_iter().any(|id| self.has(id)))
            .chain(self.objects())
    }

    /// The built-in and the user-defined routines.
    pub(super) fn routines(self) -> Vec<&'a Routine> {
        let (catalog, all) = (self.catalog(), built_in::all());
        let mut selected: Vec<_> = match self.ids {
            Some(ids) => ids.iter().filter_map(|id| all.get(id)).collect(),
            None => all.values().collect(),
        };
        selected.retain(|own| own.extension.is_none_or(|name| catalog.has_extension(name)));

        let mut routines: Vec<&Routine> = selected.into_iter().map(|own| &*own.routine).collect();
        for native in built_in::natives(self.environment).filter(|own| self.has(own.id)) {
            routines.push(native);
        }
        routines.extend(self.objects().filter_map(|object| Some(&**catalog.routine(object.id())?)));
        routines
    }

    pub(super) fn user_types(self) -> impl Iterator<Item = &'a UserType> {
        self.type_definers()
            .filter_map(|object| if let Object::Type(own) = object { Some(&**own) } else { None })
    }

    pub(super) fn triggers(self) -> impl Iterator<Item = (&'a Object, &'a Trigger)> {
        self.objects().flat_map(|object| object.triggers().iter().map(move |trigger| (object, trigger)))
    }

    pub(super) fn system_tables(self) -> impl Iterator<Item = &'static SystemTable> {
        self.catalog().system_tables().filter(move |table| self.has(table.id))
    }

    /// Without arrays, but with the element types of the selected ones.
    pub(super) fn built_in_types(self) -> impl Iterator<Item = Type> {
        let is_listed =
            move |ty: &Type| self.has(ty.oid()) || ty.array().is_some_and(|array| self.has(array.oid()));
        self.catalog().built_in_types().filter(is_listed)
    }

    pub(super) fn schemas(self) -> Vec<(ObjectId, String)> {
        let Some(ids) = self.ids else { return self.catalog().schemas() };
        ids.iter()
            .map(|id| (*id, self.catalog().schema_name(*id)))
            .filter(|(_, name)| !name.is_empty())
            .collect()
    }
}
