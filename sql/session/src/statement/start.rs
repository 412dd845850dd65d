//! Begins a statement: its catalog, its snapshot and its plan.

use crate::catalog_cache::CatalogLease;
use crate::errors::without_transaction;
use crate::planning::{Planned, Plans};
use crate::{Open, Prepared, Session};
use std::sync::Arc;
use trandb_api::boxed;
use trandb_sql_catalog::definitions::{Catalog, ObjectId};
use trandb_sql_catalog::privileges::Authority;
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast::Statement;
use trandb_sql_types::value::Value;

/// A statement that has its plan.
pub(crate) struct Ready {
    pub(super) plans: Arc<Plans>,
    /// The plan of this execution.
    pub(super) planned: Arc<Planned>,
    pub(crate) environment: Arc<Environment>,
    /// The cluster's users.
    pub(super) users: Arc<Authority>,
    /// Set if a function can repeat the statement in the same environment without planning it, while the node's catalog has this lease.
    lease: Option<CatalogLease>,
}

impl Ready {
    #[inline]
    pub(super) fn is_generic(&self) -> bool {
        Arc::ptr_eq(&self.planned, &self.plans.generic)
    }
}

impl Session {
    /// Begins a statement, whose first read takes its snapshot. Returns its catalog, and whether cached plans do not apply to that.
    pub(super) async fn start_statement(
        &mut self,
        statement: &Statement,
        params: &[Value],
    ) -> Result<(Arc<Catalog>, bool)> {
        if self.may_become_stale() {
            boxed(|| self.become_stale()).await?;
        }
        let open = self.open.as_mut().ok_or_else(without_transaction)?;
        open.store.lock_timeout = self.settings.known().lock_timeout;
        let catalog = match self.unchanged_catalog() {
            Some(catalog) => catalog,
            None => boxed(|| self.next_catalog()).await?,
        };
        if matches!(statement, Statement::Query(_) | Statement::Dml(_)) {
            self.temporary.check_semantics(&catalog)?;
        }
        self.begin_statement();
        self.locate_cursor_row(statement, params)?;
        Ok(match self.catalog_for_snapshot(&catalog) {
            Some(usable) => (usable, true),
            None => (catalog, self.transaction().has_new_catalog),
        })
    }

    /// Begins another execution of a function's statement, whose environment is unchanged. False if it must be planned again.
    #[inline]
    pub(super) fn repeat_statement(&mut self, ready: &Ready) -> bool {
        // The environment does not show new hypothetical indexes.
        let is_repeatable = ready.lease.is_some() && ready.is_generic() && self.hypothetical.all().is_empty();
        if !is_repeatable
            || self.catalog_lease() != ready.lease
            || !Arc::ptr_eq(&self.shared.database.authority(), &ready.users)
        {
            return false;
        }
        self.transaction().store.lock_timeout = self.settings.known().lock_timeout;
        self.begin_statement();
        self.nesting.frame.cursor_row = None;
        true
    }

    pub(super) async fn plan_statement(
        &mut self,
        prepared: &Prepared,
        statement: &Statement,
        params: &[Value],
    ) -> Result<Ready> {
        // The one-time report of lost locks must not keep their release from running. Commits check them anyway.
        if self.locks.are_held() && prepared.text().text.to_ascii_lowercase().contains("pg_advisory_unlock") {
            drop(boxed(|| self.locks.verify()).await);
        }
        // The lease is read before the catalog, so that a change of that meanwhile ends it.
        let lease = self.is_nested().then(|| self.catalog_lease()).flatten();
        let (catalog, is_new) = self.start_statement(statement, params).await?;
        self.require_origin_catalog(catalog.version)?;
        if let Statement::Declare(declared) = statement {
            self.check_declaration(declared)?;
        }
        let users = self.shared.database.authority();
        let authority = self.authority_among(&users);
        let plans = self.planned_as(&authority, prepared, &catalog, is_new)?;

        let shares_environment = self.is_nested() && !is_new && self.nesting.frame.cursor_row.is_none();
        let environment = match shares_environment {
            true => self.function_environment(authority, catalog),
            false if self.is_nested() => Arc::new(self.environment_as(authority, catalog)),
            false => self.statement_environment(authority, catalog),
        };
        let planned = self.plan_for(&plans, params, &environment)?;
        if !Arc::ptr_eq(&planned, &plans.generic) {
            let optimizer = self.watched_optimizer(&environment);
            prepared.set_estimated_rows(planned.estimated_rows(&plans.summary, &optimizer));
        }
        let is_repeatable = shares_environment && !plans.reads_clock && environment.modes.at.is_none();
        Ok(Ready { lease: lease.filter(|_| is_repeatable), plans, planned, environment, users })
    }

    /// The result of [`Self::next_catalog`] if that has nothing to do.
    #[inline]
    fn unchanged_catalog(&self) -> Option<Arc<Catalog>> {
        match &self.nesting.shared_catalog {
            Some(catalog) => Some(catalog.clone()),
            None => self.catalog_lease().and_then(|_| Some(self.open.as_ref()?.catalog.clone())),
        }
    }

    /// The lease of the node's catalog, if the transaction has that catalog and its next statement can keep it.
    #[inline]
    fn catalog_lease(&self) -> Option<CatalogLease> {
        let Open { catalog, written_by, has_new_catalog, .. } = self.open.as_deref()?;
        let is_committed = !has_new_catalog
            && self.nesting.shared_catalog.is_none()
            && catalog.version == written_by.version
            && self.temporary.are_all_in(catalog)
            && !self.locks.are_held();
        if is_committed { self.shared.lease_of(catalog.version) } else { None }
    }

    /// Updates the transaction's catalog for the next statement.
    pub async fn next_catalog(&mut self) -> Result<Arc<Catalog>> {
        if self.nesting.keeps_catalog() {
            return self.catalog(false).await;
        }
        self.transaction().catalog = self.statement_catalog().await?;
        Ok(self.transaction().catalog.clone())
    }

    /// Takes a new snapshot, unless the statement shares that of its function's caller.
    #[inline]
    pub fn begin_statement(&mut self) {
        self.nesting.targets = None;
        if !self.is_nested() {
            self.sequence_values.discard_reserves();
        }
        self.transaction().has_run = true;
        if !self.nesting.is_read_only {
            self.transaction().store.begin_statement();
        }
    }

    /// Records what the functions that a statement calls must not disturb.
    #[inline]
    pub fn describe_statement(&mut self, targets: Arc<[ObjectId]>, reads: bool, calls_stable: bool) {
        self.nesting.targets = Some(targets);
        if !self.nesting.is_read_only {
            let view = &mut self.transaction().store.views.current;
            (view.reads_nothing, view.hides_own_writes) = (!reads && !calls_stable, calls_stable);
        }
    }

    #[inline]
    pub fn end_statement(&mut self) {
        self.nesting.targets = None;
        if !self.nesting.is_read_only {
            self.transaction().store.end_token_read();
            self.transaction().store.views.reset();
        }
    }
}
