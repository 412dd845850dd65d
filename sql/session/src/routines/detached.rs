//! Calls where expressions are evaluated without an executor: in index builds, table rewrites and domain checks.
//!
//! The function runs in a session of its own whose database refuses every request, so it never waits.

use super::unavailable::Unavailable;
use crate::{Session, Shared};
use futures_util::FutureExt;
use std::sync::Arc;
use trandb_sql_catalog::definitions::Routine;
use trandb_sql_catalog::store::Begin;
use trandb_sql_exec::kv::NO_DATABASE;
use trandb_sql_exec::operators::{Host, Invocation};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::environment::DetachedSession;
use trandb_sql_expr::functions::routines::CallSignature;
use trandb_sql_expr::plan::RoutineCall;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;

/// The memory limit of a call.
const BYTES_MAX: usize = 64 << 20;

/// A session with the catalog, the role and the settings of an environment.
pub(crate) fn detached_session(environment: &Environment) -> Box<dyn DetachedSession> {
    let database = Unavailable {
        authority: environment.authority.clone(),
        now: environment.now,
        node: environment.clock.clone(),
    };
    let shared = Shared::new(Arc::new(database), Arc::default(), BYTES_MAX);
    let mut session = Session::new(Arc::new(shared), &environment.user, environment.connection);
    session.settings.set_in_recovery(environment.is_in_recovery());
    for (name, value) in environment.settings.iter() {
        if session.settings.get(name) != Some(value) {
            // A read-only setting keeps its default.
            drop(session.settings.set(name, Some(value)));
        }
    }
    session.acting = Some(environment.authority.clone());
    (session.nesting.frame.depth, session.nesting.is_catalog_fixed) = (environment.frame.depth, true);
    let mut store = session.unstarted_store(false);
    store.detach();
    session.adopt(store, Begin { read_only: true, ..Begin::default() }, environment.catalog.clone(), false);
    Box::new(session)
}

impl DetachedSession for Session {
    fn call(
        &mut self,
        routine: &Arc<Routine>,
        types: &Arc<CallSignature>,
        args: &[Value],
        caller: &Environment,
    ) -> Result<Value> {
        let call = RoutineCall { routine: routine.clone(), args: Vec::new(), types: types.clone() };
        let environment = self.environment(caller.catalog.clone());
        let mut running = Host::call(self, Invocation::Function(&call, args), &environment, BYTES_MAX);
        let result = loop {
            if let Some(result) = (&mut running).now_or_never() {
                break result;
            }
        };
        drop(running);

        let is_refused = result
            .as_ref()
            .is_err_and(|error| [NO_DATABASE, state::READ_ONLY_SQL_TRANSACTION].contains(&error.state()));
        if is_refused || self.transaction().channel_actions.mark() != (0, 0) {
            return Err(SqlError::unsupported(format!(
                "database access by the function {} in a domain check, an index build or an argument of EXECUTE",
                routine.name
            )));
        }
        result
    }
}
