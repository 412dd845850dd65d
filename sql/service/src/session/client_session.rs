//! The session API of all protocols.
//!
//! An `async fn` is compiled in the crate that polls it, so functions that run SQL return boxed futures.

use super::admission::{SessionOptions, admit};
use super::client::{Abort, Client, End, RowFormat};
use super::interrupts::Interrupts;
use super::portals::{Binding, FunctionCall, Parameter, Portals};
use super::runner::Runner;
use crate::connection::SessionMessage;
use crate::engine::SqlEngine;
use crate::kv::store::User;
use crate::kv::watch::Limits;
use futures_util::future::BoxFuture;
use ractor::ActorRef;
use std::pin::pin;
use std::sync::Arc;
use tokio::time::{Instant, sleep_until};
use trandb_api::boxed;
use trandb_backend::Place;
use trandb_runtime::workers::CpuUsage;
use trandb_sql::bind::hints::Hint;
use trandb_sql::budget::{Watch, watched};
use trandb_sql::decoding::Consumer;
use trandb_sql::session::{Endpoints, Prepared, Settings, Status};
use trandb_sql::value::zone::OwnZone;
use trandb_sql::{Result, SqlError, state};

const IDLE_SESSION_TIMEOUT: &str = "57P05";

/// The SQL session of one client.
///
/// A batch is either one [`Self::run_script`], or a sequence of steps that ends with [`Self::sync`]. An error
/// goes to [`Client::error`], and the batch's remaining steps are skipped. After an [`End`], only
/// [`Self::close`] may be called.
pub struct ClientSession {
    portals: Portals,
    runner: Runner,
    scope: Arc<Scope>,
    is_skipping: bool,
    /// Set on a replication connection.
    consumer: Option<Consumer>,
    cancel_key: (i32, i32),
    /// Counts against the user's connection limit.
    _place: Place,
}

/// The context in which SQL runs: the session's time zone and styles, its processor time, and the node's memory limit.
struct Scope {
    zone: OwnZone,
    cpu: CpuUsage,
    watch: Arc<dyn Watch>,
}

impl Scope {
    fn run<'a, F: Future + Send + 'a>(
        self: Arc<Self>,
        work: impl FnOnce() -> F + Send + 'a,
    ) -> BoxFuture<'a, F::Output> {
        boxed(|| async move {
            let work = pin!(work());
            self.cpu.run(watched(self.watch.clone(), self.zone.within(work))).await
        })
    }

    fn run_if_any<'a, F: Future + Send + 'a>(
        scope: Option<Arc<Self>>,
        work: impl FnOnce() -> F + Send + 'a,
    ) -> BoxFuture<'a, F::Output> {
        match scope {
            Some(scope) => scope.run(work),
            None => boxed(work),
        }
    }
}

fn idle_too_long(is_idle: bool) -> End {
    let (state, kind) = match is_idle {
        true => (IDLE_SESSION_TIMEOUT, "idle-session"),
        false => (state::IDLE_IN_TRANSACTION, "idle-in-transaction"),
    };
    End::Fatal(SqlError::new(state, format!("terminating connection due to {kind} timeout")))
}

