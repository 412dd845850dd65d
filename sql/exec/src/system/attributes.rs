//! `pg_attribute` and `pg_attrdef`.

use super::definition::{Definition, computed};
use super::listing::Listing;
use super::pg::{ACL, TEXTS};
use super::relations::{Class, classes, last_column};
use std::borrow::Cow;
use trandb_sql_catalog::definitions::{Catalog, Column, Identity, Object, TypeKind};
use trandb_sql_expr::functions::access::column_acl_value;
use trandb_sql_expr::functions::system::{default_of, typed_default_of};
use trandb_sql_types::data_types::Type::{
    AnyArray, Bool, Int2, Int4, Int8, Name, NodeTree, Oid, OneChar, Text,
};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::parse::{ast, stored_expression};
use trandb_sql_types::value::{Array, to_text};

/// How PostgreSQL would store long values of a type.
pub(super) fn storage(ty: Type) -> char {
    match ty {
        Type::Numeric | Type::Inet | Type::Cidr => 'm',
        Type::Tsquery | Type::Int2Vector | Type::OidVector => 'p',
        _ if ty.size() != -1 => 'p',
        _ => 'x',
    }
}

pub(super) fn alignment(ty: Type) -> char {
    match (ty, ty.size()) {
        (Type::Array(element), _) if alignment(*element) == 'd' => 'd',
        (Type::Range(own) | Type::Multirange(own), _) if alignment(own.subtype) == 'd' => 'd',
        (_, -1)
            if ty.is_record()
                || ty.is_polymorphic()
                || matches!(ty, Type::PgSnapshot | Type::TxidSnapshot) =>
        {
            'd'
        }
        (Type::Uuid | Name, _) | (_, 1 | -2) => 'c',
        (Type::Tid, _) | (_, 2) => 's',
        (_, 8..) if ty != Type::Aclitem => 'd',
        _ => 'i',
    }
}

pub(super) fn is_by_value(ty: Type) -> bool {
    matches!(ty.size(), 1 | 2 | 4 | 8)
}

/// An expression in an index is named after its function.
fn key_name(part: &Column) -> String {
    match part.generated.as_deref().filter(|_| part.is_computed()).map(stored_expression) {
        None => part.name.clone(),
        Some(Ok(ast::Expr::Call(call))) => call.name.name().to_owned(),
        Some(_) => "expr".to_owned(),
    }
}

fn missing_value(column: &Column) -> Option<String> {
    Some(to_text(&Array::of(vec![column.missing.as_deref()?.into()]).into(), TEXTS))
}

fn column(id: u32, name: &str, ty: Type, modifier: Modifier) -> Cow<'static, Column> {
    let mut column = Column { id, name: name.to_owned(), ..Column::default() };
    column.set_type(ty, modifier);
    Cow::Owned(column)
}

fn dropped(id: u32) -> Cow<'static, Column> {
    Cow::Owned(Column {
        id,
        name: format!("........pg.dropped.{id}........"),
        modifier: -1,
        is_dropped: true,
        statistics_target: Some(0),
        ..Column::default()
    })
}

/// Returns the columns of any relation. Tools expect no gaps in their numbers, so hidden columns are shown as dropped.
fn columns_of<'a>(class: Class<'a>, catalog: &Catalog) -> Vec<Cow<'a, Column>> {
    let declared =
        |id, name: &str, ty: u32, modifier| column(id, name, catalog.type_of(ty).unwrap_or(Text), modifier);
    let listed = |columns: &[(&str, Type)]| {
        (1..).zip(columns).map(|(id, (name, ty))| column(id, name, *ty, Modifier::NONE)).collect()
    };
    match (class.object, class.index) {
        (Some(Object::Table(table)), Some(index)) => {
            let ids = index.columns.iter().map(|part| &part.column).chain(&index.options.include);
            let parts = (1..).zip(ids.filter_map(|id| table.column(*id)));
            parts.map(|(id, part)| column(id, &key_name(part), part.ty(), part.modifier())).collect()
        }
        (Some(Object::Table(table)), None) => {
            let numbered = |id| {
                table
                    .column(id)
                    .filter(|column| column.is_visible())
                    .map_or_else(|| dropped(id), Cow::Borrowed)
            };
            (1..=last_column(table)).map(numbered).collect()
        }
        (Some(Object::View(view)), _) => {
            let columns = (1..).zip(&view.columns).map(|(id, (name, ty, modifier))| {
                let default =
                    view.defaults.iter().find(|(number, _)| *number == id).map(|(_, text)| text.clone());
                Cow::Owned(Column { default, ..declared(id, name, *ty, Modifier(*modifier)).into_owned() })
            });
            columns.collect()
        }
        (Some(Object::Type(own)), _) if let TypeKind::Composite { attributes, .. } = &own.kind => {
            let fields = (1..).zip(attributes).map(|(id, field)| {
                field
                    .as_ref()
                    .map_or_else(|| dropped(id), |(name, ty)| declared(id, name, ty.type_id, ty.modifier))
            });
            fields.collect()
        }
        (Some(_), _) => listed(&[("last_value", Int8), ("log_cnt", Int8), ("is_called", Bool)]),
        (None, _) => {
            let table = catalog.system_table(class.id);
            let numbered = (1..).zip(table.into_iter().flat_map(|table| table.declared_columns()));
            numbered.map(|(id, (name, ty, domain))| column(id, name, ty, domain)).collect()
        }
    }
}

