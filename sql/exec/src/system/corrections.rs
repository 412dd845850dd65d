//! `trandb_pending_corrections`: the [corrections](trandb_sql_catalog::definitions::Correction) that a database lacks, and the objects that
//! keep it from getting them.

use super::definition::{Definition, computed};
use std::collections::BTreeSet;
use trandb_sql_catalog::definitions::{Catalog, Correction, ObjectId};
use trandb_sql_types::data_types::Type::{Name, Text};

/// The stemmers are listed once, without an object: dropping a table does not change them.
fn pending(catalog: &Catalog) -> BTreeSet<(Correction, Option<(ObjectId, String)>)> {
    let mut rows = BTreeSet::new();
    for correction in Correction::ALL.into_iter().filter(|correction| !catalog.has_correction(*correction)) {
        let dependents = catalog.depending_on(correction).take_while(|_| correction != Correction::Stemmers);
        let mut names: Vec<_> = dependents.map(|object| object.qualified_name()).collect();
        names.resize(names.len().max(1), None);
        rows.extend(names.into_iter().map(|name| (correction, name)));
    }
    rows
}

pub(super) const TABLES: &[Definition] = &[computed! {
    12_973 PG_CATALOG.trandb_pending_corrections(_, catalog) for (correction, object) in pending(catalog);
    correction: Text = correction.name(),
    schema_name: Name = object.as_ref().map(|(schema, _)| catalog.schema_name(*schema)),
    object_name: Name = object.as_ref().map(|(_, name)| name),
}];
