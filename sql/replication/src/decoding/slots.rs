//! Creates, uses and drops replication slots, for replication commands and SQL functions. None of this is transactional.

use super::command::{Command, PluginOption, SnapshotAction};
use super::decoder::Decoder;
use super::origins::check_table_copy;
use super::start::{Consumer, check_start};
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_catalog::definitions::ObjectId;
use trandb_sql_catalog::store::Snapshot;
use trandb_sql_exec::kv::lsn;
use trandb_sql_exec::kv::replication::{NewSlot, OwnedSlot, PLUGIN, is_table_copy};
use trandb_sql_planner::bind::Field;
use trandb_sql_session::errors::{failed, inside_transaction_block};
use trandb_sql_session::schema::catalog_steps::CatalogSteps;
use trandb_sql_session::{Open, Session, StatementResult, Status};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;
use trandb_sql_types::value::scalars::Lsn;

const INVALID_NAME: &str = "42602";
const NAME_BYTES_MAX: usize = 63;

/// The time between two attempts to drop an active slot.
const DROP_RETRY_MICROS: u64 = 200_000;

/// The result of a replication command.
pub enum Reply {
    /// The command is complete.
    Done(Box<StatementResult>),
    /// The caller streams the changes, and then calls [`finish_slot`].
    Stream(Arc<dyn OwnedSlot>, Box<Decoder>),
}

fn check_name(name: &str) -> Result<()> {
    let is_valid = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
    if (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_valid) {
        return Ok(());
    }
    Err(SqlError::new(INVALID_NAME, format!("invalid replication slot name \"{name:.64}\""))
        .hint("Use 1 to 63 lower case letters, digits and underscores."))
}

fn single_row(tag: &str, columns: [(&str, Value); 4]) -> StatementResult {
    let field = |(name, value): &(&str, Value)| {
        Field::new(*name, if value.as_int().is_some() { Type::Int4 } else { Type::Text }, Modifier::NONE)
    };
    let fields = columns.iter().map(field).collect();
    StatementResult::Rows {
        fields: Vec::into(fields),
        rows: vec![columns.map(|(_, value)| value).to_vec()],
        tag: tag.to_owned(),
        names: None,
        taken: 0,
    }
}

fn lsn_text(position: u64) -> Value {
    Value::text(Lsn(lsn::end(position)).to_string())
}

/// Requires the `REPLICATION` attribute.
///
/// # Errors
/// `42501`.
pub fn require_replication_role(session: &Session) -> BoxFuture<'_, Result<()>> {
    Box::pin(async move {
        let (catalog, authority) = (session.committed_catalog(false).await?, session.authority());
        match authority.is_superuser() || authority.rights(&catalog).replicates {
            true => Ok(()),
            false => {
                Err(authority
                    .refusal("must be superuser or have the REPLICATION attribute to use replication"))
            }
        }
    })
}

/// Stores the progress of a slot, and releases it unless the session keeps it.
///
/// # Errors
/// `55000` with the reason if the slot has been invalidated.
pub fn finish_slot<'a>(session: &'a Session, owned: &'a dyn OwnedSlot) -> BoxFuture<'a, Result<()>> {
    Box::pin(async move {
        let saved = owned.save().await;
        if !session.slots.contains_key(&owned.slot().name) {
            // After a failure the lease expires instead. An error would discard changes that are already confirmed.
            drop(owned.release().await);
        }
        saved
    })
}

/// Runs a command of a replication connection.
///
/// # Errors
/// Those of the command.
pub fn run_replication_command<'a>(
    session: &'a mut Session,
    command: &'a Command,
    consumer: Consumer,
) -> BoxFuture<'a, Result<Reply>> {
    Box::pin(async move {
        let answer = match command {
            _ if session.is_failed => return Err(failed()),
            Command::IdentifySystem => identify_system(session).await?,
            Command::CreateSlot { name, is_temporary, plugin, snapshot } => {
                unsubscribe(session, name, consumer).await?;
                create_slot_with_snapshot(session, (name, plugin), *is_temporary, *snapshot).await?
            }
            Command::DropSlot { name, waits } => {
                drop_slot(session, name, *waits).await?;
                unsubscribe(session, name, consumer).await?;
                StatementResult::Done("DROP_REPLICATION_SLOT".to_owned())
            }
            Command::Start { slot, lsn, options } => {
                return start_replication(session, slot, *lsn, options, consumer).await;
            }
        };
        Ok(Reply::Done(Box::new(answer)))
    })
}

/// A subscriber that creates or drops a slot itself begins or ends its subscription. It misses nothing of an earlier slot of that name.
async fn unsubscribe(session: &Session, name: &str, consumer: Consumer) -> Result<()> {
    if consumer == Consumer::ApplyWorker && !is_table_copy(name) {
        require_replication_role(session).await?;
        check_name(name)?;
        session.shared.replication()?.unsubscribe(name).await?;
    }
    Ok(())
}

/// A standby does not keep the boundaries of its primary's transactions.
pub(super) async fn require_decoding(session: &Session) -> Result<()> {
    require_replication_role(session).await?;
    match session.shared.database.is_in_recovery() {
        true => Err(SqlError::unsupported("logical decoding on a read-only cluster")),
        false => Ok(()),
    }
}

pub(super) async fn database_key(session: &Session) -> Result<ObjectId> {
    let catalog = session.committed_catalog(false).await?;
    catalog.find_database(catalog.database_name())
}

