//! The SQL functions for replication slots, publications and WAL positions.

use super::command::{PluginOption, two_phase};
use super::decoder::Decoder;
use super::output::{Decoded, Sink, transaction_id};
use super::slots::{create_slot, database_key, drop_slot, use_slot};
use futures_util::future::BoxFuture;
use std::future::ready;
use trandb_sql_exec::kv::lsn;
use trandb_sql_exec::kv::replication::{OwnedSlot, Progress};
use trandb_sql_exec::system::publications::column_list;
use trandb_sql_session::Session;
use trandb_sql_session::natives::{Call, Input, Native, Returns, optional, required, set_of, variadic};
use trandb_sql_types::data_types::Type::{
    self, Bool, Bytea, Int2Vector, Int4, Name, Oid, PgLsn, Text, Void, Xid,
};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;
use trandb_sql_types::value::scalars::Lsn;

const SLOT: Input = required("slot_name", Name);
const UPTO: Input = required("upto_lsn", PgLsn);
const READ: &[Input] =
    &[SLOT, UPTO, required("upto_nchanges", Int4), variadic("options", Type::Array(&Text))];

const NEW_SLOT: Returns = Returns::Outputs(&[("slot_name", Name), ("lsn", PgLsn)]);
const TEXT_CHANGES: Returns = Returns::Table(&[("lsn", PgLsn), ("xid", Xid), ("data", Text)]);
const BINARY_CHANGES: Returns = Returns::Table(&[("lsn", PgLsn), ("xid", Xid), ("data", Bytea)]);

/// The functions that create, read and drop slots.
pub const NATIVES: &[Native] = &[
    Native {
        name: "pg_create_logical_replication_slot",
        inputs: &[
            SLOT,
            required("plugin", Name),
            optional("temporary", Bool, "false"),
            optional("twophase", Bool, "false"),
        ],
        returns: NEW_SLOT,
        body: |call| Box::pin(create(call)),
    },
    Native {
        name: "pg_copy_logical_replication_slot",
        inputs: &[
            required("src_slot_name", Name),
            required("dst_slot_name", Name),
            optional("temporary", Bool, "NULL"),
            optional("plugin", Name, "'pgoutput'"),
        ],
        returns: NEW_SLOT,
        body: |call| Box::pin(copy(call)),
    },
    Native {
        name: "pg_drop_replication_slot",
        inputs: &[SLOT],
        returns: Returns::Value(Void),
        body: |call| Box::pin(drop_named_slot(call)),
    },
    Native {
        name: "pg_replication_slot_advance",
        inputs: &[SLOT, UPTO],
        returns: Returns::Outputs(&[("slot_name", Name), ("end_lsn", PgLsn)]),
        body: |call| Box::pin(advance(call)),
    },
    Native {
        name: "pg_logical_slot_get_binary_changes",
        inputs: READ,
        returns: BINARY_CHANGES,
        body: |call| Box::pin(changes(call, true)),
    },
    Native {
        name: "pg_logical_slot_peek_binary_changes",
        inputs: READ,
        returns: BINARY_CHANGES,
        body: |call| Box::pin(changes(call, false)),
    },
    Native {
        name: "pg_get_publication_tables",
        inputs: &[required("pubname", Text)],
        returns: Returns::Table(&[("relid", Oid), ("attrs", Int2Vector), ("qual", Type::NodeTree)]),
        body: |call| Box::pin(ready(publication_tables(call))),
    },
    text_changes("pg_logical_slot_get_changes"),
    text_changes("pg_logical_slot_peek_changes"),
    current_position("pg_current_wal_lsn"),
    current_position("pg_current_wal_insert_lsn"),
    current_position("pg_current_wal_flush_lsn"),
    recovery_position("pg_last_wal_receive_lsn", PgLsn),
    recovery_position("pg_last_wal_replay_lsn", PgLsn),
    recovery_position("pg_last_xact_replay_timestamp", Type::Timestamptz),
];

/// As in PostgreSQL, it fails because `pgoutput` is binary.
const fn text_changes(name: &'static str) -> Native {
    Native {
        name,
        inputs: READ,
        returns: TEXT_CHANGES,
        body: |_| {
            let error = SqlError::unsupported("textual output of pgoutput");
            Box::pin(ready(Err(error.hint("Use the function for binary changes."))))
        },
    }
}

