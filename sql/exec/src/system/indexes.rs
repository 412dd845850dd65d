//! `pg_index`, `pg_indexes`, `pg_am`, `pg_opclass` and `pg_opfamily`.

use super::definition::{Definition, computed};
use super::listing::Listing;
use super::rows::{HEAP, vector};
use std::collections::BTreeMap;
use trandb_sql_catalog::definitions::{
    Catalog, Column, Deferral, Index, IndexMethod, IndexOptions, OperatorClass, PG_CATALOG, ReplicaIdentity,
    Table, btree_gist_class,
};
use trandb_sql_expr::functions::built_in::support_function;
use trandb_sql_expr::functions::definitions::{index_definition, is_primary, is_unique};
use trandb_sql_expr::functions::system::OWNER;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::data_types::Type::{
    Bool, Int2, Int2Vector, Name, NodeTree, Oid, OidVector, OneChar, Regproc, Text,
};
use trandb_sql_types::value::Value;

/// Returns the OID and the name of the B-tree operator class of a type. It has the OID of the type that it takes.
pub fn operator_class(ty: Type) -> (u32, String) {
    let input = match ty {
        Type::Varchar => Text,
        Type::Cidr => Type::Inet,
        Type::Array(_) => Type::AnyArray,
        Type::Enum(_) => Type::AnyEnum,
        Type::Range(_) => Type::AnyRange,
        Type::Multirange(_) => Type::AnyMultirange,
        Type::Composite(_) => Type::Record,
        other => other,
    };
    (input.oid(), format!("{}_ops", input.catalog_name().trim_start_matches("any")))
}

/// A row of `pg_opclass`.
struct KeyClass {
    id: u32,
    name: String,
    method: IndexMethod,
    input: u32,
    is_default: bool,
}

fn key_class(ty: Type, options: &IndexOptions, position: usize) -> KeyClass {
    let ((input, name), method, class) = (operator_class(ty), options.method, options.class(position));
    let name = if options.is_btree_gist(position) { btree_gist_class(ty).unwrap_or(name) } else { name };
    KeyClass {
        id: (method as u32) << 24 | (class as u32) << 16 | input,
        name: class.name(method).map_or(name, str::to_owned),
        method,
        input,
        is_default: options.shown_class(position).is_none(),
    }
}

/// The OID of a type's class for a method that indexes whole values.
pub(super) fn default_class(ty: Type, method: IndexMethod) -> u32 {
    key_class(ty, &IndexOptions { method, ..IndexOptions::default() }, 0).id
}

impl KeyClass {
    /// The OID and the name of its family. A family has the OID of one of its classes.
    fn family(&self) -> (u32, &str) {
        let (main, name) = match &*self.name {
            _ if self.method.is_inverted() => return (self.id, &self.name),
            "int2_ops" | "int4_ops" | "int8_ops" => (Type::Int4, "integer_ops"),
            "float4_ops" | "float8_ops" => (Type::Float8, "float_ops"),
            "date_ops" | "timestamp_ops" | "timestamptz_ops" if self.method.is_ordered() => {
                (Type::Date, "datetime_ops")
            }
            "name_ops" => (Text, "text_ops"),
            "inet_ops" => (Type::Inet, "network_ops"),
            name => return (self.id, name),
        };
        (default_class(main, self.method), name)
    }
}

fn keys<'a>(table: &'a Table, index: &'a Index) -> impl Iterator<Item = &'a Column> {
    index.columns.iter().filter_map(|part| table.column(part.column))
}

fn key_classes<'a>(table: &'a Table, index: &'a Index) -> impl Iterator<Item = KeyClass> {
    keys(table, index).enumerate().map(|(position, column)| key_class(column.ty(), &index.options, position))
}

/// Returns the classes that need no extension, and the others that indexes use.
fn all_classes(listing: Listing<'_>) -> impl Iterator<Item = KeyClass> {
    use IndexMethod::{Brin, Btree, Gin, Gist, Hash};
    let mut all = Vec::new();
    let mut add = |methods: &[IndexMethod], class, ty| {
        let options = |method| IndexOptions { method, classes: vec![class], ..IndexOptions::default() };
        all.extend(methods.iter().map(|method| key_class(ty, &options(*method), 0)));
    };
    let ordered = listing
        .built_in_types()
        .filter(|ty| !ty.is_pseudo() && !ty.is_catalog_text() && ty.check_ordering().is_ok());
    for ty in ordered.chain([Type::AnyArray, Type::AnyEnum, Type::Record]) {
        add(if ty.is_spatial() { &[Btree, Hash] } else { &[Btree, Hash, Brin] }, OperatorClass::Scalar, ty);
    }
    add(&[Btree, Hash], OperatorClass::TextPattern, Text);
    add(&[Btree, Hash], OperatorClass::VarcharPattern, Text);
    add(&[Btree, Hash], OperatorClass::CharPattern, Type::Char);
    add(&[Gin], OperatorClass::Array, Type::AnyArray);
    add(&[Gin], OperatorClass::Jsonb, Type::Jsonb);
    add(&[Gin], OperatorClass::JsonbPath, Type::Jsonb);
    add(&[Gin, Gist], OperatorClass::Tsvector, Type::Tsvector);
    add(&[Gist], OperatorClass::Range, Type::AnyRange);
    add(&[Gist], OperatorClass::Range, Type::AnyMultirange);
    if listing.catalog().has_extension("btree_gist") {
        for ty in listing.built_in_types().filter(|ty| *ty != Type::Cidr && btree_gist_class(*ty).is_some()) {
            add(&[Gist], OperatorClass::Scalar, ty);
        }
    }
    if listing.catalog().has_extension("pg_trgm") {
        add(&[Gin, Gist], OperatorClass::Trigram, Text);
    }

    let used = each_index(listing).flat_map(|(table, index)| key_classes(table, index));
    all.into_iter().chain(used).map(|class| (class.id, class)).collect::<BTreeMap<_, _>>().into_values()
}

