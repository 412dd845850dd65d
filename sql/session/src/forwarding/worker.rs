//! A session that runs the statements of sessions on other nodes, one at a time.

use super::{Caller, Outcome, Report, Request, ResultKeeper, SequenceValues};
use crate::{Prepared, Receiver, Session, Settings, Shared, StatementKey, StatementResult};
use futures_util::future::BoxFuture;
use std::future::ready;
use std::sync::Arc;
use trandb_sql_catalog::store::Activity;
use trandb_sql_exec::sequences::SessionSequences;
use trandb_sql_expr::functions::Environment;
use trandb_sql_planner::bind::Field;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{Statement, Transaction};
use trandb_sql_types::value::{Row, pack, unpack, weight};

/// A statement with more bytes of rows runs at the origin, which can stream them.
const RESULT_BYTES_MAX: usize = 1 << 20;

/// Errors that are due to this node rather than to the statement.
const LOCAL_STATES: [&str; 3] =
    [state::CANNOT_CONNECT_NOW, state::OUT_OF_MEMORY, state::INVALID_AUTHORIZATION];

/// The state of the running statement.
pub(crate) struct Forwarded {
    /// The number of this node.
    pub(crate) node: u64,
    /// None if it must not write.
    keeper: Option<Arc<dyn ResultKeeper>>,
    catalog_version: i64,
    columns: Vec<u32>,
    /// The state of the origin.
    settings: Settings,
    sequences: SequenceValues,
    notifications: Vec<(String, String)>,
    /// Set if the statement must run at the origin; true if it always must.
    declined: Option<bool>,
}

/// No exception handler catches this state. The client never sees the error.
fn declined() -> SqlError {
    SqlError::new(state::QUERY_CANCELED, "the statement must run in its client's session")
}

/// Stops a query whose result is large enough to be streamed.
#[derive(Default)]
struct NoStreaming {
    is_needed: bool,
}

impl Receiver for NoStreaming {
    fn take<'a>(
        &'a mut self,
        _: &'a [Field],
        _: Vec<Row>,
        _: Option<&'a Environment>,
    ) -> BoxFuture<'a, Result<()>> {
        self.is_needed = true;
        Box::pin(ready(Err(declined())))
    }

    fn take_copied(&mut self, _: usize, _: bool, _: Vec<Vec<u8>>) -> BoxFuture<'_, Result<()>> {
        self.is_needed = true;
        Box::pin(ready(Err(declined())))
    }
}

impl Session {
    /// A worker for all sessions with this identity and these settings.
    pub fn for_caller(shared: Arc<Shared>, caller: Caller) -> Self {
        let mut session = Self::new(shared, &caller.user, 0);
        session.database = caller.database;
        // The changes are relative to the built-in defaults, which `new` has adapted to this node.
        session.settings = Settings::on(&*session.shared.database, &caller.user);
        session.settings.apply(caller.defaults);
        session.keep_settings_as_defaults();
        session.settings.apply(caller.settings);
        session
    }

    /// The locks and transactions that a worker adds to the entry of a session in `pg_stat_activity`. It has no database.
    pub fn worker_activity(&self, pid: i32) -> Activity {
        Activity {
            pid,
            locks: self.locks.list.clone(),
            transactions: self.locks.transactions.clone(),
            weak_locks: self.locks.weak_locks.clone(),
            unchanged_rows: self.locks.unchanged_rows.clone(),
            ..Activity::default()
        }
    }

    /// Runs a statement once, on the node with this number. It commits only after `keeper` has its result, and cannot write without one.
    pub fn run_forwarded(
        &mut self,
        request: Request,
        node: u64,
        keeper: Option<Arc<dyn ResultKeeper>>,
    ) -> BoxFuture<'_, Report> {
        Box::pin(async move {
            let Request { pid, text, types, params, catalog_version, columns, sequences, spares, .. } =
                request;
            self.connection = pid;
            self.sequence_values = SessionSequences::of_origin(&sequences);
            self.sequence_values.set_spares(spares, catalog_version);
            self.apply_zone_settings();
            let settings = self.settings.clone();
            self.forwarded = Some(Box::new(Forwarded {
                node,
                keeper,
                catalog_version,
                columns,
                settings: settings.clone(),
                sequences,
                notifications: Vec::new(),
                declined: None,
            }));

            let prepared = prepare_forwarded(self, &text, &types).await;
            // The origin has sent those of parsing already.
            self.notices.take();
            let outcome = match (prepared, unpack(&mut &params[..])) {
                (Ok(prepared), Ok(params)) => {
                    let mut stream = NoStreaming::default();
                    let result = self.execute(&prepared, &params, true, Some(&mut stream)).await;
                    let declined = self.forwarded.as_ref().and_then(|forwarded| forwarded.declined);
                    outcome_of(result, declined.or(stream.is_needed.then_some(true)))
                }
                _ => Outcome::Declined { is_permanent: false },
            };

            let report = worker_report(self, outcome, &self.settings);
            self.notices.take();
            (self.forwarded, self.settings) = (None, settings);
            report
        })
    }

    /// Fails in a worker, so that the statement runs in its client's session: this time, or always.
    pub(crate) fn decline(&mut self, is_permanent: bool) -> Result<()> {
        let Some(forwarded) = &mut self.forwarded else { return Ok(()) };
        forwarded.declined.get_or_insert(is_permanent);
        Err(declined())
    }

    /// Fails in a worker whose catalog is not the origin's, before the statement draws sequence values that would be lost.
    pub(crate) fn require_origin_catalog(&mut self, version: i64) -> Result<()> {
        match &self.forwarded {
            Some(forwarded) if forwarded.catalog_version != version && !self.is_nested() => {
                self.decline(false)
            }
            _ => Ok(()),
        }
    }

    /// Fails in a worker. The statement then runs again in its client's session.
    pub(crate) fn refuse_if_forwarded(&mut self) -> Result<()> {
        self.decline(true)
    }

    /// Does so for a statement in a routine, unless its transaction and the [`Report`] have all of its effects.
    #[inline]
    pub(crate) fn check_forwarded_statement(&mut self, statement: &Statement) -> Result<()> {
        match statement {
            Statement::Query(_)
            | Statement::Dml(_)
            | Statement::Call(_)
            | Statement::Do { .. }
            | Statement::Set { .. }
            | Statement::Reset(_)
            | Statement::Show(_)
            | Statement::Notify { .. }
            | Statement::Transaction(Transaction::SetConstraints { .. }) => Ok(()),
            _ => self.refuse_if_forwarded(),
        }
    }

    /// Precedes the commit of a statement that is a transaction of its own. In a worker, makes sure that the origin can get its result.
    pub(crate) async fn secure_result(&mut self, answer: &StatementResult) -> Result<()> {
        if self.forwarded.is_none() { Ok(()) } else { Box::pin(secure_forwarded_result(self, answer)).await }
    }
}

