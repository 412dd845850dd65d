//! `pg_logical_emit_message`.

use bytes::Bytes;
use trandb_sql_catalog::change_log::Change;
use trandb_sql_exec::kv::lsn;
use trandb_sql_session::natives::{Call, Input, Native, Returns, required};
use trandb_sql_session::transaction::change_log::log_immediately;
use trandb_sql_types::data_types::Type::{Bool, Bytea, PgLsn, Text};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;
use trandb_sql_types::value::scalars::Lsn;

const TRANSACTIONAL: Input = required("transactional", Bool);
const PREFIX: Input = required("prefix", Text);

/// The overloads of `pg_logical_emit_message`.
pub const NATIVES: &[Native] = &[
    emitting(&[TRANSACTIONAL, PREFIX, required("message", Text)]),
    emitting(&[TRANSACTIONAL, PREFIX, required("message", Bytea)]),
];

const fn emitting(inputs: &'static [Input]) -> Native {
    Native {
        name: "pg_logical_emit_message",
        inputs,
        returns: Returns::Value(PgLsn),
        body: |call| Box::pin(emit(call)),
    }
}

/// Returns the current LSN, because that of the message depends on its commit.
async fn emit(call: Call<'_>) -> Result<Value> {
    let [is_transactional, prefix, content] =
        ["transactional", "prefix", "message"].map(|name| call.arg(name));
    let content = match &content {
        Value::Bytes(bytes) => Some(&bytes[..]),
        other => other.as_text().map(str::as_bytes),
    };
    let Some((prefix, content)) = prefix.as_text().zip(content).filter(|_| !is_transactional.is_null())
    else {
        return Ok(Value::Null);
    };
    call.require_writable()?;
    let session = call.session;
    let is_transactional = is_transactional.is_true();
    let change = Change::Message {
        is_transactional,
        prefix: prefix.to_owned(),
        content: Bytes::copy_from_slice(content),
    };
    if is_transactional {
        session.transaction().log(None, change).await?;
    } else {
        // A retry of the statement would repeat it.
        session.routines.has_committed = true;
        log_immediately(session.require_open()?, &session.shared, change).await?;
    }
    Ok(Lsn(lsn::end(session.shared.replication()?.position().await?)).into())
}
