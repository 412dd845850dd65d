//! `UPDATE pg_constraint SET convalidated = false`, the only write to a catalog. Rails validates foreign keys again in this way.

use super::ddl::edit_catalog;
use crate::{Prepared, Session, StatementResult};
use trandb_sql_catalog::definitions::ObjectId;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::ast::{
    Alias, Assignment, Dml, DmlKind, Expr, Ident, Literal, Query, QueryBody, Select, SelectItem, Span,
    Statement, TableRef,
};
use trandb_sql_types::value::Value;

/// The query for the table, name and kind of the constraints that such a statement marks. None for any other statement.
pub(crate) fn invalidated_constraints(dml: &Dml) -> Option<Query> {
    let DmlKind::Update { assignments, from, condition } = &dml.kind else { return None };
    let [Assignment::Column(column, Expr::Literal(Literal::Bool(false), _))] = &assignments[..] else {
        return None;
    };
    if (dml.table.name(), &*column.name) != ("pg_constraint", "convalidated")
        || dml.table.qualifier().is_some_and(|schema| schema != "pg_catalog")
        || dml.with.is_some()
        || dml.returning.is_some()
        || dml.current_of.is_some()
        || !from.is_empty()
    {
        return None;
    }
    let alias = dml.alias.clone().map(|name| Alias {
        name,
        columns: Vec::new(),
        types: Vec::new(),
        span: Span::default(),
    });
    let item = |name: &str| SelectItem::of(Expr::Column(Ident::quoted(name).into()), None);
    let select = Select {
        items: ["conrelid", "conname", "contype"].map(item).into(),
        from: vec![TableRef::Table { name: dml.table.clone(), alias, only: false, sample: None }.into()],
        condition: condition.clone(),
        ..Select::default()
    };
    Some(QueryBody::Select(Box::new(select)).into())
}

/// Marks the constraints that a query selects as `NOT VALID`, and returns their number.
pub(crate) async fn invalidate(
    session: &mut Session,
    (prepared, statement): (&Prepared, &Statement),
    query: Query,
    params: &[Value],
) -> Result<u64> {
    session.refuse_if_forwarded()?;
    session.refuse_read_only(statement)?;
    let authority = session.authority();
    if !authority.is_superuser() {
        return Err(authority.refusal("permission denied for table pg_constraint"));
    }
    session.await_predecessors().await?;
    let query = Statement::Query(Box::new(query));
    let selection = Prepared::new(Some(query.clone()), prepared.params.clone(), None);
    let StatementResult::Rows { rows, .. } = Box::pin(session.run(&selection, &query, params, None)).await?
    else {
        return Err(SqlError::internal("a query has returned no rows"));
    };

    let constraint = |row: &Vec<Value>| match &row[..] {
        [Value::Int(table @ 1..), Value::Text(name), kind] if matches!(kind.as_text(), Some("f" | "c")) => {
            Ok((*table as ObjectId, name.to_string()))
        }
        _ => Err(SqlError::unsupported(
            "marking a constraint other than a table's foreign key or check as not valid",
        )),
    };
    let constraints = rows.iter().map(constraint).collect::<Result<Vec<_>>>()?;
    let tables: Vec<ObjectId> = constraints.iter().map(|(table, _)| *table).collect();
    edit_catalog(session, &tables, |schema| {
        let marked = constraints.iter().try_for_each(|(id, name)| {
            schema.edit_table(*id, |table| {
                table.checks.iter_mut().for_each(|check| check.is_not_valid |= check.name == *name);
                table.foreign_keys.iter_mut().for_each(|key| key.is_not_valid |= key.name == *name);
            })
        });
        Box::pin(std::future::ready(marked))
    })
    .await?;
    Ok(rows.len() as u64)
}