/// The collation of a column of any relation. Zero if it has none.
pub(super) fn collation(class: Class<'_>, column: &Column, catalog: &Catalog) -> u32 {
    let declared = match (class.object, class.index) {
        _ if !column.ty().is_collatable() => None,
        (Some(Object::Table(table)), Some(index)) => {
            Some(index.columns.get(column.id as usize - 1).map_or(0, |key| catalog.key_collation(table, key)))
        }
        (Some(Object::Table(_)), None) => None,
        (Some(object), _) => object
            .type_members()
            .iter()
            .find(|member| member.0 == column.id)
            .and_then(|member| member.2.collation),
        (None, _) => catalog
            .system_tables()
            .find(|table| table.id == class.id)
            .and_then(|table| table.collation(column.ty())),
    };
    declared.unwrap_or_else(|| catalog.column_collation(column))
}

pub(super) fn attributes<'a>(
    relations: impl Iterator<Item = Class<'a>>,
    catalog: &'a Catalog,
) -> impl Iterator<Item = (Class<'a>, Cow<'a, Column>)> {
    relations.flat_map(|class| columns_of(class, catalog).into_iter().map(move |column| (class, column)))
}

fn with_defaults(listing: Listing<'_>) -> impl Iterator<Item = (Class<'_>, Cow<'_, Column>)> {
    attributes(classes(listing).filter(|class| class.object.is_some()), listing.catalog())
        .filter(|(_, column)| default_of(column).is_some())
}

/// Returns an OID for the default of a column. A relation has fewer than 2048 columns.
pub(super) fn default_number(relation: u32, column: u32) -> u32 {
    relation << 11 | column
}

pub(super) const TABLES: &[Definition] = &[
    computed! {
        1249 PG_CATALOG.pg_attribute(environment, catalog, listing)
        by [attrelid: Object] density 5.0
        for (class, column) in attributes(classes(listing), catalog);
        attrelid: Oid = class.id,
        attname: Name = column.name,
        atttypid: Oid = if column.is_dropped { 0 } else { column.declared_type_id() },
        attstattarget: Int4 = column.statistics_target.unwrap_or(-1),
        attlen: Int2 = column.ty().size(),
        attnum: Int2 = column.id,
        attndims: Int4 = i32::from(matches!(column.ty(), Type::Array(_)) && class.kind != 'v' && class.table.is_none_or(|table| table.of_type.is_none()) && catalog.domain_of(column.modifier()).is_none()),
        attcacheoff: Int4 = -1,
        atttypmod: Int4 = column.modifier().typmod(),
        attbyval: Bool = is_by_value(column.ty()),
        attalign: OneChar = alignment(column.ty()),
        attstorage: OneChar = column.storage.unwrap_or_else(|| storage(column.ty())),
        attcompression: OneChar = String::from_iter(column.compression),
        attnotnull: Bool = column.not_null || class.kind == 'S',
        atthasdef: Bool = default_of(&column).is_some(),
        atthasmissing: Bool = column.missing.is_some(),
        attidentity: OneChar =
            column.identity.map_or("", |kind| if kind == Identity::Always { "a" } else { "d" }),
        attgenerated: OneChar = if column.generated.is_some() { "s" } else { "" },
        attisdropped: Bool = column.is_dropped,
        attislocal: Bool = !column.is_only_inherited,
        attinhcount: Int4 = class.table.map_or(0, |table| catalog.column_parents(table, &column.name)),
        attcollation: Oid = collation(class, &column, catalog),
        attacl: ACL =
            catalog.stored_access(class.id).map(|_| column_acl_value(class.id, column.id, environment)),
        attoptions: TEXTS = column.options,
        attfdwoptions: TEXTS,
        attmissingval: AnyArray = missing_value(&column),
    },
    computed! {
        2604 PG_CATALOG.pg_attrdef(environment, _, listing)
        by [oid: Dependent, adrelid: Object] density 0.3
        for (class, column) in with_defaults(listing);
        oid: Oid = default_number(class.id, column.id),
        adrelid: Oid = class.id,
        adnum: Int2 = column.id,
        adbin: NodeTree = typed_default_of(&column, environment),
    },
];
