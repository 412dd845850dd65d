//! System tables in `FROM`. The executor computes their rows, unless a query defines them.

use super::scope::{Origin, TABLE_NUMBER, columns};
use super::{Binder, Field, Query, settle};
use std::rc::Rc;
use trandb_sql_catalog::definitions::SystemTable;
use trandb_sql_expr::functions::CastKind;
use trandb_sql_expr::plan::{Derivation, Expr, Plan};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

impl Binder<'_> {
    pub(super) fn system_table(&self, table: &'static SystemTable) -> Result<Query> {
        self.reads_slots
            .update(|reads| reads || matches!(table.name, "pg_replication_slots" | "pg_stat_replication"));
        let fields = (1..).zip(table.declared_columns()).map(|(number, (name, ty, domain))| Field {
            source: Some((table.id, number)),
            origin: Origin::Derived,
            collation: Derivation::declared(table.collation(ty)),
            ..Field::new(name, ty, domain)
        });
        let number = Field { is_hidden: true, ..Field::new(TABLE_NUMBER, Type::Oid, Modifier::NONE) };
        let plan = match self.environment.introspection.and_then(|layer| layer.system_query(table)) {
            Some(text) => self.system_view(table, text)?,
            None => self.large_object_rows(table)?.unwrap_or(Plan::System(table)),
        };
        Ok(Query { plan, fields: fields.chain([number]).collect() })
    }

    /// Casts the query's columns to the declared types. Further columns are NULL.
    fn system_view(&self, table: &SystemTable, text: &str) -> Result<Plan> {
        let parsed = trandb_sql_types::parse::stored_query(text)?;
        let bind = || self.nested(|| self.query_in(&parsed, None, &Rc::default()));
        let query = settle(self.in_system_view(|| self.elsewhere(bind))?);

        let (mut given, mut exprs) = (columns(&query.fields).into_iter(), Vec::new());
        for &(_, ty) in table.columns {
            exprs.push(match given.next() {
                Some(expr) if expr.ty == ty => expr,
                Some(expr) => self.coerce(expr, ty, Modifier::NONE, CastKind::Explicit)?,
                None => Expr::value(Value::Null, ty),
            });
        }
        exprs.push(Expr::value(Value::Int(table.id.into()), Type::Oid));
        Ok(query.plan.project(exprs))
    }
}
