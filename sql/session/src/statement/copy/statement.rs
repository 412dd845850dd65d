//! Runs `COPY`. The rows of `COPY FROM` arrive in batches, which together are one statement.

use super::ingest::{finish_large_copy, plan_large_copy};
use super::{CopyIn, Format, Part};
use crate::errors::{read_only_transaction, without_transaction};
use crate::planning::automatic_indexes::note_writes;
use crate::statement::run::stream_rows;
use crate::{Receiver, Session, StatementResult};
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_exec::operators::dml::run_copy_batch;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::{Expr, Plan};
use trandb_sql_planner::bind::{Binder, Field, Query, settle};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, CopyKind};
use trandb_sql_types::value::Row;

/// The bytes of input in one batch.
const COPY_CHUNK_BYTES: usize = 256 << 10;

/// The approximate number of rows of a batch that are ingested at once.
const PIECE_ROWS: usize = 800;

/// The number under which the plan finds the rows of a batch.
const INCOMING: usize = usize::MAX;

/// Leaves out the generated columns of a table, which `COPY FROM` does not read.
fn without_generated(Query { plan, fields }: Query, environment: &Environment) -> Query {
    let is_generated = |(table, column)| {
        environment
            .catalog
            .table(table)
            .and_then(|table| table.column(column))
            .is_some_and(|column| column.generated.is_some())
    };
    let kept = fields.into_iter().enumerate().filter(|(_, field)| !field.source.is_some_and(is_generated));
    let (exprs, fields) =
        kept.map(|(position, field)| (Expr::column(position, field.ty, field.modifier), field)).unzip();
    Query { plan: plan.project(exprs), fields }
}

impl Session {
    /// Consumes input of a `COPY`. At the end of the input, returns the statement's result.
    ///
    /// # Errors
    /// Invalid rows and constraint violations. Nothing is copied then.
    pub fn copy_data<'f>(
        &'f mut self,
        copy: &'f mut CopyIn,
        bytes: &'f [u8],
        is_last: bool,
        is_autocommit: bool,
    ) -> BoxFuture<'f, Result<Option<StatementResult>>> {
        Box::pin(async move {
            copy.incoming.extend_from_slice(bytes);
            if copy.incoming.len() < COPY_CHUNK_BYTES && !is_last {
                return Ok(None);
            }
            let incoming = std::mem::take(&mut copy.incoming);
            let result = copy_pieces(self, copy, &incoming, is_last).await;
            let result = match result {
                Ok(()) if is_last && is_autocommit => self.end_implicit().await,
                other => other,
            };
            if let Err(error) = result {
                if self.open.as_ref().is_some_and(|open| open.is_implicit) {
                    self.roll_back().await;
                }
                return self.note_failure(Err(error));
            }
            Ok(is_last.then(|| StatementResult::Done(format!("COPY {}", copy.count))))
        })
    }
}

pub(crate) async fn run_copy(
    session: &mut Session,
    copy: &ast::CopyStatement,
    environment: &Environment,
    receiver: Option<(&mut dyn Receiver, &mut u64)>,
) -> Result<StatementResult> {
    let format = Format::new(&copy.options, matches!(copy.kind, CopyKind::FromStdin { .. }))?;
    let binder = || Binder::new(environment, Vec::new());
    let query = match &copy.kind {
        CopyKind::FromStdin { table, columns, condition } => {
            refuse_read_only_copy(session, "COPY FROM")?;
            let binder = binder();
            let change = binder.copy_from(binder.named_relation(table)?, columns, INCOMING)?;
            let condition = condition
                .as_ref()
                .map(|condition| binder.copy_condition(&change.table, condition))
                .transpose()?;
            return Ok(StatementResult::CopyIn(Box::new(CopyIn::new(change, condition, format)?)));
        }
        CopyKind::ToStdout(query) if copy.is_whole_table => {
            without_generated(binder().whole_query(query)?, environment)
        }
        CopyKind::ToStdout(query) => binder().whole_query(query)?,
        CopyKind::DmlToStdout(dml) => returned_rows(dml, &binder())?,
        CopyKind::Server => {
            return Err(SqlError::new(
                state::INSUFFICIENT_PRIVILEGE,
                "COPY cannot read or write files on the server",
            )
            .hint("Use \\copy, or COPY ... FROM STDIN."));
        }
    };
    if copy.is_whole_table {
        refuse_partitioned(&query.plan)?;
    }
    copy_out(session, query, format, environment, receiver).await
}

fn refuse_read_only_copy(session: &Session, command: &str) -> Result<()> {
    match session.open.as_ref().is_some_and(|open| open.begin.read_only) {
        true => Err(read_only_transaction(command)),
        false => Ok(()),
    }
}

/// Rows that are ingested need no request for each batch, so they go in pieces that stay in the processor's cache.
async fn copy_pieces(
    session: &mut Session,
    copy: &mut CopyIn,
    mut bytes: &[u8],
    is_last: bool,
) -> Result<()> {
    let keyspace = &copy.change.table.rows.keyspace;
    let is_ingested = session.open.as_ref().is_some_and(|open| open.store.has_ingested(keyspace));
    let row_bytes = copy.input_bytes.checked_div(copy.count).filter(|_| is_ingested);
    let piece_bytes = row_bytes.map_or(usize::MAX, |bytes| (bytes as usize + 1).saturating_mul(PIECE_ROWS));
    copy.input_bytes += bytes.len() as u64;
    while bytes.len() / 2 > piece_bytes {
        let (piece, rest) = bytes.split_at(piece_bytes);
        copy_rows(session, copy, piece, false).await?;
        bytes = rest;
    }
    copy_rows(session, copy, bytes, is_last).await?;
    if is_last { finish_large_copy(session, copy).await } else { Ok(()) }
}

