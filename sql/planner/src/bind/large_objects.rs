//! Plans `pg_largeobject` and `pg_largeobject_metadata`, whose rows are stored.

use super::Binder;
use std::sync::Arc;
use trandb_sql_catalog::definitions::SystemTable;
use trandb_sql_catalog::large_objects::{METADATA, PAGES};
use trandb_sql_expr::functions::access::{LARGE_OBJECT_ACL, LARGE_OBJECT_OWNER};
use trandb_sql_expr::plan::{Expr, Kind, Plan};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

impl Binder<'_> {
    /// Returns None for any other system table, and in a database that has never had a large object.
    pub(super) fn large_object_rows(&self, system: &SystemTable) -> Result<Option<Plan>> {
        let catalog = &self.environment.catalog;
        let stored = match system.id {
            PAGES if let Some(role) = self.accessor().filter(|role| !role.owns_everything(catalog)) => {
                return Err(role.refusal("permission denied for table pg_largeobject"));
            }
            PAGES => catalog.large_objects().map(|store| store.pages_table()),
            METADATA => catalog.large_objects().map(|store| store.metadata_table()),
            _ => None,
        };
        let Some(table) = stored else { return Ok(None) };

        let column = |place: usize| Expr::column(place, table.columns[place].ty(), Modifier::NONE);
        let mut exprs: Vec<Expr> = (0..system.columns.len()).map(column).collect();
        if system.id == METADATA {
            exprs[1] =
                Expr::new(Kind::Call { function: &LARGE_OBJECT_OWNER, args: vec![column(1)] }, Type::Oid);
            let args = (1..=3).map(column).collect();
            exprs[2] = Expr::new(Kind::Call { function: &LARGE_OBJECT_ACL, args }, system.columns[2].1);
        }
        exprs.push(Expr::value(Value::Int(system.id.into()), Type::Oid));
        Ok(Some(self.scan(Arc::new(table))?.project(exprs)))
    }
}