async fn prepare_forwarded(session: &mut Session, text: &str, oids: &[u32]) -> Result<Arc<Prepared>> {
    let mut types = Vec::with_capacity(oids.len());
    for oid in oids {
        types.push(session.type_of(*oid).await?.ok_or_else(declined)?);
    }
    let key = StatementKey(text, &types, true);
    if let Some(prepared) = session.cached_statement(key).await {
        return Ok(prepared);
    }
    let prepared = Arc::new(session.prepare(text, types.clone()).await?);
    session.cache_statement(key, &prepared);
    Ok(prepared)
}

/// `settings` are those that outlast the statement.
fn worker_report(session: &Session, outcome: Outcome, settings: &Settings) -> Report {
    let mut report = Report {
        outcome,
        notices: Vec::new(),
        sequences: Vec::new(),
        unused: Vec::new(),
        settings: Vec::new(),
        notifications: Vec::new(),
        now: session.shared.database.now(),
    };
    let Some(forwarded) = &session.forwarded else { return report };
    if matches!(report.outcome, Outcome::Conflict | Outcome::Declined { .. }) {
        report.sequences = session.sequence_values.drawn();
        return report;
    }

    let notices = session.notices.all().iter().filter(|(severity, _)| settings.shows_messages_of(severity));
    report.notices = notices.map(|(severity, notice)| ((*severity).to_owned(), notice.clone())).collect();
    report.sequences = session.sequence_values.changes_since(&forwarded.sequences);
    if !matches!(report.outcome, Outcome::Failed(_)) {
        report.settings = settings.changes_from(&forwarded.settings);
        report.notifications.clone_from(&forwarded.notifications);
    }
    report
}

async fn secure_forwarded_result(session: &mut Session, answer: &StatementResult) -> Result<()> {
    // Their effects belong to the result.
    session.fire_deferred_triggers(true).await?;

    let (Some(forwarded), Some(open)) = (&mut session.forwarded, &mut session.open) else {
        return session.decline(false);
    };
    let (is_expected, bytes) = match answer {
        StatementResult::Rows { fields, rows, .. } => {
            (fields.iter().map(|field| field.ty.oid()).eq(forwarded.columns.iter().copied()), weight(rows))
        }
        StatementResult::Done(_) => (true, 0),
        _ => (false, 0),
    };
    let notices: usize = session.notices.all().iter().map(|(_, notice)| notice.weight()).sum();
    if bytes + notices > RESULT_BYTES_MAX || open.has_new_catalog {
        return session.decline(true);
    }
    if !is_expected
        || forwarded.declined.is_some()
        || open.catalog.version != forwarded.catalog_version
        || open.writes() && forwarded.keeper.is_none()
    {
        return session.decline(false);
    }

    let notifications = std::mem::take(&mut open.channel_actions.notifications);
    forwarded.notifications = notifications.into_iter().map(|one| (one.channel, one.payload)).collect();
    let Some(keeper) = forwarded.keeper.clone().filter(|_| open.writes()) else { return Ok(()) };
    let settings = open.session_settings.clone();
    let report = worker_report(session, completed(answer), &settings);
    keeper.keep(report).await
}

fn completed(answer: &StatementResult) -> Outcome {
    match answer {
        StatementResult::Rows { rows, tag, .. } => {
            let mut packed = Vec::new();
            rows.iter().for_each(|row| pack(row, &mut packed));
            Outcome::Rows(tag.clone(), packed.into())
        }
        StatementResult::Done(tag) => Outcome::Done(tag.clone()),
        // These are declined before the commit.
        StatementResult::Empty | StatementResult::CopyIn(_) | StatementResult::CopyOut { .. } => {
            Outcome::Declined { is_permanent: true }
        }
    }
}

fn outcome_of(result: Result<StatementResult>, declined: Option<bool>) -> Outcome {
    match (result, declined) {
        (Ok(answer), _) => completed(&answer),
        (Err(error), _) if error.is_open() => Outcome::Failed(error),
        (Err(_), Some(is_permanent)) => Outcome::Declined { is_permanent },
        (Err(error), None) if error.is_retryable() => Outcome::Conflict,
        (Err(error), None) if LOCAL_STATES.contains(&error.state()) => {
            Outcome::Declined { is_permanent: false }
        }
        (Err(error), None) => Outcome::Failed(error),
    }
}
