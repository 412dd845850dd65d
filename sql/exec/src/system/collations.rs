//! `pg_collation` and `information_schema.collations`.

use super::definition::{Definition, computed};
use super::listing::Listing;
use trandb_sql_catalog::definitions::{Catalog, Collation, DEFAULT_COLLATION, FIRST_ID, ObjectId, Provider};
use trandb_sql_expr::functions::system::OWNER;
use trandb_sql_types::data_types::Type::{Bool, Int4, Name, Oid, OneChar, Text, Varchar};

const UTF8: i32 = 6;

fn collations(listing: Listing<'_>) -> Vec<&Collation> {
    match listing.ids {
        Some(ids) => ids.iter().filter_map(|id| listing.catalog().collation(*id)).collect(),
        None => listing.catalog().collations().collect(),
    }
}

/// `LC_COLLATE` and `LC_CTYPE`.
fn libc_names(collation: &Collation) -> Option<[&str; 2]> {
    match &collation.locale.provider {
        Provider::Libc { collate, ctype } if collation.id != DEFAULT_COLLATION => {
            Some([collate.as_str(), ctype.as_str()])
        }
        _ => None,
    }
}

pub(super) fn domain_collation(domain: ObjectId, catalog: &Catalog) -> ObjectId {
    catalog.declared_type(domain).map_or(0, |(ty, modifier)| catalog.type_collation(ty, modifier))
}

/// The database (0), schema (1) or name (2) by which `information_schema` shows the collation of a column or domain.
pub(super) fn standard_name(id: ObjectId, part: usize, catalog: &Catalog) -> Option<String> {
    let collation = catalog.collation(id).filter(|_| id != DEFAULT_COLLATION)?;
    [catalog.database_name().to_owned(), catalog.schema_name(collation.schema), collation.name.clone()]
        .into_iter()
        .nth(part)
}

pub(super) const TABLES: &[Definition] = &[
    computed! {
        3456 PG_CATALOG.pg_collation(environment, catalog, listing) by [oid: Object] density 5.0
        for collation in collations(listing);
        oid: Oid = collation.id,
        collname: Name = collation.name,
        collnamespace: Oid = collation.schema,
        collowner: Oid = if collation.id < FIRST_ID { OWNER } else { environment.directory().access(collation.id, catalog).owner },
        collprovider: OneChar = collation.locale.icu_name().map_or(if collation.id == DEFAULT_COLLATION { 'd' } else { 'c' }, |_| 'i'),
        collisdeterministic: Bool = collation.locale.collator.is_none_or(|collator| collator.is_deterministic),
        collencoding: Int4 = if libc_names(collation).is_none() || matches!(&*collation.name, "C" | "POSIX") { -1 } else { UTF8 },
        collcollate: Text = libc_names(collation).map(|[collate, _]| collate),
        collctype: Text = libc_names(collation).map(|[_, ctype]| ctype),
        colliculocale: Text = collation.locale.icu_name(),
        collversion: Text = collation.locale.version,
    },
    computed! {
        14_467 INFORMATION_SCHEMA.collations(_, catalog)
        for collation in catalog.collations();
        collation_catalog: Name = catalog.database_name(),
        collation_schema: Name = catalog.schema_name(collation.schema),
        collation_name: Name = collation.name,
        pad_attribute: Varchar = "NO PAD",
    },
];
