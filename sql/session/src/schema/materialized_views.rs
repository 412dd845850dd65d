//! `REFRESH MATERIALIZED VIEW CONCURRENTLY`. It applies the difference as ordinary row changes, so older snapshots can still read the view.
//!
//! Rows are compared by a digest of their values, so the view needs no unique index. If the number of identical rows has changed, all of
//! them are replaced.

use crate::Session;
use bytes::Bytes;
use trandb_sql_catalog::definitions::Table;
use trandb_sql_catalog::store::{Range, ReadMode};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::text::quote_name;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::ast::{self, CteBody, Statement};
use trandb_sql_types::parse::script;

/// The rows that are read together.
const PAGE_ROWS: usize = 4096;

/// The statement that makes a view hold the rows of a query. The insert reads `deleted`, so that the old rows free their unique keys first.
fn difference(view: &Table, schema: &str, query: &ast::Query) -> Result<Statement> {
    let visible = view.columns.iter().filter(|column| column.is_visible());
    let columns: Vec<String> = visible.map(|column| quote_name(&column.name)).collect();
    let aliases = if columns.is_empty() { String::new() } else { format!("({})", columns.join(", ")) };
    let values = columns.iter().map(|column| format!("r.{column}")).collect::<Vec<_>>().join(", ");
    let digest = format!("\"::row_digest\"(ROW({values}))");
    let name = format!("{}.{}", quote_name(schema), quote_name(&view.name));
    let text = format!(
        "WITH fresh {aliases} AS MATERIALIZED (SELECT),
            changed AS MATERIALIZED (
                SELECT digest
                FROM (SELECT {digest}, 1 FROM fresh r UNION ALL SELECT {digest}, -1 FROM {name} r) AS counted (digest, sign)
                GROUP BY digest HAVING pg_catalog.sum(sign) <> 0),
            deleted AS (DELETE FROM {name} r USING changed WHERE {digest} = changed.digest RETURNING 1)
        INSERT INTO {name} SELECT * FROM fresh r
        WHERE {digest} IN (SELECT digest FROM changed) AND (SELECT pg_catalog.count(*) FROM deleted) >= 0"
    );

    let Some((Statement::Dml(mut insert), _)) = script(&text, &|_| true)?.statements.pop() else {
        return Err(SqlError::internal("the statement of a concurrent refresh is not an INSERT"));
    };
    insert.is_refresh = true;
    for (position, cte) in insert.with.iter_mut().flat_map(|with| &mut with.ctes).enumerate() {
        match &mut cte.body {
            CteBody::Query(fresh) if position == 0 => (**fresh).clone_from(query),
            CteBody::Query(_) => {}
            CteBody::Dml(delete) => delete.is_refresh = true,
        }
    }
    Ok(Statement::Dml(insert))
}

/// Makes a materialized view hold the rows of its query. The transaction has locked the view against other refreshes.
pub(super) async fn refresh_in_place(
    session: &mut Session,
    query: &ast::Query,
    name: &ast::QualifiedName,
) -> Result<()> {
    let Environment { catalog, path, .. } = session.environment(session.open_catalog()?);
    let id = catalog.relation(&catalog.object_name(name)?, &path)?.id();
    let view = catalog.table(id).ok_or_else(|| SqlError::internal("a materialized view is not a table"))?;
    if session.transaction().store.has_single_snapshot() {
        require_unchanged(session, view).await?;
    }

    let statement = difference(view, &catalog.schema_name(view.schema), query)?;
    let prepared = session.prepare_statement(Some(statement.clone()), Vec::new()).await?;
    Box::pin(session.run(&prepared, &statement, &[], None)).await.map(drop)
}

/// Makes the transaction fail if another refresh has committed since its snapshot. It would add that one's rows again.
async fn require_unchanged(session: &mut Session, view: &Table) -> Result<()> {
    let mut next = Some(Bytes::new());
    while let Some(start) = next {
        session.check_cancelled()?;
        let keyspace = view.rows.keyspace.clone();
        let range = Range { keyspace, start, end: None, limit: PAGE_ROWS, read_mode: ReadMode::Checked };
        next = session.transaction().store.scan(range).await?.next;
    }
    Ok(())
}
