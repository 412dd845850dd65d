//! `timescaledb_information.continuous_aggregates`.

use super::definition::{Definition, computed};
use trandb_sql_expr::functions::access::owner_name_of;
use trandb_sql_types::data_types::Type::{Bool, Name, Text};

pub(super) const TABLES: &[Definition] = &[computed! {
    12_926 TIMESCALEDB_INFORMATION.continuous_aggregates(environment, catalog)
    for (table, own, held, source) in catalog.tables().filter_map(|table| {
        let own = table.continuous.as_ref()?;
        Some((table, own, table.holds.as_ref()?, catalog.table(own.source)?))
    });
    hypertable_schema: Name = catalog.schema_name(source.schema),
    hypertable_name: Name = source.name,
    view_schema: Name = catalog.schema_name(table.schema),
    view_name: Name = table.name,
    view_owner: Name = owner_name_of(table.id, environment),
    materialized_only: Bool = own.materialized_only,
    compression_enabled: Bool = false,
    materialization_hypertable_schema: Name = catalog.schema_name(table.schema),
    materialization_hypertable_name: Name = table.name,
    view_definition: Text = environment.shown_query(&held.query),
    finalized: Bool = true,
}];
