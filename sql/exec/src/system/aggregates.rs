//! `pg_aggregate`. A built-in aggregate has an internal state, and no support functions.

use super::definition::{Definition, computed};
use super::listing::Listing;
use super::routines::kind_of;
use trandb_sql_catalog::definitions::Routine;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::built_in::{Kind, support_oid};
use trandb_sql_types::data_types::Type::{self, Bool, Int2, Int4, Oid, OneChar, Regproc, Text};

fn aggregates(environment: &Environment) -> impl Iterator<Item = (&Routine, char)> {
    let all = Listing::all(environment).routines().into_iter();
    all.filter_map(
        |routine| if let Kind::Aggregate(kind) = kind_of(routine) { Some((routine, kind)) } else { None },
    )
}

pub(super) const TABLES: &[Definition] = &[computed! {
    2600 PG_CATALOG.pg_aggregate(environment, _)
    for (routine, kind) in aggregates(environment);
    aggfnoid: Regproc = routine.id,
    aggkind: OneChar = kind,
    aggnumdirectargs: Int2 = i32::from(kind != 'n' && routine.name != "mode"),
    aggtransfn: Regproc = support_oid(routine, false).unwrap_or(0),
    aggfinalfn: Regproc = support_oid(routine, true).unwrap_or(0),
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
    aggtranstype: Oid = routine.aggregate.as_ref().map_or(Type::Internal.oid(), |own| own.state),
    aggtransspace: Int4 = 0,
    aggmtranstype: Oid = 0,
    aggmtransspace: Int4 = 0,
    agginitval: Text = routine.aggregate.as_ref().map(|own| &own.initial),
    aggminitval: Text,
}];
