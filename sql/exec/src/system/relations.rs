//! `pg_class`, `pg_namespace`, and the views that list relations.

use super::definition::{Definition, computed};
use super::listing::Listing;
use super::pg::{ACL, TEXTS};
use super::rows::HEAP;
use trandb_sql_catalog::definitions::{
    Catalog, Deferral, Index, Object, PG_CATALOG, ReplicaIdentity, Sequence, TEMPORARY,
    TIMESCALEDB_INFORMATION, Table, TableStatistics, TypeKind, View,
};
use trandb_sql_expr::functions::access::{acl_value, owner_name_of, owner_oid};
use trandb_sql_expr::functions::definitions::classes::{SCHEMA, relation_of};
use trandb_sql_expr::functions::definitions::dump::{RestoreStep, is_own_option};
use trandb_sql_expr::functions::partition::bound_text;
use trandb_sql_types::data_types::Type::{
    Bool, Float4, Int2, Int4, Int8, Name, NodeTree, Oid, OneChar, Regtype, Text, Xid,
};

/// The catalogs that have the same rows in all databases.
const SHARED: [u32; 11] = [1213, 1214, 1260, 1261, 1262, 2396, 2964, 3592, 6000, 6100, 6243];

/// A row of `pg_class`.
#[derive(Clone, Copy, Default)]
pub(super) struct Class<'a> {
    pub(super) id: u32,
    pub(super) name: &'a str,
    pub(super) schema: u32,
    pub(super) kind: char,
    /// The record that defines it: for an index, its table. None for a system table.
    pub(super) object: Option<&'a Object>,
    pub(super) table: Option<&'a Table>,
    pub(super) index: Option<&'a Index>,
    columns: usize,
}

/// A dump sees a graph as a view, and a continuous aggregate as a table, whose rows it copies.
fn of_object(object: &Object, is_dump: bool, may_be_dump: bool) -> Vec<Class<'_>> {
    let class =
        Class { id: relation_of(object), schema: object.schema(), object: Some(object), ..Class::default() };
    match object {
        Object::Table(table) => {
            let (kind, index_kind) = if table.is_partitioned() {
                ('p', 'I')
            } else {
                (
                    if table.holds.is_some() && !(is_dump && table.continuous.is_some()) { 'm' } else { 'r' },
                    'i',
                )
            };
            let indexes = table.all_indexes().map(|index| {
                let columns = index.columns.len() + index.options.include.len();
                Class {
                    id: index.id,
                    name: &index.name,
                    kind: index_kind,
                    index: Some(index),
                    columns,
                    ..class
                }
            });
            let columns = last_column(table) as usize;
            std::iter::once(Class { name: &table.name, kind, table: Some(table), columns, ..class })
                .chain(indexes)
                .collect()
        }
        Object::View(view) => {
            vec![Class {
                name: &view.name,
                kind: if object.is_graph() && !may_be_dump { 'g' } else { 'v' },
                columns: view.columns.len(),
                ..class
            }]
        }
        Object::Sequence(sequence) => vec![Class { name: &sequence.name, kind: 'S', columns: 3, ..class }],
        Object::Type(own) if let TypeKind::Composite { attributes, .. } = &own.kind => {
            vec![Class { name: &own.name, kind: 'c', columns: attributes.len(), ..class }]
        }
        _ => Vec::new(),
    }
}

/// Returns the number of the last column that `pg_attribute` lists.
pub(super) fn last_column(table: &Table) -> u32 {
    table.columns.iter().filter(|column| !column.is_hidden).map(|column| column.id).max().unwrap_or(0)
}

