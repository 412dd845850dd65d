//! Calls where expressions are evaluated without an executor: in index builds, table rewrites and domain checks.
//!
//! The function runs in a session of its own whose database refuses every request, so it never waits.

use crate::catalog::Routine;
use crate::error::{Result, SqlError, state};
use crate::exec::{Host, Invocation};
use crate::functions::Environment;
use crate::functions::environment::DetachedSession;
use crate::functions::routines::CallSignature;
use crate::kv::{Database, Store};
use crate::plan::RoutineCall;
use crate::privileges::Authority;
use crate::session::{Session, Shared};
use crate::store::{Amendment, Begin, Lock, Page, Placement, Put, Range, Reading, Values};
use crate::value::Value;
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The memory limit of a call.
const BYTES_MAX: usize = 64 << 20;

/// The state of a refusal within the function, where no handler may catch it.
const REFUSED: &str = state::CANNOT_CONNECT_NOW;

fn refuse<T: Send + 'static>() -> BoxFuture<'static, Result<T>> {
    Box::pin(ready(Err(SqlError::new(REFUSED, "a detached session has no database"))))
}

/// A database without data.
struct Unavailable {
    authority: Arc<Authority>,
    now: i64,
    seed: AtomicU64,
}

impl Database for Unavailable {
    fn begin(&self, _: Begin) -> BoxFuture<'static, Result<Box<dyn Store>>> {
        refuse()
    }
    fn create_keyspace(&self, _: &str, _: Placement) -> BoxFuture<'static, Result<()>> {
        refuse()
    }
    fn drop_keyspace(&self, _: &str) -> BoxFuture<'static, Result<()>> {
        refuse()
    }
    fn add(&self, _: Bytes, _: i64) -> BoxFuture<'static, Result<i64>> {
        refuse()
    }
    fn set(&self, _: Bytes, _: i64) -> BoxFuture<'static, Result<()>> {
        refuse()
    }
    fn wait_for_nodes(&self) -> BoxFuture<'static, ()> {
        Box::pin(ready(()))
    }
    fn sleep(&self, _: u64) -> BoxFuture<'static, ()> {
        Box::pin(ready(()))
    }
    fn authority(&self) -> Arc<Authority> {
        self.authority.clone()
    }
    fn now(&self) -> i64 {
        self.now
    }
    fn random(&self) -> u64 {
        self.seed.fetch_add(1, Ordering::Relaxed)
    }
}

struct NoStore;

impl Store for NoStore {
    fn begin_statement(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(ready(Ok(())))
    }
    fn sees_one_moment(&self) -> bool {
        false
    }
    fn amend(&mut self, _: Amendment) -> BoxFuture<'_, Result<()>> {
        Box::pin(ready(Ok(())))
    }
    fn try_lock<'a>(
        &'a mut self,
        _: &'a Arc<str>,
        _: &'a [Bytes],
        _: Lock,
        _: Duration,
    ) -> BoxFuture<'a, Result<Option<Values>>> {
        refuse()
    }
    fn written(&mut self, _: Range) -> BoxFuture<'_, Result<Page>> {
        refuse()
    }
    fn get<'a>(&'a mut self, _: &'a Arc<str>, _: Bytes, _: Reading) -> BoxFuture<'a, Result<Option<Bytes>>> {
        refuse()
    }
    fn get_all<'a>(
        &'a mut self,
        _: &'a Arc<str>,
        _: Vec<Bytes>,
        _: Reading,
    ) -> BoxFuture<'a, Result<Values>> {
        refuse()
    }
    fn scan(&mut self, _: Range) -> BoxFuture<'_, Result<Page>> {
        refuse()
    }
    fn scan_reverse(&mut self, _: Range) -> BoxFuture<'_, Result<Page>> {
        refuse()
    }
    fn write_all(&mut self, _: Vec<Put>) -> BoxFuture<'_, Result<usize>> {
        refuse()
    }
    fn commit(self: Box<Self>) -> BoxFuture<'static, Result<()>> {
        refuse()
    }
    fn abort(self: Box<Self>) -> BoxFuture<'static, ()> {
        Box::pin(ready(()))
    }
}

/// A session with the catalog, the role and the settings of an environment.
pub(in crate::session) fn detached_session(environment: &Environment) -> Box<dyn DetachedSession> {
    let database = Unavailable {
        authority: environment.authority.clone(),
        now: environment.now,
        seed: environment.random().into(),
    };
    let shared = Shared::new(Arc::new(database), Arc::default(), BYTES_MAX);
    let mut session = Session::new(Arc::new(shared), &environment.user, environment.connection);
    for (name, value) in environment.settings.iter() {
        if session.settings.get(name) != Some(value) {
            // A read-only setting keeps its default.
            drop(session.settings.set(name, Some(value)));
        }
    }
    session.acting = Some(environment.authority.clone());
    (session.nesting.frame.depth, session.nesting.is_catalog_fixed) = (environment.frame.depth, true);
    session.adopt(
        Box::new(NoStore),
        Begin { read_only: true, ..Begin::default() },
        environment.catalog.clone(),
        false,
    );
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
            .is_err_and(|error| [REFUSED, state::READ_ONLY_SQL_TRANSACTION].contains(&error.state()));
        if is_refused || self.transaction().wanted.mark() != (0, 0) {
            return Err(SqlError::unsupported(format!(
                "database access by the function {} in a domain check, an index build or an argument of EXECUTE",
                routine.name
            )));
        }
        result
    }
}