fn each_index(listing: Listing<'_>) -> impl Iterator<Item = (&Table, &Index)> {
    listing.tables().flat_map(|table| table.all_indexes().map(move |index| (table, index)))
}

fn column_numbers(table: &Table, index: &Index) -> Value {
    let numbers = keys(table, index).map(|column| if column.is_computed() { 0 } else { column.id });
    vector(numbers.chain(index.options.include.iter().copied()).map(i64::from))
}

fn collations(table: &Table, index: &Index, catalog: &Catalog) -> Value {
    vector(index.columns.iter().map(|key| catalog.key_collation(table, key).into()))
}

fn directions(index: &Index) -> Value {
    vector(
        index
            .columns
            .iter()
            .map(|part| i64::from(part.descending) + 2 * i64::from(part.descending != part.moves_nulls)),
    )
}

fn expressions(table: &Table, index: &Index) -> Option<String> {
    let texts = keys(table, index)
        .filter(|column| column.is_computed())
        .filter_map(|column| column.generated.clone());
    texts.reduce(|all, next| format!("{all}, {next}"))
}

fn methods() -> impl Iterator<Item = (u32, &'static str)> {
    std::iter::once((HEAP, "heap")).chain(IndexMethod::ALL.map(|method| (method.oid(), method.name())))
}

pub(super) const TABLES: &[Definition] = &[
    computed! {
        2610 PG_CATALOG.pg_index(_, catalog, listing)
        by [indexrelid: Object, indrelid: Object] density 0.5
        for (table, index) in each_index(listing);
        indexrelid: Oid = index.id,
        indrelid: Oid = table.id,
        indnatts: Int2 = index.columns.len() + index.options.include.len(),
        indnkeyatts: Int2 = index.columns.len(),
        indisunique: Bool = is_unique(index),
        indnullsnotdistinct: Bool = index.options.nulls_not_distinct,
        indisprimary: Bool = is_primary(table, index),
        indisexclusion: Bool = index.is_exclusion(),
        indimmediate: Bool = index.deferral == Deferral::Never,
        indisclustered: Bool = table.clustered_on == Some(index.id),
        indisvalid: Bool = !index.is_building && catalog.is_index_valid(table, index),
        indcheckxmin: Bool = false,
        indisready: Bool = !index.is_building,
        indislive: Bool = true,
        indisreplident: Bool = table.replica_identity == ReplicaIdentity::Index(index.id),
        indkey: Int2Vector = column_numbers(table, index),
        indcollation: OidVector = collations(table, index, listing.catalog()),
        indclass: OidVector = vector(key_classes(table, index).map(|class| class.id.into())),
        indoption: Int2Vector = directions(index),
        indexprs: NodeTree = expressions(table, index),
        indpred: NodeTree = index.only_if.and_then(|id| table.column(id)?.generated.as_ref()),
    },
    computed! {
        12_005 PG_CATALOG.pg_indexes(environment, catalog, listing)
        by [schemaname: Schema, tablename: Name, indexname: Name] density 0.5
        for (table, index) in each_index(listing);
        schemaname: Name = catalog.schema_name(table.schema),
        tablename: Name = table.name,
        indexname: Name = index.name,
        tablespace: Name,
        indexdef: Text = index_definition(table, index, false, environment),
    },
    computed! {
        2601 PG_CATALOG.pg_am(_, _)
        for (id, name) in methods();
        oid: Oid = id,
        amname: Name = name,
        amhandler: Regproc = support_function(match name { "btree" => "bt", "heap" => "heap_tableam", name => name }, "handler"),
        amtype: OneChar = if id == HEAP { 't' } else { 'i' },
    },
    computed! {
        2753 PG_CATALOG.pg_opfamily(environment, _)
        for class in all_classes(Listing::all(environment)).filter(|class| class.family().0 == class.id);
        oid: Oid = class.id,
        opfmethod: Oid = class.method.oid(),
        opfname: Name = class.family().1,
        opfnamespace: Oid = PG_CATALOG,
        opfowner: Oid = OWNER,
    },
    computed! {
        2616 PG_CATALOG.pg_opclass(environment, _)
        for class in all_classes(Listing::all(environment));
        oid: Oid = class.id,
        opcmethod: Oid = class.method.oid(),
        opcname: Name = class.name,
        opcnamespace: Oid = PG_CATALOG,
        opcowner: Oid = OWNER,
        opcfamily: Oid = class.family().0,
        opcintype: Oid = class.input,
        opcdefault: Bool = class.is_default,
        opckeytype: Oid = 0,
    },
];