/// Returns the position at which the slot starts.
pub(super) async fn create_slot(
    session: &mut Session,
    (name, plugin): (&str, &str),
    is_temporary: bool,
    copy_of: Option<String>,
) -> Result<u64> {
    require_decoding(session).await?;
    check_name(name)?;
    if plugin != PLUGIN {
        return Err(SqlError::unsupported(format!("the output plugin \"{plugin}\"")).hint("Use pgoutput."));
    }
    if session.open.as_deref().is_some_and(Open::writes) {
        let message = "cannot create logical replication slot in transaction that has performed writes";
        return Err(SqlError::new(state::ACTIVE_SQL_TRANSACTION, message));
    }

    Box::pin(check_table_copy(name, session)).await?;

    // A commit that began before its table was published has logged nothing, so it must be in the slot's snapshot.
    if copy_of.is_none() && !session.committed_catalog(false).await?.publications().is_empty() {
        CatalogSteps::of(session).wait_for_commits().await?;
    }
    let new = NewSlot { database: database_key(session).await?, is_temporary, copy_of };
    let owned = session.shared.replication()?.acquire_slot(name, session.connection, Some(new)).await?;
    session.shared.database.audit(&format!("CREATE_REPLICATION_SLOT {name}"), None);
    // The slot of a table copy stays active, to distinguish it from an abandoned one.
    if is_temporary || is_table_copy(name) {
        session.slots.insert(name.to_owned(), owned.clone());
    } else {
        owned.release().await?;
    }
    Ok(owned.slot().progress.confirmed)
}

pub(super) async fn drop_slot(session: &mut Session, name: &str, waits: bool) -> Result<()> {
    require_replication_role(session).await?;
    check_name(name)?;
    if let Some(owned) = session.slots.remove(name) {
        owned.release().await?;
        if owned.slot().is_temporary {
            return Ok(());
        }
    }
    loop {
        match session.shared.replication()?.drop_slot(name).await {
            Err(error) if waits && error.state() == state::OBJECT_IN_USE => session.check_cancelled()?,
            result => {
                return result
                    .map(|()| session.shared.database.audit(&format!("DROP_REPLICATION_SLOT {name}"), None));
            }
        }
        session.shared.database.sleep(DROP_RETRY_MICROS).await;
    }
}

/// Takes a slot of the current database. [`finish_slot`] must follow.
pub(super) async fn use_slot(session: &Session, name: &str) -> Result<Arc<dyn OwnedSlot>> {
    require_decoding(session).await?;
    check_name(name)?;
    if let Some(owned) = session.slots.get(name) {
        return owned.save().await.map(|()| owned.clone());
    }

    let database = database_key(session).await?;
    let owned = session.shared.replication()?.acquire_slot(name, session.connection, None).await?;
    if owned.slot().database != database {
        owned.release().await?;
        let message = format!("replication slot \"{name}\" was not created in this database");
        return Err(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    }
    Ok(owned)
}

async fn identify_system(session: &Session) -> Result<StatementResult> {
    let position = session.shared.replication()?.position().await?;
    let system = session.shared.database.system_identifier();
    let columns = [
        ("systemid", system.map_or(Value::Null, |id| Value::text(id.to_string()))),
        ("timeline", Value::Int(1)),
        ("xlogpos", lsn_text(position)),
        ("dbname", Value::text(session.database.as_deref().unwrap_or(trandb_sql_types::DATABASE))),
    ];
    Ok(single_row("IDENTIFY_SYSTEM", columns))
}

async fn create_slot_with_snapshot(
    session: &mut Session,
    (name, plugin): (&str, &str),
    is_temporary: bool,
    action: SnapshotAction,
) -> Result<StatementResult> {
    let can_import = session.open.as_ref().is_some_and(|open| {
        !open.has_run && open.savepoints.is_empty() && open.begin.isolation.has_single_snapshot()
    });
    if action == SnapshotAction::Use && !can_import {
        let message = "SNAPSHOT 'use' must be the first command of a REPEATABLE READ transaction";
        return Err(SqlError::new(state::ACTIVE_SQL_TRANSACTION, message));
    }

    let position = create_slot(session, (name, plugin), is_temporary, None).await?;
    let snapshot = Snapshot(position).to_string();
    if action == SnapshotAction::Use {
        session.import_snapshot(&snapshot).await?;
    }
    let columns = [
        ("slot_name", Value::text(name)),
        ("consistent_point", lsn_text(position)),
        ("snapshot_name", if action == SnapshotAction::Export { Value::text(snapshot) } else { Value::Null }),
        ("output_plugin", Value::text(PLUGIN)),
    ];
    Ok(single_row("CREATE_REPLICATION_SLOT", columns))
}

async fn start_replication(
    session: &mut Session,
    name: &str,
    start: u64,
    options: &[PluginOption],
    consumer: Consumer,
) -> Result<Reply> {
    if session.status() != Status::Idle {
        return Err(inside_transaction_block("START_REPLICATION"));
    }
    if session.settings.known().is_latin1 {
        return Err(SqlError::unsupported("logical replication with a client encoding other than UTF8"));
    }
    let owned = use_slot(session, name).await?;
    let (slot, start) = (owned.slot(), lsn::timestamp(start));
    let opened = async {
        check_start(&session.shared, &session.settings, &mut session.notices, &slot, start, consumer).await?;
        Decoder::open(session, name, start.max(slot.progress.confirmed), options).await
    };
    match opened.await {
        Ok(decoder) => Ok(Reply::Stream(owned, Box::new(decoder))),
        Err(error) => finish_slot(session, &*owned).await.and(Err(error)),
    }
}
