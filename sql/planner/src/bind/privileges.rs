//! The privileges that a query needs. A cached plan is valid only for the [`Authority`] that it was bound for.

mod history;

use super::{Binder, Query};
use std::cell::RefCell;
use std::sync::Arc;
use trandb_sql_catalog::definitions::subscriptions::PG_SUBSCRIPTION;
use trandb_sql_catalog::definitions::{Name, ObjectId, PolicyCommand, Relation, SequenceFunction, View};
use trandb_sql_catalog::privileges::{Authority, Privileges};
use trandb_sql_expr::plan::{Expr, Kind, SubplanKind};
use trandb_sql_types::error::Result;

/// The stored definitions that the binder is expanding.
#[derive(Default)]
pub(super) struct Security {
    /// Within a view, the role whose privileges and policies apply to its relations.
    in_view: RefCell<Option<Arc<Authority>>>,
    /// In a historical read, the owner of the view that has taken over the place of the session's role. See [`history`].
    history_reader: RefCell<Option<Arc<Authority>>>,
    /// The tables whose policies are being bound.
    pub(super) in_policies: RefCell<Vec<ObjectId>>,
}

impl Binder<'_> {
    /// The role that accesses relations here. None if nothing needs a check.
    pub(super) fn accessor(&self) -> Option<Arc<Authority>> {
        let (own, in_view) = (&self.environment.authority, self.security.in_view.borrow());
        let accessor = in_view.as_ref().unwrap_or(own);
        (own.runs_queries() && !accessor.is_superuser()).then(|| accessor.clone())
    }

    /// Requires at least one of these privileges on a relation.
    pub(super) fn require(&self, id: ObjectId, any_of: Privileges) -> Result<()> {
        self.accessor().map_or(Ok(()), |role| role.require(id, any_of, &self.environment.catalog))
    }

    /// Requires a privilege on a relation, or on all of these columns. No columns stand for any one.
    pub fn require_columns(&self, id: ObjectId, privilege: Privileges, columns: &[u32]) -> Result<()> {
        self.accessor()
            .map_or(Ok(()), |role| role.require_columns(id, privilege, columns, &self.environment.catalog))
    }

    /// Whether the text comes from the catalog, so that its names were resolved when it was stored.
    pub(super) fn is_in_view_or_policy(&self) -> bool {
        self.security.in_view.borrow().is_some() || !self.security.in_policies.borrow().is_empty()
    }

    /// Binds the query of a system view, which runs with the rights of its reader.
    pub(super) fn in_system_view<T>(&self, bind: impl FnOnce() -> T) -> T {
        let outside = self.security.in_view.replace(Some(self.environment.authority.clone()));
        let bound = bind();
        self.security.in_view.replace(outside);
        bound
    }

    /// Requires `USAGE` on the schema of a qualified name, unless it was resolved when its definition was stored.
    pub fn require_schema(&self, name: &Name) -> Result<()> {
        if name.schema.is_none() || self.has_resolved_calls() {
            return Ok(());
        }
        self.environment.authority.require_schema(name, &self.environment.catalog)
    }

    /// Restricts a relation in `FROM` to the rows and columns that may be read.
    pub(super) fn secured(&self, relation: &Relation, mut query: Query) -> Result<Query> {
        let (id, catalog) = (relation.id(), &self.environment.catalog);
        if !matches!(relation, Relation::System(_))
            && let Err(denied) = self.require(id, Privileges::SELECT)
        {
            self.require_columns(id, Privileges::SELECT, &[])?;
            let rights = self.accessor().map(|role| role.rights(catalog));
            let is_readable = |(_, column)| {
                rights.iter().all(|rights| rights.has_columns(id, Privileges::SELECT, &[column], catalog))
            };
            for field in query.fields.iter_mut().filter(|field| !field.source.is_some_and(is_readable)) {
                field.denied = Some(denied.clone());
            }
        }
        if catalog.is_past() {
            self.restrict_history(relation, &mut query.fields)?;
        }

        match relation {
            Relation::Table(table) => {
                let policies = self.policies(table, PolicyCommand::Select, false)?;
                if !policies.is_empty() {
                    query.plan = self
                        .barrier(query.plan, policies.into_iter().map(|(_, condition)| condition).collect());
                }
            }
            Relation::System(table) if table.id == PG_SUBSCRIPTION => {
                let role = self.accessor().filter(|role| !role.rights(catalog).is_superuser());
                for field in query.fields.iter_mut().filter(|field| field.name == "subconninfo") {
                    field.denied =
                        role.as_ref().map(|role| role.refusal("permission denied for table pg_subscription"));
                }
            }
            Relation::View(view) if view.option("security_barrier") == Some("true") => {
                query.plan = self.barrier(query.plan, Vec::new())
            }
            _ => {}
        }
        Ok(query)
    }

    /// Binds a view's query with its owner's privileges, or with the current user's if it has `security_invoker`.
    pub(super) fn as_owner_of<T>(&self, view: &View, bind: impl FnOnce() -> T) -> T {
        let authority = &self.environment.authority;
        let accessor = match view.option("security_invoker") == Some("true") || !authority.runs_queries() {
            true => authority.clone(),
            false => authority.as_owner_of(view.id, &self.environment.catalog),
        };
        let outside = self.security.in_view.replace(Some(accessor.clone()));
        let bound = self.with_history_of(view, accessor, bind);
        self.security.in_view.replace(outside);
        bound
    }
}

/// Marks the `nextval` call that is the default of a `serial` or identity column.
pub(super) fn mark_default(default: &mut Expr) {
    match &mut default.kind {
        Kind::Cast { expr, .. } => mark_default(expr),
        Kind::Subplan(subplan) => {
            if let SubplanKind::Sequence { function: function @ SequenceFunction::Next, .. } =
                &mut Arc::make_mut(subplan).what
            {
                *function = SequenceFunction::Default;
            }
        }
        _ => {}
    }
}
