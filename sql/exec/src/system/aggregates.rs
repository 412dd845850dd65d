//! `pg_aggregate`, which lists the user-defined aggregates. Built-in functions have no OID, so the support functions are text.

use super::definition::{Definition, computed};
use trandb_sql_catalog::catalog::Catalog;
use trandb_sql_catalog::catalog::aggregates::{AggregateDefinition, Support};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::names::name_of;
use trandb_sql_types::types::Type::{Bool, Int2, Int4, Oid, OneChar, Regproc, Text};

fn aggregates(catalog: &Catalog) -> impl Iterator<Item = (u32, &AggregateDefinition)> {
    catalog
        .objects()
        .filter_map(|object| Some((object.id(), catalog.routine(object.id())?.aggregate.as_ref()?)))
}

fn function_name(function: Option<&Support>, environment: &Environment) -> String {
    match function {
        None => "-".to_owned(),
        Some(Support::BuiltIn(name)) => name.clone(),
        Some(Support::Routine(id)) => name_of((*id).into(), Regproc, Some(environment)),
    }
}

pub(super) const TABLES: &[Definition] = &[computed! {
    2600 PG_CATALOG.pg_aggregate(environment, catalog)
    for (id, aggregate) in aggregates(catalog);
    aggfnoid: Regproc = id,
    aggkind: OneChar = 'n',
    aggnumdirectargs: Int2 = 0,
    aggtransfn: Text = function_name(Some(&aggregate.transition), environment),
    aggfinalfn: Text = function_name(aggregate.finish.as_ref(), environment),
    aggcombinefn: Regproc = 0,
    aggserialfn: Regproc = 0,
    aggdeserialfn: Regproc = 0,
    aggmtransfn: Regproc = 0,
    aggminvtransfn: Regproc = 0,
    aggmfinalfn: Regproc = 0,
    aggfinalextra: Bool = false,
    aggmfinalextra: Bool = false,
    aggfinalmodify: OneChar = 'r',
    aggmfinalmodify: OneChar = 'r',
    aggsortop: Oid = 0,
    aggtranstype: Oid = aggregate.state,
    aggtransspace: Int4 = 0,
    aggmtranstype: Oid = 0,
    aggmtransspace: Int4 = 0,
    agginitval: Text = aggregate.initial,
    aggminitval: Text,
}];
