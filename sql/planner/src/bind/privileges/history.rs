//! The further privileges that a historical read needs.
//!
//! A view or a `SECURITY DEFINER` function may choose rows by data or by a definition that has changed since, and would then show rows that
//! the role has lost. So its owner's privileges do not apply to the past: the session's role must itself be able to read every relation,
//! with all its rows. The exception is a view that shows all rows, so that a privilege on it equals one on some columns of its table.

use crate::bind::{Binder, DEPTH_MAX, Field};
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Catalog, Object, ObjectId, Relation, View};
use trandb_sql_catalog::privileges::{Authority, Privileges};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::ast::{Expr, JoinTree, Query, QueryBody, Select, SelectItem, TableRef};
use trandb_sql_types::parse::stored_query;

const LENDS_NO_RIGHTS: &str =
    "Views that choose rows and SECURITY DEFINER functions lend no privileges to historical reads.";

/// Whether a query returns some columns of all rows of one relation.
fn is_projection(query: &Query) -> bool {
    let QueryBody::Select(select) = &query.body else { return false };
    let [JoinTree { first, joins }] = &select.from[..] else { return false };
    let is_column = |item: &SelectItem| {
        matches!(item, SelectItem::Star { .. } | SelectItem::Expr { expr: Expr::Column(_), .. })
    };
    let without_clauses =
        Select { items: select.items.clone(), from: select.from.clone(), ..Select::default() };
    let reads_all_rows = match first {
        TableRef::Table { sample, .. } => sample.is_none(),
        TableRef::Subquery { query, .. } => is_projection(query),
        _ => false,
    };

    reads_all_rows
        && joins.is_empty()
        && select.items.iter().all(is_column)
        && **select == without_clauses
        && !Query { order_by: Vec::new(), ..query.clone() }.has_clauses()
}

/// Whether a past view shows all rows of a table, as it does today.
fn hides_no_rows(view: &View, catalog: &Catalog, depth: usize) -> bool {
    let is_open = |id: &ObjectId| match catalog.object(*id) {
        Some(Object::View(inner)) => depth < DEPTH_MAX && hides_no_rows(inner, catalog, depth + 1),
        _ => true,
    };
    // The owner of a temporary view may be a role that the session has gained since.
    view.option("security_invoker") != Some("true")
        && !catalog.object(view.id).is_some_and(Object::is_temporary)
        && catalog.is_unchanged_since(view)
        && stored_query(&view.query).is_ok_and(|query| is_projection(&query))
        && view.needs.iter().all(is_open)
}

impl Binder<'_> {
    /// Binds the query of a view, whose `owner` stands in for the session's role if the view hides no rows.
    pub(super) fn with_history_of<T>(
        &self,
        view: &View,
        owner: Arc<Authority>,
        bind: impl FnOnce() -> T,
    ) -> T {
        let catalog = &self.environment.catalog;
        // A continuous aggregate is a table, although it computes its newest rows.
        if !(catalog.is_past() && (catalog.table(view.id).is_some() || hides_no_rows(view, catalog, 0))) {
            return bind();
        }

        let outside = self.security.history_reader.replace(Some(owner));
        let bound = bind();
        self.security.history_reader.replace(outside);
        bound
    }

    /// Refuses the history of a relation, or of some of its columns.
    pub(super) fn restrict_history(&self, relation: &Relation, fields: &mut [Field]) -> Result<()> {
        let (authority, catalog) = (&self.environment.authority, &self.environment.catalog);
        if matches!(relation, Relation::System(_)) || !authority.runs_queries() {
            return Ok(());
        }
        let reader = self.security.history_reader.borrow().clone().unwrap_or_else(|| authority.invoker());
        if reader.is_superuser() {
            return Ok(());
        }

        let (id, rights) = (relation.id(), reader.rights(catalog));
        let refusal = |id: ObjectId, reason: &str| -> SqlError {
            let name = catalog.object(id).map(|object| object.description()).unwrap_or_default();
            reader.refusal(format!("permission denied to read the history of {name}")).detail(reason)
        };
        let has_policies =
            |id| catalog.table(id).is_some_and(|table| rights.is_subject_to_policies(table, catalog));
        let reads_all = |id| rights.on(id, catalog).contains(Privileges::SELECT);
        if has_policies(id) {
            return Err(refusal(id, "The table has row-level security."));
        }
        if !rights.has_columns(id, Privileges::SELECT, &[], catalog) {
            return Err(refusal(id, LENDS_NO_RIGHTS));
        }
        if let Some(child) =
            catalog.detached_since(id).iter().find(|child| !reads_all(child.id) || has_policies(child.id))
        {
            return Err(refusal(child.id, "The table has been detached from its parent since."));
        }

        for field in fields.iter_mut().filter(|field| field.denied.is_none()) {
            field.denied = match field.source {
                Some((_, column)) if rights.has_columns(id, Privileges::SELECT, &[column], catalog) => None,
                Some((_, column)) if catalog.is_dropped_since(id, column) => {
                    Some(refusal(id, "A column has been dropped since."))
                }
                _ => (!reads_all(id)).then(|| refusal(id, LENDS_NO_RIGHTS)),
            };
        }
        Ok(())
    }
}