/// A commit is durable before it is visible, so the write, insert and flush positions are the same.
const fn current_position(name: &'static str) -> Native {
    Native { name, inputs: &[], returns: Returns::Value(PgLsn), body: |call| Box::pin(current_lsn(call)) }
}

/// NULL, because no node receives or replays PostgreSQL's WAL.
const fn recovery_position(name: &'static str, ty: Type) -> Native {
    Native { name, inputs: &[], returns: Returns::Value(ty), body: |_| Box::pin(ready(Ok(Value::Null))) }
}

fn not_null(name: &str) -> SqlError {
    SqlError::new(state::NULL_VALUE_NOT_ALLOWED, format!("{name} cannot be NULL"))
}

fn text_arg(call: &Call<'_>, name: &str) -> Result<String> {
    call.arg(name).as_text().map(str::to_owned).ok_or_else(|| not_null(name))
}

/// The position of the argument `upto_lsn`.
fn position_arg(call: &Call<'_>) -> Option<u64> {
    call.arg("upto_lsn").as_scalar::<Lsn>().map(|upto| lsn::timestamp(upto.0))
}

fn record<const N: usize>(fields: [Value; N]) -> Value {
    Value::Record(fields.into_iter().collect())
}

fn slot_and_lsn(name: String, position: u64) -> Value {
    record([Value::text(name), Lsn(lsn::end(position)).into()])
}

async fn current_lsn(call: Call<'_>) -> Result<Value> {
    if call.session.shared.database.is_in_recovery() {
        return Err(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, "recovery is in progress"));
    }
    Ok(Lsn(lsn::end(call.session.shared.replication()?.position().await?)).into())
}

fn publication_tables(call: Call<'_>) -> Result<Value> {
    let (name, catalog) = (call.arg("pubname"), call.session.open_catalog()?);
    let Some(name) = name.as_text() else { return Ok(set_of([])) };
    Ok(set_of(catalog.published_tables(catalog.publication(name)?).into_iter().map(|found| {
        let filter = found.membership.and_then(|membership| membership.filter.clone());
        let columns = found.membership.map_or(Value::Null, column_list);
        record([Value::Int(found.as_table.id.into()), columns, filter.map_or(Value::Null, Value::text)])
    })))
}

async fn create(call: Call<'_>) -> Result<Value> {
    let (name, plugin, is_temporary) =
        (text_arg(&call, "slot_name")?, text_arg(&call, "plugin")?, call.flag("temporary"));
    if call.flag("twophase") {
        return Err(two_phase());
    }
    let position = create_slot(call.session, (&name, &plugin), is_temporary, None).await?;
    Ok(slot_and_lsn(name, position))
}

async fn copy(call: Call<'_>) -> Result<Value> {
    let (source, name, plugin) =
        (text_arg(&call, "src_slot_name")?, text_arg(&call, "dst_slot_name")?, text_arg(&call, "plugin")?);
    let (database, slots) =
        (database_key(call.session).await?, call.session.shared.replication()?.slots().await?);
    let slot =
        slots.iter().find(|slot| slot.name == source && slot.database == database).ok_or_else(|| {
            SqlError::new(
                state::UNDEFINED_OBJECT,
                format!("replication slot \"{source}\" does not exist in this database"),
            )
        })?;
    let is_temporary =
        if call.arg("temporary").is_null() { slot.is_temporary } else { call.flag("temporary") };
    let position = create_slot(call.session, (&name, &plugin), is_temporary, Some(source)).await?;
    Ok(slot_and_lsn(name, position))
}

async fn drop_named_slot(call: Call<'_>) -> Result<Value> {
    let name = text_arg(&call, "slot_name")?;
    drop_slot(call.session, &name, false).await.map(|()| Value::text(""))
}