pub(super) fn classes(listing: Listing<'_>) -> impl Iterator<Item = Class<'_>> {
    let system = listing.system_tables().map(|table| {
        let kind = if table.is_view() { 'v' } else { 'r' };
        Class {
            id: table.id,
            name: table.name,
            schema: table.schema,
            kind,
            columns: table.columns.len(),
            ..Class::default()
        }
    });
    let is_dump = listing.environment.is_dump();
    let may_be_dump = listing.environment.may_be_dump();
    system.chain(listing.objects().flat_map(move |object| of_object(object, is_dump, may_be_dump)))
}

pub(super) fn views(listing: Listing<'_>) -> impl Iterator<Item = &View> {
    listing
        .objects()
        .filter(|object| !object.is_graph())
        .filter_map(|object| if let Object::View(view) = object { Some(&**view) } else { None })
}

pub(super) fn sequences(listing: Listing<'_>) -> impl Iterator<Item = &Sequence> {
    listing
        .objects()
        .filter_map(|object| if let Object::Sequence(sequence) = object { Some(&**sequence) } else { None })
}

impl<'a> Class<'a> {
    pub(super) fn record_id(self) -> u32 {
        self.object.map_or(self.id, Object::id)
    }

    fn is(self, test: impl FnOnce(&Table) -> bool) -> bool {
        self.table.is_some_and(test)
    }

    /// PostgreSQL checks a foreign key by triggers on both tables, and a deferrable key by one.
    fn has_triggers(self, catalog: &Catalog) -> bool {
        self.index.is_none() && self.object.is_some_and(|object| !object.triggers().is_empty())
            || self.is(|table| !table.foreign_keys.is_empty() || catalog.is_referenced(table.id))
            || self.is(|table| table.all_indexes().any(|index| index.deferral != Deferral::Never))
    }

    fn row_type(self) -> u32 {
        let Some(object) = self.object else { return trandb_sql_catalog::definitions::row_type_oid(self.id) };
        object.defined_types().first().copied().filter(|_| self.index.is_none()).unwrap_or(0)
    }

    /// The number of rows at the last `ANALYZE`. That does not count the entries of a partial index.
    fn rows(self) -> Option<f64> {
        let table =
            self.object?.as_table().filter(|_| self.index.is_none_or(|index| index.only_if.is_none()))?;
        Some(table.statistics.as_ref()?.rows as f64)
    }

    fn method(self) -> u32 {
        self.index
            .map_or(if matches!(self.kind, 'r' | 'm') { HEAP } else { 0 }, |index| index.options.method.oid())
    }

    /// It changes when the rows are rewritten into a new keyspace.
    fn file_node(self) -> u32 {
        let keyspace = self.index.or(self.table.map(|table| &table.rows)).map(|index| &*index.keyspace);
        let number =
            keyspace.and_then(|name| name.rsplit(|sign: char| !sign.is_ascii_digit()).next()?.parse().ok());
        if matches!(self.kind, 'v' | 'g' | 'c' | 'p' | 'I') { 0 } else { number.unwrap_or(self.id) }
    }

    fn persistence(self) -> char {
        match self.object {
            _ if self.schema == TEMPORARY => 't',
            Some(Object::Table(table)) if table.is_unlogged => 'u',
            Some(Object::Sequence(sequence)) if sequence.is_unlogged => 'u',
            _ => 'p',
        }
    }

    fn replica_identity(self) -> char {
        self.table.map_or(ReplicaIdentity::Nothing, |table| table.replica_identity).letter()
    }

    /// A dump sets TranDB's own options in separate statements.
    fn options(self, is_dump: bool) -> Option<Vec<&'a (String, String)>> {
        let all = match (self.index, self.object?) {
            (Some(index), _) => &index.options.parameters,
            (_, Object::View(view)) => &view.options,
            _ => &self.table?.options,
        };
        Some(all.iter().filter(|(name, _)| !(is_dump && is_own_option(name))).collect())
    }

    pub(super) fn statistics(self) -> Option<&'a TableStatistics> {
        self.table?.statistics.as_deref()
    }
}

