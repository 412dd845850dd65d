//! `pg_publication` and its related tables.

use super::Definition;
use super::definition::computed;
use super::rows::vector;
use trandb_sql_catalog::definitions::publications::{Membership, Operation, Publishing};
use trandb_sql_types::data_types::Type::{self, Bool, Int2Vector, Name, NodeTree, Oid, Text};
use trandb_sql_types::value::Value;

const NAMES: Type = Type::Array(&Name);

/// A column list as an `int2vector`, or NULL.
pub fn column_list(membership: &Membership) -> Value {
    if membership.columns.is_empty() {
        Value::Null
    } else {
        vector(membership.columns.iter().map(|id| i64::from(*id)))
    }
}

/// As in PostgreSQL 15, they include generated columns, which are not sent.
fn column_names(Publishing { as_table, membership, .. }: Publishing<'_>) -> Vec<&str> {
    let is_listed = |id| membership.is_none_or(|it| it.columns.is_empty() || it.columns.contains(&id));
    as_table.visible_columns().filter(|column| is_listed(column.id)).map(|column| &*column.name).collect()
}

pub(super) const TABLES: &[Definition] = &[
    computed! {
        6104 PG_CATALOG.pg_publication(environment, catalog) for publication in catalog.publications();
        oid: Oid = publication.id,
        pubname: Name = publication.name,
        pubowner: Oid = environment.directory().current_id(publication.owner),
        puballtables: Bool = publication.all_tables,
        pubinsert: Bool = publication.operations.contains(&Operation::Insert),
        pubupdate: Bool = publication.operations.contains(&Operation::Update),
        pubdelete: Bool = publication.operations.contains(&Operation::Delete),
        pubtruncate: Bool = publication.operations.contains(&Operation::Truncate),
        pubviaroot: Bool = publication.via_root,
    },
    computed! {
        6237 PG_CATALOG.pg_publication_namespace(_, catalog)
        for (publication, (schema, membership)) in
            catalog.publications().iter().flat_map(|it| std::iter::repeat(it.id).zip(&it.schemas));
        oid: Oid = membership,
        pnpubid: Oid = publication,
        pnnspid: Oid = schema,
    },
    computed! {
        6106 PG_CATALOG.pg_publication_rel(_, _, listing)
        by [oid: Object, prrelid: Object] density 0.02
        for (table, membership) in listing.tables().flat_map(|it| std::iter::repeat(it.id).zip(&it.publications));
        oid: Oid = membership.id,
        prpubid: Oid = membership.publication,
        prrelid: Oid = table,
        prqual: NodeTree = membership.filter,
        prattrs: Int2Vector = column_list(membership),
    },
    computed! {
        14_068 PG_CATALOG.pg_publication_tables(environment, catalog)
        for found in catalog.publications().iter().flat_map(|it| catalog.published_tables(it));
        pubname: Name = found.publication.name,
        schemaname: Name = catalog.schema_name(found.as_table.schema),
        tablename: Name = found.as_table.name,
        attnames: NAMES = column_names(found),
        rowfilter: Text = found
            .membership
            .and_then(|it| Some(environment.shown_expression(it.filter.as_ref()?, Some(found.as_table), false))),
    },
];
