//! Runs statements, with their timeouts, audit and metrics.
//!
//! The statements of a script, or those up to a `sync`, are a batch and form one implicit transaction.

use super::admission::Profile;
use super::client::{Abort, Client, CopyInput, End};
use super::encoding::{check_statement, decode_copy_data};
use super::interrupts::check_terminated;
use super::metrics::Meters;
use super::notifications::Notifications;
use super::results::{RowStream, Streaming, send};
use super::timer::Timer;
use super::walsender;
use crate::forwarding::Forwarder;
use crate::kv::sessions::Registered;
use crate::kv::store::User;
use crate::kv::watch::{Limits, timed_out};
use futures_util::stream::{FuturesUnordered, StreamExt};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};
use tracing::{Instrument, Span};
use trandb_backend::{Backend, request_span};
use trandb_cluster::wire::TraceContext;
use trandb_runtime::telemetry::{WaitMeter, metered, record_status};
use trandb_sql::decoding::{Command, Consumer, Reply};
use trandb_sql::session::{
    CopyIn, Prepared, Receiver, Session, Settings, StatementKey, StatementResult, Status,
};
use trandb_sql::value::Value;
use trandb_sql::{Result, SqlError, state};

/// How often a long statement checks that its client is still connected.
const CONNECTION_CHECK: Duration = Duration::from_secs(1);

/// How often a statement whose client does not read checks for its cancellation and its timeout.
const DELIVERY_CHECK: Duration = Duration::from_millis(100);

fn trace_error(span: &Span, error: &SqlError) {
    record_status(span, "db.response.status_code", error.state(), Some(error.state()));
}

pub(super) struct Runner {
    /// The entry in `pg_stat_activity`.
    registered: Registered,
    pub(super) session: Session,
    pub(super) backend: Arc<dyn Backend>,
    pub(super) profile: Profile,
    pub(super) notifications: Notifications,
    pub(super) timer: Timer,
    trace: Option<TraceContext>,
    trace_state: Option<String>,
    /// The error that is about to be reported is already recorded in the span of its statement.
    is_error_traced: bool,
    meters: Meters,
    forwarder: Forwarder,
    /// The settings to restore on rollback. They are kept here because `SET` opens no transaction.
    saved_settings: Option<Settings>,
    has_transaction_ended: bool,
    /// When the last statement times out.
    statement_deadline: Option<Instant>,
}

impl Runner {
    pub(super) fn new(
        mut session: Session,
        registered: Registered,
        backend: Arc<dyn Backend>,
        user: User,
        profile: Profile,
        trace: Option<TraceContext>,
        trace_state: Option<String>,
    ) -> Self {
        Self {
            registered,
            notifications: Notifications::of(&mut session, &*backend),
            session,
            forwarder: Forwarder::new(backend.clone(), user),
            backend,
            profile,
            timer: Timer::default(),
            trace,
            trace_state,
            is_error_traced: false,
            meters: Meters::default(),
            saved_settings: None,
            has_transaction_ended: false,
            statement_deadline: None,
        }
    }

    pub(super) fn check_terminated(&self) -> Result<(), End> {
        check_terminated(self.registered.termination())
    }

    /// Runs the statements of a text, up to the first error.
    pub(super) async fn run_script(&mut self, client: &mut dyn Client, text: &str) -> Result<(), Abort> {
        self.session.set_extended_query(false);
        let key = StatementKey(text, &[], false);
        if let Some(prepared) = self.session.cached_statement(key).await {
            return self.run_in_script(client, &prepared, true).await;
        }
        let statements = self.session.parse(text).await?;
        if statements.is_empty() {
            client.empty();
        }

        let is_only_statement = statements.len() == 1;
        for (statement, range) in statements {
            let limits = Limits::of_statement(&self.backend, &self.session);
            let prepared =
                limits.run(pin!(self.session.prepare_statement(Some(statement), Vec::new()))).await;
            let prepared = Arc::new(prepared.map_err(|error| error.located_in(text))?.of_text(&text[range]));
            if is_only_statement {
                self.session.cache_statement(key, &prepared);
            }
            self.run_in_script(client, &prepared, is_only_statement).await?;
        }
        Ok(())
    }