pub(super) const TABLES: &[Definition] = &[
    computed! {
        1259 PG_CATALOG.pg_class(environment, catalog, listing)
        by [oid: Object, relname: Name, relnamespace: Schema] density 1.0
        for class in classes(listing);
        oid: Oid = class.id,
        relname: Name = class.name,
        relnamespace: Oid = class.schema,
        reltype: Oid = class.row_type(),
        reloftype: Oid = class.table.and_then(|table| table.of_type).unwrap_or(0),
        relowner: Oid = owner_oid(class.record_id(), environment),
        relam: Oid = class.method(),
        relfilenode: Oid = class.file_node(),
        reltablespace: Oid = 0,
        relpages: Int4 = class.statistics().map_or(0, |known| known.pages() as i64),
        reltuples: Float4 = class.rows().unwrap_or(-1.0),
        relallvisible: Int4 = 0,
        reltoastrelid: Oid = 0,
        relhasindex: Bool = class.is(|table| table.all_indexes().next().is_some()),
        relisshared: Bool = SHARED.contains(&class.id),
        relpersistence: OneChar = class.persistence(),
        relkind: OneChar = class.kind,
        relnatts: Int2 = class.columns,
        relchecks: Int2 = class.table.map_or(0, |table| table.checks.iter().filter(|check| !table.hides(check.id)).count()),
        relhasrules: Bool = matches!(class.kind, 'v' | 'm'),
        relhastriggers: Bool = class.has_triggers(catalog) || environment.is_dump() && class.is(|table| RestoreStep::of(table).next().is_some()),
        relhassubclass: Bool = class.kind != 'i' && catalog.has_children(class.record_id()),
        relrowsecurity: Bool = class.is(|table| table.security.is_enabled),
        relforcerowsecurity: Bool = class.is(|table| table.security.is_forced),
        relispopulated: Bool = !class.is(|table| table.holds.as_ref().is_some_and(|held| !held.is_there)),
        relreplident: OneChar = class.replica_identity(),
        relispartition: Bool =
            class.index.map_or(class.is(Table::is_partition), |index| index.parent.is_some()),
        relrewrite: Oid = 0,
        relfrozenxid: Xid = 0,
        relminmxid: Xid = 0,
        relacl: ACL = catalog.object(class.id).map(|_| acl_value(class.id, environment)),
        reloptions: TEXTS = class.options(environment.is_dump()),
        relpartbound: NodeTree = class.table.and_then(|table| bound_text(table, environment)),
    },
    computed! {
        2615 PG_CATALOG.pg_namespace(environment, _, listing)
        by [oid: Namespace, nspname: Namespace] density 0.02
        for (id, name) in listing.schemas();
        oid: Oid = id,
        nspname: Name = name,
        nspowner: Oid = owner_oid(id, environment),
        nspacl: ACL = acl_value(id, environment),
    },
    computed! {
        3394 PG_CATALOG.pg_init_privs(environment, catalog)
        for schema in std::iter::once(PG_CATALOG).chain(catalog.has_extension("timescaledb").then_some(TIMESCALEDB_INFORMATION));
        objoid: Oid = schema,
        classoid: Oid = SCHEMA,
        objsubid: Int4 = 0,
        privtype: OneChar = 'i',
        initprivs: ACL = acl_value(schema, environment),
    },
    computed! {
        2224 PG_CATALOG.pg_sequence(_, _, listing)
        by [seqrelid: Object] density 0.2
        for sequence in sequences(listing);
        seqrelid: Oid = sequence.id,
        seqtypid: Oid = sequence.type_id,
        seqstart: Int8 = sequence.start,
        seqincrement: Int8 = sequence.increment,
        seqmax: Int8 = sequence.max,
        seqmin: Int8 = sequence.min,
        seqcache: Int8 = sequence.cache,
        seqcycle: Bool = sequence.cycles,
    },
    computed! {
        12_030 PG_CATALOG.pg_sequences(environment, catalog, listing)
        by [schemaname: Schema, sequencename: Name] density 0.2
        for sequence in sequences(listing);
        schemaname: Name = catalog.schema_name(sequence.schema),
        sequencename: Name = sequence.name,
        sequenceowner: Name = owner_name_of(sequence.id, environment),
        data_type: Regtype = sequence.type_id,
        start_value: Int8 = sequence.start,
        min_value: Int8 = sequence.min,
        max_value: Int8 = sequence.max,
        increment_by: Int8 = sequence.increment,
        cycle: Bool = sequence.cycles,
        cache_size: Int8 = sequence.cache,
        last_value: Int8,
    },
    computed! {
        12_003 PG_CATALOG.pg_tables(environment, catalog, listing)
        by [schemaname: Schema, tablename: Name] density 0.3
        for class in classes(listing).filter(|class| matches!(class.kind, 'r' | 'p'));
        schemaname: Name = catalog.schema_name(class.schema),
        tablename: Name = class.name,
        tableowner: Name = owner_name_of(class.id, environment),
        tablespace: Name,
        hasindexes: Bool = class.is(|table| table.all_indexes().next().is_some()),
        hasrules: Bool = false,
        hastriggers: Bool = class.has_triggers(catalog),
        rowsecurity: Bool = class.is(|table| table.security.is_enabled),
    },
    computed! {
        12_006 PG_CATALOG.pg_matviews(environment, catalog, listing)
        by [schemaname: Schema, matviewname: Name] density 0.02
        for (table, held) in listing.tables().filter_map(|table| Some((table, table.holds.as_ref()?)));
        schemaname: Name = catalog.schema_name(table.schema),
        matviewname: Name = table.name,
        matviewowner: Name = owner_name_of(table.id, environment),
        tablespace: Name,
        hasindexes: Bool = table.all_indexes().next().is_some(),
        ispopulated: Bool = held.is_there,
        definition: Text = environment.shown_query(&held.query) + ";",
    },
    computed! {
        12_004 PG_CATALOG.pg_views(environment, catalog, listing)
        by [schemaname: Schema, viewname: Name] density 0.1
        for view in classes(listing).filter(|class| class.kind == 'v');
        schemaname: Name = catalog.schema_name(view.schema),
        viewname: Name = view.name,
        viewowner: Name = owner_name_of(view.id, environment),
        definition: Text = view.object.and_then(Object::query).map(|query| environment.shown_query(query) + ";"),
    },
];