async fn advance(call: Call<'_>) -> Result<Value> {
    let (name, upto) =
        (text_arg(&call, "slot_name")?, position_arg(&call).ok_or_else(|| not_null("upto_lsn"))?);
    let upto = upto.min(call.session.shared.replication()?.position().await?);
    let owned = use_slot(call.session, &name).await?;
    let mut progress = owned.slot().progress;
    if upto >= progress.confirmed {
        progress.confirm(upto, upto);
        progress.is_advanced = true;
    }
    let moved = owned.set_progress(progress);
    crate::decoding::finish_slot(call.session, &*owned).await.and(moved)?;

    if upto < progress.confirmed {
        let [target, minimum] = [upto, progress.confirmed].map(|position| Lsn(lsn::end(position)));
        let message = format!("cannot advance replication slot to {target}, minimum is {minimum}");
        return Err(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    }
    Ok(slot_and_lsn(name, upto))
}

/// The result of one call, which must fit in the statement's memory.
struct Rows {
    rows: Vec<Value>,
    rows_max: Option<usize>,
    bytes_left: usize,
    progress: Progress,
    /// The LSN of the last row, which a description shares.
    lsn: u64,
}

impl Sink for Rows {
    fn send(&mut self, message: Decoded) -> BoxFuture<'_, Result<()>> {
        self.progress.transactions += u64::from(message.is_commit());
        self.progress.bytes += message.data.len() as u64;
        self.lsn = message.lsn.unwrap_or(self.lsn);
        let row = record([
            Lsn(self.lsn).into(),
            Value::Int(transaction_id(message.at).into()),
            Value::Bytes(message.data[..].into()),
        ]);
        self.bytes_left = self.bytes_left.saturating_sub(row.weight());
        self.rows.push(row);
        Box::pin(ready(match self.bytes_left {
            0 => {
                Err(SqlError::new(state::OUT_OF_MEMORY, "the changes exceed the memory limit of a statement")
                    .hint("Set upto_nchanges, or use a replication connection."))
            }
            _ => Ok(()),
        }))
    }

    fn is_full(&self) -> bool {
        self.rows_max.is_some_and(|limit| self.rows.len() >= limit)
    }
}

fn plugin_options(call: &Call<'_>) -> Result<Vec<PluginOption>> {
    let Value::Array(array) = call.arg("options") else { return Err(not_null("options")) };
    let option =
        |pair: &[Value]| Some((pair[0].as_text()?.to_owned(), Some(pair.get(1)?.as_text()?.to_owned())));
    let options: Option<Vec<_>> = array.elements.chunks(2).map(option).collect();
    options.ok_or_else(|| {
        SqlError::new(state::INVALID_PARAMETER_VALUE, "options must be pairs of a name and a value")
    })
}

async fn changes(call: Call<'_>, consumes: bool) -> Result<Value> {
    let (name, options) = (text_arg(&call, "slot_name")?, plugin_options(&call)?);
    let rows_max = call.arg("upto_nchanges").as_int().filter(|count| *count > 0).map(|count| count as usize);
    let upto =
        position_arg(&call).unwrap_or(u64::MAX).min(call.session.shared.replication()?.position().await?);

    let session = call.session;
    let owned = use_slot(session, &name).await?;
    // The statement needs memory for copies of the rows. If it failed after the slot has moved, they would be lost.
    let mut sink = Rows {
        rows: Vec::new(),
        rows_max,
        bytes_left: session.bytes_max() / 4,
        progress: owned.slot().progress,
        lsn: 0,
    };
    let read = read_changes(session, &*owned, (&options, upto), consumes, &mut sink).await;
    crate::decoding::finish_slot(session, &*owned).await.and(read)?;
    Ok(set_of(sink.rows))
}

async fn read_changes(
    session: &mut Session,
    owned: &dyn OwnedSlot,
    (options, upto): (&[PluginOption], u64),
    consumes: bool,
    sink: &mut Rows,
) -> Result<()> {
    let mut decoder = Decoder::open(session, &owned.slot().name, sink.progress.confirmed, options).await?;
    while !sink.is_full() && !decoder.advance(session, Some(upto), sink).await? {
        session.check_cancelled()?;
    }
    if consumes {
        // A retry of the statement would not see these changes again.
        session.routines.has_committed = true;
        sink.progress.confirm(decoder.position(), decoder.position());
    }
    owned.set_progress(sink.progress)
}