    /// Runs a text on a replication connection, where it may also be one replication command.
    pub(super) async fn run_replication_script(
        &mut self,
        client: &mut dyn Client,
        text: &str,
        consumer: Consumer,
    ) -> Result<(), Abort> {
        let Some(command) = Command::parse(text)? else { return self.run_script(client, text).await };
        let is_cancelled = self.session.is_cancelled.clone();
        is_cancelled.store(false, Ordering::Relaxed);
        let shown = self.session.prepare_statement(None, Vec::new()).await?.of_text(text);
        self.registered.update(&self.session, Some(&shown));

        let mut running =
            trandb_sql::decoding::run_replication_command(&mut self.session, &command, consumer);
        let reply = loop {
            match timeout(CONNECTION_CHECK, &mut running).await {
                Ok(reply) => break reply?,
                Err(_) => _ = is_cancelled.fetch_or(client.has_disconnected(), Ordering::Relaxed),
            }
        };
        drop(running);
        self.send_notices(client);
        match reply {
            Reply::Done(answer) => send(client, *answer, &[]).await,
            Reply::Stream(slot, decoder) => {
                walsender::stream(client, &self.session, &*slot, decoder, consumer).await
            }
        }
    }

    async fn run_in_script(
        &mut self,
        client: &mut dyn Client,
        prepared: &Prepared,
        is_only_statement: bool,
    ) -> Result<(), Abort> {
        let format_codes = self.session.format_codes_of_fetch(prepared);
        let streaming = Streaming { format_codes: &format_codes, with_columns: true };
        let answer = self.execute(client, prepared, &[], is_only_statement, Some(streaming)).await?;
        self.deliver(pin!(send(client, answer, &format_codes))).await
    }

