//! HypoPG's functions: indexes that exist only for the `EXPLAIN` of one session.

use crate::Session;
use crate::natives::{Call, Native, Returns, required, set_of};
use crate::schema::ddl::open_schema;
use std::future::ready;
use std::ops::Range;
use std::sync::Arc;
use trandb_sql_catalog::advisor::Hypothetical;
use trandb_sql_catalog::definitions::{Catalog, Index, Object, ObjectId, Privileges, Relation, Table};
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{CreateIndex, Ddl};
use trandb_sql_types::value::Value;

/// The OIDs of a session's hypothetical indexes, which no real object has. A further index fails with `54000`.
const IDS: Range<ObjectId> = 16_000..16_256;

pub const NATIVES: &[Native] = &[
    Native {
        name: "hypopg_create_index",
        inputs: &[required("sql_order", Type::Text)],
        returns: Returns::Table(&[("indexrelid", Type::Oid), ("indexname", Type::Text)]),
        body: |call| Box::pin(create_indexes(call)),
    },
    Native {
        name: "hypopg_drop_index",
        inputs: &[required("indexid", Type::Oid)],
        returns: Returns::Value(Type::Bool),
        body: |call| Box::pin(ready(Ok(drop_index(call)))),
    },
    Native {
        name: "hypopg_reset",
        inputs: &[],
        returns: Returns::Value(Type::Void),
        body: |call| Box::pin(ready(Ok(reset(call)))),
    },
];

async fn create_indexes(call: Call<'_>) -> Result<Value> {
    let (Value::Text(text), session) = (call.arg("sql_order"), call.session) else { return Ok(set_of([])) };
    let mut rows = Vec::new();
    for (position, (statement, _)) in session.parse(&text).await?.iter().enumerate() {
        let Some(Ddl::CreateIndex(create)) = statement.as_ddl() else {
            let message = format!("statement {} is not a supported CREATE INDEX, skipping", position + 1);
            session.notices.push(("WARNING", message));
            continue;
        };
        let index = define_hypothetical(session, create)?;
        rows.push(Value::Record([Value::Int(index.id.into()), Value::text(index.name.clone())].into()));
        session.hypothetical.all_mut().push(index);
    }
    Ok(set_of(rows))
}

fn drop_index(call: Call<'_>) -> Value {
    let Some(id) = call.arg("indexid").as_int() else { return Value::Null };
    let dropped = call.session.hypothetical.all_mut().extract_if(.., |index| i64::from(index.id) == id);
    Value::Bool(dropped.count() > 0)
}

fn reset(call: Call<'_>) -> Value {
    call.session.hypothetical = Default::default();
    Value::text("")
}

fn define_hypothetical(session: &mut Session, create: &CreateIndex) -> Result<Hypothetical> {
    let (shared, environment) = (session.shared.clone(), session.current_environment());
    let name = environment.catalog.object_name(&create.table)?;
    let Environment { catalog, authority, path, .. } = &environment;
    let Relation::Table(table) = catalog.relation(&name, path)? else {
        return Err(SqlError::new(state::WRONG_OBJECT_TYPE, format!("\"{name}\" is not a table")));
    };
    if !authority.rights(catalog).has_columns(table.id, Privileges::SELECT, &[], catalog) {
        return Err(authority.refusal(format!("permission denied for table {}", table.name)));
    }

    let id = IDS
        .into_iter()
        .find(|id| session.hypothetical.all().iter().all(|index| index.id != *id))
        .ok_or_else(|| {
            SqlError::new(
                state::PROGRAM_LIMIT_EXCEEDED,
                format!("a session has at most {} hypothetical indexes", IDS.len()),
            )
        })?;
    let schema = open_schema(session, &shared, &environment, Catalog::clone(catalog))?;
    let Index { name, options, .. } = schema.hypothetical_index(&mut Table::clone(&table), create, id)?;
    Ok(Hypothetical {
        id,
        name,
        table: table.id,
        method: options.method,
        definition: Arc::new(create.clone()),
    })
}

/// The catalog with the hypothetical indexes that still fit their tables. No plan that is made for it may run or be cached.
pub(crate) fn hypothetical_catalog(session: &mut Session, environment: &Environment) -> Result<Arc<Catalog>> {
    let shared = session.shared.clone();
    let mut schema = open_schema(session, &shared, environment, Catalog::clone(&environment.catalog))?;
    for Hypothetical { id, name, table, definition, .. } in environment.hypothetical.all() {
        let members = schema
            .catalog
            .members(*table)
            .into_iter()
            .filter(|member| member.id == *table || member.is_partition());
        for mut table in members.map(|member| Table::clone(member)).collect::<Vec<_>>() {
            if let Ok(index) = schema.hypothetical_index(&mut table, definition, *id) {
                table.indexes.push(Index { name: name.clone(), ..index });
                schema.catalog.put(Object::Table(Arc::new(table)));
            }
        }
    }
    Ok(Arc::new(schema.catalog))
}