async fn copy_rows(session: &mut Session, copy: &mut CopyIn, bytes: &[u8], is_last: bool) -> Result<()> {
    let rows = copy.take(bytes, is_last, &session.environment(session.open_catalog()?))?;
    if !is_last {
        plan_large_copy(session, copy, bytes.len()).await?;
    }
    let environment =
        session.environment(session.open.as_ref().ok_or_else(without_transaction)?.catalog.clone());
    let mut exec = session.exec(&environment, &[]);
    // The plan would copy the rows, so they go through it only if it checks something.
    let is_direct = matches!(copy.change.source(), Plan::Named { .. });
    let (direct, planned) = if is_direct { (rows, Vec::new()) } else { (Vec::new(), rows) };
    exec.name_rows(INCOMING, planned);
    // The statement reads no table.
    exec.end_scans();
    let count = run_copy_batch(
        (&copy.change, copy.condition.as_ref()),
        direct,
        &mut copy.written,
        is_last,
        &mut exec,
    )
    .await?;
    drop(exec);

    copy.count += count;
    note_writes(session, &copy.change, count, &environment);
    session.apply_side_effects(&environment).await
}

async fn copy_out(
    session: &mut Session,
    mut query: Query,
    mut format: Format,
    environment: &Environment,
    receiver: Option<(&mut dyn Receiver, &mut u64)>,
) -> Result<StatementResult> {
    session.optimizer(environment).query(&mut query.plan);
    let types: Vec<Type> = query.fields.iter().map(|field| field.ty).collect();
    let names: Vec<String> = query.fields.iter().map(|field| field.name.clone()).collect();
    format.resolve_columns(&names)?;
    if !query.plan.changes().is_empty() {
        refuse_read_only_copy(session, "COPY")?;
    }
    let mut exec = session.exec(environment, &[]);
    // A statement that changes rows may be retried, so its result is not streamed.
    let receiver = receiver.filter(|_| query.plan.changes().is_empty());
    let (rows, taken) = match receiver {
        None => (exec.collect(&query.plan, &Arc::from([])).await?, 0),
        Some((receiver, taken)) => {
            let mut copied = Copied {
                format: &format,
                names: &names,
                types: &types,
                objects: environment,
                receiver,
                has_begun: false,
            };
            (stream_rows(&mut exec, &query, None, &mut copied, taken).await?, *taken)
        }
    };
    drop(exec);
    session.apply_side_effects(environment).await?;
    let part = Part { is_first: taken == 0, is_last: true };
    let messages = format.messages(&names, &types, &rows, part, environment)?;
    let (width, is_binary) = (types.len(), format.is_binary);
    let tag = format!("COPY {}", taken + rows.len() as u64);
    Ok(StatementResult::CopyOut { width, is_binary, messages, tag, has_begun: taken > 0 })
}

/// Encodes rows as `COPY` messages, and streams them.
struct Copied<'a> {
    format: &'a Format,
    names: &'a [String],
    types: &'a [Type],
    objects: &'a Environment,
    receiver: &'a mut dyn Receiver,
    has_begun: bool,
}

impl Receiver for Copied<'_> {
    fn take<'a>(
        &'a mut self,
        _: &'a [Field],
        rows: Vec<Row>,
        _: Option<&'a Environment>,
    ) -> BoxFuture<'a, Result<()>> {
        let part = Part { is_first: !std::mem::replace(&mut self.has_begun, true), is_last: false };
        match self.format.messages(self.names, self.types, &rows, part, self.objects) {
            Ok(messages) => self.take_copied(self.types.len(), self.format.is_binary, messages),
            Err(error) => Box::pin(std::future::ready(Err(error))),
        }
    }

    fn take_copied(
        &mut self,
        width: usize,
        is_binary: bool,
        rows: Vec<Vec<u8>>,
    ) -> BoxFuture<'_, Result<()>> {
        self.receiver.take_copied(width, is_binary, rows)
    }
}

/// Binds a statement with `RETURNING` as a query.
fn returned_rows(dml: &ast::Dml, binder: &Binder<'_>) -> Result<Query> {
    let (change, fields) = binder.change(dml)?;
    if change.returning.is_none() {
        return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, "COPY query must have a RETURNING clause"));
    }
    let (id, rows) = (binder.number(), Arc::new(Plan::Change(Box::new(change))));
    let plan = Plan::With {
        id,
        rows,
        input: Box::new(Plan::Named { id, width: fields.len() }),
        is_materialized: true,
        runs_last: false,
    };
    Ok(settle(Query { plan, fields }))
}

/// `COPY table TO` reads only the table itself, and a partitioned one has no rows.
fn refuse_partitioned(plan: &Plan) -> Result<()> {
    match plan {
        Plan::Project { input, .. } | Plan::Filter { input, .. } | Plan::Limit { input, .. } => {
            refuse_partitioned(input)
        }
        Plan::Scan(scan) if scan.table.is_partitioned() => {
            let message = format!("cannot copy from partitioned table \"{}\"", scan.table.name);
            Err(SqlError::new(state::WRONG_OBJECT_TYPE, message)
                .hint("Try the COPY (SELECT ...) TO variant."))
        }
        _ => Ok(()),
    }
}