impl ClientSession {
    /// Admits an authenticated user. The caller runs in the task of `actor`, which then controls the session.
    #[inline(never)]
    pub fn open<'a>(
        engine: &'a SqlEngine,
        options: SessionOptions,
        actor: ActorRef<SessionMessage>,
        interrupts: &'a mut Interrupts,
    ) -> BoxFuture<'a, Result<Self>> {
        Box::pin(async move {
            let (session, pid, _place) = admit(engine, &options).await?;
            let secret = engine.options().random.next_u64() as i32;
            let registered = engine.sessions().register(actor, &session, options.from.to_string(), secret);
            interrupts.watch(registered.termination().clone());

            let (backend, user) =
                (engine.session_backend(), User { signed: options.user, from: options.from });
            Ok(Self {
                consumer: options.consumer()?,
                portals: Portals::default(),
                scope: Arc::new(Scope {
                    zone: session.zone.clone(),
                    cpu: CpuUsage::default(),
                    watch: Arc::new(Limits::of(&backend)),
                }),
                runner: Runner::new(
                    session,
                    registered,
                    backend,
                    user,
                    options.profile,
                    options.trace,
                    options.trace_state,
                ),
                is_skipping: false,
                cancel_key: (pid, secret),
                _place,
            })
        })
    }

    /// Rolls back, releases all locks and leaves `pg_stat_activity`.
    #[inline(never)]
    pub fn close(mut self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            self.portals.close_all(&mut self.runner.session);
            self.runner.session.end().await;
            drop(self);
        })
    }

    /// Completes the addresses of the connection, of which [`SessionOptions`] has only the client's host.
    pub fn set_endpoints(&mut self, endpoints: Endpoints) {
        self.runner.session.endpoints = endpoints;
    }

    /// The process ID and the secret for [`SqlEngine::cancel`].
    pub fn cancel_key(&self) -> (i32, i32) {
        self.cancel_key
    }

    /// The transaction status.
    pub fn status(&self) -> Status {
        self.runner.session.status()
    }

    /// Whether it has a transaction, including an implicit one that waits for [`Self::sync`].
    pub fn is_in_transaction(&self) -> bool {
        self.runner.session.is_in_transaction()
    }

    /// The current settings.
    pub fn settings(&self) -> &Settings {
        self.runner.session.settings()
    }

    /// Whether it has state that outlives a transaction, so that a pool cannot share it.
    pub fn has_session_state(&self) -> bool {
        self.runner.session.has_session_state()
    }

    /// Whether a step of the current batch has failed.
    pub fn is_skipping(&self) -> bool {
        self.is_skipping
    }

    /// Runs the statements of a text as one batch. Closes the unnamed statement and portal.
    #[inline(never)]
    pub fn run_script<'a>(
        &'a mut self,
        client: &'a mut dyn Client,
        text: &'a str,
    ) -> BoxFuture<'a, Result<(), End>> {
        self.scope.clone().run(move || async move {
            if self.begin_step()? {
                self.close_statement("");
                self.close_portal("");
                let result = match self.consumer {
                    Some(consumer) => {
                        Box::pin(self.runner.run_replication_script(client, text, consumer)).await
                    }
                    None => self.runner.run_script(client, text).await,
                };
                self.end_step(client, result).await?;
            }
            self.end_batch(client).await
        })
    }

    /// A step that prepares one statement. A parameter's type is inferred if its OID is zero or absent.
    #[inline(never)]
    pub fn prepare<'a>(
        &'a mut self,
        client: &'a mut dyn Client,
        name: &'a str,
        text: &'a str,
        type_oids: &'a [u32],
    ) -> BoxFuture<'a, Result<(), End>> {
        self.scope.clone().run(move || async move {
            if !self.begin_step()? {
                return Ok(());
            }
            let result = self.portals.prepare(&mut self.runner, name, text, type_oids).await;
            self.end_step(client, result.map_err(Abort::Statement)).await
        })
    }

    /// A step that prepares the unnamed statement for values whose types the client does not declare.
    #[inline(never)]
    pub fn prepare_for<'a>(
        &'a mut self,
        client: &'a mut dyn Client,
        text: &'a str,
        hints: &'a [Hint],
    ) -> BoxFuture<'a, Result<(), End>> {
        self.scope.clone().run(move || async move {
            if !self.begin_step()? {
                return Ok(());
            }
            let result = self.portals.prepare_for(&mut self.runner, text, hints).await;
            self.end_step(client, result.map_err(Abort::Statement)).await
        })
    }

    /// A step that creates a portal, which lasts until the end of its transaction.
    #[inline(never)]
    pub fn bind<'a>(
        &'a mut self,
        client: &'a mut dyn Client,
        binding: Binding<'a>,
    ) -> BoxFuture<'a, Result<(), End>> {
        let prepared = self.statement(binding.statement);
        let is_trivial = prepared.as_ref().is_ok_and(|prepared| binding.is_trivial(&prepared.params));
        let scope = (!is_trivial).then(|| self.scope.clone());
        Scope::run_if_any(scope, move || async move {
            if !self.begin_step()? {
                return Ok(());
            }
            let result = match prepared {
                Ok(prepared) => {
                    self.portals.bind(&mut self.runner.session, prepared, binding, client.encoding()).await
                }
                Err(error) => Err(error),
            };
            self.end_step(client, result.map_err(Abort::Statement)).await
        })
    }

    /// A step that runs a portal, or fetches more of its rows. `is_last` promises that [`Self::sync`] follows.
    /// That is an optimization: a statement that is its whole transaction may then be forwarded, and is retried if its commit conflicts.
    #[inline(never)]
    pub fn execute<'a>(
        &'a mut self,
        client: &'a mut dyn Client,
        portal: &'a str,
        rows_max: Option<usize>,
        is_last: bool,
    ) -> BoxFuture<'a, Result<(), End>> {
        self.scope.clone().run(move || async move {
            if !self.begin_step()? {
                return Ok(());
            }
            let result = self.portals.execute(&mut self.runner, client, portal, rows_max, is_last).await;
            self.end_step(client, result).await
        })
    }

    /// A step that calls a function by its OID. [`Self::sync`] must follow.
    #[inline(never)]
    pub fn call_function<'a>(
        &'a mut self,
        client: &'a mut dyn Client,
        call: FunctionCall,
    ) -> BoxFuture<'a, Result<(), End>> {
        self.scope.clone().run(move || async move {
            if !self.begin_step()? {
                return Ok(());
            }
            let result = call.run(&mut self.runner, client).await;
            self.end_step(client, result).await
        })
    }

    /// Binds and executes the unnamed statement. If it `is_last`, also ends the batch.
    #[inline(never)]
    pub fn run_unnamed<'a>(
        &'a mut self,
        client: &'a mut dyn Client,
        parameters: Vec<Parameter>,
        is_last: bool,
    ) -> BoxFuture<'a, Result<(), End>> {
        Box::pin(async move {
            self.bind(client, Binding { parameters, ..Binding::default() }).await?;
            self.execute(client, "", None, is_last).await?;
            if is_last { self.sync(client).await } else { Ok(()) }
        })
    }

    /// Fails the batch with an error that the protocol has detected.
    #[inline(never)]
    pub fn fail<'a>(
        &'a mut self,
        client: &'a mut dyn Client,
        error: SqlError,
    ) -> BoxFuture<'a, Result<(), End>> {
        self.scope.clone().run(move || self.end_step(client, Err(error.into())))
    }

    /// Ends the batch, and commits its implicit transaction.
    #[inline(never)]
    pub fn sync<'a>(&'a mut self, client: &'a mut dyn Client) -> BoxFuture<'a, Result<(), End>> {
        // It runs SQL only to commit.
        let scope = self.runner.session.has_implicit_transaction().then(|| self.scope.clone());
        Scope::run_if_any(scope, move || async move {
            self.runner.check_terminated()?;
            self.end_batch(client).await
        })
    }

    /// A prepared statement, with its parameter types and columns.
    pub fn statement(&self, name: &str) -> Result<Arc<Prepared>> {
        self.portals.statement(&self.runner.session, name)
    }

    /// The columns of a portal or a cursor; none if it returns no rows.
    pub fn describe_portal(&self, name: &str) -> Result<Option<RowFormat<'_>>> {
        self.portals.describe(&self.runner.session, name)
    }

    /// Closes a prepared statement, if it exists.
    pub fn close_statement(&mut self, name: &str) {
        self.portals.close_statement(&mut self.runner.session, name);
    }

    /// Closes a portal, if it exists.
    pub fn close_portal(&mut self, name: &str) {
        self.portals.close(&mut self.runner.session, name);
    }

    /// Waits for the client's input, and enforces `idle_in_transaction_session_timeout` and `idle_session_timeout`.
    pub async fn wait<T>(&mut self, input: impl Future<Output = Result<T, End>>) -> Result<T, End> {
        let (known, is_idle) = (self.settings().known(), self.status() == Status::Idle);
        let Some(limit) = (if is_idle { known.idle_session_timeout } else { known.idle_timeout }) else {
            return input.await;
        };
        self.runner.timer.limit(|| limit, pin!(input)).await.unwrap_or_else(|| Err(idle_too_long(is_idle)))
    }

    /// Whether it listens to a channel and has no open transaction, so that it can receive notifications.
    pub fn is_listening(&self) -> bool {
        self.runner.session.takes_notifications()
    }

    /// Replaces [`Self::wait`] while the session is listening. Cancels `input` and returns none if there may
    /// be notifications to deliver. `idle_session_timeout` counts from `since`.
    pub async fn wait_listening<T>(
        &mut self,
        input: impl Future<Output = Result<T, End>>,
        since: Instant,
    ) -> Option<Result<T, End>> {
        let limit = self.settings().known().idle_session_timeout;
        tokio::select! {
            biased;
            input = input => Some(input),
            () = sleep_until(since + limit.unwrap_or_default()), if limit.is_some() => Some(Err(idle_too_long(true))),
            () = self.runner.notifications.wait() => None,
        }
    }

    /// Passes on the notifications that have arrived, and ends the session if some may be lost. It must be listening.
    #[inline(never)]
    pub fn deliver_notifications<'a>(
        &'a mut self,
        client: &'a mut dyn Client,
    ) -> BoxFuture<'a, Result<(), End>> {
        Box::pin(async move {
            self.runner.notifications.deliver(&self.runner.session, client).await?;
            self.runner.notifications.check_gap()
        })
    }

    /// Returns false if the step is to be skipped.
    fn begin_step(&self) -> Result<bool, End> {
        self.runner.check_terminated().map(|()| !self.is_skipping)
    }

    async fn end_step(&mut self, client: &mut dyn Client, result: Result<(), Abort>) -> Result<(), End> {
        match result {
            Ok(()) => {}
            Err(Abort::Session(end)) => return Err(end),
            Err(Abort::Statement(error)) => {
                Box::pin(self.runner.fail(client, error)).await;
                self.is_skipping = true;
            }
        }
        self.close_ended_portals();
        Ok(())
    }

    async fn end_batch(&mut self, client: &mut dyn Client) -> Result<(), End> {
        self.is_skipping = false;
        self.runner.finish(client).await?;
        self.close_ended_portals();
        Ok(())
    }

    fn close_ended_portals(&mut self) {
        if self.runner.take_transaction_ended() {
            self.portals.close_all(&mut self.runner.session);
        }
    }
}