    /// Sends the rest of the last statement's result. Unless the statement has committed, a cancellation or its timeout ends the wait
    /// for a slow client, which would otherwise keep the transaction's locks.
    pub(super) async fn deliver(
        &mut self,
        mut send: impl Future<Output = Result<(), Abort>> + Unpin,
    ) -> Result<(), Abort> {
        loop {
            if let Some(sent) = self.timer.limit(|| DELIVERY_CHECK, &mut send).await {
                return sent;
            }
            if self.session.status() == Status::Idle && !self.session.has_implicit_transaction() {
                return send.await;
            }
            if self.statement_deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                return Err(timed_out().into());
            }
            if self.session.is_cancelled.load(Ordering::Relaxed) {
                return Err(SqlError::canceled().into());
            }
        }
    }

    /// Runs a statement of the batch. Returns the part of its result that has not been streamed.
    pub(super) async fn execute(
        &mut self,
        client: &mut dyn Client,
        prepared: &Prepared,
        params: &[Value],
        is_only_statement: bool,
        streaming: Option<Streaming<'_>>,
    ) -> Result<StatementResult, Abort> {
        check_statement(prepared, client.encoding())?;
        self.saved_settings.get_or_insert_with(|| self.session.settings().clone());

        // Rows that are not streamed are not rehearsed either, so the commit must wait until the client has accepted them.
        let is_only_statement = is_only_statement
            && (streaming.is_some() || prepared.fields.is_none() || !client.may_refuse_rows());
        let began = Instant::now();
        let result = self.execute_audited(client, prepared, params, is_only_statement, streaming).await?;
        self.record(prepared, began.elapsed(), &result);

        if let Ok(StatementResult::Done(tag)) = &result
            && self.session.status() == Status::Idle
        {
            match tag.as_str() {
                "ROLLBACK" => self.roll_back_settings(),
                "COMMIT" | "DISCARD ALL" => self.end_transaction(),
                _ => {}
            }
        }
        client.follow_settings(self.session.settings());
        Ok(result?)
    }

    /// Fetches further rows of a statement's result from its cursor. That does not count as another execution.
    pub(super) async fn resume(
        &mut self,
        client: &mut dyn Client,
        fetch: &Prepared,
        streaming: Streaming<'_>,
    ) -> Result<StatementResult, Abort> {
        Ok(self.execute_audited(client, fetch, &[], false, Some(streaming)).await??)
    }

    async fn execute_audited(
        &mut self,
        client: &mut dyn Client,
        prepared: &Prepared,
        params: &[Value],
        is_only_statement: bool,
        streaming: Option<Streaming<'_>>,
    ) -> Result<Result<StatementResult>, End> {
        // This clears earlier cancellations, so it must happen before other sessions see the statement.
        let limits = Limits::of_statement(&self.backend, &self.session);
        self.statement_deadline = limits.until;
        self.session.note_arrival();
        self.registered.update(&self.session, Some(prepared));
        let (span, trace) = self.span(prepared.kind());
        let meter = (!span.is_disabled() && trace.is_some_and(|trace| trace.sampled)).then(WaitMeter::begin);
        let record_waits = || meter.iter().for_each(|meter| meter.waits().record(&span));

        let may_refuse = client.may_refuse_rows();
        let shared = Mutex::new(&mut *client as &mut dyn Client);
        let mut stream = streaming.map(|streaming| RowStream::new(&shared, streaming, may_refuse));
        let receiver = stream.as_mut().map(|stream| stream as &mut dyn Receiver);
        let result = {
            let statement =
                pin!(self.execute_in_time(&shared, limits, prepared, params, is_only_statement, receiver));
            metered(meter.clone(), statement).instrument(span.clone()).await
        };
        self.session.forget_arrival();
        if !matches!(result, Ok(StatementResult::CopyIn(_))) {
            record_waits();
        }
        self.trace_result(&span, &result);
        if let Some(end) = stream.and_then(|stream| stream.end) {
            return Err(end);
        }

        if let Err(error) = &result {
            self.session.audit_refusal(prepared, error);
            self.check_terminated()?;
        }
        self.send_notices(client);
        match result {
            Ok(StatementResult::CopyIn(copy)) => {
                let copy = Box::pin(self.copy_in(client, *copy, is_only_statement));
                let result = metered(meter.clone(), copy).instrument(span.clone()).await;
                record_waits();
                result.inspect(|result| self.trace_result(&span, result))
            }
            other => Ok(other),
        }
    }

    fn span(&self, name: &'static str) -> (Span, Option<TraceContext>) {
        request_span(name, self.trace, self.trace_state.as_deref(), self.backend.node())
    }

    fn trace_result(&mut self, span: &Span, result: &Result<StatementResult>) {
        self.is_error_traced = result.is_err();
        if let Err(error) = result {
            trace_error(span, error);
        }
    }

    /// Cancels the statement if it times out, its session is terminated or its client disconnects.
    async fn execute_in_time(
        &mut self,
        client: &Mutex<&mut dyn Client>,
        mut limits: Limits,
        prepared: &Prepared,
        params: &[Value],
        is_only_statement: bool,
        mut receiver: Option<&mut dyn Receiver>,
    ) -> Result<StatementResult> {
        loop {
            let (until, is_cancelled) = (limits.until, self.session.is_cancelled.clone());
            let termination = self.registered.termination();
            let at_most = |check: Duration| {
                until.map_or(check, |until| until.saturating_duration_since(Instant::now()).min(check))
            };
            let mut is_late = false;
            let result = {
                let receiver = receiver.as_mut().map(|receiver| &mut **receiver as &mut dyn Receiver);
                let statement = pin!(self.forwarder.execute(
                    &mut self.session,
                    (prepared, params),
                    is_only_statement,
                    until,
                    receiver
                ));
                let mut statement = self.registered.interruptible(limits.run(statement));
                match self.timer.limit(|| at_most(CONNECTION_CHECK), &mut statement).await {
                    Some(result) => result,
                    None => {
                        // This polls the statement only when it is woken itself, so the checks cost a waiting one next to nothing.
                        let mut woken = FuturesUnordered::new();
                        woken.push(&mut statement);
                        loop {
                            is_late = until.is_some_and(|until| Instant::now() >= until);
                            // While the client is locked, a send is in progress, which detects a disconnect by itself.
                            if is_late
                                || termination.is_requested()
                                || client.try_lock().is_ok_and(|mut client| client.has_disconnected())
                            {
                                is_cancelled.store(true, Ordering::Relaxed);
                                drop(woken);
                                break statement.await;
                            }
                            let check = at_most(self.registered.until_tick(CONNECTION_CHECK));
                            if let Some(Some(result)) = self.timer.limit(|| check, woken.next()).await {
                                break result;
                            }
                        }
                    }
                }
            };
            let result = match result {
                Some(result) => result,
                None if is_cancelled.load(Ordering::Relaxed) => {
                    self.forwarder.abandon(&mut self.session);
                    Err(SqlError::canceled())
                }
                // The run that the leader has discarded does not count against `statement_timeout`.
                None => {
                    limits = Limits::of_attempt(&self.backend, &self.session);
                    continue;
                }
            };
            return result.map_err(|error| match error.state() {
                state::QUERY_CANCELED if is_late => timed_out(),
                _ => error,
            });
        }
    }

    async fn copy_in(
        &mut self,
        client: &mut dyn Client,
        mut copy: CopyIn,
        is_only_statement: bool,
    ) -> Result<Result<StatementResult>, End> {
        client.begin_copy_in(&copy.types(), copy.is_binary());
        let error = loop {
            let result = match self.next_copy_input(client).await? {
                CopyInput::Data(data) if copy.is_binary() => {
                    self.session.copy_data(&mut copy, &data, false, is_only_statement).await
                }
                CopyInput::Data(data) => match decode_copy_data(data, client.encoding()) {
                    Ok(data) => self.session.copy_data(&mut copy, &data, false, is_only_statement).await,
                    Err(error) => Err(error),
                },
                CopyInput::Done => self.session.copy_data(&mut copy, &[], true, is_only_statement).await,
                CopyInput::Fail(reason) => {
                    Err(SqlError::new(state::QUERY_CANCELED, format!("COPY from stdin failed: {reason}")))
                }
            };
            match result {
                Ok(None) if self.session.is_cancelled.load(Ordering::Relaxed) => break SqlError::canceled(),
                Ok(None) => {}
                Ok(Some(answer)) => return Ok(Ok(answer)),
                Err(error) => break error,
            }
        };
        self.session.fail().await;
        Ok(Err(error))
    }

    async fn next_copy_input(&mut self, client: &mut dyn Client) -> Result<CopyInput, End> {
        let input = client.copy_input().await?;
        self.check_terminated().map(|()| input)
    }

    fn record(&mut self, prepared: &Prepared, took: Duration, result: &Result<StatementResult>) {
        let state = result.as_ref().err().map_or("00000", SqlError::state);
        if let plans @ 1.. = self.session.count(prepared, took, result) {
            self.meters.plans.increment(plans);
        }
        self.meters.count(prepared.kind(), state, took);
        if self.session.settings().known().slow_after.is_some_and(|limit| took >= limit) {
            let took_ms = took.as_millis() as u64;
            tracing::warn!(statement = %prepared.text().text, took_ms, state, "slow statement");
        }
    }

    fn send_notices(&mut self, client: &mut dyn Client) {
        for (severity, notice) in self.session.take_notices() {
            if self.session.settings().shows_messages_of(severity) {
                client.notice(severity, &notice);
            }
        }
    }

    /// Reports an error, which fails the transaction.
    pub(super) async fn fail(&mut self, client: &mut dyn Client, error: SqlError) {
        // Parsing, planning and the commit of an implicit transaction have no span otherwise.
        if !std::mem::take(&mut self.is_error_traced) {
            trace_error(&self.span("error").0, &error);
        }
        self.session.fail().await;
        if self.session.status() == Status::Idle {
            self.roll_back_settings();
        }
        client.follow_settings(self.session.settings());
        client.error(&self.session.with_schema_name(error).await);
    }

    /// Ends the batch. Commits its transaction, unless `BEGIN` has made that explicit.
    pub(super) async fn finish(&mut self, client: &mut dyn Client) -> Result<(), End> {
        self.session.release_parse_locks();
        let has_transaction = self.session.has_implicit_transaction();
        match if has_transaction { self.session.end_implicit().await } else { Ok(()) } {
            Err(error) => Box::pin(self.fail(client, error)).await,
            Ok(()) if self.session.status() == Status::Idle => self.end_transaction(),
            Ok(()) => {}
        }
        let is_idle = self.session.status() == Status::Idle;
        if is_idle && self.profile.is_pooled() {
            // A pool may give the session to another caller.
            self.session.discard_sequence_values();
        }

        self.send_notices(client);
        if self.session.takes_new_settings() {
            client.report_settings(self.session.settings());
        }
        self.registered.update(&self.session, None);
        if self.session.takes_notifications() {
            Box::pin(self.notifications.deliver(&self.session, client)).await?;
        }
        Ok(())
    }

    /// Whether a transaction has ended since the last call.
    pub(super) fn take_transaction_ended(&mut self) -> bool {
        std::mem::take(&mut self.has_transaction_ended)
    }

    fn roll_back_settings(&mut self) {
        if let Some(settings) = self.saved_settings.take() {
            self.session.restore_settings(settings);
        }
        self.end_transaction();
    }

    fn end_transaction(&mut self) {
        (self.saved_settings, self.has_transaction_ended) = (None, true);
    }
}
