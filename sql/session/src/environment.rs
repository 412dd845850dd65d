//! The environment that a session's statements run in.

use crate::Session;
use crate::routines::detached_session;
use crate::routines::registry::declarations;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock, PoisonError};
use trandb_sql_catalog::deferred::Deferred;
use trandb_sql_catalog::definitions::Catalog;
use trandb_sql_catalog::privileges::Authority;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::environment::Calls;

/// The environment of a client's last statement, which the next one may reuse.
#[derive(Default)]
pub(crate) struct SpareEnvironment {
    environment: Option<Arc<Environment>>,
    /// Stands in for the deferred checks, which end with their transaction. A single query, which defers nothing, uses it too.
    pub(crate) nothing_deferred: Arc<Deferred>,
}

impl SpareEnvironment {
    /// Keeps an environment without the state of its statement, unless that is still in use.
    #[inline]
    pub(crate) fn keep(&mut self, mut environment: Arc<Environment>) {
        if let Some(ended) = Arc::get_mut(&mut environment).filter(|ended| ended.frame.cursor_row.is_none()) {
            ended.forget_calls();
            ended.deferred = self.nothing_deferred.clone();
            self.environment = Some(environment);
        }
    }

    /// Drops an environment with another catalog, which would keep dropped types defined.
    #[inline]
    pub(crate) fn follow(&mut self, catalog: &Arc<Catalog>) {
        self.environment.take_if(|kept| !Arc::ptr_eq(&kept.catalog, catalog));
    }
}

impl Session {
    pub fn environment(&self, catalog: Arc<Catalog>) -> Environment {
        self.environment_as(self.authority(), catalog)
    }

    /// The environment with the open transaction's catalog.
    pub fn current_environment(&mut self) -> Environment {
        let catalog = self.transaction().catalog.clone();
        self.environment(catalog)
    }

    /// An environment in which stored definitions bind whatever the user's privileges are.
    pub fn unrestricted(&self, catalog: Arc<Catalog>) -> Environment {
        Environment { authority: Authority::internal(), ..self.environment(catalog) }
    }

    /// Like [`Self::environment`], for a caller that has the result of [`Self::authority`] already.
    pub(crate) fn environment_as(&self, authority: Arc<Authority>, catalog: Arc<Catalog>) -> Environment {
        let deferred = self.open.as_ref().map_or_else(Arc::default, |open| open.deferred.clone());
        let mut environment = self.new_environment(authority, catalog, deferred);
        self.begin_in(&mut environment, self.shared.database.now());
        environment
    }

    /// The environment of a client's planned statement. It is the last one's, if the session has not changed since.
    pub(crate) fn statement_environment(
        &mut self,
        authority: Arc<Authority>,
        catalog: Arc<Catalog>,
    ) -> Arc<Environment> {
        let (began, deferred) = (self.transaction().now, self.transaction().deferred.clone());
        let arrived = self.batch.statement_time.take().filter(|arrived| *arrived >= began);
        let spare = self.spare_environment.environment.take().filter(|spare| {
            Arc::ptr_eq(&spare.catalog, &catalog)
                && Arc::ptr_eq(&spare.authority, &authority)
                && Arc::ptr_eq(&spare.settings, self.settings.all())
                && (&spare.user, spare.connection) == (&self.user, self.connection)
                && spare.hypothetical.all().is_empty()
                && self.hypothetical.all().is_empty()
                && self.nesting.frame.cursor_row.is_none()
        });
        let mut shared =
            spare.unwrap_or_else(|| Arc::new(self.new_environment(authority, catalog, deferred.clone())));
        let environment = Arc::get_mut(&mut shared).expect("no other statement has a spare environment");
        environment.deferred = deferred;
        match Arc::get_mut(&mut environment.rows_made) {
            Some(count) => *count.get_mut() = 0,
            None => environment.rows_made = Arc::default(),
        }
        self.begin_in(environment, arrived.unwrap_or_else(|| self.shared.database.now()));
        shared
    }

    /// Sets what differs between the statements of an unchanged session.
    #[inline]
    fn begin_in(&self, environment: &mut Environment, now: i64) {
        environment.now = self.open.as_ref().map_or(now, |open| open.now);
        environment.statement_time = self.nesting.outermost.as_ref().map_or(now, |(time, _)| *time);
        environment.modes = self.modes();
        *environment.random.get_mut() =
            now as u64 ^ u64::from(self.connection as u32) << 32 ^ self.shared.database.random();
        self.zone.set_now(environment.now);
        self.retained_types.lock().unwrap_or_else(PoisonError::into_inner).add(&environment.catalog);
    }

    /// An environment that [`Self::begin_in`] has yet to complete.
    #[inline]
    fn new_environment(
        &self,
        authority: Arc<Authority>,
        catalog: Arc<Catalog>,
        deferred: Arc<Deferred>,
    ) -> Environment {
        Environment {
            clock: Some(self.shared.clone()),
            path: self.search_path(&authority, &catalog),
            catalog,
            user: self.user.clone(),
            authority,
            now: 0,
            modes: Default::default(),
            statement_time: 0,
            connection: self.connection,
            hypothetical: self.hypothetical.clone(),
            settings: self.settings.all().clone(),
            random: AtomicU64::default(),
            seeded: Some(self.seeded.clone()),
            side_effects: OnceLock::new(),
            is_replica: self.settings.known().is_replica,
            rows_made: self.nesting.outermost.as_ref().map_or_else(Arc::default, |(_, count)| count.clone()),
            frame: self.nesting.frame.clone(),
            calls: Calls::new(detached_session, declarations(), &crate::settings::Rules, self.zone.clone()),
            deferred,
            builds: self.shared.node.builds.clone(),
            statements: self.shared.node.statements.clone(),
            introspection: Some(&trandb_sql_exec::system::Describer),
            known_semantics: OnceLock::new(),
        }
    }
}
